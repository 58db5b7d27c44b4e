restart = static_library('restart', 'reconciler.c', dependencies: [check_dep, reconcile_dep])
restart_dep = declare_dependency(link_with: restart, dependencies: [check_dep, reconcile_dep])
