# Collects the evidence, and answers the health checks.
agent_sources += files('checks.c', 'health.c', 'health_server.c', 'http.c', 'patroni.c', 'peers.c', 'sampler.c',
  'storage.c', 'throughput.c')
