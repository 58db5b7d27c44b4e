# Maps the commands of the core to steps and checks.
executor = static_library('executor', 'executor.c',
  dependencies: check_dep)
executor_dep = declare_dependency(link_with: executor, dependencies: check_dep)
