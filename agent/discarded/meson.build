# Counts and keeps the commits that a repair discards.
agent_sources += files('discard.c', 'divergence.c', 'kept.c', 'relations.c', 'set_aside.c',
  'tail.c', 'waldump.c')
