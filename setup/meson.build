configure_file(output: 'install_paths.h', configuration: paths_header)

setup_needs = [admission_dep, cluster_dep, declaration_dep, keys_dep, pg_dep, policy_dep, server_files_dep, vip_dep]
setup = static_library('setup', 'binding.c', 'bundle.c', 'clone.c', 'configure.c', 'console.c',
  'container_peers.c', 'container_variables.c', 'container_volume.c',
  'credentials.c', 'exchange.c', 'exposure.c',
  'layout.c', 'major_upgrade.c', 'network.c', 'patroni.c',
  'succession_forecast.c', 'succession_host.c', 'succession_servers.c',
  'pem.c', 'renewal_ca.c', 'renewal_host.c',
  'leave_host.c', 'leave_pooler.c', 'leave_server.c', 'undo.c',
  'plan.c', 'pooler.c', 'pooler_ini.c', 'pooler_limits.c', 'pooler_lists.c', 'pooler_policy.c',
  'client_access.c',
  'command_line.c', 'server_unit.c', 'server_unit_step.c', 'locate.c', 'pooler_installed.c', 'patroni_account.c',
  'data_files.c', 'kernel.c', 'prerequisites.c', 'prerequisites_copy.c',
  'probe_role.c', 'refit.c', 'retention.c', 'roles.c', 'server.c', 'services.c', 'session.c', 'spec_edit.c', 'survey.c',
  'system.c', 'takeover.c', 'text.c', 'token.c', 'tuning.c', 'units.c', 'verifier.c',
  'permission.c', 'pooler_user.c', 'rpm_servers.c',
  'patroni_keys.c', 'patroni_local.c', 'patroni_parse.c', 'patroni_settings.c', 'patroni_translate.c', 'patroni_unit.c',
  'hba.c', 'login.c', 'server_tls.c', 'takeover_logins.c', 'witness.c',
  include_directories: root, dependencies: setup_needs)
setup_dep = declare_dependency(link_with: setup, dependencies: setup_needs)
