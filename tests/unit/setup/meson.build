test('setup_text', executable('test_text', 'test_text.c', dependencies: [setup_dep, daemon_dep, cmocka]), suite: 'unit')
test('setup_invitation', executable('test_invitation', 'test_invitation.c', dependencies: [setup_dep, cmocka]),
  args: meson.project_source_root() / 'tests/fuzz/corpus/setup/bundle', suite: 'unit')
test('setup_renewal', executable('test_renewal', 'test_renewal.c', dependencies: [setup_dep, cmocka]), suite: 'unit',
  timeout: 120)
test('setup_paths', executable('test_paths', 'test_paths.c', dependencies: [setup_dep, cmocka]), suite: 'unit')
test('setup_retention', executable('test_retention', 'test_retention.c', dependencies: [setup_dep, cmocka]), suite: 'unit')
test('setup_undo', executable('test_undo', 'test_undo.c', dependencies: [setup_dep, cmocka]), suite: 'unit')
test('setup_rpm_servers', executable('test_rpm_servers', 'test_rpm_servers.c', dependencies: [setup_dep, cmocka]),
  suite: 'unit')
test('setup_logins', executable('test_logins', 'test_logins.c', dependencies: [setup_dep, cmocka]), suite: 'unit')
test('setup_admission', executable('test_admission', 'test_admission.c', dependencies: [setup_dep, cmocka]), suite: 'unit')
test('setup_container', executable('test_container', 'test_container.c', dependencies: [setup_dep, cmocka]), suite: 'unit')
test('setup_sites', executable('test_sites', 'test_sites.c', dependencies: [setup_dep, cmocka]), suite: 'unit')
test('setup_succession', executable('test_succession', 'test_succession.c', dependencies: [setup_dep, cmocka]),
  suite: 'unit')
test('setup_patroni', executable('test_patroni', 'test_patroni.c', dependencies: [setup_dep, daemon_dep, cmocka]),
  suite: 'unit')
test('setup_guide', executable('test_guide', 'test_guide.c', dependencies: [setup_dep, cmocka],
  c_args: '-DSOURCE_DIRECTORY="@0@"'.format(meson.project_source_root())), suite: 'unit')
