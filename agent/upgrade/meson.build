# The node's part in a major upgrade, in worker processes.
agent_sources += files('actions.c', 'bundle.c', 'check.c', 'configuration.c', 'convert.c', 'hold.c', 'link.c',
  'losses.c', 'removal.c', 'state.c', 'statistics.c', 'way_back.c')
