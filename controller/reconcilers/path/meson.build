path_library = static_library('path', 'attempt.c', 'reconciler.c', 'status.c', 'verdict.c',
  dependencies: [check_dep, reconcile_dep])
path_dep = declare_dependency(link_with: path_library, dependencies: [check_dep, reconcile_dep])
