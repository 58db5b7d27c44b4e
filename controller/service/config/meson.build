# Takes only types from the Raft log.
config = static_library('config', 'config.c', 'config_check.c', 'hosts.c', 'specification.c',
  dependencies: [core_dep, keys_dep, net_dep, pq, uv])
config_dep = declare_dependency(link_with: config, dependencies: [core_dep, keys_dep, net_dep, pq, uv])
