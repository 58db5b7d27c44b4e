configure_file(output: 'install_paths.h', configuration: paths_header)
