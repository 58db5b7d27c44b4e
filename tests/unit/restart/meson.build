foreach name : ['impact', 'plan', 'schedule', 'timestamp']
  test('restart_' + name, executable('test_' + name, 'test_' + name + '.c', dependencies: [restart_dep, cmocka]),
    suite: 'unit')
endforeach
test('follow', executable('test_follow', 'test_follow.c', objects: pgregent.extract_objects('client.c', 'follow.c',
  'output.c', 'table.c'), dependencies: [base_dep, cmocka, curl]), suite: 'unit')
test('agent_warnings', executable('test_agent_warnings', 'test_agent_warnings.c', dependencies: [restart_dep, cmocka],
  link_args: '-Wl,--wrap=agent_call_start'), suite: 'unit')
