# The core's object code in a simulated world (world.h): `sim --seeds 1-100000` looks for what breaks an invariant.
world_sources = files('agents.c', 'calm.c', 'check.c', 'client.c', 'commands.c', 'controller.c', 'engine.c', 'executor.c', 'faults.c', 'files.c',
  'held.c', 'marks.c', 'moves.c', 'operator.c', 'pitr.c', 'postgres.c', 'probe.c', 'raft.c', 'raft_disk.c', 'rules.c', 'schedule.c', 'sequel.c',
  'steps/adoption.c', 'steps/hooks.c', 'steps/old_primary.c', 'steps/pieces.c', 'steps/promotion.c',
  'steps/repair.c', 'steps/standby.c',
  'sites.c', 'situation.c', 'world.c', '../../health/broken.c', '../../health/detector.c', '../../health/verdict.c')
world_deps = [core_dep, base_dep, config_dep, orders_dep, raftlog_dep, routing_dep]
world_optimization = get_option('b_sanitize') == 'none' ? 'optimization=3' : 'optimization=g'
world_options = {'dependencies': world_deps, 'override_options': [world_optimization, 'unity=on', 'unity_size=40'], 'pic': false}
# Outside the unity build, because the agent's headers and the world use some of the same names.
hosts = static_library('world_hosts', 'hosts.c', 'routes.c', '../../vip/ownership.c', dependencies: world_deps,
  override_options: [world_optimization], pic: false)
world_options += {'objects': hosts.extract_all_objects(recursive: false)}
world_args = ['-fno-stack-protector']

# gcc lays the world out by the branches that some schedules take, which makes the simulator a seventh faster. The core is left
# as it ships. A seed that fails here is for the tests to report. Messages are meant to be cut short. And gcc 12 takes an
# empty string in a constant struct for one out of bounds there; the build that counts still has both warnings.
if cc.get_id() == 'gcc' and get_option('b_sanitize') == 'none' and not get_option('b_coverage') and not get_option('failpoints')
  world_args += ['-dumpbase', meson.current_build_dir() / 'world']  # One writes world.gcda, and the other reads it.
  counting = static_library('world_counting', world_sources, c_args: world_args + '-fprofile-generate', kwargs: world_options)
  world_sources += custom_target(output: 'world.gcda',
    command: ['sh', '-c', 'rm -f "$1"; timeout 60 "$0" --seeds 1000001-1002000 --events 600 > /dev/null; touch "$1"',
              executable('sim_counting', 'main.c', link_with: counting, link_args: '-fprofile-generate', dependencies: world_deps), '@OUTPUT@'])
  world_args += ['-fprofile-use', '-Wno-format-truncation', '-Wno-array-bounds']
endif
world = static_library('world', world_sources, c_args: world_args, kwargs: world_options)
sim = executable('sim', 'main.c', link_with: world, dependencies: world_deps)

# These seeds come to every row of the core's tables, and have to.
test('sim', sim, args: ['--complete', '--seeds', '1-6000'], suite: 'sim', timeout: 600)

# So long that many come to the end of their world's room.
test('long', sim, args: ['--seeds', '1-200', '--events', '40000', '--set', 'settle=1'], suite: 'sim', timeout: 600)

# Some more with sanitizers, under which the suite `unit` is run, and so are the next.
test('seeds', sim, args: ['--seeds', '1-500'], suite: ['unit', 'pure'], timeout: 120)

# What once broke one, by the rule that was broken.
test('schedules', sim, args: ['--replay', meson.current_source_dir() / 'schedules'], suite: ['sim', 'unit'])

# What breaks one when a single condition of the core is left out: tools/conditions.py writes these.
test('conditions', sim, args: ['--replay', meson.current_source_dir() / 'conditions'], suite: ['sim', 'unit'])

# Raft engines alone: many more entries, letters out of order, and members that join and leave.
test('raft_group', executable('raft_group', 'raft_disk.c', 'raft_group.c', dependencies: raftlog_dep), args: ['1', '50'],
  suite: ['unit', 'pure'], timeout: 300)

# Goes through what `pgregentd --journal` wrote; the lab does so after each run.
executable('replay', 'replay.c', dependencies: journal_dep)

# The same stories have to be told when controllers speak JSON with each other.
sim_json = executable('sim_json', 'main.c', '../unit/through_json.c', link_with: world,
  dependencies: [core_schema_dep, world_deps], link_args: '-Wl,--wrap=core_step')
test('through_json', find_program('../unit/test_through_json.sh'), args: [sim, sim_json, meson.current_source_dir() / 'schedules'],
  suite: 'sim', timeout: 300)
