/* The actions that end an upgrade: on the old release, or for good on the new one. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "agent/lock.h"
#include "agent/server/planned_stop.h"
#include "agent/server/server.h"
#include "agent/settings.h"
#include "agent/upgrade/internal.h"
#include "agent/wal/wal.h"

static void allow_start(struct job *job)
{
    job_require(job, rename(RETIRED_CONTROL_FILE(job->data), CONTROL_FILE(job->data)) == 0 || errno == ENOENT,
                "rename", RETIRED_CONTROL_FILE(job->data));
    job_require(job, path_sync(TEXT("%s/global", job->data)), "sync", job->data);
}

static void start(struct job *job)
{
    planned_stop_forget(job->config);
    job->is_urgent = true;
    server_start(job);
}

/* PostgreSQL's manual gives the old server up once the new one has run. But a fenced server that is stopped without a
 * checkpoint has hardly ever written to a table, and the mark tells. */
static bool leave_new_server(struct job *job)
{
    server_stop_immediately(job);
    json_t *mark = link_mark_files();
    const bool is_unsound = !json_equal(mark, json_object_get(upgrade_state, "mark"));
    json_decref(mark);
    if (is_unsound && json_is_true(json_object_get(job->arguments, "needs_files"))) {
        state_note(job, json_pack("{s:b}", "is_undone", false));
        start(job);
        job->result = json_pack("{s:o}", "system_identifier",
                                json_sprintf("%" PRIu64, control_read_identifier(job->data)));
        job_refuse(job, PROBLEM(.code = REASON_UPGRADE_IRREVERSIBLE,
                                .message = "the new release has changed the data, and no standby was kept"));
    }
    return is_unsound;
}

/* The new data of the last primary has the commits that the return has cost. */
static void revert(struct job *job)
{
    if (state_has("is_reverted")) {
        return;
    }
    upgrade_lock_node(job);
    if (!state_has_role(ROLE_KEPT)) {
        if (strcmp(side_in_use(), NEW) == 0) {
            server_stop_immediately(job);
        }
        side_empty(job, OLD);
        (void)unlink(TEXT("%s/postmaster.opts", side_text(OLD, "data_dir")));
        side_switch(job, OLD);
    }
    const char *data = side_text(NEW, "data_dir");
    if (!path_exists(TEXT("%s/PG_VERSION", data)) || path_exists(TEXT("%s/standby.signal", data))) {
        side_remove(job, NEW);
    }
    state_note(job, json_pack("{s:b, s:b}", "is_reverted", true, "is_stopped", false));
    json_decref(side_ask_root(job, "reload", 0));
}

/* The answer must be the same if it is asked for again, so the state stays until `finish`. */
void upgrade_undo(struct job *job)
{
    state_note(job, json_pack("{s:b}", "is_undone", true));
    if (json_is_true(json_object_get(job->arguments, "reverts"))) {
        revert(job);
        return;
    }
    if (state_has_role(ROLE_PRIMARY)) {
        convert_clean(job);
        side_aim(job, side_in_use());
    }
    if (state_has("is_stopped")) {
        upgrade_lock_node(job);
        if (strcmp(side_in_use(), NEW) == 0) {
            state_note(job,
                       json_pack("{s:b}", "is_unsound", state_has("is_unsound") || leave_new_server(job)));
            side_switch(job, OLD);
        }
        if (!state_has("is_unsound")) {
            allow_start(job);
        }
        /* Late, the cluster may have failed over. A former primary then stays down until its repair. */
        if (!state_has("is_unsound") && json_is_true(json_object_get(job->arguments, "starts"))) {
            start(job);
        }
        state_note(job, json_pack("{s:b}", "is_stopped", false));
    }
    job->result = json_pack("{s:b}", "is_unsound", state_has("is_unsound"));
}

void upgrade_revive(struct job *job)
{
    const struct setting_edit edits[] = {{.name = "pgregent.stamp", .value = job->stamp_text}, {0}};
    const char *settings = TEXT("%s/" AUTO_CONF, job->data);
    if (!state_has_role(ROLE_KEPT) || state_has("is_finishing")) {
        upgrade_refuse(job, "this node no longer has the old release", NULL, NULL);
    }
    server_stop_fast(job, job_remaining_ms(job));
    configuration_fence(job);
    job_require(job, settings_edit(settings, settings, edits), "write", settings);
    allow_start(job);
    (void)convert_begin_timeline(job);
    state_note(job, json_pack("{s:b, s:b}", "is_stopped", false, "is_linked", false));
    start(job);
}

/* A standby that has yet to be cloned keeps the state, which tells its repair what to do. */
void upgrade_finish(struct job *job)
{
    hold_end(job);
    if (state_has("is_undone")) {
        if (!state_has("is_stopped")) {
            side_remove(job, NEW);
            json_decref(side_ask_root(job, "finish", 0));
            state_end(job, json_count_at(upgrade_state, "id"));
        }
        return;
    }
    state_note(job, json_pack("{s:b}", "is_finishing", true));
    if (!state_has("is_adopted") && !state_has_role(ROLE_PRIMARY)) {
        upgrade_lock_node(job);
        if (strcmp(side_in_use(), OLD) == 0) {
            server_stop_immediately(job); /* A return may have been given up. */
        }
        side_switch(job, NEW);
        lock_release();
    }
    side_remove(job, OLD);
    json_decref(side_ask_root(job, "finish", 0));
    state_load(job);
    state_note(job, json_pack("{s:b}", "is_finished", true));
    if (state_has("is_adopted") || state_has_role(ROLE_PRIMARY)) {
        state_end(job, json_count_at(upgrade_state, "id"));
    }
}
