/* --wait: follows an operation that goes on after the leader has accepted it. Progress goes to standard error.
 * Interrupting the wait, or giving up, does not cancel the operation. */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "cli/operation.h"
#include "cluster/reasons.h"
#include "cluster/upgrade.h"

enum {
    STALL_MAX_MS = 60000,
    ERROR_MAX_MS = 10000, /* Time for a few retries. */
    PROGRESS_EVERY_MS = 5000,
    WARN_AFTER_MS = 5000, /* Without progress. */
};

#define HAS_SHOWN_PROBLEM "" /* A key of wait.told. */

enum progress {
    PROGRESS_DONE,
    PROGRESS_RUNNING, /* However long it takes. */
    PROGRESS_PENDING, /* Given up after STALL_MAX_MS. */
    PROGRESS_ERROR,   /* Given up after ERROR_MAX_MS. */
    PROGRESS_FAILED,
};

struct wait {
    struct following following;
    enum progress (*judge)(const struct wait *wait, const json_t *answer);
    uint64_t positions;  /* For cluster_makes_progress(). */
    uint64_t sound_ms;   /* When there last was no error. */
    const char *subject; /* A node or a hook; NULL: the whole cluster. */
    const char *event;   /* Of a hook; NULL: any. */
    enum goal goal;
    json_t *told; /* The messages printed so far, as keys. */
};

static enum progress worse(enum progress a, enum progress b)
{
    /* Work that is running goes first: what is merely pending may be waiting for it. */
    if (a == PROGRESS_FAILED || b == PROGRESS_FAILED) {
        return PROGRESS_FAILED;
    }
    return a == PROGRESS_RUNNING || b == PROGRESS_RUNNING ? PROGRESS_RUNNING : a > b ? a : b;
}

static enum progress judge_repair(const json_t *cluster, const json_t *node)
{
    const char *repair = text_of(node, "repair");
    if (json_object_get(node, "repair") != NULL) {
        return strcmp(repair, "running") == 0  ? PROGRESS_RUNNING
               : strcmp(repair, "failed") == 0 ? PROGRESS_FAILED
                                               : PROGRESS_PENDING;
    }
    JSON_EACH (hook, json_object_get(cluster, "hooks")) { /* An older controller shows only these. */
        if (strcmp(text_of(hook, "event"), "reclone") == 0 && strcmp(text_of(hook, "state"), "failed") == 0) {
            return PROGRESS_ERROR;
        }
    }
    return PROGRESS_RUNNING;
}

static bool is_on_lost_host(const json_t *cluster, const json_t *node)
{
    JSON_EACH (item, json_object_get(cluster, "problems")) {
        if (strcmp(text_of(item, "reason_code"), REASON_HOST_DOWN) == 0 &&
            strcmp(text_of(item, "node"), text_of(node, "name")) == 0) {
            return true;
        }
    }
    return false;
}

bool is_kept(const json_t *cluster, const json_t *node)
{
    const json_t *upgrade = json_object_get(cluster, "upgrade");
    return strcmp(text_of(upgrade, "state"), "upgraded") == 0 &&
           strcmp(text_of(json_object_get(upgrade, "roles"), text_of(node, "name")), ROLE_KEPT) == 0;
}

static enum progress judge_node(const struct wait *wait, const json_t *cluster, const json_t *node)
{
    bool is_primary = strcmp(text_of(node, "name"), text_of(cluster, "primary")) == 0;
    bool follows =
        is_primary || is_set(node, "delayed") || (is_set(node, "streaming") && is_set(node, "reachable"));
    bool has_duty = strcmp(text_of(node, "duty"), "none") != 0;
    switch (wait->goal) {
    case GOAL_DRAINED: return is_set(node, "sync") ? PROGRESS_PENDING : PROGRESS_DONE;
    case GOAL_FENCED: return PROGRESS_DONE; /* As soon as the leader is no longer busy. */
    case GOAL_SETTLED:
    case GOAL_IDLE:
        if (wait->goal == GOAL_SETTLED && is_on_lost_host(cluster, node)) {
            return PROGRESS_DONE;
        }
        /* Nothing is under way for a node that is fenced, held, kept, or down without a repair. */
        if ((strcmp(text_of(node, "role"), "fenced") == 0 && !has_duty) || is_set(node, "held") ||
            is_kept(cluster, node)) {
            return PROGRESS_DONE;
        }
        follows |= strcmp(text_of(node, "health"), "down") == 0;
        break;
    case GOAL_STREAMING: break;
    }
    has_duty |= !follows && strcmp(text_of(node, "repair"), "running") == 0; /* It is catching up. */
    follows &= !is_set(node, "unverified") || strcmp(text_of(node, "health"), "down") == 0;
    return has_duty ? judge_repair(cluster, node) : follows ? PROGRESS_DONE : PROGRESS_PENDING;
}

static bool is_new(const struct wait *wait, const char *message)
{
    bool was_told = json_object_get(wait->told, message) != NULL;
    (void)json_object_set_new(wait->told, message, json_true());
    return !was_told;
}

/* Release 0.2.0 has no codes. */
static bool may_be_work(const char *code)
{
    return *code == '\0' || strcmp(code, REASON_RECOVERY_RUNNING) == 0 || strcmp(code, "catching_up") == 0 ||
           strcmp(code, REASON_REPAIR_RUNNING) == 0 || strcmp(code, REASON_RESTART_RUNNING) == 0 ||
           strcmp(code, REASON_NODE_UNVERIFIED) == 0;
}

/* Prints each error of the subject once, and each piece of work that can be waited for. Returns whether one of them is an error. */
static bool tell_problems(const struct wait *wait, const json_t *cluster)
{
    bool has_error = false;
    JSON_EACH (item, json_object_get(cluster, "problems")) {
        const char *level = text_of(item, "level"), *message = text_of(item, "message");
        if (wait->subject != NULL && strcmp(text_of(item, "node"), wait->subject) != 0) {
            continue;
        }
        bool is_error = strcmp(level, "error") == 0;
        has_error |= is_error;
        /* A lost host, for example, is only a warning. */
        const bool may_be_obstacle = strcmp(level, "warning") == 0 &&
                                     !json_is_object(json_object_get(item, "cause")) &&
                                     following_has_stalled(&wait->following, WARN_AFTER_MS);
        if ((is_error || may_be_obstacle) && is_new(wait, message)) {
            show_problem(stderr, item);
            (void)is_new(wait, HAS_SHOWN_PROBLEM);
        } else if (strcmp(level, "notice") == 0 && may_be_work(text_of(item, "reason_code")) &&
                   is_new(wait, message)) {
            say_in(stderr, COLOR_NONE, "%s\n", message);
        }
    }
    return has_error;
}

/* Each new phase of a clone or rewind, and a line every few seconds within it. */
static void tell_progress(const struct wait *wait, const json_t *node)
{
    const json_t *progress = json_object_get(node, "progress");
    char key[256];
    (void)snprintf(key, sizeof key, "%s %s %s", text_of(node, "name"), text_of(progress, "operation"),
                   text_of(progress, "phase"));
    const int64_t now_ms = (int64_t)clock_now_ms();
    if (progress != NULL && now_ms >= number_of(wait->told, key)) {
        (void)json_object_set_new(wait->told, key, json_integer(now_ms + PROGRESS_EVERY_MS));
        show_progress(stderr, node);
    }
}

static enum progress judge_cluster(const struct wait *wait, const json_t *cluster)
{
    const json_t *recovery = json_object_get(cluster, "recovery");
    bool is_busy = is_set(cluster, "busy") || number_of(json_object_get(cluster, "rule"), "in_force") != 1 ||
                   (json_is_object(recovery) && strcmp(text_of(recovery, "step"), "closed") != 0);
    enum progress progress =
        is_busy || *text_of(cluster, "leader") == '\0' ? PROGRESS_PENDING : PROGRESS_DONE;
    JSON_EACH (node, json_object_get(cluster, "nodes")) {
        if (wait->subject == NULL || strcmp(text_of(node, "name"), wait->subject) == 0) {
            progress = worse(progress, judge_node(wait, cluster, node));
        }
    }
    if (tell_problems(wait, cluster)) {
        progress = worse(progress, PROGRESS_ERROR);
    }
    JSON_EACH (node, json_object_get(cluster, "nodes")) {
        if (wait->subject == NULL || strcmp(text_of(node, "name"), wait->subject) == 0) {
            tell_progress(wait, node);
        }
    }
    const json_t *restart = json_object_get(cluster, "restart");
    if (wait->subject == NULL && strcmp(text_of(restart, "state"), "running") == 0) {
        (void)is_new(wait, "restart"); /* Only the failure of one that was seen running ends the wait. */
        progress = *text_of(cluster, "leader") == '\0' ? progress : worse(progress, PROGRESS_RUNNING);
    } else if (json_object_get(wait->told, "restart") != NULL && *text_of(restart, "failure") != '\0') {
        say_problem(stderr, "error",
                    PROBLEM(.message = "the rolling restart stopped", .detail = text_of(restart, "failure")));
        return PROGRESS_FAILED;
    }
    bool is_paused = strcmp(text_of(cluster, "phase"), "paused") == 0;
    if (is_paused && progress != PROGRESS_RUNNING &&
        (progress != PROGRESS_DONE || wait->goal == GOAL_FENCED)) {
        say_problem(stderr, "error",
                    PROBLEM(.message = "the cluster is paused, so the operation cannot proceed",
                            .hint = "It continues after \"pgregent resume\"."));
        return PROGRESS_FAILED;
    }
    return progress;
}

static enum progress judge_hook(const struct wait *wait, const json_t *hooks)
{
    enum progress progress = PROGRESS_PENDING;
    int64_t epoch = -1;
    JSON_EACH (hook, hooks) {
        const char *state = text_of(hook, "state");
        if (strcmp(text_of(hook, "name"), wait->subject) != 0 || number_of(hook, "epoch") < epoch ||
            (wait->event != NULL && strcmp(text_of(hook, "event"), wait->event) != 0)) {
            continue;
        }
        progress = number_of(hook, "epoch") > epoch ? PROGRESS_DONE : progress;
        epoch = number_of(hook, "epoch");
        progress = worse(progress, strcmp(state, "done") == 0     ? PROGRESS_DONE
                                   : strcmp(state, "failed") == 0 ? PROGRESS_FAILED
                                                                  : PROGRESS_PENDING);
    }
    return progress;
}

static int look(struct following *following, json_t *answer)
{
    struct wait *wait = (struct wait *)following;
    if (answer == NULL) {
        return UNHEARD;
    }
    const enum progress progress = wait->judge(wait, answer);
    wait->sound_ms = progress != PROGRESS_ERROR ? clock_now_ms() : wait->sound_ms;
    if (progress == PROGRESS_DONE) {
        if (json_object_get(wait->told, HAS_SHOWN_PROBLEM) != NULL) {
            say_in(stderr, COLOR_NONE, "the wait is over; the problems above may have passed\n");
        }
        return EXIT_DONE;
    }
    if (progress == PROGRESS_FAILED) {
        return complain_of(EXIT_FAILED, PROBLEM(.message = "the operation did not complete",
                                                .hint = PHRASE("Run \"pgregent %s %s\".",
                                                               following->path == NULL ? "explain" : "hooks",
                                                               following->cluster)));
    }
    if (progress == PROGRESS_RUNNING) {
        following_progress(following, NULL);
    }
    if (cluster_makes_progress(answer, &wait->positions)) {
        following->progress_ms = clock_now_ms();
    }
    if (following_has_stalled(following, STALL_MAX_MS) || clock_now_ms() - wait->sound_ms > ERROR_MAX_MS) {
        return complain_of(
            EXIT_FAILED,
            PROBLEM(.message = "stopped waiting: the operation makes no progress, but pgregent keeps trying",
                    .detail = text_of(answer, "reason"),
                    .hint = PHRASE("Run \"pgregent explain %s\".", following->cluster)));
    }
    return GOES_ON;
}

static int follow(struct cli *cli, const char *cluster, const char *path, struct wait *wait)
{
    wait->following = (struct following){.cli = cli, .cluster = cluster, .path = path, .look = look};
    wait->sound_ms = clock_now_ms();
    wait->told = json_object();
    int exit_code = follow_operation(&wait->following);
    json_decref(wait->told);
    return exit_code;
}

int wait_for_cluster(struct cli *cli, const char *cluster, const char *node, enum goal goal)
{
    return follow(cli, cluster, NULL, &(struct wait){.judge = judge_cluster, .subject = node, .goal = goal});
}

int wait_for_hook(struct cli *cli, const char *cluster, const char *name, const char *event)
{
    return follow(cli, cluster, "/hooks",
                  &(struct wait){.judge = judge_hook, .subject = name, .event = event});
}

void suggest_wait(const struct cli *cli, const char *cluster)
{
    if (cli->options[OPTION_WAIT] == NULL && cli->output == OUTPUT_TEXT) {
        say_hint(stdout, "Follow it with \"pgregent status %s --wait\".", cluster);
    }
    (void)fflush(stdout);
}
