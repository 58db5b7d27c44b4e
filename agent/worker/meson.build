# What a worker process does to the server, one request at a time.
agent_worker_sources = files('admit.c', 'aside.c', 'before_stop.c', 'clients.c',
  'archive.c', 'archiver.c', 'backoff.c', 'certificates.c', 'check.c', 'clone.c', 'configure.c', 'copy.c', 'crash.c',
  'discard.c', 'effect.c', 'fork.c', 'inventory.c', 'job.c', 'journal.c', 'kept.c', 'last_wal.c', 'local.c', 'node.c',
  'forecast.c',
  'own_files.c', 'places.c', 'planned_stop.c', 'primary.c', 'program.c', 'proof.c', 'relations.c', 'rewind.c',
  'rollback.c', 'show.c', 'shutdown.c', 'snapshot.c', 'source.c', 'staging.c', 'standby_copy.c', 'startup.c', 'tail.c',
  'catalog.c', 'choice.c', 'delta.c', 'listing.c', 'prepared.c', 'pusher.c', 'room.c', 'store.c',
  'store_call.c', 'supply.c',
  'target.c', 'unblock.c', 'unit.c', 'unrecovered.c', 'wal.c', 'waldump.c',
  'wal_archive.c', 'wal_reader.c')
