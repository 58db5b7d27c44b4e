return_library = static_library('return', 'obstacles.c', 'past.c', 'reconciler.c', 'status.c',
  dependencies: runner_dep)
return_dep = declare_dependency(link_with: return_library, dependencies: runner_dep)
