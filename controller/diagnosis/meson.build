diagnosis_needs = [config_dep, core_schema_dep, pg_dep, readiness_dep]
diagnosis = static_library('diagnosis', 'causes.c', 'controller_problems.c', 'hooks.c', 'hosts.c', 'measurement.c',
  'node_problems.c', 'nodes.c', 'obstacle_problems.c', 'phase.c', 'primary_problems.c', 'problem_list.c', 'problems.c', 'quorum.c', 'report.c', 'site_problems.c',
  'sites.c', 'survival.c', 'writes.c', dependencies: diagnosis_needs)
diagnosis_dep = declare_dependency(link_with: diagnosis, dependencies: diagnosis_needs)
