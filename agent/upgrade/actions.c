/* The verb `upgrade`, and its actions that lead to the new release. */
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/data/places.h"
#include "agent/lock.h"
#include "agent/repair/verification.h"
#include "agent/server/journal.h"
#include "agent/server/node.h"
#include "agent/server/primary.h"
#include "agent/server/server.h"
#include "agent/upgrade/internal.h"
#include "agent/upgrade/upgrade.h"
#include "agent/wal/wal.h"
#include "agent/worker/local.h"
#include "base/clock.h"
#include "base/json_each.h"
#include "base/log.h"
#include "cluster/grants.h"
#include "cluster/slot_names.h"

#define LOCK_NAME "upgrade.lock"
#define WRITABLE  "SET synchronous_commit = local; SET transaction_read_only = off; "

enum {
    LOOK_EVERY_MS = 5,
    SHORT_CHECKPOINT_MS = 500,
    CHECKPOINTS_MAX = 3,
    CATCH_UP_MS = 60000, /* For a standby or a consumer, which may never manage it under this load. */
    SHUTDOWN_MS = 60000,
};

static void await_truth(struct job *job, const char *sql, const char *failure)
{
    for (const uint64_t end_ms = clock_now_ms() + CATCH_UP_MS;;
         job_wait_attended(job, LOOK_EVERY_MS, failure)) {
        PGresult *result = local_ask(job, sql);
        const bool is_true = *PQgetvalue(result, 0, 0) == 't';
        PQclear(result);
        if (is_true) {
            return;
        }
        if (clock_now_ms() > end_ms) {
            upgrade_refuse(job, failure, NULL, "Try again when it has caught up.");
        }
    }
}

static void flush(struct job *job)
{
    const bool is_primary = state_has_role(ROLE_PRIMARY);
    PGresult *now =
        local_ask(job, is_primary ? "SELECT pg_current_wal_flush_lsn()" : "SELECT pg_last_wal_receive_lsn()");
    if (is_primary && job->version >= 17) {
        await_truth(job,
                    TEXT("SELECT count(*) = 0 FROM pg_replication_slots WHERE active AND NOT temporary"
                         " AND confirmed_flush_lsn < '%s'::pg_lsn - 16 * 1024 * 1024",
                         PQgetvalue(now, 0, 0)),
                    "the consumer of a logical replication slot is too far behind");
    } else if (!is_primary && !state_has_role(ROLE_CLONED)) {
        await_truth(job,
                    TEXT("SELECT '%s' - pg_last_wal_replay_lsn() <= 16 * 1024 * 1024", PQgetvalue(now, 0, 0)),
                    "this standby is too far behind with its replay");
    }
    PQclear(now);
    for (uint64_t took_ms = UINT64_MAX, n = 0; took_ms > SHORT_CHECKPOINT_MS && n < CHECKPOINTS_MAX; n++) {
        const uint64_t begun_ms = clock_now_ms();
        PQclear(upgrade_ask(job, "postgres", "CHECKPOINT"));
        took_ms = clock_now_ms() - begun_ms;
    }
    /* The plan may be an hour old. */
    losses_require_named(job);
    configuration_copy(job);
}

/* @state: what a clean shutdown leaves in pg_control. Returns the position of its last checkpoint. */
static uint64_t stop_cleanly(struct job *job, enum control_state state)
{
    struct wal wal;
    state_note(job, json_pack("{s:b}", "is_stopped", true));
    server_stop_fast(job, SHUTDOWN_MS);
    if (control_read_state(job->data) != state || !wal_open(job, job->data, &wal)) {
        upgrade_refuse(job, "PostgreSQL did not shut down cleanly", NULL, "See its log.");
    }
    state_note(job, json_pack("{s:b, s:I}", "has_checksums", wal.has_checksums, "stopped_ns",
                              (json_int_t)link_read_time(CONTROL_FILE(job->data))));
    return wal.checkpoint_lsn;
}

static void stop(struct job *job)
{
    /* A restore to a time needs a later one in the WAL, and this release will have no further commit. */
    PQclear(local_try(job, "SELECT pg_create_restore_point('pgregent_upgrade')", &(struct error){0}));
    if (strcmp(side_in_use(), NEW) == 0) { /* For a return to the kept standby. */
        server_stop_fast(job, SHUTDOWN_MS);
        server_write_fence(job);
        return;
    }
    losses_require_named(job);
    if (job->version >= 17 && json_is_true(json_object_get(job->arguments, "accepts_loss"))) {
        PQclear(local_ask(
            job,
            "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE " IS_STALE_SLOT_SQL));
    }
    json_t *slots = json_array();
    PGresult *rows = local_ask(
        job, "SELECT slot_name, restart_lsn IS NOT NULL FROM pg_replication_slots WHERE slot_type = "
             "'physical' AND NOT temporary AND NOT starts_with(slot_name, '" STANDBY_SLOT_PREFIX
             "') AND NOT starts_with(slot_name, '" CASCADE_SLOT_PREFIX "')");
    for (int row = 0; row < PQntuples(rows); row++) {
        (void)json_array_append_new(
            slots, json_sprintf("'%s', '%s'", PQgetvalue(rows, row, 0), PQgetvalue(rows, row, 1)));
    }
    PQclear(rows);
    (void)json_object_set_new(upgrade_state, "slots", slots);
    job->result = json_pack("{s:I}", "lsn", (json_int_t)stop_cleanly(job, CONTROL_SHUT_DOWN));
}

/* From here on the files of the old server may change. */
static void start_new(struct job *job)
{
    configuration_fence(job);
    (void)json_object_set_new(upgrade_state, "mark", link_mark_files());
    side_switch(job, NEW);
    job_step(job, "upgrade.switched");
    job->is_urgent = true;
    server_start(job);
    job_step(job, "upgrade.started");
}

static void rename_all(struct job *job, const struct names *paths, const char *from, const char *to)
{
    for (size_t i = 0; i < paths->n; i++) {
        const char *path = TEXT("%s/%s%s", job->data, paths->list[i], from);
        job_require(job, rename(path, TEXT("%s/%s%s", job->data, paths->list[i], to)) == 0, "rename", path);
    }
}

static void convert_primary(struct job *job)
{
    struct names forks;
    const uint64_t begun_ms = clock_now_ms();
    configuration_copy_altered(job);
    convert_run(job, side_text(OLD, "data_dir"), side_text(NEW, "data_dir"), NULL);
    job_say(job, "pg_upgrade took %" PRIu64 " ms", clock_now_ms() - begun_ms);
    job_step(job, "upgrade.converted");
    /* A recovery empties each unlogged table whose init fork it finds. */
    link_list_init_forks(&forks);
    rename_all(job, &forks, "", ".hidden");
    const uint32_t timeline = convert_begin_timeline(job);
    rename_all(job, &forks, ".hidden", "");
    names_release(&forks);
    link_write_bundle(job);
    start_new(job);
    job->result =
        json_pack("{s:o, s:i}", "system_identifier",
                  json_sprintf("%" PRIu64, control_read_identifier(job->data)), "timeline", (int)timeline);
}

/* Its files are then the same as the primary's. It must not start again: at a boot it would serve stale data. */
static void convert(struct job *job)
{
    char text[LSN_TEXT_SIZE];
    const uint64_t lsn = json_count_at(job->arguments, "lsn");
    if (state_has_role(ROLE_PRIMARY)) {
        convert_primary(job);
        return;
    }
    if (!state_has_role(ROLE_CLONED)) {
        await_truth(job, TEXT("SELECT pg_last_wal_replay_lsn() > '%s'", lsn_format(lsn, text, sizeof text)),
                    "this standby did not replay the last checkpoint of the primary");
    }
    if (stop_cleanly(job, CONTROL_SHUT_DOWN_IN_RECOVERY) != lsn && !state_has_role(ROLE_CLONED)) {
        upgrade_refuse(job, "this standby did not stop at the last checkpoint of the primary", NULL, NULL);
    }
    job_require(job,
                rename(CONTROL_FILE(job->data), RETIRED_CONTROL_FILE(job->data)) == 0 &&
                    path_sync(TEXT("%s/global", job->data)),
                "rename", CONTROL_FILE(job->data));
}

static void link_server(struct job *job)
{
    (void)json_object_set(upgrade_state, "timeline", json_object_get(job->arguments, "new_timeline"));
    if (state_has_role(ROLE_PRIMARY)) {
        PQclear(local_ask(
            job, TEXT(WRITABLE "%s", GRANTS_FOR_VERSION(job->version, json_is_true(json_object_get(
                                                                          job->arguments, "has_backups"))))));
        JSON_EACH (slot, json_object_get(upgrade_state, "slots")) {
            PQclear(local_ask(
                job, TEXT("SELECT pg_create_physical_replication_slot(%s)", json_string_value(slot))));
        }
    } else if (!state_has("is_linked")) {
        link_from_primary(job);
        job_step(job, "upgrade.linked");
    }
    if (state_has_role(ROLE_LINKED)) {
        start_new(job);
        await_truth(job, "SELECT EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming')",
                    "the upgraded standby did not stream from the primary");
    }
    places_sync(job, job->data);
}

static json_t *list_extensions(struct job *job, bool has_path)
{
    json_t *found = json_object(), *names = json_array(), *ignored;
    const char *name;
    upgrade_ask_all(job,
                    TEXT("SELECT name FROM pg_available_extensions WHERE installed_version <> default_version"
                         " AND %s EXISTS (SELECT FROM pg_extension_update_paths(name) WHERE path IS NOT NULL"
                         " AND source = installed_version AND target = default_version)",
                         has_path ? "" : "NOT"),
                    found);
    json_object_foreach(found, name, ignored)
    {
        (void)json_array_append_new(names, json_printable(name));
    }
    json_decref(found);
    return names;
}

static void tidy(struct job *job)
{
    struct primary primary;
    char why[PHRASE_SIZE];
    json_decref(side_ask_root(job, "reload", 0));
    link_remove_bundle(job);
    if (json_text_is(json_object_get(job->arguments, "primary"), "name", job->node)) {
        job->result = json_pack("{s:o, s:o}", "extensions", list_extensions(job, true), "stranded_extensions",
                                list_extensions(job, false));
    } else if (state_has_role(
                   ROLE_LINKED)) { /* The agent has probably begun, and `status` shows the outcome. */
        upgrade_choose_login(job, &primary);
        (void)verification_run(job, &primary, why);
    }
}

/* --- The verb */

enum need {
    NEEDS_NOTHING,
    NEEDS_TURN, /* One action at a time. */
    NEEDS_NODE, /* Also the node's lock. */
};

static const struct action {
    const char *name;
    void (*run)(struct job *job);
    enum need need;
    bool
        ends; /* It takes the place of any action that runs, and can be repeated after the upgrade has ended. */
} actions[] = {
    {"check", upgrade_check, NEEDS_TURN, false},
    {"flush", flush, NEEDS_TURN, false},
    {"hold", hold_begin, NEEDS_NOTHING, false},
    {"release", hold_end, NEEDS_NOTHING, true},
    {"stop", stop, NEEDS_NODE, false},
    {"convert", convert, NEEDS_NODE, false},
    {"link", link_server, NEEDS_NODE, false},
    {"tidy", tidy, NEEDS_TURN, false},
    {"undo", upgrade_undo, NEEDS_TURN, true},
    {"revive", upgrade_revive, NEEDS_NODE, false},
    {"finish", upgrade_finish, NEEDS_TURN, true},
};

/* A worker leads a process group, which pg_upgrade is in. Its temporary servers are not. */
static void take_turn(struct job *job, bool ends)
{
    const char *state_dir = job->config->state_dir;
    while (lock_take(state_dir, LOCK_NAME) < 0) {
        job_require(job, errno == EAGAIN, "lock", state_dir);
        const pid_t holder = lock_find_holder(state_dir, LOCK_NAME);
        state_load(job);
        if (ends && holder > 0 && !state_has("is_undone") && !state_has("is_finishing")) {
            (void)kill(-holder, SIGKILL);
        }
        job_wait_attended(job, LOOK_EVERY_MS, "an earlier step of the upgrade did not end");
    }
}

void verb_upgrade(struct job *job)
{
    const struct action *action = actions;
    const uint64_t id = json_count_at(job->arguments, "id");
    log_configure(job->config->log_level, job->config->log_format == AGENT_LOG_JSON);
    if (json_text_is(job->arguments, "action", "analyze")) { /* It may outlast the state. */
        statistics_collect(job);
        return;
    }
    while (!json_text_is(job->arguments, "action", action->name)) {
        if (++action == actions + sizeof actions / sizeof actions[0]) {
            job_refuse(job,
                       PROBLEM(.code = "request_invalid", .message = "the agent does not know this action"));
        }
    }
    state_load(job);
    if (action->need != NEEDS_NOTHING) {
        take_turn(job, action->ends && json_count_at(upgrade_state, "id") <= id);
        state_load(job);
    }
    const uint64_t present = json_count_at(upgrade_state, "id");
    const bool is_open = state_has(OLD), begins = action->run == upgrade_check;
    if (action->ends && (present != id || !is_open) && action->need != NEEDS_NOTHING) {
        if (present < id && !is_open) { /* Its `check` may yet come. */
            state_end(job, id);
        }
        return;
    }
    if (begins && is_open && present < id) {
        upgrade_refuse(
            job, "this host still has the two servers of an earlier upgrade", NULL,
            PHRASE("Delete the one that is not in use, and then %s/upgrade.json.", job->config->state_dir));
    }
    if (!action->ends && (begins ? present >= id : present != id || state_has("is_undone"))) {
        job_refuse(job, PROBLEM(.code = "request_outdated", .message = "this upgrade has been given up"));
    }
    if (is_open) {
        side_aim(job, side_in_use());
    }
    if (action->need == NEEDS_NODE) {
        upgrade_lock_node(job);
        node_check_epoch(job);
    }
    job_say(job, "upgrade: %s", action->name);
    job_step(job, PHRASE("upgrade.%s", action->name));
    action->run(job);
}

/* --- Repairs */

static bool is_for_old_cluster(const struct job *job)
{
    return job->system_identifier == strtoull(json_text_at(upgrade_state, "old_identifier"), NULL, 10);
}

void upgrade_admit(struct job *job)
{
    state_load(job);
    if (!state_has(OLD)) {
        return;
    }
    /* A worker has the paths that its agent had when it began. */
    const bool is_new = strcmp(side_in_use(), NEW) == 0;
    if (strcmp(job->config->data_dir, side_text(is_new ? OLD : NEW, "data_dir")) == 0) {
        job_try_later(job,
                      PROBLEM(.code = "agent_busy", .message = "this host is changing to another release"));
    }
    if (is_for_old_cluster(job) && (is_new || state_has("is_stopped")) && strcmp(job->verb, "fence") != 0) {
        job_try_later(job, PROBLEM(.code = "agent_busy",
                                   .message = "this host has yet to return from the major upgrade"));
    }
}

bool upgrade_serves_clone(struct job *job)
{
    struct primary primary;
    const bool is_first =
        json_count_at(job->arguments, "restored_epoch") == json_count_at(upgrade_state, "epoch") + 1;
    if (!state_has("epoch") || is_for_old_cluster(job) || state_has_role(ROLE_PRIMARY)) {
        return false;
    }
    if (is_first) { /* There is no data to keep. */
        json_t *arguments = json_deep_copy(job->arguments);
        (void)json_object_del(arguments, "restored_epoch");
        job->arguments = arguments;
    }
    if (!state_has(NEW) || state_has("is_adopted")) {
        return false;
    }
    if (state_has_role(ROLE_KEPT) && !state_has("is_finishing")) {
        job_refuse(job, PROBLEM(.code = REASON_UPGRADE_KEPT,
                                .message = "it stays on the old release, as the way back",
                                .hint = "To replace it, run \"pgregent upgrade --finish\"."));
    }
    if (!state_has("is_linked")) {
        side_empty(job, NEW);
    }
    if (!state_has("mark")) {
        side_switch(job, NEW);
    }
    node_locate(job);
    primary_choose_login(job, &primary);
    primary_identify(job, &primary);
    /* One that has streamed may be ahead of a later primary (R10). */
    const bool is_usable =
        state_has("is_linked") && is_first &&
        (state_has_role(ROLE_KEPT) || primary.position.timeline == json_count_at(upgrade_state, "timeline"));
    if (is_usable) {
        journal_make_standby(job, job->data, primary.conninfo);
    }
    const bool is_done = is_usable && local_is_running(job);
    if (is_done) {
        local_reload(job);
        const char *path = TEXT("%s/cloned", job->config->state_dir);
        job_require(job, file_replace(path, job->stamp_text, false), "write", path);
    } else if (
        is_usable) { /* Like a clone that has yet to start. If the WAL since then is gone, it is cloned after all. */
        journal_write(job, JOURNAL_INSTALLED);
    }
    state_note(job, json_pack("{s:b}", "is_adopted", true));
    if (state_has("is_finished")) {
        state_end(job, json_count_at(upgrade_state, "id"));
    }
    return is_done;
}
