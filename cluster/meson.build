# Plain types that the core shares with the probes, the hooks and the configuration. As pure as the core.
cluster = static_library('cluster', 'names.c', 'skip_list.c', 'stamp.c', include_directories: root)
cluster_dep = declare_dependency(link_with: cluster, include_directories: root)
