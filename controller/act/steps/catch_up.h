/* A verified standby gets the WAL that its primary has removed from the archive, through its agent's reader
 * (agent/server/wal_reader.h). Only the claimed session opens and closes that (R8), and a freeze closes it too. */
#ifndef STEPS_CATCH_UP_H
#define STEPS_CATCH_UP_H

#include "controller/act/action/action.h"

bool is_archive_reader(const char *restore_command);

/* After run_lineage(). Sets notes->archive. Fails if the agent does not answer, unless the standby can go on with a
 * restore_command of its own. */
void run_ask_for_archive(struct action *action, int step);

/* Puts the reader in force. It then fails with ERR_TIMEOUT and says how the standby fares, so that the core repeats the
 * command until the standby streams. */
void run_catch_up(struct action *action, int step);

/* Ends a freeze's or the reader's override of restore_command. */
void run_restore_own_command(struct action *action, int step);

#endif
