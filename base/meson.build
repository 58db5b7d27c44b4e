# Pure pieces: no allocation, clock or I/O. The decision core links these and nothing else.
base_pure = static_library('base-pure', 'address.c', 'block.c', 'mutant.c', 'position.c', 'problem.c', 'text.c',
  'units.c', include_directories: root)

base = static_library('base', 'clock.c', 'error.c', 'failpoint.c', 'fields.c', 'file.c', 'filesystem.c', 'log.c',
  'memory.c', 'names.c', 'problem_json.c', 'setting.c', 'timestamp.c', 'zone.c', 'watchdog.c',
  include_directories: root, dependencies: jansson, link_with: base_pure)
base_dep = declare_dependency(link_with: [base, base_pure], dependencies: jansson, include_directories: root)

# What needs the loop: names, and TLS between our own programs.
net = static_library('net', 'certificate_check.c', 'certificates.c', 'json_stream.c', 'lobby.c', 'passfile.c',
  'passfile_json.c', 'resolve.c', 'revoked.c', 'scram.c', 'tls.c', 'validity.c',
  include_directories: root, dependencies: [base_dep, uv, openssl])
net_dep = declare_dependency(link_with: net, dependencies: [base_dep, uv, openssl])

# The PostgreSQL client, apart: the command line and the pure rooms do without libpq.
pg = static_library('pg', 'pg_audit.c', 'pg_blocking.c', 'pg_conninfo.c', 'pg_knock.c', 'pg_session.c', 'pg_spares.c',
  'pg_target.c',
  include_directories: root, dependencies: [net_dep, pq])
pg_dep = declare_dependency(link_with: pg, dependencies: [net_dep, pq])
