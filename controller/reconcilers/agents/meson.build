agents = static_library('agents', 'discarded.c', 'expiry.c', 'handover.c', 'news.c', 'reconciler.c', 'report.c',
  'takeover.c', 'vip.c', dependencies: [admission_dep, hooks_dep, reconcile_dep])
agents_dep = declare_dependency(link_with: agents, dependencies: [admission_dep, hooks_dep, reconcile_dep])
