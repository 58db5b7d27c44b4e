# Plain types that the core shares with the probes, the hooks and the configuration. As pure as the core.
cluster = static_library('cluster', 'held_slots.c', 'names.c', 'skip_list.c', 'stamp.c',
  include_directories: root)
cluster_dep = declare_dependency(link_with: cluster, include_directories: root)

# Apart, because they allocate.
declaration = static_library('declaration', 'archive_settings.c', 'declaration.c', 'hba_fields.c', 'permission.c',
  dependencies: base_dep)
declaration_dep = declare_dependency(link_with: declaration, dependencies: base_dep)
agent_messages = static_library('agent_messages', 'agent_messages.c', dependencies: base_dep)
agent_messages_dep = declare_dependency(link_with: agent_messages, dependencies: base_dep)
verdicts = static_library('verdicts', 'verdicts.c', dependencies: base_dep)
verdicts_dep = declare_dependency(link_with: verdicts, dependencies: base_dep)
host_facts = static_library('host_facts', 'host_facts.c', dependencies: net_dep)
host_facts_dep = declare_dependency(link_with: host_facts, dependencies: net_dep)
admission = static_library('admission', 'admission.c', dependencies: net_dep)
admission_dep = declare_dependency(link_with: admission, dependencies: net_dep)
policy = static_library('policy', 'hba.c', 'lockout.c', 'policy.c', 'pool_settings.c', 'pooled_rules.c',
  'way_back.c', dependencies: [declaration_dep, net_dep, pg_dep])
policy_dep = declare_dependency(link_with: policy, dependencies: [declaration_dep, net_dep, pg_dep])

repository = static_library('repository', 'branch.c', 'repository.c', 'repository_file.c', 'repository_options.c',
  'promotion.c', 'schedule_zone.c', dependencies: net_dep)
repository_dep = declare_dependency(link_with: repository, dependencies: net_dep)

# What the agent and the set-up commands both check of a server's files.
server_files = static_library('server_files', 'copy_obstacles.c', 'live_data.c', 'server_programs.c',
  dependencies: base_dep)
server_files_dep = declare_dependency(link_with: server_files, dependencies: base_dep)
