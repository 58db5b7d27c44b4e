# Backups and restores with pgBackRest, in worker processes.
agent_backup_sources = files('actions.c', 'install.c', 'pgbackrest.c', 'plan.c', 'plan_target.c', 'replay.c',
  'roles.c', 'scratch.c', 'survey.c', 'take.c', 'task.c',
  'expire.c', 'proof.c')
