# What the agent knows of its node and cluster, and the health checks.
agent_sources += files(
  'guard.c', 'health.c', 'health_server.c', 'http.c', 'member.c', 'patroni.c', 'peers.c', 'routing.c',
  'sampler.c', 'storage.c', 'throughput.c')
