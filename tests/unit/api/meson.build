foreach name : ['causes', 'sites', 'stream', 'stream_server', 'counters', 'openapi']
  test('api_' + name, executable('test_' + name, 'test_' + name + '.c', 'feeding.c', '../api_world.c',
    dependencies: [api_dep, cmocka]), suite: 'unit', timeout: 120)
endforeach
