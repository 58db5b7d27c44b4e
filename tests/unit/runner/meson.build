test('runner', executable('test_runner', 'test_runner.c', dependencies: [runner_dep, cmocka]), suite: ['unit', 'pure'])
test('conflicts', executable('test_conflicts', 'test_conflicts.c', dependencies: [backups_dep, settings_dep, upgrade_dep, cmocka]),
  suite: ['unit', 'pure'])
