# The one way to delete a server's files or backups.
agent_sources += files('deletion.c')
