release_data_dir = custom_target(input: 'data_dir.tar.gz', output: ['log', 'vote'],
  command: ['tar', '--extract', '--touch', '--gzip', '--file', '@INPUT@', '--directory', '@OUTDIR@'],
  build_by_default: true)
release_data_dir_flag = '-DRELEASE_DATA_DIR="@0@"'.format(meson.current_build_dir())
