# `pgregent-agent --barrier`, the only part of the agent that has a capability.
agent_sources += files('barrier.c', 'sockets.c', 'table.c')
