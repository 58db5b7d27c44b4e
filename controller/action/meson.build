action_sources = files('action.c')
