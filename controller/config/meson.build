# Takes only types from the Raft log. The command line links it too, for files and durations of its own.
config = static_library('config', 'config.c', 'config_check.c', 'document.c', 'hosts.c', 'keys.c', 'show.c',
  'specification.c', 'spelling.c', 'value.c',
  include_directories: root, dependencies: [base_dep, core_dep, net_dep, pq, uv, yaml])
config_dep = declare_dependency(link_with: config, dependencies: [base_dep, core_dep, net_dep, pq, uv, yaml])
