curl = dependency('libcurl')

# What reads the answers of a controller: tests/fuzz has these, too.
cli_commands = files('answers.c', 'backups.c',
  'change.c', 'client.c', 'config.c', 'config_change.c', 'config_edit.c',
  'config_follow.c', 'config_show.c', 'config_values.c', 'confirm.c', 'discarded.c', 'drift.c', 'follow.c',
  'history.c', 'lost_slots.c', 'recovery.c', 'move.c', 'operation.c', 'output.c', 'restart.c', 'rotate.c', 'schedule.c', 'show.c', 'shutdown.c',
  'sites.c', 'status.c', 'table.c', 'upgrade.c', 'wait.c')

cli_setup = files('setup/admit.c', 'setup/api.c', 'setup/clone.c', 'setup/commands.c', 'setup/group.c',
  'setup/host.c', 'setup/import.c', 'setup/invite.c', 'setup/leave.c', 'setup/nodes.c', 'setup/plan.c',
  'setup/container.c', 'setup/container_port.c', 'setup/company_host.c', 'setup/company_move.c',
  'setup/rotate_call.c', 'setup/rotate_quorum.c', 'setup/rotate_unit.c',
  'setup/renew_host.c', 'setup/revoke.c', 'setup/site.c', 'setup/vip.c',
  'setup/rotate_certificates.c', 'setup/rotate_host.c', 'setup/regroup.c', 'setup/site_takeover.c')

cli_backup = files('backup/backup.c', 'backup/commands.c', 'backup/offer.c', 'backup/restore.c', 'backup/setup.c')

pgregent = executable('pgregent', cli_commands, cli_setup, cli_backup,
  'cluster_name.c', 'commands.c', 'help.c', 'main.c',
  'settings.c', 'tls.c', 'ui.c', 'ui_guard.c', 'ui_proxy.c', 'ui_server.c',
  c_args: '-DPGREGENT_VERSION="@0@"'.format(meson.project_version()),
  dependencies: [curl, declaration_dep, hooks_dep, jansson, keys_dep, net_dep, repository_dep, setup_dep,
    verdicts_dep, web_dep, websockets, dependency('threads')],
  include_directories: root, install: true)
