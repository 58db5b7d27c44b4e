slots = static_library('slots', 'reconciler.c', dependencies: [check_dep, reconcile_dep])
slots_dep = declare_dependency(link_with: slots, dependencies: [check_dep, reconcile_dep])
