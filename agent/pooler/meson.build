# What the agent does for this host's PgBouncer.
agent_sources += files(
  'catalog_digest.c', 'console.c', 'undo.c',
  'eviction.c', 'gate.c', 'lost_hosts.c', 'pauses.c',
  'pool_files.c', 'pool_lists.c', 'pool_rules.c', 'pool_sizer.c',
  'pool_sizes.c', 'pooler.c', 'pooler_sockets.c', 'pools.c', 'primary_view.c', 'reach.c', 'routes.c',
  'steering.c', 'stale_keys.c')
