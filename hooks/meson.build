hooks = static_library('hooks', 'environment.c', 'runner.c', dependencies: [base_dep, cluster_dep, uv])
hooks_dep = declare_dependency(link_with: hooks, dependencies: [base_dep, cluster_dep, uv])
