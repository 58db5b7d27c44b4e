# Backups and restores with pgBackRest, in worker processes.
agent_backup_sources = files('actions.c', 'catalog.c', 'install.c', 'pgbackrest.c', 'plan.c', 'replay.c',
  'roles.c', 'scratch.c', 'store.c', 'survey.c', 'take.c', 'task.c')
