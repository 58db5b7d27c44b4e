test('archive', executable('test_archive', 'test_archive.c', '../../../agent/wal/archive.c', c_args: '-D_GNU_SOURCE',
  dependencies: [archive_dep, cmocka]), suite: 'unit')
