# What needs no executor: the form of a finding, and the verdict on findings that the daemon has collected.
readiness_needs = [base_dep, core_schema_dep]
readiness = static_library('readiness', 'finding.c', 'readiness.c', dependencies: readiness_needs)
readiness_dep = declare_dependency(link_with: readiness, dependencies: readiness_needs)

# The prerequisite checks, which run as actions.
check = static_library('check', 'access.c', 'adoption.c', 'certificate.c', 'check.c', 'compare.c', 'findings.c',
  'hba.c', 'nocancel.c', 'node.c', 'requirements.c', 'slots.c', 'survey.c', dependencies: snapshot_dep)
check_dep = declare_dependency(link_with: check, dependencies: [readiness_dep, snapshot_dep])
