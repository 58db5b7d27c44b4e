health = static_library('health', 'broken.c', 'detector.c', 'health.c', 'lag.c', 'links.c', 'pace.c', 'probe.c',
  'report.c', 'storage.c', 'transport.c', 'turns.c', 'verdict.c',
  include_directories: root, dependencies: [pg_dep, cluster_dep])
health_dep = declare_dependency(link_with: health, dependencies: [pg_dep, cluster_dep])
