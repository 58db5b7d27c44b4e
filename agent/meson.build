agent_sources = files('activity.c', 'anchor.c', 'answer.c', 'asker.c', 'config.c', 'declared.c', 'files.c',
  'kept_list.c', 'lock.c', 'postmaster.c', 'local_pooler.c', 'settings.c', 'trial.c')
foreach directory : ['backup', 'barrier', 'configure', 'data', 'deletion', 'discarded', 'health', 'nocancel',
    'pooler', 'process', 'repair', 'repository', 'routing', 'server', 'supervisor', 'upgrade', 'wal', 'worker']
  subdir(directory)
endforeach

agent_needs = [admission_dep, cluster_dep, declaration_dep, hooks_dep, host_facts_dep, keys_dep, pg_dep, policy_dep,
  repository_dep, routing_dep, server_files_dep, vip_dep]
agent_library = static_library('agent', agent_sources,
  c_args: '-DPGREGENT_VERSION="@0@"'.format(meson.project_version()), dependencies: agent_needs)
agent_dep = declare_dependency(link_with: agent_library, dependencies: agent_needs)

# PostgreSQL's programs have no sanitizers, and bring their own libpq. Some bring an older C library too, so the
# libraries for them name no symbol versions. Before glibc 2.34, dlsym() is in libdl.
for_postgres = {'name_prefix': '', 'include_directories': root, 'override_options': ['b_sanitize=none'],
  'link_args': ['-nostdlib', '-Wl,--no-as-needed', '-l:libdl.so.2'], 'install': true,
  'install_dir': paths['privatedir']}
rewind_filter = shared_module('rewind_filter', 'repair/rewind_filter.c', kwargs: for_postgres,
  dependencies: pq.partial_dependency(compile_args: true, includes: true))
nocancel = shared_module('pgregent_nocancel', 'nocancel/library.c', kwargs: for_postgres,
  c_args: '-DPGREGENT_VERSION="@0@"'.format(meson.project_version()), gnu_symbol_visibility: 'hidden')

pgregent_agent = executable('pgregent-agent', 'process/main.c',
  c_args: '-DPGREGENT_VERSION="@0@"'.format(meson.project_version()),
  dependencies: agent_dep, install: true, install_dir: get_option('sbindir'))
