/* Moves of the primary: asked for once, then followed step by step until they are over. A leader may die on
 * the way; its successor finishes the move, and whoever answers next goes on with the report. Nobody waits
 * for hooks that keep failing: the new primary works without them, and the leader goes on trying. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/cli.h"

enum {
    POLL_MS = 50,
    SILENCE_MAX_MS = 30000, /* A new leader takes a second. */
    /* Without a step for so long, people are told what is waited for; or that hooks have failed. */
    PATIENCE_MS = 3000,
};

struct watch {
    struct cli *cli;
    int64_t id;     /* Of the recovery. */
    size_t n_steps; /* Reported. */
    uint64_t answered_ms, progress_ms;
    char reason[512]; /* Told last. */
    json_t *recovery; /* As last seen; owned. */
};

static void report_steps(struct watch *watch)
{
    const json_t *steps = json_object_get(watch->recovery, "steps");
    /* A re-choice begins anew. */
    watch->n_steps = watch->n_steps > json_array_size(steps) ? 0 : watch->n_steps;
    for (; watch->n_steps < json_array_size(steps); watch->n_steps++) {
        const json_t *step = json_array_get(steps, watch->n_steps);
        watch->progress_ms = watch->answered_ms;
        if (watch->cli->output == OUTPUT_TEXT) {
            (void)printf("%6lldms  %s\n", (long long)number_of(step, "after_ms"), text_of(step, "step"));
            (void)fflush(stdout);
        }
    }
}

/* What the leader says it is waiting for. */
static void report_reason(struct watch *watch)
{
    char target[256];
    struct reply reply;
    watch->progress_ms = clock_now_ms();
    (void)snprintf(target, sizeof target, "/v1/clusters/%s/explain", watch->cli->arguments[0]);
    client_call(watch->cli, target, NULL, &reply);
    const char *reason = text_of(reply.json, "reason");
    if (*reason != '\0' && strcmp(reason, watch->reason) != 0 && watch->cli->output == OUTPUT_TEXT) {
        (void)snprintf(watch->reason, sizeof watch->reason, "%s", reason);
        (void)printf("          waiting: %s\n", reason);
        (void)fflush(stdout);
    }
    reply_release(&reply);
}

/* Look once. true: it is over, and @ret_exit_code says how. */
static bool look(struct watch *watch, int *ret_exit_code)
{
    char target[256];
    struct reply reply;
    (void)snprintf(target, sizeof target, "/v1/clusters/%s/history/%lld", watch->cli->arguments[0],
                   (long long)watch->id);
    client_call(watch->cli, target, NULL, &reply);
    uint64_t now_ms = clock_now_ms();
    if (reply.exit_code != EXIT_DONE) {
        bool is_over = now_ms - watch->answered_ms > SILENCE_MAX_MS;
        *ret_exit_code = is_over ? tell_error(watch->cli, &reply) : EXIT_UNKNOWN;
        reply_release(&reply);
        return is_over;
    }
    json_decref(watch->recovery);
    watch->recovery = reply.json;
    watch->answered_ms = now_ms;
    report_steps(watch);
    bool is_closed = strcmp(text_of(watch->recovery, "step"), "closed") == 0;
    bool is_patient = now_ms - watch->progress_ms <= PATIENCE_MS;
    if (is_closed || (json_is_true(json_object_get(watch->recovery, "over")) && !is_patient)) {
        *ret_exit_code = EXIT_DONE;
        return true;
    }
    if (!is_patient) {
        report_reason(watch);
    }
    return false;
}

/* The move succeeded, and clients may still be elsewhere. */
static void warn_of_hooks(const struct watch *watch)
{
    const char *cluster = watch->cli->arguments[0], *unfinished = text_of(watch->recovery, "unfinished");
    const json_t *hook;
    size_t i;
    json_array_foreach(json_object_get(watch->recovery, "hooks"), i, hook)
    {
        const char *name = text_of(hook, "name"), *event = text_of(hook, "event");
        bool routes_clients = strcmp(event, "switch") == 0 || strcmp(event, "resume") == 0;
        if (!routes_clients || number_of(hook, "epoch") != number_of(watch->recovery, "epoch")) {
            continue;
        }
        if (strcmp(text_of(hook, "state"), "retrying") == 0) {
            (void)complain(EXIT_DONE, "the hook %s has not succeeded yet for the event %s", name, event);
        } else if (strcmp(text_of(hook, "state"), "failed") == 0) {
            (void)complain(EXIT_DONE,
                           "the hook %s has failed for the event %s: see `pgregent hooks %s`, then run "
                           "`pgregent hooks %s retry %s`",
                           name, event, cluster, cluster, name);
        }
    }
    if (*unfinished != '\0') {
        (void)complain(EXIT_DONE, "some clients may not reach the new primary yet; pgregent keeps trying: %s",
                       unfinished);
    }
}

static int conclude(const struct watch *watch)
{
    const struct cli *cli = watch->cli;
    const char *primary = text_of(watch->recovery, "new_primary"), *wanted = cli->options[OPTION_TO];
    bool is_rolled_back = json_is_true(json_object_get(watch->recovery, "rolled_back"));
    bool is_overtaken = strcmp(text_of(watch->recovery, "step"), "closed") != 0 &&
                        json_is_null(json_object_get(watch->recovery, "unfinished"));
    if (print_answer(cli, watch->recovery)) {
        /* It says all. */
    } else if (is_overtaken) {
        (void)printf("%s was the primary of %s until another failover or switchover began\n", primary,
                     cli->arguments[0]);
    } else {
        if (is_rolled_back) {
            (void)complain(EXIT_FAILED, "rolled back: %s is the primary, as before", primary);
        } else {
            (void)printf("%s is the primary of %s\n", primary, cli->arguments[0]);
        }
        warn_of_hooks(watch);
    }
    return !is_rolled_back && (wanted == NULL || strcmp(wanted, primary) == 0) ? EXIT_DONE : EXIT_FAILED;
}

static int move(struct cli *cli, const char *target)
{
    json_t *answer;
    int exit_code = ask(cli, &answer, "", "%s", target);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    uint64_t now_ms = clock_now_ms();
    struct watch watch = {
        .cli = cli, .id = number_of(answer, "recovery"), .answered_ms = now_ms, .progress_ms = now_ms};
    if (watch.id == 0) { /* A trial. */
        if (!print_answer(cli, answer)) {
            (void)printf("%s\n", text_of(answer, "message"));
        }
        json_decref(answer);
        return EXIT_DONE;
    }
    json_decref(answer);
    while (!look(&watch, &exit_code)) {
        (void)usleep(POLL_MS * 1000);
    }
    exit_code = exit_code == EXIT_DONE ? conclude(&watch) : exit_code;
    json_decref(watch.recovery);
    return exit_code;
}

int run_switchover(struct cli *cli)
{
    char target[512];
    (void)snprintf(target, sizeof target, "/v1/clusters/%s/switchover", cli->arguments[0]);
    target_add(target, sizeof target, "to", cli->options[OPTION_TO]);
    target_add(target, sizeof target, "deadline", cli->options[OPTION_DEADLINE]);
    target_add(target, sizeof target, "dry_run", cli->options[OPTION_DRY_RUN] == NULL ? NULL : "true");
    return move(cli, target);
}

/* Does the primary of @cluster, as `status` shows it, answer? */
static bool is_serving(const json_t *cluster)
{
    const json_t *node;
    size_t i;
    json_array_foreach(json_object_get(cluster, "nodes"), i, node)
    {
        if (strcmp(text_of(node, "role"), "primary") == 0 && strcmp(text_of(node, "health"), "up") == 0) {
            return true;
        }
    }
    return false;
}

/* Tells the price of a forced failover, and adds it to the request for one, which is then refused at a higher price. */
static int state_price(struct cli *cli, char *target, size_t size)
{
    json_t *answer;
    int exit_code = ask(cli, &answer, NULL, "/v1/clusters/%s/explain", cli->arguments[0]);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    const char *to = cli->options[OPTION_TO];
    const json_t *price =
        to == NULL ? NULL : json_object_get(json_object_get(answer, "forced_failover_to"), to);
    const char *loses = price != NULL ? text_of(price, "loses") : text_of(answer, "forced_failover_loses");
    const char *keeps = price != NULL ? text_of(price, "keeps") : text_of(answer, "forced_failover_keeps");
    (void)fprintf(stderr, "This may lose commits: %s\n", loses);
    target_add(target, size, "accept_data_loss", "true");
    target_add(target, size, "keeps", *keeps == '\0' ? NULL : keeps);
    json_decref(answer);
    return EXIT_DONE;
}

/* The question, where something speaks against it. */
static int confirm(struct cli *cli, const json_t *cluster)
{
    char line[16] = "";
    if (is_serving(cluster)) {
        (void)fprintf(stderr, "%s is the primary, and it answers.\n", text_of(cluster, "primary"));
    } else if (cli->options[OPTION_ACCEPT_DATA_LOSS] == NULL) {
        return EXIT_DONE;
    }
    if (cli->options[OPTION_YES] != NULL) {
        return EXIT_DONE;
    }
    (void)fprintf(stderr, "Go on? [y/N] ");
    if (fgets(line, sizeof line, stdin) != NULL && (*line == 'y' || *line == 'Y')) {
        return EXIT_DONE;
    }
    return complain(EXIT_REFUSED, "nothing was changed; --yes does not ask");
}

/* While somebody reads and thinks, the cluster may have recovered, a colleague may have been faster, or the best standby may
 * have failed. What was agreed to is the end of one primary, not of the next, and at one price. */
int run_failover(struct cli *cli)
{
    char target[512], epoch[24];
    json_t *cluster;
    int exit_code = ask(cli, &cluster, NULL, "/v1/clusters/%s", cli->arguments[0]);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    long long committed_epoch = (long long)number_of(cluster, "committed_epoch");
    (void)snprintf(epoch, sizeof epoch, "%lld", committed_epoch);
    (void)snprintf(target, sizeof target, "/v1/clusters/%s/failover", cli->arguments[0]);
    target_add(target, sizeof target, "to", cli->options[OPTION_TO]);
    /* A controller of an earlier version would refuse these arguments, and does not show the numbers either. */
    target_add(target, sizeof target, "committed_epoch", committed_epoch == 0 ? NULL : epoch);
    if (cli->options[OPTION_ACCEPT_DATA_LOSS] != NULL) {
        exit_code = state_price(cli, target, sizeof target);
    }
    exit_code = exit_code == EXIT_DONE ? confirm(cli, cluster) : exit_code;
    json_decref(cluster);
    return exit_code == EXIT_DONE ? move(cli, target) : exit_code;
}
