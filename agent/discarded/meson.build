# Counts and keeps the commits that a repair discards.
agent_sources += files('discard.c', 'divergence.c', 'kept.c', 'relations.c', 'tail.c', 'waldump.c')
