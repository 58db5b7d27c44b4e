test('lag', executable('test_lag', 'test_lag.c', dependencies: [health_dep, cmocka]), suite: 'unit')
test('reads', executable('test_reads', 'test_reads.c', '../api_world.c', dependencies: [api_dep, reads_dep, cmocka]),
  suite: 'unit')
