#include "agent/repair/crash.h"

#include <string.h>
#include <unistd.h>

#include "agent/configure/rollback.h"
#include "agent/lock.h"
#include "agent/postmaster.h"
#include "agent/server/journal.h"
#include "agent/server/planned_stop.h"
#include "agent/server/server.h"
#include "agent/server/unit.h"
#include "agent/wal/wal.h"
#include "base/clock.h"
#include "cluster/reasons.h"

enum {
    LOOK_EVERY_MS = 50,
    PG_CTL_MS = 2000,     /* Until a postmaster that pg_ctl has forked writes its file. */
    DIAGNOSIS_MS = 15000, /* A failure that took longer is not repeated: it would hold up a repair. */
};

bool server_ended_abruptly(const char *data)
{
    enum control_state state = control_read_state(data);
    return state != CONTROL_UNKNOWN && state != CONTROL_SHUT_DOWN && state != CONTROL_SHUT_DOWN_IN_RECOVERY;
}

/* A postmaster, with or without its file, or an operator's `postgres --single`. Orphans have titles instead. */
static bool is_user(pid_t pid, const void *data)
{
    char command[16];
    return process_runs_in(pid, data) &&
           *file_head(TEXT("/proc/%d/cmdline", pid), command, sizeof command) != '\0' &&
           !starts_with(command, "postgres: ");
}

static bool is_down_unplanned(const struct job *job)
{
    struct processes users;
    return journal_has_server(job) && planned_stop_read(job->config, NULL) == STOP_NONE &&
           processes_find(is_user, job->data, &users) == 0;
}

/* PostgreSQL refuses to start beside orphans, and with a postmaster.pid that is empty or names a reused pid. */
static void clear_remains(struct job *job)
{
    const char *path = TEXT("%s/postmaster.pid", job->data);
    server_end_processes(job);
    job_require(job, tree_remove(path), "remove", path);
}

static bool has_come_up(struct job *job)
{
    struct postmaster postmaster;
    uint64_t begun_ms = clock_now_ms();
    bool has_unit = *job->config->service != '\0';
    while (!postmaster_read(job->data, &postmaster)) {
        if (clock_now_ms() - begun_ms > PG_CTL_MS && (!has_unit || unit_has_ended(job))) {
            return false;
        }
        job_wait(job, LOOK_EVERY_MS, "PostgreSQL did not start");
    }
    lock_release(); /* Recovery can take long, and a fence or a rewind must not wait for it. */
    while (postmaster_read(job->data, &postmaster) && strcmp(postmaster.status, "ready") != 0 &&
           strcmp(postmaster.status, "standby") != 0) {
        job_wait_attended(job, LOOK_EVERY_MS, "PostgreSQL did not accept connections");
    }
    return process_runs_in(postmaster.pid, job->data);
}

/* Returns only after a rollback of settings. */
static void explain_failure(struct job *job)
{
    struct kept_problem reason;
    bool was_broken;
    lock_release();
    if (clock_now_ms() - job->started_ms > DIAGNOSIS_MS || !lock_try(job->config->state_dir, &was_broken) ||
        !server_ended_abruptly(job->data) || !is_down_unplanned(job)) {
        job_try_later(job,
                      PROBLEM(.code = REASON_SERVER_DOES_NOT_START,
                              .message = "PostgreSQL ended while it was starting", .hint = "See its log."));
    }
    enum start_outcome outcome = server_diagnose(job, &reason);
    if (!rollback_after_failure(job, outcome, reason.message)) {
        job_try_later(job, problem_borrow(&reason));
    }
}

/* The unit's stop commands have shut down a postmaster that was started after its own had ended. One that outlived them
 * was stopped by an operator. So was one whose start was cancelled, which runs no stop commands. */
static bool was_stopped_by_mistake(struct job *job)
{
    return planned_stop_was_overtaken(job->config) && unit_ran_when_written(job, ENDED_PATH(job->config)) &&
           unit_ran_when_written(job, TEXT("%s/postmaster.opts", job->data)) &&
           unit_ran_when_written(job, TEXT("%s/global/pg_control", job->data));
}

void verb_restart_crashed(struct job *job)
{
    /* The unit comes first: what has become of the server is known only after its stop commands. */
    bool has_crashed =
        (json_is_true(json_object_get(job->arguments, "crashed")) ||
         (unit_has_failed(job) && (server_ended_abruptly(job->data) || was_stopped_by_mistake(job)))) &&
        is_down_unplanned(job);
    bool starts = has_crashed && json_is_true(json_object_get(job->arguments, "start"));
    job->result = json_pack("{s:b, s:b}", "crashed", has_crashed, "started", starts);
    while (starts) {
        clear_remains(job);
        server_start_without_waiting(job);
        if (has_come_up(job)) {
            return;
        }
        explain_failure(job);
    }
}
