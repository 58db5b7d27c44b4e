passwords = static_library('passwords', 'agents.c', 'controllers.c', 'files.c', 'plan.c', 'reconciler.c', 'status.c',
  dependencies: [hooks_dep, runner_dep])
passwords_dep = declare_dependency(link_with: passwords, dependencies: [hooks_dep, runner_dep])
