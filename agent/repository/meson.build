# The backup repositories that this host knows, and their contents.
agent_sources += files('catalog.c', 'embargo.c', 'listing.c', 'store.c', 'store_call.c')
