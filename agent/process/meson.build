# The agent's own process, which never blocks.
agent_process_sources = files(
  'admissions.c', 'asker.c', 'control.c', 'direct.c', 'expiry.c',
  'gate.c', 'guard.c', 'health.c', 'health_server.c', 'http.c',
  'lost_hosts.c', 'member.c', 'old_lookup.c', 'operation.c', 'own_roles.c', 'passwords.c',
  'patroni.c', 'peers.c', 'pool_files.c', 'pool_rules.c', 'pool_sizer.c', 'pool_sizes.c',
  'eviction.c', 'pooler_sockets.c', 'primary_view.c',
  'pool_lists.c', 'pooler.c', 'pools.c', 'reach.c', 'restarter.c', 'revocations.c', 'routes.c', 'routing.c',
  'sampler.c', 'schedule.c', 'space.c', 'storage.c', 'stranded.c', 'throughput.c', 'trial_watch.c', 'vip.c', 'vip_policy.c')
