backups_needs = [archive_dep, repository_dep, restart_dep, settings_memo_dep]
backups_library = static_library('backups', 'branch.c', 'damage.c', 'discarded_data.c', 'due.c', 'followers.c', 'nodes.c',
  'reconciler.c', 'restore.c', 'restore_order.c', 'schedule.c', 'setup_order.c', 'status.c', 'timelines.c', 'upkeep.c',
  dependencies: backups_needs)
backups_dep = declare_dependency(link_with: backups_library, dependencies: backups_needs)
