# Backups and restores with pgBackRest, in worker processes.
agent_sources += files('actions.c', 'announce.c', 'branching.c', 'databases.c', 'detour.c', 'eras.c', 'expire.c',
  'future.c', 'install.c', 'origins.c', 'other_release.c', 'pgbackrest.c', 'plan.c', 'plan_target.c', 'proof.c',
  'replay.c', 'roles.c', 'salvage.c', 'scratch.c', 'seek.c', 'stanza_upgrade.c',
  'summary.c', 'survey.c', 'survey_info.c', 'take.c', 'task.c', 'timeline_choice.c', 'timelines.c', 'wal_scan.c')
