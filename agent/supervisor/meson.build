# The first process of a container, and the commands that talk to it.
configure_file(output: 'install_paths.h', configuration: paths_header)
agent_sources += files('health_check.c', 'relay.c', 'requests.c', 'service.c', 'supervisor.c', 'volume_modes.c')
