journal_dep = declare_dependency(link_with: static_library('journal', 'journal.c', dependencies: core_schema_dep),
  dependencies: core_schema_dep)
daemon_needs = [upgrade_dep, agents_dep, api_dep, archive_dep, backups_dep, config_dep, drift_dep, executor_dep, fitness_dep,
  format1_dep, health_dep, hosts_dep, journal_dep,
  impostors_dep, raftlog_dep, passwords_dep, path_dep, reads_dep, restart_dep, return_dep, settings_dep, slots_dep]
daemon = static_library('daemon', 'api_source.c', 'clusters.c', 'daemon.c', 'descriptors.c', 'everywhere.c',
  'formats.c', 'precheck.c', 'heap.c', 'leadership.c', 'machine.c', 'memos.c', 'migration.c', 'monitor.c',
  'pause_start.c', 'peers.c', 'placements.c', 'preflight.c', 'proposals.c', 'reconcilers.c', 'requests.c',
  'revocations.c', 'story.c', 'takeover.c', 'upgrade.c',
  c_args: '-DPGREGENT_VERSION="' + meson.project_version() + '"', dependencies: daemon_needs)
daemon_dep = declare_dependency(link_with: daemon, dependencies: daemon_needs)
