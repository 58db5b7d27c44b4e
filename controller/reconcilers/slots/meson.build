slots = static_library('slots', 'carried.c', 'pace.c', 'plan.c', 'reconciler.c', 'round.c', 'status.c',
  dependencies: [check_dep, reconcile_dep])
slots_dep = declare_dependency(link_with: slots, dependencies: [check_dep, reconcile_dep])
