# The engine that runs routines. It knows no step and no check.
action = static_library('action', 'action.c', 'ahead.c', 'errand.c', 'frontend_login.c', 'queue.c', 'server.c',
  dependencies: [core_dep, pg_dep, uv])
action_dep = declare_dependency(link_with: action, dependencies: [core_dep, pg_dep, uv])
