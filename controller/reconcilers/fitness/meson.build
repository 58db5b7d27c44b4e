fitness_library = static_library('fitness', 'judge.c', 'reconciler.c', 'rehearsal.c', 'replay.c', 'status.c',
  'timeouts.c',
  dependencies: [check_dep, reconcile_dep])
fitness_dep = declare_dependency(link_with: fitness_library, dependencies: [check_dep, reconcile_dep])
