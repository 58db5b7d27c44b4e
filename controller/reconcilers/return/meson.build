return_library = static_library('return', 'obstacles.c', 'past.c', 'reconciler.c', 'status.c',
  dependencies: [check_dep, reconcile_dep])
return_dep = declare_dependency(link_with: return_library, dependencies: [check_dep, reconcile_dep])
