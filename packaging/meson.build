# What `meson install` adds to the programs. Nothing goes into /etc: what is there is the operator's.
# Documentation keeps the folders it has here, and so its links.
docdir = paths['docdir']
datadir = get_option('datadir')
python = find_program('python3')

# Every file in the directory; executables keep their mode.
install_subdir('../hooks/scripts', install_dir: paths['hooksdir'], strip_directory: true)
install_data('systemd/local-node.conf', 'main.yaml', install_dir: docdir / 'packaging')
example = custom_target(input: 'pgregent.yaml', output: 'pgregent.yaml', capture: true,
  command: [python, '-c', 'import sys; print(open(sys.argv[1]).read().replace(*sys.argv[2:]), end="")',
    '@INPUT@', '/usr/lib/pgregent/hooks', paths['hooksdir']],
  install: true, install_dir: docdir / 'packaging')
install_data('../README.md', '../CONTRIBUTING.md', install_dir: docdir)
install_data('../hooks/README.md', install_dir: docdir / 'hooks')
install_subdir('container', install_dir: docdir / 'packaging')
install_subdir('../docs', install_dir: docdir)
install_data('../controller/service/api/openapi.yaml', install_dir: datadir / 'pgregent')
install_data('../monitoring/alerts.yaml', '../monitoring/dashboard.json', install_dir: datadir / 'pgregent/monitoring')

install_data('systemd/sysusers.conf', rename: 'pgregent.conf', install_dir: paths['sysusersdir'])
foreach unit : ['pgregentd.service', 'pgregent-agent.service', 'pgregent-certificates.socket',
    'pgregent-certificates@.service', 'pgregent-rotation.service', 'pgregent-vip.service', 'pgregent-barrier.service',
    'pgregent-upgrade.socket', 'pgregent-upgrade@.service']
  configure_file(input: 'systemd' / unit + '.in', output: unit, configuration: paths, install_dir: paths['unitdir'])
endforeach

# Name: the program and its section of the manual.
programs = {'pgregent': [pgregent, '1'], 'pgregentd': [pgregentd, '8'], 'pgregent-agent': [pgregent_agent, '8'],
  'pgregent-vip': [pgregent_vip, '8']}
executables = []
generated = [example]
foreach name, program : programs
  executables += program[0]
  if meson.can_run_host_binaries()
    generator = {'capture': true, 'install': true, 'depend_files': 'helptext.py'}
    generated += custom_target(output: name + '.' + program[1], kwargs: generator,
      command: [python, '-B', files('manpage.py'), program[0], meson.project_version(), docdir],
      install_dir: get_option('mandir') / 'man' + program[1])
    foreach shell, place : {'bash': [name, 'bash-completion/completions'], 'zsh': ['_' + name, 'zsh/site-functions'],
        'fish': [name + '.fish', 'fish/vendor_completions.d']}
      generated += custom_target(shell + '-' + name, output: place[0], kwargs: generator,
        command: [python, '-B', files('completion.py'), shell, program[0]], install_dir: datadir / place[1])
    endforeach
  endif
endforeach
alias_target('programs', executables, rewind_filter, nocancel)
alias_target('installable', executables, rewind_filter, nocancel, generated)
