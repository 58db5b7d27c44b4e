# Maps the commands of the core to steps and checks, here or at a controller nearer to the server.
executor = static_library('executor', 'delegate.c', 'delegation.c', 'distances.c', 'executor.c', 'grant.c',
  dependencies: [check_dep, core_schema_dep])
executor_dep = declare_dependency(link_with: executor, dependencies: [check_dep, core_schema_dep])
