# Checks, changes and rolls back the configuration of the server.
agent_sources += files('admit.c', 'check.c', 'clients.c', 'configure.c', 'effect.c', 'role_rules.c', 'rollback.c', 'snapshot.c',
  'staging.c')
