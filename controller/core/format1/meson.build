format1 = static_library('format1', 'format1.c', 'notices.c', 'record.c', 'rule.c', 'schema.c', 'timelines.c',
  dependencies: base_dep)
format1_dep = declare_dependency(link_with: format1, dependencies: base_dep)
