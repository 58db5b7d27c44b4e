/* The definition of a backup repository, and what controllers and agents say to each other about it.
 *
 *     {"location": "s3://bucket/main", "stanza": "main", "salt": "…", "options": {"repo1-s3-key": "…"}}
 *
 * The optional member "more" has what an agent of 0.4.0 would refuse as an option, and ignores there: the options of one
 * command, as "archive-push:process-max", and those with several values, one on each line.
 *
 * It holds the keys, so no controller sees it. Root gives it to the agent of one host, and the other agents fetch it from
 * there with the verb `repository`, which only an agent of the cluster may use. The controllers know its hash, the *id*,
 * and can only choose among the definitions that root has made.
 *
 * The verb `backup` has the argument "action". Most also take "repository", the id, and "source", the name, host and
 * agent_port of a node that has it.
 *
 *   test     Changes no server. Refuses a repository that this host cannot use. "token" is "leave", "expect" or "take":
 *            a file by which the hosts prove that they share a path. It is "none" if the first has found that path full.
 *            If the caller "foresees", the result has the number of "expiring_backups".
 *   create   On the primary: creates the stanza.
 *   use      Makes it the repository of archive_command.
 *   mark     On the primary: commits, and waits until that is archived. The result has "lsn" and "time_ms". If the caller
 *            "returns", a backlog ends the wait early, and the result also has the "segment" to wait for.
 *   await    On the primary: continues that wait.
 *   recheck  Removes "bad_page" from the status, if that page has changed.
 *   plan     Finds the backup and the timeline for the target "to", or refuses it.
 *   room     Refuses unless a clone of "size_bytes" fits beside the node's data.
 *   start    Begins the task "id" of a "kind", and answers at once. It does nothing if that task runs or has ended.
 *   clear    Ends the task "id" in "slot", and removes what it has left.
 *   release  Deletes the data that restores have kept; or "only" that of one epoch.
 *   announce Puts the cluster's promotions (cluster/promotion.h) and a sign of life into the repository. If the node "is_primary"
 *            and knows more about the last one, it only returns that as "completed".
 *   final    On the primary that a restore has stopped: the result has the "lsn" before which all its commits lie.
 *   salvage  Archives what that primary could not, from the kept data.
 *   branch   On the primary: goes on in a new branch (cluster/branch.h), if the repository still has another future, or if
 *            the node is in an earlier branch than the cluster.
 *   follow   On a node that has the primary's history: uses the "branch", and ends the embargo.
 *   check_future   The agent's own, during a primary's embargo (agent/repository/embargo.h).
 *
 * With each goes "own", what the leader knows of the cluster's repository: its "location" and "stanza"; "timelines", the
 * names of the promotions; "archived_lsn", up to which the primary has archived, and whether it still "is_archiving";
 * "damaged" files; the last survey's "gap" and "surveyed_lsn"; the "branch" and its "grafts"; whether archiving "is_failing";
 * and "parted_ms", since when the primary has another history than that branch.
 *
 * The verb `restore` puts the copy of the task "id" in the place of the node's data, and starts it fenced. With
 * "surrenders", it makes the node's data the start of that copy instead.
 *
 * The result of `status` has this member. Each slot holds one task, whose "state" is "running", "done", "failed" or
 * "interrupted". "is_outdated" means that `use` is needed again, as after a major upgrade has changed the data directory.
 * "bad_page" has the "file" and the "page" whose checksum a backup on this node has found to be wrong.
 * "branch" is the one in use. An "embargo" has a "finding", its "detail" and "since_ms", or the "problem" of the last check, or
 * neither yet.
 *
 *     "backup": {"repository": "ID", "kept": ["/var/lib/…/before-restore-…"],
 *                "tasks": {"work": {"id": 7, "kind": "backup", "state": "running", "phase": "copying", "percent": 40}}} */
#ifndef CLUSTER_REPOSITORY_H
#define CLUSTER_REPOSITORY_H

#include <jansson.h>

#include "base/error.h"

#define AGENT_BACKUP     "backup"
#define AGENT_RESTORE    "restore"
#define AGENT_REPOSITORY "repository"

#define FINDING_OTHER_WAL "other_wal" /* Under a name that this server has used, or will use. */
#define FINDING_LATER_TIMELINE                                                                               \
    "later_timeline" /* And nothing else, as a former primary finds after a failover. */

#define SLOT_WORK   "work"   /* A backup, or a survey that "expires". Below "format" 5, also the next two. */
#define SLOT_PROOF  "proof"  /* A test restore */
#define SLOT_SURVEY "survey" /* Reads the repository */
#define SLOT_SERVER "server" /* On the primary, during a backup on a standby */
#define SLOT_COPY   "copy"   /* Of `pgregent restore` */
#define ALL_SLOTS   SLOT_WORK, SLOT_PROOF, SLOT_SURVEY, SLOT_SERVER, SLOT_COPY

/* In the agent's state_dir. The directory has each definition as ID.json, and the id that is in use. */
#define BACKUP_DIRECTORY  "backup"
#define BACKUP_ID_IN_USE  BACKUP_DIRECTORY "/repository"
#define BACKUP_BAD_PAGE   BACKUP_DIRECTORY "/bad-page"
#define PGBACKREST_CONFIG "pgbackrest.conf"

/* In the archive. A cluster that runs writes it every minute, so that no other one takes the repository over. */
#define SIGN_OF_LIFE "pgregent-alive"

enum { REPOSITORY_ID_SIZE = 33, BACKUP_PORT = 7435 };

/* Without blanks around it, and without slashes at its end. */
char *repository_tidy_location(const char *location, char ret_location[PHRASE_SIZE]);

/* Takes over @options, and adds the defaults. @location is s3://BUCKET/PATH or an absolute path; NULL: the options name
 * it. The result has no salt yet. NULL: see @err. */
json_t *repository_define(const char *location, const char *stanza, json_t *options, struct error *err);

/* A new object with "options" and "more" together. */
json_t *repository_list_options(const json_t *definition);

/* ERR_INVALID unless @definition can be written to a configuration file, and names no program. */
int repository_check(const json_t *definition, struct error *err);

char *repository_id(const json_t *definition, char ret_id[REPOSITORY_ID_SIZE]);
bool repository_is_id(const char *text);

/* Overwrites each key of @definition in @text. */
void repository_hide_secrets(const json_t *definition, char *text);

char *repository_archive_command(const char *state_dir, const char *stanza, char ret_command[PHRASE_SIZE]);
/* Is @command one of those, for any stanza? */
bool repository_owns_command(const char *state_dir, const char *command);

#endif
