test('declaration', executable('test_declaration', 'test_declaration.c', '../../../cli/config_values.c',
  dependencies: [setup_dep, cmocka]), suite: 'unit')

# The test stands in for the reconciler, whose memo it does not know.
test('config_commands', executable('test_config_commands', 'test_config_commands.c', '../api_world.c', '../cli_run.c',
  dependencies: [api_dep, cmocka], c_args: '-DPGREGENT_PROGRAM="@0@"'.format(pgregent.full_path()),
  link_args: '-Wl,--wrap=settings_declaration,--wrap=settings_version,--wrap=settings_history'),
  suite: 'unit', depends: pgregent, timeout: 120)
