raftlog = static_library('raftlog', 'bootstrap.c', 'bytes.c', 'change.c', 'consensus.c', 'history.c', 'library.c',
  'links.c', 'logfile.c', 'member.c', 'message.c', 'raftlog.c', 'store.c',
  include_directories: root, dependencies: [net_dep, raft, uv])
raftlog_dep = declare_dependency(link_with: raftlog, dependencies: [net_dep, raft, uv],
  include_directories: root)
