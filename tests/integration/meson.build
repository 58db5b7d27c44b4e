# Programs that the tests here drive; pytest finds them in the build directory.
executable('executor_driver', 'executor/driver.c', dependencies: [executor_dep, core_schema_dep])
