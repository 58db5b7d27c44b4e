diagnosis_needs = [base_dep, config_dep]
diagnosis = static_library('diagnosis', 'problem_list.c', dependencies: diagnosis_needs)
diagnosis_dep = declare_dependency(link_with: diagnosis, dependencies: diagnosis_needs)
