snapshot_needs = [policy_dep, steps_dep, cc.find_library('m')]
snapshot = static_library('snapshot', 'reader.c', 'rules.c', 'snapshot.c', 'value.c', dependencies: snapshot_needs)
snapshot_dep = declare_dependency(link_with: snapshot, dependencies: snapshot_needs)
