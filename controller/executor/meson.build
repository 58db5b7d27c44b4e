executor = static_library('executor', 'executor.c', action_sources, steps_sources, check_sources,
  dependencies: [core_dep, hooks_dep, pg_dep, uv])
executor_dep = declare_dependency(link_with: executor, dependencies: [core_dep, hooks_dep, pg_dep, uv])
