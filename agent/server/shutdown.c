#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/stat.h>

#include "agent/activity.h"
#include "agent/anchor.h"
#include "agent/lock.h"
#include "agent/postmaster.h"
#include "agent/server/server.h"
#include "agent/server/unit.h"
#include "agent/settings.h"
#include "agent/wal/archive.h"
#include "agent/wal/archiver.h"
#include "agent/wal/last_wal.h"
#include "agent/wal/pusher.h"
#include "agent/wal/wal.h"
#include "base/clock.h"
#include "base/json_stream.h"
#include "cluster/progress.h"
#include "cluster/switchover.h"
#include "vip/message.h"

enum {
    KILL_AFTER_MS =
        1000, /* For a process that is stopped or blocks signals. The postmaster gets twice as long. */
    FIRST_LOOK_MS = 250, /* Most shutdowns are over by then. */
    LOOK_EVERY_MS = 100,
    AFTER_CHECKPOINT_MS = 1000,
    DEFAULT_DEMOTE_MS = 10000,
    WATCH_MS = 2000,
    TITLE_SIZE = 256,
};

/* What a fast shutdown was waiting for when it was escalated; empty if it was not. */
struct obstacles {
    char titles[TITLE_SIZE];
    bool has_walsender;
};

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static size_t find_processes(const struct job *job, pid_t spared, struct processes *ret)
{
    for (size_t i = processes_of_server(job->data, ret); i > 0; i--) {
        if (ret->pids[i - 1] == spared) {
            ret->pids[i - 1] = ret->pids[--ret->n];
        }
    }
    return ret->n;
}

/* @spared may be 0. */
static void end_processes(struct job *job, pid_t spared)
{
    struct processes left;
    struct postmaster postmaster;
    uint64_t begin = clock_now_ms();
    if (postmaster_read(job->data, &postmaster)) {
        /* It would pass SIGQUIT on to the archiver's command. */
        (void)kill(postmaster.pid, spared == 0 ? SIGQUIT : SIGKILL);
    }
    while (find_processes(job, spared, &left) > 0) {
        uint64_t waited = clock_now_ms() - begin;
        for (size_t i = 0; i < left.n; i++) {
            /* The postmaster removes its lock files once its children are gone. */
            bool is_spared = left.pids[i] == postmaster.pid && waited < 2 * KILL_AFTER_MS;
            (void)kill(left.pids[i], waited < KILL_AFTER_MS || is_spared ? SIGQUIT : SIGKILL);
        }
        if (waited > 3 * KILL_AFTER_MS) { /* Even a job whose time is up finishes the escalation. */
            job_wait(job, 0, TEXT("PostgreSQL process %d did not exit after SIGKILL", left.pids[0]));
        }
        uv_sleep(5);
    }
    pusher_end(
        job->config); /* It would go on archiving a former primary's WAL, even while that is rewound. */
}

/* An immediate shutdown, whatever the archiver is doing. */
static void end_all_processes(struct job *job)
{
    struct postmaster postmaster;
    char file[ARCHIVER_FILE_SIZE];
    pid_t archiver = archiver_suspect(job->config, job->data, file);
    if (archiver != 0) {
        job_say(job, "killing archive_command%s%s",
                *file == '\0' ? "" : "; the archive may have only a part of ", file);
        if (postmaster_read(job->data, &postmaster)) {
            (void)kill(postmaster.pid, SIGQUIT); /* Or it would start another archiver. */
        }
        (void)kill(-archiver, SIGKILL);
    }
    end_processes(job, 0);
}

void server_end_processes(struct job *job)
{
    struct postmaster postmaster;
    pid_t archiver = archiver_hold(job->data);
    if (archiver == 0) {
        end_processes(job, 0);
        return;
    }
    if (!postmaster_read(job->data, &postmaster)) {
        end_processes(job, archiver); /* Orphans may still have clients. */
    }
    (void)archiver_await(job->config, job->data, least(ARCHIVER_PATIENCE_MS, job_remaining_ms(job) / 2));
    end_all_processes(job);
}

/* The title of a process that a shutdown waits for, without "postgres: " and the cluster's name; else NULL. */
static const char *read_title(pid_t pid, char ret_text[TITLE_SIZE])
{
    if (!starts_with(file_head(TEXT("/proc/%d/cmdline", pid), ret_text, TITLE_SIZE), "postgres: ") ||
        strstr(ret_text, ": logger") != NULL || strstr(ret_text, ": io worker") != NULL ||
        strstr(ret_text, ": stats collector") != NULL) { /* These end last. */
        return NULL;
    }
    for (size_t end = strlen(ret_text); ret_text[end - 1] == ' ' && end > strlen("postgres: "); end--) {
        ret_text[end - 1] = '\0';
    }
    const char *title = ret_text + strlen("postgres: ");
    size_t word = strcspn(title, " ");
    return word > 0 && title[word - 1] == ':' && title[word] == ' ' ? title + word + 1 : title;
}

/* The walsenders and the archiver, which have work left after the shutdown checkpoint. */
static bool is_sender(pid_t pid, const void *data)
{
    char text[TITLE_SIZE];
    const char *title = process_runs_in(pid, data) ? read_title(pid, text) : NULL;
    return title != NULL && (strstr(title, "walsender") != NULL || strstr(title, "archiver") != NULL);
}

/* The shutdown checkpoint waits for logical walsenders and base backups. Ending them keeps the shutdown clean. */
static void end_other_walsenders(struct job *job, uint64_t waited_ms, uint64_t budget_ms)
{
    static const char *const activities[] = {"START_REPLICATION", "idle", "BASE_BACKUP", "sending backup"};
    struct processes children;
    char text[TITLE_SIZE];
    if (waited_ms < least(budget_ms / 8, 1000) || control_read_state(job->data) == CONTROL_SHUTTING_DOWN) {
        return;
    }
    (void)processes_find(is_sender, job->data, &children);
    for (size_t i = 0; i < children.n; i++) {
        const char *title = read_title(children.pids[i], text);
        const char *rest = title == NULL ? NULL : strstr(title, "walsender ");
        for (size_t a = 0; rest != NULL && a < sizeof activities / sizeof activities[0]; a++) {
            if (strstr(rest, activities[a]) != NULL) {
                job_say(job, "terminating a process that delays the shutdown: %s", title);
                (void)kill(children.pids[i], SIGTERM);
                break;
            }
        }
    }
}

static struct obstacles find_obstacles(const struct job *job)
{
    struct obstacles obstacles = {0};
    struct processes children;
    char text[TITLE_SIZE];
    (void)processes_of_server(job->data, &children);
    for (size_t i = 0; i < children.n; i++) {
        const char *title = read_title(children.pids[i], text);
        size_t used = strlen(obstacles.titles);
        if (title != NULL) {
            (void)text_format(obstacles.titles + used, sizeof obstacles.titles - used, "%s%s",
                              used > 0 ? ", " : "", title);
            obstacles.has_walsender |= strstr(title, "walsender") != NULL;
        }
    }
    if (*obstacles.titles == '\0') {
        (void)text_format(obstacles.titles, sizeof obstacles.titles, "the postmaster");
    }
    return obstacles;
}

static bool has_checkpointed(const struct job *job)
{
    enum control_state state = control_read_state(job->data);
    return state == CONTROL_SHUT_DOWN || state == CONTROL_SHUT_DOWN_IN_RECOVERY;
}

static bool is_asynchronous(const struct job *job)
{
    return json_is_true(json_object_get(job->arguments, "asynchronous"));
}

/* Clients that are held for a switchover need not wait until the shared memory is freed, or for systemd. */
static bool answers_early(const struct job *job)
{
    return json_is_true(json_object_get(job->arguments, "answers_early"));
}

/* How far into a shutdown the archiver may work on its file. A switchover has to reach its promotion in time. */
static uint64_t archiver_limit_ms(uint64_t budget_ms)
{
    const uint64_t most_ms = budget_ms * 3 / 4;
    return most_ms - least(SWITCHOVER_ROLL_BACK_MS, most_ms - budget_ms / 3);
}

/* A `demote` that has delivered the WAL leaves a receipt, in case its leader dies. Losing it costs a rollback. */
#define RECEIPT_PATH(job) TEXT("%s/demoted", (job)->config->run_dir)

static char receipt[PHRASE_SIZE]; /* Empty unless this worker demotes a running server. */

/* It is valid for one epoch, and until a postmaster starts: each one rewrites postmaster.opts. */
static bool compose_receipt(const struct job *job, char ret_text[PHRASE_SIZE])
{
    struct stat status;
    if (stat(TEXT("%s/postmaster.opts", job->data), &status) != 0) {
        return false;
    }
    (void)text_format(ret_text, PHRASE_SIZE, "%s %u %lld.%09ld\n", job->config->group, job->epoch,
                      (long long)status.st_ctim.tv_sec, status.st_ctim.tv_nsec);
    return true;
}

static void report_delivery(struct job *job)
{
    if (answers_early(job)) {
        job_answer(job);
    }
    if (*receipt != '\0') {
        (void)file_replace(RECEIPT_PATH(job), receipt, false);
        *receipt = '\0';
    }
}

struct senders {
    bool are_listed;
    struct processes left;
};

static bool has_delivered_wal(const struct job *job, struct senders *senders)
{
    if (!senders->are_listed && has_checkpointed(job)) {
        senders->are_listed = true;
        (void)processes_find(is_sender, job->data, &senders->left);
    }
    while (senders->left.n > 0 && !is_sender(senders->left.pids[senders->left.n - 1], job->data)) {
        senders->left.n--;
    }
    return senders->are_listed && senders->left.n == 0;
}

/* Waits for a fast shutdown: a quarter of the budget for processes that delay the checkpoint, half for a
 * stalled checkpoint or an asynchronous standby, and AFTER_CHECKPOINT_MS for what is left after it. An
 * archiver in the middle of a file gets archiver_limit_ms().
 *
 * A checkpoint that makes progress is ended only after @cut_ms, unless that is 0, for a switchover to go on.
 * One that no controller waits for is being rolled back, and crash recovery would take longer than the rest
 * of the checkpoint. */
static struct obstacles await_shutdown(struct job *job, pid_t postmaster, uint64_t budget_ms, uint64_t cut_ms)
{
    struct activity checkpointer = {0};
    struct senders senders = {0};
    const uint64_t signalled_ms = clock_now_ms();
    uint64_t begin = signalled_ms, next = FIRST_LOOK_MS, checkpointed = 0;
    bool has_held = false;
    for (; process_runs_in(postmaster, job->data); uv_sleep(2)) {
        uint64_t waited = clock_now_ms() - begin,
                 limit = least(budget_ms / 2, cut_ms != 0 ? cut_ms : budget_ms);
        if (answers_early(job) && has_delivered_wal(job, &senders)) {
            report_delivery(job);
        }
        if (waited < next) {
            continue;
        }
        next = waited + LOOK_EVERY_MS;
        const bool is_patient = cut_ms == 0 || job_is_abandoned();
        const uint64_t now = clock_now_ms();
        activity_look(&checkpointer, job->data, "checkpointer", now);
        if (checkpointer.moved_ms == now) {
            job_extend(job);
            begin = is_patient ? now : begin;
            next = is_patient ? LOOK_EVERY_MS : next;
        }
        if (now - checkpointer.moved_ms <
                (is_patient ? least(PROGRESS_STALL_MS, job->timeout_ms) / 2 : limit) &&
            (is_patient || waited < cut_ms) && !has_checkpointed(job)) {
            end_other_walsenders(job, now - signalled_ms, budget_ms);
            continue;
        }
        waited = now - begin;
        if (has_checkpointed(job)) {
            /* Only the archiver and walsenders are left. An asynchronous standby gets all the time there is. */
            if (!is_asynchronous(job) || !find_obstacles(job).has_walsender) {
                checkpointed = checkpointed != 0 ? checkpointed : waited;
                limit = least(limit, checkpointed + AFTER_CHECKPOINT_MS);
            }
        } else if (control_read_state(job->data) != CONTROL_SHUTTING_DOWN) {
            end_other_walsenders(job, now - signalled_ms, budget_ms);
            limit = least(budget_ms / 4, 10000);
        }
        if (waited >= limit && !has_held && archiver_hold(job->data) != 0) {
            uint64_t last = archiver_limit_ms(budget_ms);
            has_held = true;
            bool has_finished = archiver_await(job->config, job->data, last - least(last, waited));
            /* The shutdown may end by itself now. */
            next = clock_now_ms() - begin + (has_finished ? FIRST_LOOK_MS : 0);
        } else if (waited >= limit) {
            struct obstacles obstacles = find_obstacles(job);
            return process_runs_in(postmaster, job->data) ? obstacles : (struct obstacles){0};
        }
    }
    if (answers_early(job) && has_checkpointed(job)) {
        report_delivery(job);
    }
    return (struct obstacles){0};
}

/* @budget_ms 0: an immediate shutdown. */
static struct obstacles stop(struct job *job, uint64_t budget_ms, uint64_t cut_ms)
{
    struct obstacles obstacles = {0};
    struct postmaster postmaster;
    anchor_resume(job->config); /* A held shutdown would be escalated before the WAL is flushed. */
    if (budget_ms > 0) {
        vip_pause(&job->config->vip, VIP_SERVER);
    }
    if (budget_ms > 0 && postmaster_read(job->data, &postmaster)) {
        (void)kill(postmaster.pid, SIGINT);
        job_step(job, "server.stopping");
        obstacles = await_shutdown(job, postmaster.pid, least(budget_ms, job_remaining_ms(job)), cut_ms);
    }
    if (*obstacles.titles != '\0') {
        job_say(job, "the fast shutdown was waiting for %s; shutting down immediately", obstacles.titles);
        end_all_processes(job);
    } else {
        server_end_processes(job);
    }
    unit_stop(job, true); /* So that systemd does not start it again. */
    job_step(job, "server.stopped");
    return obstacles;
}

void server_stop_fast(struct job *job, uint64_t budget_ms)
{
    (void)stop(job, budget_ms, 0);
}

void server_stop_patiently(struct job *job, uint64_t budget_ms)
{
    (void)archiver_hold(job->data); /* The rest is the new primary's to archive. */
    server_stop_fast(job, budget_ms);
}

void server_stop_immediately(struct job *job)
{
    (void)stop(job, 0, 0);
}

/* An older controller would take the marks for the word of a former primary that it has archived the files. */
void server_disown_wal(struct job *job)
{
    struct program program;
    if (json_is_true(json_object_get(job->arguments, "disown_wal"))) {
        const char *mode = server_show(job, "archive_mode", &program);
        if (mode != NULL && strcmp(mode, "on") == 0 && !archive_disown(job->data)) {
            job_say(job, "could not clear pg_wal/archive_status: %s", strerror(errno));
        }
    }
}

/* Begins a fast shutdown, unless the server needs its checkpoint. True: the standbys have all WAL, and the postmaster
 * has then got @signal. */
static bool send_last_wal(struct job *job, uint64_t budget_ms, int signal)
{
    struct postmaster postmaster;
    struct last_wal last;
    if (!postmaster_read(job->data, &postmaster) || !last_wal_open(job, &last)) {
        return false;
    }
    vip_pause(&job->config->vip, VIP_SERVER);
    last_wal_hold_shutdown(job, &last, postmaster.pid);
    job_step(job, "server.held");
    const uint64_t limit_ms = budget_ms / 4, held_until_ms = clock_now_ms() + limit_ms;
    bool is_sent = archiver_await(job->config, job->data, limit_ms) &&
                   last_wal_send(job, &last, is_asynchronous(job), held_until_ms);
    if (is_sent) {
        (void)kill(postmaster.pid, signal);
    }
    last_wal_close(&last);
    return is_sent;
}

/* For await_shutdown(), after @used_ms of this job. A third of the time is left for the promotion, because a rollback would
 * wait for crash recovery. An older controller does not say what the shutdown is for, and waits no longer than its timeout. */
static uint64_t find_cut_ms(const struct job *job, uint64_t budget_ms, uint64_t used_ms,
                            bool may_lose_commits)
{
    const uint64_t cut_ms = switchover_cut_ms(budget_ms);
    used_ms += json_count_at(job->arguments, "switchover_used_ms");
    if (!job_reports_progress(job)) {
        return least(budget_ms, job_remaining_ms(job)) / 2;
    }
    return !answers_early(job) || may_lose_commits ? 0 : cut_ms - least(used_ms, cut_ms * 3 / 4);
}

/* A shutdown that was cut short may have kept WAL from the standbys. That loses no acknowledged commit unless
 * replication is asynchronous. */
void verb_demote(struct job *job)
{
    uint64_t budget_ms = json_count_at(job->arguments, "switchover_deadline_ms");
    budget_ms = budget_ms != 0 ? budget_ms : DEFAULT_DEMOTE_MS;
    struct postmaster postmaster;
    if (postmaster_read(job->data, &postmaster)) {
        (void)compose_receipt(job, receipt);
    }
    const uint64_t begin = clock_now_ms();
    if (json_is_true(json_object_get(job->arguments, "skips_checkpoint")) && !is_asynchronous(job) &&
        send_last_wal(job, budget_ms, SIGQUIT)) {
        job_say(job,
                "stopped without a checkpoint after sending all its WAL; its next start runs crash recovery");
        report_delivery(job);
        server_stop_immediately(job);
        return;
    }
    /* Once the standbys have all WAL, an asynchronous switchover need not outwait a slow checkpoint either. */
    const bool may_lose_commits = is_asynchronous(job) && !(answers_early(job) && job_reports_progress(job) &&
                                                            send_last_wal(job, budget_ms, SIGINT));
    const uint64_t used_ms = clock_now_ms() - begin;
    struct obstacles obstacles = stop(job, budget_ms - least(used_ms, budget_ms / 2),
                                      find_cut_ms(job, budget_ms, used_ms, may_lose_commits));
    bool is_escalated = *obstacles.titles != '\0';
    const char *cause = TEXT("%s%.100s", is_escalated ? " because of " : "", obstacles.titles);
    if (has_checkpointed(job) && !obstacles.has_walsender) {
        if (is_escalated) {
            job_say(job, "stopped after its shutdown checkpoint, without waiting for %s", obstacles.titles);
        }
        report_delivery(job);
    } else if (may_lose_commits) {
        job_try_later(
            job, PROBLEM(.code = "unclean_shutdown", .message = TEXT("did not shut down cleanly%s", cause),
                         .detail = "Replication is asynchronous, so the standbys may lack commits."));
    } else {
        job_say(job, "did not shut down cleanly%s, and may need a rewind", cause);
    }
}

void verb_watch_checkpoint(struct job *job)
{
    struct activity checkpointer = {0};
    for (uint64_t end_ms = clock_now_ms() + WATCH_MS; checkpointer.moved_ms == 0 && clock_now_ms() < end_ms;
         uv_sleep(LOOK_EVERY_MS)) {
        activity_look(&checkpointer, job->config->data_dir, "checkpointer", clock_now_ms());
    }
    job->result = json_pack("{s:b}", "progress", checkpointer.moved_ms != 0);
}

void verb_confirm_demote(struct job *job)
{
    char wanted[PHRASE_SIZE], found[PHRASE_SIZE];
    for (;;) {
        /* In this order, because `demote` writes the receipt before it releases the lock. */
        const bool may_come = lock_holder(job->config->state_dir) != 0;
        const bool is_delivered = compose_receipt(job, wanted) &&
                                  strcmp(file_head(RECEIPT_PATH(job), found, sizeof found), wanted) == 0;
        if (is_delivered || !may_come) {
            job->result = json_pack("{s:b}", "delivered", is_delivered);
            return;
        }
        job_wait_attended(job, 10, "an earlier operation did not finish");
    }
}

/* standby.signal may be newer than the server, which is a primary then. */
static bool runs_as_standby(const struct job *job)
{
    struct postmaster postmaster;
    return postmaster_read(job->data, &postmaster) && path_exists(TEXT("%s/standby.signal", job->data)) &&
           control_read_state(job->data) == CONTROL_IN_ARCHIVE_RECOVERY;
}

/* A failover waits for this, so an archiver finishes its file alone. The next start or repair waits for it. */
static void stop_at_once(struct job *job)
{
    pid_t archiver = archiver_hold(job->data);
    end_processes(job, archiver);
    unit_stop(job, archiver == 0);
    job_step(job, "server.stopped");
}

void server_write_fence(struct job *job)
{
    static const struct setting_edit edits[] = {{.name = "synchronous_standby_names", .value = NAMES_FENCED},
                                                {.name = "default_transaction_read_only", .value = "on"},
                                                {.name = NULL}};
    const char *settings = TEXT("%s/" AUTO_CONF, job->data);
    job_require(job, settings_edit(settings, settings, edits), "write", settings);
}

/* A node that has become a standby since may hold the last copy of an acknowledged commit, and is spared. */
void verb_fence(struct job *job)
{
    if (!runs_as_standby(job)) {
        stop_at_once(job);
        server_write_fence(job);
    }
}
