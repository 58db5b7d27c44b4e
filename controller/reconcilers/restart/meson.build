restart = static_library('restart', 'activity.c', 'configure.c', 'facts.c', 'fitness.c', 'forecast.c', 'impact.c',
  'logins.c', 'order.c', 'plan.c', 'reconciler.c', 'rolling.c', 'schedule.c', 'shutdown.c', 'shutdown_state.c',
  'steps.c', 'view.c',
  dependencies: runner_dep)
restart_dep = declare_dependency(link_with: restart, dependencies: runner_dep)
