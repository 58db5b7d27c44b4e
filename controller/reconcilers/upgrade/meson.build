upgrade_library = static_library('upgrade', 'calls.c', 'orders.c', 'reconciler.c', 'statistics.c', 'steps.c', dependencies: runner_dep)
upgrade_dep = declare_dependency(link_with: upgrade_library, dependencies: runner_dep)
