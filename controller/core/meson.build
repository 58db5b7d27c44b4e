# Optimised more than the rest, as one unit: the simulator goes through this object code millions of times a second.
# Pure: links base-pure and cluster alone (tests/unit/test_core_pure.sh sees to that).
core_optimization = get_option('optimization') in ['0', 'plain'] ? [] : ['optimization=3']
if get_option('b_sanitize') != 'none'
  core_optimization = ['optimization=1']
endif
core = static_library('core', 'adoption.c', 'batch.c', 'cascade.c', 'choice.c', 'convert.c', 'cooldown.c', 'core.c', 'fitness.c', 'followers.c', 'format.c',
  'hints.c', 'hold.c', 'maintenance.c', 'names.c', 'news.c', 'readable.c', 'reason.c',
  'notices.c', 'outcome.c', 'promotion.c', 'record.c', 'record_history.c', 'record_nodes.c', 'record_recovery.c', 'record_rules.c',
  'record_takeover.c', 'recovery.c',
  'request.c', 'request_checks.c',
  'revocation.c', 'rule.c', 'selection.c', 'shortfall.c', 'sites.c', 'starting.c', 'status.c', 'suspicion.c', 'switchover.c', 'synchronous.c',
  'task.c', 'timelines.c', 'view.c',
  include_directories: root, link_with: [base_pure, cluster], gnu_symbol_visibility: 'hidden',
  override_options: core_optimization + ['unity=on', 'unity_size=40'], pic: false)
core_dep = declare_dependency(link_with: [core, cluster], include_directories: root)

# JSON stays out of the core: who logs, sends or shows its structs links this too.
core_schema = static_library('core-schema', 'schema.c', dependencies: [core_dep, base_dep])
core_schema_dep = declare_dependency(link_with: core_schema, dependencies: [core_dep, base_dep])
