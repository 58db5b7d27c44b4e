# The process that carries out one request, with plain blocking calls.
agent_sources += files('certificates.c', 'job.c', 'local.c', 'program.c')
