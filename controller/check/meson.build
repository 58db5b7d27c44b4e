# Linked into the executor, whose actions they run.
check_sources = files('access.c', 'adoption.c', 'check.c', 'compare.c', 'findings.c', 'hba.c', 'node.c',
  'requirements.c')
# Linked into the daemon, which collects its input.
readiness_sources = files('readiness.c')
