/* What the agent remembers of declared settings, and of edits by hand that are on trial. It is one JSON object in
 * state_dir, which only the holder of the lock writes, always before the files that it describes.
 *
 * A *state* of the files is {"version": 3, "settings": {…}, "undo": {…}}. "undo" has the changes to postgresql.auto.conf
 * that going back to it takes: a value or null for each name. Members that do not apply are missing.
 *
 *   paths       Of postgresql.conf, pg_hba.conf and pg_ident.conf.
 *   current     The state that the files are to have.
 *   held        Limits that they have in place of its own. With "held_for_start", only until the server runs.
 *   altered     Changes to postgresql.auto.conf that are still to be made.
 *   displaced   The value of ALTER SYSTEM that each declared parameter had, if any, when it was first declared.
 *   writing     "try", "back" or "edits": the files may be half written.
 *   previous    The confirmed state before the current one.
 *   confirm_by  The moment at which an unconfirmed state is given up.
 *   proven      The state with which the server last started, while the current one waits for a start.
 *   pending     The parameters that wait for a start.
 *   postmaster  The one that was last judged; see trial_name_postmaster().
 *   logins      Those that worked before the change (agent/worker/local.h).
 *   since       A moment. Starts that failed before it prove nothing about the files.
 *   spared      The kinds of edits by hand (cluster/way_back.h) that a rollback has left, until a start has worked.
 *   reviving    The agent has begun to start the server.
 *   failed, cause, reason, edits: as in the answer to `status`. */
#ifndef AGENT_TRIAL_H
#define AGENT_TRIAL_H

#include "agent/declared.h"

enum { POSTMASTER_NAME_SIZE = 48 };

/* An empty object if there is none. */
json_t *trial_load(const struct agent_config *config);
bool trial_save(const struct agent_config *config, const json_t *trial); /* False: see errno. */

bool trial_has(const json_t *trial, const char *member);
void trial_read_paths(const json_t *trial, struct declared_paths *ret_paths);

/* The settings of the current state, with the limits that are held. */
json_t *trial_settings(const json_t *trial);

/* Of the files; 0 unless they are as the agent has written them. */
uint64_t trial_version(const struct agent_config *config, const json_t *trial);

bool trial_is_guarded(const json_t *trial);

/* Does the next start have to be judged? */
bool trial_awaits_start(const json_t *trial);

/* Tells one start of the server from the next. "" unless it accepts connections. */
char *trial_name_postmaster(const char *data, char ret_name[POSTMASTER_NAME_SIZE]);

/* A moment @ms from now, which no change of the clock moves. After a reboot it has passed, and is at 0. */
json_t *moment_in(uint64_t ms);
uint64_t moment_ms(const json_t *moment);
bool moment_has_passed(const json_t *moment); /* False for NULL. */

/* The member "settings" of the answer to `status`. */
json_t *trial_describe(const struct agent_config *config);

#endif
