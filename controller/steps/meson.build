steps_sources = files('claim.c', 'configure.c', 'conninfo.c', 'delayed.c', 'fence.c', 'follow.c', 'freeze.c', 
'frontends.c', 'hooks.c', 'impostor.c', 'install.c', 'lineage.c', 'promote.c', 'prove.c', 'rejoin.c', 
'release.c', 'rollout.c', 'slots.c', 'trial.c')
