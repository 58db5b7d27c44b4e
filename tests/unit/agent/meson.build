foreach name : ['answer', 'declared', 'discard', 'files', 'guard', 'held_slots', 'live_data', 'pool_lists', 'repair',
    'routing', 'pool_rules', 'pool_sizes', 'supervisor', 'throughput',
    'vip', 'waits']
  test('agent_' + name, executable('test_agent_' + name, 'test_' + name + '.c', dependencies: [agent_dep, cmocka],
    c_args: '-DSOURCE_DIRECTORY="@0@"'.format(meson.project_source_root())), suite: 'unit')
endforeach

test('agent_messages', executable('test_agent_messages', 'test_messages.c', dependencies: [routing_dep, reconcile_dep, cmocka],
  c_args: '-DSOURCE_DIRECTORY="@0@"'.format(meson.project_source_root())), suite: 'unit')
