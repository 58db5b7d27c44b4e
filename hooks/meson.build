hooks = static_library('hooks', 'agent_call.c', 'agent_hook.c', 'environment.c', 'pooler_call.c', 'prepared.c',
  'runner.c', dependencies: [cluster_dep, net_dep])
hooks_dep = declare_dependency(link_with: hooks, dependencies: [cluster_dep, net_dep])
