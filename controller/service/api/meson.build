websockets = dependency('libwebsockets')
api_needs = [admission_dep, config_dep, core_schema_dep, net_dep, reconcile_dep, settings_memo_dep, verdicts_dep,
  websockets, yaml]

openapi_files = custom_target('openapi_files', input: 'openapi.yaml', output: 'openapi_files.c',
  command: [find_program('../../../tools/embed.py'), '@OUTPUT@', 'openapi_files', '@INPUT@'])

api = static_library('api', 'admissions.c', 'renewal.c',
  'api.c', 'arguments.c', 'backups.c', 'balancer.c', 'change.c', 'controllers.c', 'counters.c',
  'discarded.c', 'dispatch.c', 'drift.c', 'exchange.c', 'exposition.c', 'feed.c', 'history.c', 'maintenance.c',
  'metrics.c', 'openapi.c', 'passwords.c', 'poolers.c', 'refresh.c', 'reports.c', 'revocations.c', 'routes.c',
  'server.c', 'settings.c', 'show.c', 'sites.c', 'specification.c', 'stream.c', 'subscriber.c', 'view.c', openapi_files,
  include_directories: root, dependencies: api_needs)
api_dep = declare_dependency(link_with: api, dependencies: api_needs)
