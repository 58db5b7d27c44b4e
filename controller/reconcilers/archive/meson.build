archive = static_library('archive', 'look.c', 'progress.c', 'reconciler.c', 'status.c',
  dependencies: [check_dep, reconcile_dep])
archive_dep = declare_dependency(link_with: archive, dependencies: [check_dep, reconcile_dep])
