# Reads YAML files into structs, for the controller and the command line. It knows none of their keys.
keys = static_library('keys', 'document.c', 'keys.c', 'show.c', 'spelling.c', 'tree.c', 'value.c',
  dependencies: [base_dep, yaml])
keys_dep = declare_dependency(link_with: keys, dependencies: [base_dep, yaml])
