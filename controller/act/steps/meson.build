# What each command does to a server, or through hooks.
steps = static_library('steps', 'agent.c', 'archiver.c', 'cascade.c', 'catch_up.c',
  'checkpoint.c', 'checkpointer.c', 'claim.c', 'clone_source.c', 'configure.c',
  'conninfo.c', 'delayed.c', 'fence.c', 'follow.c', 'forward.c', 'freeze.c', 'frontends.c', 'backlog.c', 'wal_end.c',
  'hooks.c', 'impostor.c', 'install.c', 'ledger.c', 'lineage.c', 'preparation.c', 'promote.c',
  'prove.c', 'rejoin.c', 'release.c', 'rollout.c', 'slot_view.c', 'slots.c', 'trial.c', 'unblock.c', 'upstream.c',
  dependencies: [action_dep, hooks_dep])
steps_dep = declare_dependency(link_with: steps, dependencies: [action_dep, hooks_dep])
