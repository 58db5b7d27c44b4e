subdir('host')

setup_needs = [admission_dep, cluster_dep, declaration_dep, keys_dep, pg_dep, policy_dep, server_files_dep, vip_dep]
setup = static_library('setup', 'plan.c',
  'host/network.c', 'host/system.c', 'host/text.c',
  'invitation/bundle.c', 'invitation/exchange.c', 'invitation/token.c',
  'files/hba.c', 'files/login.c', 'files/pooler_ini.c', 'files/spec_edit.c', 'files/undo.c',
  'credentials/credentials.c', 'credentials/pem.c', 'credentials/renewal_ca.c', 'credentials/renewal_host.c',
  'credentials/company.c', 'credentials/verifier.c',
  'postgres/client_access.c', 'postgres/command_line.c', 'postgres/configure.c', 'postgres/data_directory.c',
  'postgres/data_files.c', 'postgres/exposure.c', 'postgres/locate.c', 'postgres/permission.c',
  'postgres/probe_role.c', 'postgres/refit.c', 'postgres/retention.c', 'postgres/roles.c', 'postgres/rpm_servers.c',
  'postgres/server.c', 'postgres/server_tls.c', 'postgres/server_unit.c', 'postgres/session.c', 'postgres/tuning.c',
  'pooler/console.c', 'pooler/installed.c', 'pooler/limits.c', 'pooler/lists.c', 'pooler/policy.c',
  'pooler/pooler.c', 'pooler/takeover.c', 'pooler/takeover_logins.c', 'pooler/user.c',
  'patroni/account.c', 'patroni/keys.c', 'patroni/local.c', 'patroni/parse.c', 'patroni/patroni.c',
  'patroni/settings.c', 'patroni/translate.c', 'patroni/unit.c',
  'services/binding.c', 'services/major_upgrade.c', 'services/releases.c',
  'services/server_unit_step.c', 'services/services.c',
  'services/units.c',
  'survey/kernel.c', 'survey/layout.c', 'survey/prerequisites.c', 'survey/prerequisites_copy.c', 'survey/survey.c',
  'survey/witness.c',
  'container/peers.c', 'container/variables.c', 'container/volume.c',
  'leave/host.c', 'leave/pooler.c', 'leave/server.c',
  'succession/forecast.c', 'succession/host.c', 'succession/servers.c',
  include_directories: root, dependencies: setup_needs)
setup_dep = declare_dependency(link_with: setup, dependencies: setup_needs)
