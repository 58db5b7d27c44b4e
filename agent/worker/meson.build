# The process that carries out one request, with plain blocking calls.
agent_sources += files('job.c', 'local.c', 'program.c', 'root.c')
