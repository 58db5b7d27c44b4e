hosts_needs = [check_dep, host_facts_dep, reconcile_dep]
hosts_library = static_library('hosts', 'compare.c', 'reconciler.c', dependencies: hosts_needs)
hosts_dep = declare_dependency(link_with: hosts_library, dependencies: hosts_needs)
