# pgregent-vip. The agent and the set-up commands use its configuration, messages and probes.
vip_library = static_library('vip', 'config.c', 'connections.c', 'filter.c', 'interface.c', 'message.c', 'neighbors.c',
  'netlink.c', 'ownership.c', dependencies: keys_dep)
vip_dep = declare_dependency(link_with: vip_library, dependencies: keys_dep)

pgregent_vip = executable('pgregent-vip', 'main.c', c_args: '-DPGREGENT_VERSION="@0@"'.format(meson.project_version()),
  dependencies: vip_dep, install: true, install_dir: get_option('sbindir'))
