/* A setting on the postmaster's command line overrides every file, and is gone after a start by another unit. */
#ifndef SETUP_POSTGRES_COMMAND_LINE_H
#define SETUP_POSTGRES_COMMAND_LINE_H

#include "setup/postgres/server.h"

/* Needs the host's other settings. If the server will be restarted without its command line, adds to them what only that
 * has. Otherwise refuses a command line that would override them, or the controllers. */
int command_line_survey(struct setup *setup, struct error *err);

/* For a host that is set up already: adds those settings to postgresql.conf. */
int command_line_write(const struct setup *setup, struct error *err);

#endif
