drift_needs = [check_dep, settings_memo_dep]
drift_library = static_library('drift', 'adoption.c', 'compare.c', 'exemptions.c', 'look.c', 'parameters.c',
  'reconciler.c', 'status.c', dependencies: drift_needs)
drift_dep = declare_dependency(link_with: drift_library, dependencies: drift_needs)
