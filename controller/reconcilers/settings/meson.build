# Apart, because the API reads the memo too.
settings_memo = static_library('settings_memo', 'capacity.c', 'decide.c', 'memo.c',
  dependencies: [declaration_dep, policy_dep, reconcile_dep])
settings_memo_dep = declare_dependency(link_with: settings_memo, dependencies: [declaration_dep, policy_dep, reconcile_dep])

settings_needs = [restart_dep, settings_memo_dep]
settings = static_library('settings', 'order.c', 'reconciler.c', 'rollout.c', 'steps.c', 'view.c', 'world.c',
  dependencies: settings_needs)
settings_dep = declare_dependency(link_with: settings, dependencies: settings_needs)
