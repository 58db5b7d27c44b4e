agent_needs = [cluster_dep, keys_dep, pg_dep]
agent_library = static_library('agent',
  # The agent's own process.
  'config.c', 'control.c', 'gate.c', 'guard.c', 'health.c', 'health_server.c', 'http.c', 'operation.c', 'peers.c',
  'pooler.c', 'reach.c', 'restarter.c', 'routes.c', 'routing.c', 'sampler.c', 'space.c', 'storage.c', 'throughput.c',
  'asker.c', 'lost_hosts.c', 'old_lookup.c', 'pool_files.c', 'pool_lists.c', 'pools.c', 'revocations.c',
  'member.c', 'own_roles.c', 'patroni.c', 'stranded.c',
  # Its workers.
  'archive.c', 'check.c', 'clone.c', 'copy.c', 'crash.c', 'job.c', 'journal.c', 'node.c', 'own_files.c', 'places.c',
  'primary.c', 'program.c', 'rewind.c', 'shutdown.c', 'startup.c', 'unit.c', 'verbs.c', 'wal.c',
  'inventory.c', 'proof.c', 'source.c', 'target.c', 'unblock.c',
  'discard.c', 'fork.c', 'relations.c', 'tail.c', 'waldump.c',
  # Both.
  'activity.c', 'archiver.c', 'backoff.c', 'files.c', 'kept.c', 'lock.c', 'planned_stop.c', 'postmaster.c', 'settings.c',
  c_args: '-DPGREGENT_VERSION="@0@"'.format(meson.project_version()), dependencies: agent_needs)
agent_dep = declare_dependency(link_with: agent_library, dependencies: agent_needs)

pgregent_agent = executable('pgregent-agent', 'main.c',
  c_args: '-DPGREGENT_VERSION="@0@"'.format(meson.project_version()),
  dependencies: agent_dep, install: true, install_dir: get_option('sbindir'))
