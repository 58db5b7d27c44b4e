reconcile = static_library('reconcile', 'report.c', dependencies: [base_dep, config_dep])
reconcile_dep = declare_dependency(link_with: reconcile, dependencies: [base_dep, config_dep])
