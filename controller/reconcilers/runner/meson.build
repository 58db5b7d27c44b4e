runner = static_library('runner', 'call.c', 'conflicts.c', 'job.c', 'runner.c', dependencies: [check_dep, reconcile_dep])
runner_dep = declare_dependency(link_with: runner, dependencies: [check_dep, reconcile_dep])
