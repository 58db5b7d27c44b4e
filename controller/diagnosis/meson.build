diagnosis_needs = [base_dep, config_dep, core_schema_dep, readiness_dep]
diagnosis = static_library('diagnosis', 'nodes.c', 'phase.c', 'problem_list.c', 'problems.c', 'quorum.c', 'writes.c',
  dependencies: diagnosis_needs)
diagnosis_dep = declare_dependency(link_with: diagnosis, dependencies: diagnosis_needs)
