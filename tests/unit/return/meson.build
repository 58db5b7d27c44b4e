test('return', executable('test_return', 'test_return.c', link_with: core_world, dependencies: [return_dep, cmocka]),
  suite: 'unit', timeout: 120)
