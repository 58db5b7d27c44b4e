project('pgregent', 'c',
  version: '0.6.0',
  meson_version: '>= 1.0.0',
  default_options: [
    'prefix=/usr',      # As in the packages and the documentation.
    'c_std=gnu11',
    'warning_level=2',
    'buildtype=debugoptimized',
    'b_ndebug=false',   # A broken invariant ends the daemon in release builds too: a dead controller harms nobody.
  ])

cc = meson.get_compiler('c')
add_project_arguments(cc.get_supported_arguments([
  '-Wconversion', '-Wsign-conversion', '-Wshadow', '-Wstrict-prototypes', '-Wmissing-prototypes',
  '-Wformat=2', '-Wundef', '-Wcast-qual', '-Wswitch-enum', '-Wvla', '-Wwrite-strings',
  # Errors from GCC 14 on, so an older compiler must not let them pass.
  '-Werror=implicit', '-Werror=incompatible-pointer-types', '-Werror=int-conversion',
  '-fstack-protector-strong', '-fstack-clash-protection',
]), language: 'c')
add_project_link_arguments(cc.get_supported_link_arguments(['-Wl,-z,relro', '-Wl,-z,now']), language: 'c')
if get_option('optimization') not in ['0', 'plain'] and get_option('b_sanitize') == 'none'
  # As Debian builds its packages, so that `./dev package` can ship the programs that were tested.
  add_project_arguments('-U_FORTIFY_SOURCE', '-D_FORTIFY_SOURCE=2', language: 'c')
endif
if get_option('failpoints')
  add_project_arguments('-DPGREGENT_FAILPOINTS=1', language: 'c')
endif
if get_option('mutants')
  add_project_arguments('-DPGREGENT_MUTANTS=1', language: 'c')
endif
if get_option('fuzzer')
  # Not inlined, so that libFuzzer can say which functions it came to.
  add_project_arguments('-fsanitize=fuzzer-no-link', '-fno-inline-functions', language: 'c')
endif
if get_option('b_sanitize') != 'none'
  # Else undefined behaviour is only printed, and the test passes.
  add_project_arguments('-fno-sanitize-recover=all', language: 'c')
endif

# Why each of these: CONTRIBUTING.md, "Dependencies".
uv = dependency('libuv', version: '>= 1.44')
jansson = dependency('jansson', version: '>= 2.13')
pq = dependency('libpq')
openssl = dependency('openssl', version: '>= 3.0')
yaml = dependency('yaml-0.1')
raft = dependency('raft', version: '== 0.22.1', static: true)  # Why: raftlog/library.h.
cmocka = dependency('cmocka', required: false)

root = include_directories('.')

# Where `meson install` puts things. /etc/pgregent and /var/lib/pgregent are the same under every prefix.
prefix = get_option('prefix')
paths = {
  'bindir': prefix / get_option('bindir'),
  'sbindir': prefix / get_option('sbindir'),
  'privatedir': prefix / 'lib/pgregent',
  'hooksdir': prefix / 'lib/pgregent/hooks',
  'unitdir': prefix / 'lib/systemd/system',
  'sysusersdir': prefix / 'lib/sysusers.d',
  'docdir': prefix / get_option('datadir') / 'doc/pgregent',
}
# For C: `#include "paths.h"` defines PGREGENT_BINDIR and so on.
paths_header = configuration_data()
foreach name, path : paths
  paths_header.set_quoted('PGREGENT_' + name.to_upper(), path)
endforeach
configure_file(output: 'paths.h', configuration: paths_header)

subdir('base')
subdir('cluster')
subdir('yaml')
subdir('vip')
subdir('controller/core')
subdir('raftlog')
subdir('health')
subdir('hooks')
subdir('controller')
subdir('agent')
subdir('setup')
subdir('web')
subdir('cli')
subdir('packaging')
if get_option('tests') and cmocka.found()
  subdir('tests')
  subdir('bench')
  subdir('jepsen')
endif
