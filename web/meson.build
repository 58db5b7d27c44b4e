web_files = custom_target('web_files', output: 'web_files.c',
  input: ['index.html', 'icon.svg', 'base.css', 'timeline.css', 'topology.css', 'api.js', 'backups.js', 'dialogs.js',
    'discarded.js', 'dom.js', 'format.js', 'main.js', 'overview.js', 'panels.js', 'sites.js', 'store.js', 'summary.js',
    'timeline.js', 'topology.js', 'widgets.js'],
  command: [find_program('../tools/embed.py'), '@OUTPUT@', 'web_files', '@INPUT@'])
web_dep = declare_dependency(link_with: static_library('web', 'web.c', web_files, include_directories: root))
