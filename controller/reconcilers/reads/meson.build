reads = static_library('reads', 'early_pause.c', 'reconciler.c', dependencies: [check_dep, reconcile_dep])
reads_dep = declare_dependency(link_with: reads, dependencies: [check_dep, reconcile_dep])
