# The data directory's disks, and the directories beside it.
agent_sources += files('aside.c', 'forecast.c', 'places.c', 'room.c')
