foreach name : ['capacity', 'decide', 'memo']
  test('settings_' + name, executable('test_settings_' + name, 'test_' + name + '.c',
    dependencies: [settings_memo_dep, cmocka]), suite: 'unit')
endforeach
