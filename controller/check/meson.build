# Linked into the executor, whose actions they run.
check_sources = files('check.c', 'requirements.c')
# Linked into the daemon, whose state they read.
check_daemon_sources = files('monitor.c')
