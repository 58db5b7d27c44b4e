# The agent's own process, which never blocks.
agent_sources += files(
  'admissions.c', 'comparison.c', 'control.c', 'direct.c', 'expiry.c', 'old_lookup.c', 'operation.c', 'own_database.c',
  'own_roles.c', 'passwords.c', 'restarter.c', 'revocations.c', 'schedule.c', 'space.c', 'trial_watch.c', 'vip.c',
  'archive_check.c', 'host_facts.c', 'ports.c', 'subscriptions.c', 'verbs.c', 'verifier.c')
