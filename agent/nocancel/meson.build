# The server library that ignores a cancel request during a commit, and the agent's part that installs it.
agent_sources += files('installer.c')
