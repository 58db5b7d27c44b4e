foreach name, needs : {'catalog': agent_dep, 'due': backups_dep, 'messages': agent_dep, 'repository': repository_dep,
    'archive_settings': declaration_dep, 'branches': agent_dep, 'wal_scan': agent_dep}
  test('backups_' + name, executable('test_backups_' + name, 'test_' + name + '.c', dependencies: [needs, cmocka]),
    suite: ['unit', 'pure'])
endforeach
