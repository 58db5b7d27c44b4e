# Finds, stops and starts the local server, and feeds it from the primary or the archive.
agent_sources += files('before_stop.c', 'closed_port.c', 'journal.c', 'node.c', 'own_files.c', 'planned_stop.c', 'primary.c',
  'proof.c', 'show.c', 'shutdown.c', 'startup.c', 'unblock.c', 'unit.c', 'wal_archive.c', 'wal_reader.c')
