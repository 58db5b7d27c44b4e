# The agents' wire format, for both sides.
json_stream = static_library('json-stream', files('../base/json_stream.c'), dependencies: net_dep)
json_stream_dep = declare_dependency(link_with: json_stream, dependencies: net_dep)

hooks = static_library('hooks', 'agent_call.c', 'agent_hook.c', 'environment.c', 'runner.c',
  dependencies: [base_dep, cluster_dep, json_stream_dep, uv])
hooks_dep = declare_dependency(link_with: hooks, dependencies: [base_dep, cluster_dep, json_stream_dep, uv])
