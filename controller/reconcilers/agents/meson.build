# Apart, because the simulator links it too.
orders = static_library('orders', 'orders.c', dependencies: [agent_messages_dep, core_dep])
orders_dep = declare_dependency(link_with: orders, dependencies: [agent_messages_dep, core_dep])

agents_needs = [admission_dep, hooks_dep, orders_dep, reconcile_dep]
agents = static_library('agents', 'discarded.c', 'expiry.c', 'handover.c', 'reconciler.c', 'report.c', 'status.c',
  'takeover.c', 'vip.c', c_args: '-DPGREGENT_VERSION="@0@"'.format(meson.project_version()),
  dependencies: agents_needs)
agents_dep = declare_dependency(link_with: agents, dependencies: agents_needs)
