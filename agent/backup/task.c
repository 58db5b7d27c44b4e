#include "agent/backup/task.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "agent/answer.h"
#include "agent/data/aside.h"
#include "agent/lock.h"
#include "agent/postmaster.h"
#include "agent/repository/embargo.h"
#include "base/clock.h"
#include "base/json_stream.h"
#include "cluster/repository.h"

enum { PUBLISH_EVERY_MS = 500, LOOK_EVERY_MS = 20 };

#define STATE_PATH(config, slot) TEXT("%s/" BACKUP_DIRECTORY "/%s.task", (config)->state_dir, (slot))
#define LOCK_NAME(slot)          TEXT(BACKUP_DIRECTORY "/%s.lock", (slot))

/* A worker has one task. */
static struct {
    const char *slot;
    json_t *state;
    void (*clean)(struct job *job);
    uint64_t published_ms;
} task;

static json_t *read_state(const struct agent_config *config, const char *slot)
{
    json_t *state = json_load_file(STATE_PATH(config, slot), 0, NULL);
    if (json_text_is(state, "state", "running") &&
        lock_find_holder(config->state_dir, LOCK_NAME(slot)) == 0) {
        json_decref(state); /* It may have ended just now. */
        state = json_load_file(STATE_PATH(config, slot), 0, NULL);
        if (json_text_is(state, "state", "running")) {
            (void)json_object_set_new(state, "state", json_string("interrupted"));
        }
    }
    return state;
}

static bool publish(const struct job *job, const char *state)
{
    (void)json_object_set_new(task.state, "state", json_string(state));
    char *text = json_dumps(task.state, JSON_COMPACT);
    const bool is_written =
        file_replace(STATE_PATH(job->config, task.slot), text, strcmp(state, "running") != 0);
    free(text);
    task.published_ms = clock_now_ms();
    return is_written;
}

/* The state comes first, since the cleaning can fail too. It is written again, since the disk may have been full. */
static void record_failure(struct job *job)
{
    (void)json_object_set_new(task.state, "problem",
                              answer_encode_problem(job->node, problem_borrow(&job->problem)));
    (void)publish(job, "failed");
    if (task.clean != NULL) {
        task.clean(job);
        (void)publish(job, "failed");
    }
}

/* A worker leads a process group, which its programs are in. */
static void take_slot(struct job *job, const char *slot, uint64_t id, bool ends_same)
{
    const char *state_dir = job->config->state_dir, *directory = TEXT("%s/" BACKUP_DIRECTORY, state_dir);
    job_require(job, mkdir(directory, 0700) == 0 || errno == EEXIST, "create", directory);
    for (;;) {
        json_t *state = read_state(job->config, slot);
        const uint64_t present = json_count_at(state, "id");
        const bool stands =
            present > id || (present == id && !ends_same && !json_text_is(state, "state", "interrupted") &&
                             !(json_text_is(state, "state", "done") && strcmp(slot, SLOT_COPY) == 0));
        const bool is_running = json_text_is(state, "state", "running");
        json_decref(state);
        if (stands) {
            job_finish(job);
        }
        if (lock_take(state_dir, LOCK_NAME(slot)) >= 0) {
            return;
        }
        job_require(job, errno == EAGAIN, "lock", directory);
        const pid_t holder = is_running ? lock_find_holder(state_dir, LOCK_NAME(slot)) : 0;
        if (holder > 0) {
            (void)kill(-holder, SIGKILL);
        }
        job_wait(job, LOOK_EVERY_MS, "an earlier backup or restore did not end");
    }
}

void task_begin(struct job *job, const char *slot, void (*clean)(struct job *job))
{
    const uint64_t id = json_count_at(job->arguments, "id");
    take_slot(job, slot, id, false);
    task.slot = slot;
    task.clean = clean;
    task.state = json_pack("{s:I, s:s}", "id", (json_int_t)id, "kind", json_text_at(job->arguments, "kind"));
    job_require(job, publish(job, "running"), "write", STATE_PATH(job->config, slot));
    job_answer(job);
    job->on_failure = record_failure;
    job->deadline_ms = INT64_MAX;
}

void task_reserve(struct job *job, const char *slot)
{
    take_slot(job, slot, json_count_at(job->arguments, "id"), false);
    task.slot = slot;
    task.state = json_pack("{s:O}", "id", json_object_get(job->arguments, "id"));
    job_require(job, publish(job, "interrupted"), "write", STATE_PATH(job->config, slot));
}

void task_progress(struct job *job, const char *phase, int percent)
{
    if (!json_text_is(task.state, "phase", phase) || clock_now_ms() - task.published_ms >= PUBLISH_EVERY_MS) {
        (void)json_object_set_new(task.state, "phase", json_string(phase));
        (void)json_object_set_new(task.state, "percent", percent < 0 ? json_null() : json_integer(percent));
        (void)publish(job, "running");
    }
}

void task_offer(struct job *job, json_t *result)
{
    (void)json_object_set_new(task.state, "result", result);
    job_require(job, publish(job, "running"), "write", STATE_PATH(job->config, task.slot));
}

void task_note_damage(json_t *damage)
{
    (void)json_object_set_new(task.state, "damage", damage);
}

void task_finish(struct job *job, json_t *result)
{
    if (*store_recall_warnings() != '\0') {
        (void)json_object_set_new(result, "warning", json_printable(store_recall_warnings()));
    }
    (void)json_object_set_new(task.state, "result", result);
    job_require(job, publish(job, "done"), "write", STATE_PATH(job->config, task.slot));
    job_finish(job);
}

void task_clear(struct job *job, const char *slot, void (*clean)(struct job *job))
{
    take_slot(job, slot, json_count_at(job->arguments, "id"), true);
    if (clean != NULL) {
        clean(job);
    }
    job_require(job, tree_remove(STATE_PATH(job->config, slot)), "remove", STATE_PATH(job->config, slot));
}

bool task_hold_slot(struct job *job, const char *slot)
{
    return lock_take(job->config->state_dir, LOCK_NAME(slot)) >= 0;
}

void task_seize_slot(struct job *job, const char *slot)
{
    if (strcmp(slot, task.slot) != 0) {
        take_slot(job, slot, UINT64_MAX, true);
        (void)unlink(STATE_PATH(job->config, slot));
    }
}

void task_yield(void)
{
    enum { IOPRIO_WHO_PROCESS = 1, LOWEST_BEST_EFFORT = 2 << 13 | 7 };
    (void)setpriority(PRIO_PROCESS, 0, PRIO_MAX - 1);
    (void)syscall(SYS_ioprio_set, IOPRIO_WHO_PROCESS, 0, LOWEST_BEST_EFFORT);
}

json_t *task_describe_all(const struct agent_config *config)
{
    char id[REPOSITORY_ID_SIZE];
    json_t *tasks = json_object(), *set_aside = kept_list_read(config->state_dir, KEPT_BY_FAILOVER);
    if (!path_exists(TEXT("%s/" BACKUP_DIRECTORY, config->state_dir))) {
        return json_pack("{s:i, s:s, s:o, s:o, s:o}", "format", 5, "branch", "", "tasks", tasks, "kept",
                         aside_list_kept(config), "set_aside", set_aside);
    }
    for (const char *const *slot = ARGUMENTS(ALL_SLOTS); *slot != NULL; slot++) {
        json_t *state = read_state(config, *slot);
        const json_t *result = json_object_get(state, "result");
        /* After a boot, for example. This looks at no disk that may hang. */
        if (json_text_is(state, "state", "done") && json_object_get(result, "postmaster") != NULL &&
            !process_is_postgres((pid_t)json_count_at(result, "postmaster"))) {
            (void)json_object_set_new(state, "state", json_string("interrupted"));
        }
        if (state != NULL) {
            (void)json_object_set_new(tasks, *slot, state);
        }
    }
    json_t *embargo = embargo_describe(config); /* First, since it ends after the branch has changed. */
    return json_pack(
        "{s:i, s:o*, s:s, s:o*, s:b, s:o*, s:o, s:o, s:o}", "format", 5, "embargo", embargo, "branch",
        embargo_read_branch(config, (char[ORIGIN_SIZE]){0}), "bad_page",
        json_load_file(TEXT("%s/" BACKUP_BAD_PAGE, config->state_dir), 0, NULL), "is_outdated",
        store_is_outdated(config), "repository",
        json_printable(file_head(TEXT("%s/" BACKUP_ID_IN_USE, config->state_dir), id, sizeof id)), "tasks",
        tasks, "kept", aside_list_kept(config), "set_aside", set_aside);
}
