# The prerequisite checks, which run as actions.
check = static_library('check', 'access.c', 'adoption.c', 'check.c', 'compare.c', 'findings.c', 'hba.c',
  'node.c', 'requirements.c', 'slots.c', 'survey.c', dependencies: steps_dep)
check_dep = declare_dependency(link_with: check, dependencies: steps_dep)
# Linked into the daemon, which collects its input.
readiness_sources = files('readiness.c')
