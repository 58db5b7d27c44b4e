reconcile = static_library('reconcile', 'report.c', 'restore_state.c', 'upgrade_state.c', dependencies: diagnosis_dep)
reconcile_dep = declare_dependency(link_with: reconcile, dependencies: diagnosis_dep)
