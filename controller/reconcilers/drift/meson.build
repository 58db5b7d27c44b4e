drift_needs = [check_dep, settings_memo_dep, cc.find_library('m')]
drift_library = static_library('drift', 'adoption.c', 'compare.c', 'exemptions.c', 'look.c', 'reconciler.c',
  'rules.c', 'snapshot.c', 'status.c', 'value.c', dependencies: drift_needs)
drift_dep = declare_dependency(link_with: drift_library, dependencies: drift_needs)
