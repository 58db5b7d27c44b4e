foreach name : ['passfile', 'plan']
  test('passwords_' + name, executable('test_passwords_' + name, 'test_' + name + '.c',
    dependencies: [passwords_dep, cmocka]), suite: 'unit')
endforeach
