/* To add a verb, write `void verb_x(struct job *job)` in a file of its own and give it a row below. It runs in a
 * worker process and may block. It reads job->arguments, may set job->result, and fails through job_try_later()
 * or job_refuse(). hooks/agent_call.h calls it from a controller.
 *
 * The verb `status` changes nothing and is answered by the agent itself (control.c). */
#include "agent/process/verbs.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "agent/backup/actions.h"
#include "agent/configure/admit.h"
#include "agent/configure/configure.h"
#include "agent/configure/rollback.h"
#include "agent/lock.h"
#include "agent/repair/backoff.h"
#include "agent/repair/clone.h"
#include "agent/repair/copy.h"
#include "agent/repair/crash.h"
#include "agent/repair/rewind.h"
#include "agent/repair/verification.h"
#include "agent/server/journal.h"
#include "agent/server/node.h"
#include "agent/server/planned_stop.h"
#include "agent/server/primary.h"
#include "agent/server/server.h"
#include "agent/server/unblock.h"
#include "agent/server/wal_archive.h"
#include "agent/upgrade/upgrade.h"
#include "agent/wal/archive.h"
#include "agent/wal/archiver.h"
#include "agent/wal/last_wal.h"
#include "agent/wal/pusher.h"
#include "agent/worker/root.h"
#include "base/clock.h"
#include "base/json_stream.h"
#include "cluster/archive_reader.h"
#include "cluster/progress.h"
#include "cluster/repository.h"
#include "cluster/slot_names.h"
#include "cluster/upgrade.h"

enum {
    TIMEOUT_MOST_MS = 7 * 86400000,
    ANSWER_MARGIN_MS = 200, /* The controller should hear why the time ran out. */
};

enum access {
    IGNORES,         /* Has nothing to do with the server, whatever state that is in. */
    READS,           /* After the identity checks. */
    CHANGES,         /* Also waits for the lock, ends a running copy, and refuses an outdated request. */
    CHANGES_IF_IDLE, /* The same, but fails at once during another operation or repair. */
};

static void verb_start(struct job *job)
{
    if (!json_is_true(json_object_get(job->arguments, "rolls_back"))) {
        planned_stop_forget(job->config); /* An operator asks for it. */
    }
    job->is_urgent = !path_exists(TEXT("%s/standby.signal", job->data));
    server_start(job);
    clone_remove_leftovers(job);
}

static void verb_rejoin_when_due(struct job *job)
{
    backoff_require_due(job);
    job->on_try_later = backoff_note_waiting_rewind;
    verb_rejoin(job);
    backoff_forget(job->config);
}

static void verb_reclone_unless_linked(struct job *job)
{
    if (!upgrade_serves_clone(job)) {
        verb_reclone(job);
    }
}

static void verb_archive(struct job *job)
{
    struct error err = {0};
    pusher_forget_done(job->config, job->data);
    job->result = archive_queue(job->data, job->arguments, &err);
    if (job->result == NULL) {
        (err.code == ERR_INVALID ? job_refuse : job_try_later)(job, error_problem(&err));
    }
    if (pusher_has_conflict(job->config, json_text_at(job->arguments, "withdraw"))) {
        (void)json_object_set_new(job->result, "conflict", json_true());
    }
    if (json_is_true(json_object_get(job->result, "changed"))) {
        archiver_wake(job->data);
    }
}

static const struct verb {
    const char *name;
    void (*run)(struct job *job);
    enum access access;
} verbs[] = {
    /* The hook events, with the arguments of hooks/agent_hook.c. */
    {"check", verb_check, READS},
    {"fence", verb_fence, CHANGES},
    {"demote", verb_demote, CHANGES},
    {"start", verb_start, CHANGES},
    {"rejoin", verb_rejoin_when_due, CHANGES},
    {"reclone", verb_reclone_unless_linked, CHANGES},
    {"archive", verb_archive, CHANGES_IF_IDLE}, /* archive.h */
    {AGENT_CONFIGURE, verb_configure, CHANGES_IF_IDLE},
    {AGENT_BACKUP, verb_backup, READS}, /* cluster/repository.h */
    {AGENT_RESTORE, verb_restore, CHANGES},
    {"hold_archiver", verb_hold_archiver, READS},             /* archiver.h */
    {"can_skip_checkpoint", verb_can_skip_checkpoint, READS}, /* last_wal.h */
    {"confirm_demote", verb_confirm_demote, READS},           /* server.h */
    {AGENT_WATCH_CHECKPOINT, verb_watch_checkpoint, IGNORES}, /* server.h */
    {"unblock", verb_unblock, READS},                         /* unblock.h */
    {AGENT_READ_ARCHIVE, verb_read_archive, READS},           /* wal_archive.h */
    {"certificates", verb_certificates, IGNORES},             /* root.h */
    {AGENT_UPGRADE, verb_upgrade, IGNORES},                   /* cluster/upgrade.h */
};

static const struct verb *find_verb(const char *name)
{
    for (size_t i = 0; i < sizeof verbs / sizeof verbs[0]; i++) {
        if (strcmp(verbs[i].name, name) == 0) {
            return &verbs[i];
        }
    }
    return NULL;
}

bool verb_exists(const char *name)
{
    return find_verb(name) != NULL;
}

/* A clone replaces all that a rewind produces, and pg_rewind has no time limit. The journal covers a kill at any step.
 * @ended: the worker that was last killed, which keeps the lock while its disk hangs. */
static void end_rewind(struct job *job, pid_t *ended)
{
    const char *state_dir = job->config->state_dir;
    const pid_t holder = lock_holder(state_dir);
    json_t *progress = lock_read_progress(state_dir);
    if (json_text_is(progress, "operation", "rewind") && holder != 0 && holder != *ended &&
        holder == lock_holder(state_dir) && !job_is_abandoned() && kill(holder, SIGKILL) == 0) {
        *ended = holder;
        job_say(job, "ended the running rewind (process %d), because a clone replaces it", holder);
    }
    json_decref(progress);
}

static void take_lock(struct job *job, bool waits)
{
    const char *state_dir = job->config->state_dir;
    bool was_broken = false;
    pid_t ended = 0;
    while (!lock_try(state_dir, &was_broken)) {
        job_require(job, errno == EAGAIN, "lock", state_dir);
        if (!waits) {
            job_try_later(job, PROBLEM(.code = "agent_busy", .message = "another operation is running"));
        }
        if (strcmp(job->verb, "reclone") == 0) {
            end_rewind(job, &ended);
        }
        enum running_copy copy = clone_find_running(job);
        pid_t holder = copy == RUNNING_COPY_UNWANTED ? lock_holder(state_dir) : 0;
        if (holder != 0) {
            (void)kill(holder, SIGUSR1);
        }
        if (copy == RUNNING_COPY_WANTED && !job->has_awaited_clone) {
            job_say(job, "following the clone that is already running");
            job->has_awaited_clone = true;
        }
        job_wait_attended(job, job->has_awaited_clone ? 100 : 10, "an earlier operation did not finish");
    }
    if (was_broken) {
        program_end_leftovers(job);
    }
    upgrade_admit(job); /* The holder may have changed the release. */
}

/* The leader has given the server other orders since. It may be the primary, even in the epoch that began with
 * its fence. A clone looks only at the rule: a later epoch alone does not make its node usable. */
static void refuse_late(struct job *job)
{
    if (node_was_placed_since(job)) {
        job_refuse(job,
                   PROBLEM(.code = "request_outdated",
                           .message = "nothing was changed: the node was reconfigured after this request"));
    }
    if (strcmp(job->verb, "reclone") != 0 && node_has_newer_orders(job)) {
        job_refuse(
            job, PROBLEM(.code = "request_outdated",
                         .message =
                             TEXT("nothing was changed: the node is in a newer epoch than this request (%u)",
                                  job->epoch)));
    }
}

static void prepare_change(struct job *job, enum access access)
{
    node_check_epoch(job); /* An outdated request must not end a running copy. */
    refuse_late(job);
    take_lock(job, access == CHANGES);
    if (job_is_abandoned()) {
        job_try_later(job, PROBLEM(.code = "request_abandoned",
                                   .message = "the controller stopped waiting before the operation began"));
    }
    node_serve_epoch(job);
    journal_recover(job);
    node_locate(job); /* The previous operation may have moved the files. */
    refuse_late(job);
    if (access == CHANGES_IF_IDLE && !journal_has_server(job)) {
        job_try_later(job, PROBLEM(.code = "needs_clone", .message = "the node needs a clone"));
    }
    job_step(job, "operation.locked");
}

static json_t *receive(struct agent_config *ret_config)
{
    char *line = NULL;
    size_t size = 0;
    int fd =
        fcntl(WORKER_FD, F_SETFD, FD_CLOEXEC) == 0 && fcntl(WORKER_FD, F_SETFL, 0) == 0 ? dup(WORKER_FD) : -1;
    FILE *agent = fd < 0 ? NULL : fdopen(fd, "r");
    if (agent == NULL || fread(ret_config, sizeof *ret_config, 1, agent) != 1 ||
        getline(&line, &size, agent) <= 0) {
        _exit(2);
    }
    (void)fclose(agent);
    json_t *request = json_loads(line, 0, NULL);
    free(line);
    return request;
}

static void read_request(struct job *job, const json_t *request)
{
    uint64_t epoch = json_count_at(request, "epoch"), timeout_ms = json_count_at(request, "timeout_ms");
    timeout_ms = timeout_ms < TIMEOUT_MOST_MS ? timeout_ms : TIMEOUT_MOST_MS;
    job->started_ms = clock_now_ms();
    job->timeout_ms = timeout_ms - (timeout_ms > 5 * ANSWER_MARGIN_MS ? ANSWER_MARGIN_MS : 0);
    job->deadline_ms = job->started_ms + job->timeout_ms;
    job->verb = json_text_at(request, "verb");
    job->epoch = (uint32_t)epoch;
    job->stamp_text = json_text_at(request, "stamp");
    job->system_identifier = strtoull(json_text_at(request, "system_identifier"), NULL, 10);
    job->arguments = json_object_get(request, "arguments");
    const struct stamp *stamp = &job->stamp;
    if (epoch > UINT32_MAX || strlen(job->stamp_text) >= STAMP_SIZE ||
        (*job->stamp_text != '\0' &&
         (!stamp_parse(job->stamp_text, &job->stamp) || strcmp(stamp->group, job->config->group) != 0 ||
          strcmp(stamp->cluster, job->config->cluster) != 0 || strcmp(stamp->node, job->node) != 0))) {
        job_refuse(job, PROBLEM(.code = "request_invalid",
                                .message = "the request's epoch or stamp is not valid for this node"));
    }
}

void worker_main(void)
{
    static struct agent_config config;
    static struct job job = {.config = &config, .node = config.node};
    (void)prctl(PR_SET_NAME, "pgregent-worker");
    copy_watch_for_successor();
    const json_t *request = receive(&config);
    log_configure(config.log_level, config.log_format == AGENT_LOG_JSON);
    read_request(&job, request);
    const struct verb *verb = find_verb(job.verb);
    bool settles = strcmp(job.verb, VERB_SETTLE) == 0;
    /* These mostly find nothing to do. */
    const bool is_routine = json_text_is(job.arguments, "action", "announce") ||
                            json_text_is(job.arguments, "action", "check_future");
    if ((settles || is_routine || (verb != NULL && verb->access == IGNORES) ||
         strcmp(job.verb, AGENT_READ_ARCHIVE) == 0) &&
        config.log_level == LOG_LEVEL_INFO) {
        log_configure(LOG_LEVEL_WARNING, config.log_format == AGENT_LOG_JSON);
    }
    log_info("operation.started", "verb=%s epoch=%u msg=\"%s of %s started\"", job.verb, job.epoch, job.verb,
             job.node);
    if (verb != NULL && verb->access == IGNORES) {
        verb->run(&job);
        job_finish(&job);
    }
    node_locate(&job);
    if (settles && !rollback_is_due(&job)) {
        job_finish(&job);
    }
    if (!is_routine) {
        log_configure(config.log_level, config.log_format == AGENT_LOG_JSON);
    }
    if (strcmp(job.verb, VERB_VERIFY) == 0) { /* No fence or repair may have to wait for it. */
        verb_verify(&job);
        job_finish(&job);
    }
    if (verb == NULL) { /* The agent's own requests, which have no epoch. */
        take_lock(&job, false);
        journal_recover(&job);
        if (strcmp(job.verb, VERB_RESTART_CRASHED) == 0) {
            node_verify(&job);
            verb_restart_crashed(&job);
        } else if (settles && journal_has_server(&job)) {
            node_verify(&job);
            rollback_settle(&job);
        } else if (strcmp(job.verb, VERB_ADMIT) == 0 && journal_has_server(&job)) {
            node_verify(&job);
            verb_admit(&job);
        }
        job_finish(&job);
    }
    if (verb->access != READS) {
        upgrade_admit(&job);
    }
    node_verify(&job); /* Before anything is written: even the epoch would be in the way of the right node. */
    if (verb->access != READS && !configure_only_reads(&job)) {
        prepare_change(&job, verb->access);
    }
    verb->run(&job);
    job_finish(&job);
}

/* The leader advances the slot while the copy runs, and drops it when the new node streams. A failure here shows in the
 * copy too, or only leaves the node with what wal_keep_size retains. */
static void reserve_wal(struct job *job)
{
    struct primary primary;
    char *slot = TEXT(JOIN_SLOT_PREFIX "%s", job->node);
    for (char *c = slot; (c = strchr(c, '-')) != NULL;) {
        *c = '_';
    }
    primary_choose_login(job, &primary);
    free(primary_ask(job, &primary, TEXT(SLOT_RESERVE_SQL, slot)));
}

void worker_join(const struct agent_config *config, const char *text)
{
    static struct job job = {.is_joining = true};
    json_t *request = json_loads(text, 0, NULL);
    if (dup2(STDOUT_FILENO, WORKER_FD) < 0 || fcntl(WORKER_FD, F_SETFD, FD_CLOEXEC) != 0) {
        _exit(2);
    }
    job.config = config;
    job.node = config->node;
    log_configure(LOG_LEVEL_ERROR, false);
    (void)json_object_set_new(request, "stamp",
                              json_sprintf("%s/%s/%s/e%u/r0", config->group, config->cluster, config->node,
                                           (unsigned)json_count_at(request, "epoch")));
    read_request(&job, request);
    node_locate(&job);
    clone_follow_for_joiner(&job);
    take_lock(&job, true);
    reserve_wal(&job);
    clone_for_joiner(&job);
    job_finish(&job);
}
