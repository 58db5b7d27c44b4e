websockets = dependency('libwebsockets')

api = static_library('api', 'api.c', 'arguments.c', 'balancer.c', 'change.c', 'controllers.c',
  'counters.c', 'exposition.c', 'feed.c', 'history.c', 'metrics.c', 'problems.c', 'reports.c', 'routes.c',
  'server.c', 'stream.c', 'subscriber.c', 'view.c', 'writes.c',
  include_directories: root, dependencies: [config_dep, core_schema_dep, net_dep, reconcile_dep, websockets])
api_dep = declare_dependency(link_with: api, dependencies: [config_dep, core_schema_dep, net_dep, reconcile_dep, websockets])
