# Backups and restores with pgBackRest, in worker processes.
agent_sources += files('actions.c', 'announce.c', 'databases.c', 'detour.c', 'expire.c', 'install.c',
  'pgbackrest.c', 'plan.c', 'plan_target.c', 'proof.c', 'replay.c', 'roles.c', 'salvage.c', 'scratch.c', 'seek.c',
  'summary.c', 'survey.c', 'take.c', 'task.c', 'timeline_choice.c', 'timelines.c', 'wal_scan.c')
