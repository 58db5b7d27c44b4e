executor = static_library('executor', 'action.c', 'claim.c', 'configure.c', 'conninfo.c', 'executor.c', 'fence.c',
  'follow.c', 'freeze.c', 'frontends.c', 'hooks.c', 'impostor.c', 'install.c', 'lineage.c', 'promote.c', 'prove.c',
  'rejoin.c', 'release.c', 'slots.c', 'delayed.c', 'rollout.c', 'trial.c',
  check_sources, dependencies: [core_dep, hooks_dep, pg_dep, uv])
executor_dep = declare_dependency(link_with: executor, dependencies: [core_dep, hooks_dep, pg_dep, uv])
