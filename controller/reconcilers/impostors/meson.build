impostors = static_library('impostors', 'reconciler.c', dependencies: [check_dep, reconcile_dep])
impostors_dep = declare_dependency(link_with: impostors, dependencies: [check_dep, reconcile_dep])
