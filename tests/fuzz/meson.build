# Built with clang and -Dfuzzer=true the same sources look for inputs (tools/fuzz.py); here they go through the known ones.
fuzz_sources = ['main.c', 'answers.c', 'api.c', 'bytes.c', 'conninfo.c', 'format1.c', 'hello.c', 'mutate.c', 'peers.c', 'probe.c', 'text.c',
  'agent.c', 'backups.c', 'declaration.c', 'passfile.c', 'setup.c', 'timestamp.c', 'drift.c', 'wal_tail.c',
  '../unit/api_world.c']
# The daemon has three functions of the same names as the command line.
fuzz_cli = static_library('fuzz_cli', 'cli.c', cli_commands, dependencies: [daemon_dep, declaration_dep, curl],
  c_args: ['-Drun_check=run_cli_check', '-Drun_hooks=run_cli_hooks', '-Dschedule_switchover=schedule_cli_switchover'])
fuzz_deps = [agent_dep, daemon_dep, setup_dep, cmocka, declare_dependency(link_with: fuzz_cli)]
fuzz_link = []
foreach name : ['curl_easy_getinfo', 'curl_easy_perform', 'curl_easy_setopt', 'hook_run_cancel', 'hook_run_start',
    'pg_knock', 'pg_session_close', 'pg_session_on_end', 'pg_session_open', 'pg_session_query', 'pg_session_server_version',
    'raftlog_send', 'raftlog_status',
    'raftlog_submit', 'raftlog_submit_all', 'tls_context_identity', 'tls_stream_accept', 'tls_stream_close', 'tls_stream_connect',
    'tls_stream_is_for', 'tls_stream_peer', 'tls_stream_settle', 'tls_stream_speaks', 'tls_stream_write', 'usleep', 'uv_listen',
    'uv_tcp_bind', 'uv_timer_start']
  fuzz_link += '-Wl,--wrap=' + name
endforeach
if get_option('fuzzer')
  executable('fuzz', fuzz_sources, dependencies: fuzz_deps, c_args: '-DPGREGENT_LIBFUZZER',
    link_args: fuzz_link + ['-fsanitize=fuzzer'])
else
  test('fuzz_corpus', executable('fuzz_corpus', fuzz_sources, dependencies: fuzz_deps, link_args: fuzz_link),
    args: meson.current_source_dir() / 'corpus', suite: 'unit')
endif
