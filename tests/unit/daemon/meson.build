# Tests of the daemon that compare with files in this directory.
golden = declare_dependency(sources: 'golden.c', dependencies: [daemon_dep, cmocka],
  compile_args: '-DGOLDEN_DIRECTORY="@0@"'.format(meson.current_source_dir()))
subdir('release-0.1.0')
formats_link = []
foreach name : ['health_forget', 'health_watch', 'raftlog_halt', 'raftlog_keep', 'raftlog_set_format', 'raftlog_status',
    'raftlog_submit_all']
  formats_link += '-Wl,--wrap=' + name
endforeach
test('formats', executable('test_formats', 'test_formats.c', release_data_dir, dependencies: golden,
  c_args: release_data_dir_flag, link_args: formats_link), suite: 'unit')
test('format_schema', executable('test_format_schema', 'test_format_schema.c', dependencies: golden), suite: 'unit')
test('upgrade', executable('test_upgrade', 'test_upgrade.c', dependencies: [daemon_dep, cmocka]), suite: 'unit')
test('story', executable('test_story', 'test_story.c', link_with: core_world, dependencies: golden,
  link_args: '-Wl,--wrap=core_step'), suite: 'unit')
test('reconcilers', executable('test_reconcilers', 'test_reconcilers.c', dependencies: [daemon_dep, cmocka]), suite: 'unit')
test('leadership', executable('test_leadership', 'test_leadership.c', dependencies: [daemon_dep, cmocka]), suite: 'unit')
test('placements', executable('test_placements', 'test_placements.c', dependencies: [daemon_dep, cmocka],
  link_args: '-Wl,--wrap=peers_send,--wrap=raftlog_members,--wrap=raftlog_submit'), suite: 'unit')
test('hosts_reconciler', executable('test_hosts_reconciler', 'test_hosts_reconciler.c', dependencies: [daemon_dep, cmocka],
  link_args: '-Wl,--wrap=core_node_status'), suite: 'unit')
