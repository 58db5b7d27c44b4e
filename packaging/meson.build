# `meson install` puts everything where docs/manual.md expects it. Nothing goes into /etc: what is there is the operator's.
# Documentation keeps the folders it has here, and so its links.
prefix = get_option('prefix')
docdir = prefix / get_option('datadir') / 'doc/pgregent'
hooksdir = prefix / 'lib/pgregent/hooks'

install_data('../hooks/scripts/fence-agents', '../hooks/scripts/haproxy', '../hooks/scripts/notify-webhook',
  '../hooks/scripts/pgbouncer', '../hooks/scripts/ssh-node', '../hooks/scripts/vip',
  install_dir: hooksdir, install_mode: 'rwxr-xr-x')
install_data('../hooks/scripts/common.sh', '../hooks/scripts/pgbouncer-console.sh',
  '../hooks/scripts/pgbouncer-databases.sh', install_dir: hooksdir)
foreach part : ['check', 'clone', 'files', 'identity', 'primary', 'rewind', 'server']
  install_data('../hooks/scripts/node-' + part + '.sh', install_dir: hooksdir)
endforeach
install_data('systemd/local-node.conf', install_dir: docdir / 'packaging')
install_data('main.yaml', 'pgregent.yaml', install_dir: docdir / 'packaging')
install_data('../README.md', install_dir: docdir)
install_data('../hooks/README.md', install_dir: docdir / 'hooks')
install_subdir('../docs', install_dir: docdir)
configure_file(input: 'systemd/pgregentd.service.in', output: 'pgregentd.service', install: true,
  install_dir: prefix / 'lib/systemd/system',
  configuration: {'sbindir': prefix / get_option('sbindir'), 'docdir': docdir})
