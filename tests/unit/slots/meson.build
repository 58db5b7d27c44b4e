slots_world = static_library('slots_world', 'world.c', dependencies: [slots_dep, cmocka])
foreach name : ['carried', 'pace', 'plan', 'status']
  test('slots_' + name, executable('test_slots_' + name, 'test_' + name + '.c', link_with: slots_world,
    dependencies: [slots_dep, cmocka]), suite: 'unit')
endforeach
