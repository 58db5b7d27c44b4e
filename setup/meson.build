setup_dep = declare_dependency()
