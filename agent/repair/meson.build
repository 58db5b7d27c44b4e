# Brings a node back: a start after a crash, a rewind, a clone or a restore.
agent_sources += files('backoff.c', 'choice.c', 'clone.c', 'copy.c', 'crash.c', 'delta.c', 'integrity.c',
  'inventory.c', 'prepared.c', 'rewind.c', 'source.c', 'standby_copy.c', 'supply.c', 'target.c', 'unrecovered.c',
  'verification.c')
