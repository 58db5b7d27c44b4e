subdir('config')
subdir('action')
subdir('steps')
subdir('check')
subdir('executor')
subdir('api')
subdir('format1')
subdir('daemon')

pgregentd = executable('pgregentd', 'daemon/main.c', c_args: '-DPGREGENT_VERSION="' + meson.project_version() + '"',
  dependencies: daemon_dep, install: true, install_dir: get_option('sbindir'))
