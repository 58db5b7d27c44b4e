/* Writes PgBouncer's users, databases and rules (pool_lists.h) and its limits, in turns with the pgbouncer hook. */
#ifndef AGENT_POOL_FILES_H
#define AGENT_POOL_FILES_H

#include <jansson.h>
#include <sys/stat.h>

#include "agent/config.h"
#include "agent/pooler/primary_view.h"
#include "agent/pooler/routes.h"
#include "base/error.h"
#include "base/scram.h"

/* In run_dir, so that a restart of the agent loses no reload. */
#define RELOAD_DUE_FILE "pooler-reload"

#define SOUND_SETTINGS_PATH(config) TEXT("%s/pooler-sound.ini", (config)->run_dir)

/* Whether the hook runs, or the clients are paused. */
bool pool_files_are_hooks(const struct agent_config *config);

enum console_state { CONSOLE_PENDING, CONSOLE_LISTED, CONSOLE_MISSING };

/* A new verifier for the user of the console. */
struct console_change {
    char verifier[SCRAM_TEXT_SIZE]; /* Empty: none. */
    enum console_state state;       /* Of the auth_file, before the update. */
};

enum { POOL_INPUTS_NR = 5 };

/* Use it again for as long as the roles and databases are the same, and zero it otherwise. */
struct pool_update {
    struct agent_config config;
    json_t *roles, *databases; /* As pool_lists.h takes them. */
    const struct primary_view *primary;
    json_t *declared; /* role_rules_declared() */
    struct console_change console;

    /* The results. Its JSON is borrowed until the next update. */
    bool is_written;    /* The files have all that. */
    bool is_reload_due; /* Then RELOAD_DUE_FILE exists too. */
    bool needs_primary; /* PgBouncer takes its rules or its limits from the agent. */
    bool keeps_rules, keeps_limits;
    bool has_own_size, has_own_idle_timeout, has_own_minimum; /* pgbouncer.ini sets that. */
    json_t *entries;     /* database_list_read(); NULL after an early error. */
    json_t *findings;    /* pool_rules_review(); may be NULL. */
    json_t *first_roles; /* user_list_read() of the auth_file before this process first changed it. */

    /* Private: until when an update has nothing to do, unless the policy or one of the files changes. */
    int64_t settled_until_s;
    char rules_path[PATH_MAX], limits_path[PATH_MAX];
    struct stat inputs[POOL_INPUTS_NR];
};

/* Blocks, and may run in one thread at a time. Changes nothing while the files are the hook's. ERR_IO, ERR_INVALID. */
int pool_files_update(struct pool_update *update, struct error *err);

/* Blocks, and may run in a thread. ERR_INVALID if PgBouncer finds an error in pooler.settings or what that includes. A
 * test that cannot be made passes. */
int pool_files_test(const struct agent_config *config, struct error *err);

/* The files' part of an event (steering.h). The script and the agent keep the same files, under the same lock. */
struct route_update {
    struct agent_config config;
    const json_t *variables;
    int requester_fd; /* Once its peer has gone, the script may have run. */
    uint32_t epoch;
    bool is_check, serves_epoch;
    bool is_late_after_move; /* No `resume` would follow once the clients have moved in this epoch. */
    bool tests;              /* Whether PgBouncer could reload. */
    bool writes, resumes;

    /* The results. */
    const char *obstacle; /* Why the script has to run, or NULL. */
    struct route_plan plan;
    uint32_t moved_epoch; /* Before the event. */
    bool has_changed, is_draining;
    bool needs_copy; /* pgbouncer.ini has an error, so a reload has to read SOUND_SETTINGS_PATH(). */
};

/* Both block, and may run in one thread at a time. */
void pool_files_update_routes(struct route_update *update);
void pool_files_sync_routes(struct route_update *update);

uint32_t pool_files_read_moved_epoch(const struct agent_config *config);

#endif
