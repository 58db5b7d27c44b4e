/* For the files of this directory.
 *
 * The node's state is the file upgrade.json in state_dir:
 *
 *     id, epoch, role       of the upgrade; once it has ended, at most the first two are left
 *     old, new              each server's version, data_dir, bin_dir, config_file and service
 *     old_identifier        its system identifier
 *     initdb, wal           the options of the new server's initdb, and its directory for WAL if that is elsewhere
 *     losses                those that the plan has named for this node
 *     is_undone             no action that leads on is taken any more
 *     is_stopped            the old server has been stopped, as a standby at the primary's last checkpoint
 *     has_checksums, stopped_ns   by its pg_control then, and the time of that file
 *     slots                 the physical ones that the new primary gets
 *     is_linked, timeline   the new server is complete, and on that timeline
 *     is_switched           the agent manages the new server
 *     mark                  of the shared files, from before the new server first ran
 *     is_adopted            the controllers know the new server as a standby
 *     is_unsound, is_reverted, is_finishing, is_finished   see way_back.c
 *
 * Each member is on disk before the first change that it covers. */
#ifndef UPGRADE_INTERNAL_H
#define UPGRADE_INTERNAL_H

#include <libpq-fe.h>

#include "agent/server/primary.h"
#include "agent/worker/program.h"
#include "base/json_stream.h"
#include "cluster/upgrade.h"

#define OLD "old"
#define NEW "new"

/* For the sockets and logs of temporary servers. */
#define WORKSHOP(job) TEXT("%s/upgrade", (job)->config->state_dir)

#define CONTROL_FILE(data) TEXT("%s/global/pg_control", (data))
/* pg_upgrade renames the file like this, so that the old server cannot start. So do the standbys. */
#define RETIRED_CONTROL_FILE(data) TEXT("%s/global/pg_control.old", (data))

/* --- state.c */

extern json_t *upgrade_state; /* Never NULL after state_load(). */

void state_load(struct job *job);
/* Takes over @members, and writes the state with them. */
void state_note(struct job *job, json_t *members);
void state_end(struct job *job, uint64_t id);
void upgrade_lock_node(struct job *job);
bool state_has(const char *flag);
bool state_has_role(const char *role);
const char *side_text(const char *side, const char *key);
unsigned side_version(const char *side);

/* Lets @job and its configuration describe the server of that @side. */
void side_aim(struct job *job, const char *side);
/* The one that agent.yaml names. */
const char *side_in_use(void);
/* Has root do its part (setup/services/major_upgrade.c). Returns its answer. */
json_t *side_ask_root(struct job *job, const char *action, unsigned version);
/* Makes it the server that the agent manages, and that starts at a boot. Aims @job at it. */
void side_switch(struct job *job, const char *side);

/* @hint may be NULL. */
_Noreturn void upgrade_refuse(struct job *job, const char *message, const char *detail, const char *hint);
/* Logs a warning, and adds it to any "warnings" in the job's result. */
void upgrade_warn(struct job *job, const char *text);
bool upgrade_is_abandoned(struct job *job, void *data); /* For program.should_stop. */
/* Runs a program for as long as the leader waits, and refuses with @failure and its last lines unless it succeeds. */
void upgrade_run(struct job *job, struct program *program, const char *failure);
/* As a superuser, for as long as the leader waits. The caller clears the result. */
PGresult *upgrade_ask(struct job *job, const char *database, const char *sql);
/* The first column of the rows, in the database postgres. */
json_t *upgrade_list(struct job *job, const char *sql);
#define OPEN_DATABASES_SQL "SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2"
/* Adds the first column of the rows from all databases to @found, as keys. The value is one of those databases. */
void upgrade_ask_all(struct job *job, const char *sql, json_t *found);

/* A standby's login to the primary, although it may stream from another one. */
void upgrade_choose_login(struct job *job, struct primary *ret_primary);

/* --- losses.c. The lists are arrays of text. */

json_t *losses_list(struct job *job);
json_t *losses_list_of_return(struct job *job);
/* Cuts @list to a length that the controllers can store, and returns it. */
json_t *losses_shorten(json_t *list);
/* Refuses unless the state has all that losses_list() finds now. */
void losses_require_named(struct job *job);
void losses_warn_of_primary(struct job *job);

/* --- statistics.c */

void statistics_prepare(struct job *job); /* On the old release. */
void statistics_collect(struct job *job);

/* --- removal.c */

/* Deletes the data of that @side on all disks, as before a clone. */
void side_empty(struct job *job, const char *side);
/* Deletes its configuration too, but leaves what an operator has put into its directories. */
void side_remove(struct job *job, const char *side);

/* --- configuration.c */

/* Gives the new server a copy of the old one's configuration files, with its own paths. */
void configuration_copy(struct job *job);
/* The same for postgresql.auto.conf, which the controllers may have changed since. */
void configuration_copy_altered(struct job *job);
/* No client can log in or commit on the server that @job is aimed at, until the controllers lift that. */
void configuration_fence(struct job *job);

/* --- check.c */

void upgrade_check(struct job *job);
/* A condition for pg_replication_slots, from PostgreSQL 17 on: pg_upgrade would not carry it over. */
#define IS_STALE_SLOT_SQL                                                                                    \
    "slot_type = 'logical' AND NOT temporary AND (invalidation_reason IS NOT NULL OR NOT active"             \
    " AND pg_current_wal_lsn() - confirmed_flush_lsn > 16 * 1024 * 1024)"

/* --- convert.c, on the primary */

void convert_initdb(struct job *job, const char *side, const char *directory, const char *wal);
/* pg_upgrade between these data directories, with the configuration of the two servers. @option may be NULL. */
void convert_run(struct job *job, const char *old, const char *new, const char *option);
/* Upgrades a copy of the schema. Returns how long pg_upgrade took. */
uint64_t convert_rehearse(struct job *job);
/* Ends the temporary servers, and deletes those of the rehearsal. */
void convert_clean(struct job *job);
/* Takes the stopped server that @job is aimed at to a timeline above the argument "timeline". Returns that. */
uint32_t convert_begin_timeline(struct job *job);

/* --- link.c */

/* When pg_control was last written at @path, in nanoseconds. 0: it is missing. */
int64_t link_read_time(const char *path);
/* On the primary, while the new server is down. It refuses if a file that the standbys link has changed since the stop. */
void link_write_bundle(struct job *job);
void link_list_init_forks(struct names *ret_paths);
void link_remove_bundle(struct job *job);
/* On a standby. */
void link_from_primary(struct job *job);
/* Changes whenever a file is written that the two servers share, and with a boot, which may lose the time of a write. */
json_t *link_mark_files(void);

/* --- hold.c */

void hold_begin(struct job *job);
void hold_end(struct job *job);
/* PgBouncer's query_wait_timeout. 0: there is none. */
uint64_t hold_find_limit_ms(struct job *job);

/* --- way_back.c */

void upgrade_undo(struct job *job);
void upgrade_revive(struct job *job);
void upgrade_finish(struct job *job);

#endif
