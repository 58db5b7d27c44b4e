# One program per module, cmocka, named for the module it tests.
# Those of the suite `pure` read no clock, so `./dev test` runs them in the processor time that the others leave.
test('position', executable('test_position', 'test_position.c', dependencies: [base_dep, cmocka]), suite: 'unit')
test('schema', executable('test_schema', 'test_schema.c', dependencies: [core_schema_dep, cmocka]), suite: 'unit')
test('hooks_runner', executable('test_hooks_runner', 'test_hooks_runner.c', dependencies: [hooks_dep, cmocka],
  link_args: '-Wl,--wrap=kill'), suite: 'unit')
test('hooks_pooler_call', executable('test_hooks_pooler_call', 'test_hooks_pooler_call.c',
  dependencies: [hooks_dep, cmocka]), suite: 'unit')
test('hooks_prepared', executable('test_hooks_prepared', 'test_hooks_prepared.c', dependencies: [hooks_dep, cmocka]),
  suite: 'unit')
test('address', executable('test_address', 'test_address.c', dependencies: [base_dep, cmocka]), suite: 'unit')
test('units', executable('test_units', 'test_units.c', dependencies: [base_dep, cmocka]), suite: 'unit')
test('lists', executable('test_lists', 'test_lists.c', dependencies: [base_dep, cmocka]), suite: 'unit')
test('lobby', executable('test_lobby', 'test_lobby.c', dependencies: [net_dep, cmocka],
  link_args: '-Wl,--wrap=getpeername'), suite: 'unit')
test('log', executable('test_log', 'test_log.c', dependencies: [base_dep, cmocka]), suite: 'unit')
core_world = static_library('core_world', 'core_world.c', 'entries.c', dependencies: [core_dep, cmocka])
foreach name : ['record', 'record_convert', 'record_timelines', 'core', 'core_choice', 'core_cooldown', 'core_shortfall', 'core_followers', 'core_force', 'core_recovery', 'core_request',
  'core_suspicion', 'core_switchover', 'core_synchronous', 'core_way_back', 'core_adoption', 'core_cascade', 'core_maintenance',
  'core_readable', 'core_reason', 'core_slots', 'core_hints', 'core_hold', 'core_starting', 'core_stopping', 'core_fitness', 'core_outcome', 'core_sites',
  'core_takeover', 'core_backlog', 'core_batch', 'core_restore']
  test(name, executable('test_' + name, 'test_' + name + '.c', link_with: core_world, dependencies: [core_dep, cmocka]),
    suite: ['unit', 'pure'], timeout: 120)
endforeach
test('convert_golden', executable('test_convert_golden', 'test_convert_golden.c', 'daemon/golden.c',
  c_args: '-DGOLDEN_DIRECTORY="@0@"'.format(meson.current_source_dir()), dependencies: [core_schema_dep, cmocka]), suite: 'unit')
test('daemon', executable('test_daemon', 'test_daemon.c', dependencies: [daemon_dep, cmocka],
  link_args: ['-Wl,--wrap=log_line', '-Wl,--wrap=raftlog_submit_all']), suite: 'unit')
test('peers', executable('test_peers', 'test_peers.c', dependencies: [daemon_dep, cmocka],
  link_args: ['-Wl,--wrap=clock_now_ms', '-Wl,--wrap=raftlog_members', '-Wl,--wrap=raftlog_send']), suite: 'unit')
test('failpoint', executable('test_failpoint', 'test_failpoint.c', dependencies: [base_dep, cmocka]), suite: 'unit')
test('config', executable('test_config', 'test_config.c', dependencies: [config_dep, cmocka]), suite: 'unit')
test('config_typed', executable('test_config_typed', 'test_config_typed.c', dependencies: [config_dep, cmocka]), suite: 'unit')
test('pg_blocking', executable('test_pg_blocking', 'test_pg_blocking.c', 'pg_server.c',
  dependencies: [pg_dep, cmocka]), suite: 'unit', timeout: 120)
test('pg_session', executable('test_pg_session', 'test_pg_session.c', 'network.c', 'pg_server.c',
  dependencies: [pg_dep, cmocka], link_args: '-Wl,--wrap=uv_getaddrinfo'), suite: 'unit', timeout: 120)
test('api', executable('test_api', 'test_api.c', 'api_world.c', dependencies: [api_dep, cmocka]), suite: 'unit', timeout: 120)
test('readiness', executable('test_readiness', 'test_readiness.c', 'api_world.c', dependencies: [api_dep, cmocka]),
  suite: 'unit')
test('api_server', executable('test_api_server', 'test_api_server.c', 'api_world.c',
  dependencies: [api_dep, dependency('libcurl'), cmocka]), suite: 'unit', timeout: 120)
test('detector', executable('test_detector', 'test_detector.c', dependencies: [health_dep, cmocka]), suite: 'unit')
test('turns', executable('test_turns', 'test_turns.c', dependencies: [health_dep, cmocka]), suite: 'unit')
test('health', executable('test_health', 'test_health.c', 'pg_server.c', dependencies: [health_dep, cmocka]),
  suite: 'unit', timeout: 240)
test('cli', executable('test_cli', 'test_cli.c', 'api_world.c', 'cli_run.c', dependencies: [api_dep, cmocka],
  c_args: '-DPGREGENT_PROGRAM="@0@"'.format(pgregent.full_path())), suite: 'unit', depends: pgregent, timeout: 240)
test('cli_consent', executable('test_cli_consent', 'test_cli_consent.c', 'api_world.c', 'cli_run.c',
  dependencies: [api_dep, cmocka], c_args: '-DPGREGENT_PROGRAM="@0@"'.format(pgregent.full_path())),
  suite: 'unit', depends: pgregent, timeout: 240)
test('cli_golden', executable('test_cli_golden', 'test_cli_golden.c', 'api_world.c', 'cli_run.c',
  dependencies: [agents_dep, api_dep, fitness_dep, path_dep, reads_dep, restart_dep, return_dep, cmocka],
  c_args: ['-DPGREGENT_PROGRAM="@0@"'.format(pgregent.full_path()),
    '-DGOLDEN_DIRECTORY="@0@"'.format(meson.current_source_dir() / 'golden')]),
  suite: 'unit', depends: pgregent, timeout: 120)
test('documentation', executable('test_documentation', 'test_documentation.c', dependencies: [api_dep, cmocka],
  c_args: '-DSOURCE_DIRECTORY="@0@"'.format(meson.project_source_root())), suite: 'unit')
test('executor', executable('test_executor', 'test_executor.c', dependencies: [executor_dep, cmocka]), suite: 'unit')
test('delegation', executable('test_delegation', 'test_delegation.c', 'pg_server.c', dependencies: [executor_dep, cmocka],
  link_args: ['-Wl,--wrap=clock_now_ms', '-Wl,--wrap=uv_now']), suite: 'unit', timeout: 120)
test('clone_source', executable('test_clone_source', 'test_clone_source.c', link_with: core_world,
  dependencies: [steps_dep, core_dep, cmocka]), suite: 'unit')
test('raftlog_logfile', executable('test_raftlog_logfile', 'test_raftlog_logfile.c',
  dependencies: [raftlog_dep, cmocka]), suite: 'unit', timeout: 120)
test('raftlog_store', executable('test_raftlog_store', 'test_raftlog_store.c',
  dependencies: [raftlog_dep, cmocka]), suite: 'unit', timeout: 120)
test('raftlog_group', executable('test_raftlog_group', 'test_raftlog_group.c', 'raftlog_world.c',
  dependencies: [raftlog_dep, cmocka]), suite: 'unit', timeout: 600)
test('raftlog_consensus', executable('test_raftlog_consensus', 'test_raftlog_consensus.c',
  dependencies: [raftlog_dep, cmocka]), suite: 'unit')
test('certificates', executable('test_certificates', 'test_certificates.c', dependencies: [net_dep, cmocka]), suite: 'unit')
test('measurement', executable('test_measurement', 'test_measurement.c', dependencies: [api_dep, cmocka],
  link_args: '-Wl,--wrap=clock_now_ms'), suite: 'unit')
test('expiry', executable('test_expiry', 'test_expiry.c', dependencies: [agent_dep, agents_dep, api_dep, cmocka]),
  suite: 'unit')
test('full_disk', executable('test_full_disk', 'test_full_disk.c', dependencies: [agents_dep, api_dep, cmocka]),
  suite: 'unit')
test('tls', executable('test_tls', 'test_tls.c', 'network.c', dependencies: [net_dep, cmocka],
  link_args: '-Wl,--wrap=uv_getaddrinfo'), suite: 'unit')
test('core_pure', find_program('test_core_pure.sh'), args: [core, cluster, base_pure], suite: 'unit')
test('calls', find_program('test_calls.py'), suite: 'unit')
test('command_reference', find_program('../../tools/command_reference.py'),
  args: ['--check', meson.project_build_root()], depends: [pgregent, pgregentd, pgregent_agent, pgregent_vip], suite: 'unit',
  timeout: 240)
test('deletions', find_program('test_deletions.py'), suite: 'unit')
test('layers', find_program('test_layers.py'), suite: 'unit')
test('reference', find_program('../../tools/reference.py'), args: ['--check', meson.project_build_root()],
  depends: executable('reference_facts', 'reference_facts.c', dependencies: api_dep), suite: 'unit', timeout: 240)
test('reference_pages', find_program('test_reference.py'), suite: 'unit', timeout: 240)
test('wording', find_program('test_wording.py'), suite: 'unit', timeout: 240)
test('ansible_decide', find_program('test_ansible_decide.py'), suite: 'unit')
test('rule', executable('test_rule', 'test_rule.c', dependencies: [core_dep, cmocka]), suite: 'unit')
subdir('daemon')
test('hba', executable('test_hba', 'test_hba.c', dependencies: [executor_dep, cmocka]), suite: 'unit')
subdir('agent')
subdir('setup')
subdir('slots')
subdir('archive')
subdir('backups')
subdir('reads')
subdir('passwords')
subdir('path')
subdir('drift')
test('fitness', executable('test_fitness', 'test_fitness.c', dependencies: [fitness_dep, cmocka]), suite: 'unit')
test('wal_end', executable('test_wal_end', 'test_wal_end.c', dependencies: [steps_dep, cmocka]), suite: 'unit')
subdir('restart')
subdir('return')
subdir('runner')
subdir('settings')
subdir('api')
subdir('declaration')
