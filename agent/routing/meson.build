# What the agent knows, and which ports it opens. Pure, so the simulator links it too.
routing_needs = [agent_messages_dep, net_dep]
routing = static_library('routing', 'decision.c', 'evidence.c', 'memory.c', 'peer_report.c', 'virtual_address.c',
  dependencies: routing_needs)
routing_dep = declare_dependency(link_with: routing, dependencies: routing_needs)
