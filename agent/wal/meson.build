# The WAL of the local server: its files, its archiver, and its last records.
agent_sources += files('archive.c', 'archiver.c', 'crc32c.c', 'fork.c', 'last_wal.c', 'pusher.c', 'slot_files.c', 'wal.c')
