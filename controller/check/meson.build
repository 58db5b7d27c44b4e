# Linked into the executor, whose actions they run.
check_sources = files('check.c', 'requirements.c')
