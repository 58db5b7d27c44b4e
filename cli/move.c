/* Moves of the primary: asked for once, then followed step by step until they are over. A leader may die on
 * the way; its successor finishes the move, and whoever answers next goes on with the report. Nobody waits
 * for hooks that keep failing: the new primary works without them, and the leader goes on trying. */
#include <stdio.h>
#include <string.h>

#include "cli/drift.h"
#include "cli/operation.h"
#include "cluster/skip_list.h"
#include "cluster/reasons.h"

enum {
    POLL_MS = 50,
    /* Without a step for so long, people are told what is waited for; or that hooks have failed. */
    PATIENCE_MS = 3000,
};

struct watch {
    struct following following;
    int64_t id;       /* Of the recovery. */
    int64_t epoch;    /* Of the steps reported; a rollback or another candidate starts a new one. */
    size_t n_steps;   /* Reported. */
    char reason[512]; /* Told last. */
    json_t *recovery; /* As last seen; owned. */
};

static void say_step(const json_t *recovery, const json_t *step)
{
    const char *name = text_of(step, "step"), *from = text_of(recovery, "old_primary"),
               *to = text_of(recovery, "new_primary");
    bool is_back = is_set(recovery, "rolled_back"),
         is_planned = strcmp(text_of(recovery, "kind"), "switchover") == 0;
    say("%6lldms  %-9s  ", (long long)number_of(step, "after_ms"), name);
    if (strcmp(name, "begun") == 0) {
        say(is_back      ? "rolling back to %s"
            : is_planned ? "stopping writes on %s"
                         : "detaching the standbys from %s",
            from);
        if (!is_back && is_set(recovery, "skips_checkpoint")) {
            say(", without a checkpoint");
        }
    } else if (strcmp(name, "revoked") == 0) {
        say("the standbys are detached from %s", from);
    } else if (strcmp(name, "chosen") == 0) {
        say("%s is to be the primary", to);
    } else if (strcmp(name, "promoting") == 0) {
        say(strcmp(from, to) == 0 ? "bringing %s back" : "promoting %s", to);
    } else if (strcmp(name, "promoted") == 0) {
        say("%s runs as a primary and waits for its standbys", to);
    } else if (strcmp(name, "committed") == 0) {
        say("%s accepts writes", to);
    } else if (strcmp(name, "closed") == 0) {
        say("finished");
    }
    say("\n");
    (void)fflush(stdout);
}

static void report_steps(struct watch *watch)
{
    const json_t *steps = json_object_get(watch->recovery, "steps");
    if (number_of(watch->recovery, "epoch") != watch->epoch || watch->n_steps > json_array_size(steps)) {
        watch->epoch = number_of(watch->recovery, "epoch");
        watch->n_steps = 0;
    }
    for (; watch->n_steps < json_array_size(steps); watch->n_steps++) {
        following_progress(&watch->following, NULL);
        if (watch->following.cli->output == OUTPUT_TEXT) {
            say_step(watch->recovery, json_array_get(steps, watch->n_steps));
        }
    }
}

/* What the leader says it is waiting for. Returns whether that is the checkpoint before a switchover. */
static bool report_reason(void *data)
{
    struct watch *watch = data;
    struct reply reply;
    following_progress(&watch->following, NULL);
    client_call(watch->following.cli, PHRASE("/v1/clusters/%s/explain", watch->following.cli->arguments[0]),
                NULL, &reply);
    const char *reason = text_of(reply.json, "reason");
    if (*reason != '\0' && strcmp(reason, watch->reason) != 0 &&
        watch->following.cli->output == OUTPUT_TEXT) {
        (void)snprintf(watch->reason, sizeof watch->reason, "%s", reason);
        say("          waiting: ");
        say_parts(stdout, problem_beside(reply.json, "reason"));
        (void)fflush(stdout);
    }
    const char *code = text_of(json_object_get(reply.json, "problem"), "reason_code");
    const bool is_checkpoint = strcmp(code, REASON_CHECKPOINT_RUNNING) == 0;
    reply_release(&reply);
    return is_checkpoint;
}

/* The answer comes only after that checkpoint. A second connection follows it meanwhile. */
static int ask_for_move(struct cli *cli, const char *target, json_t **ret_answer)
{
    struct cli second = *cli;
    second.curl = NULL;
    cli->is_worked_on = cli->options[OPTION_DRY_RUN] == NULL ? report_reason : NULL;
    cli->worked_on_data = &(struct watch){.following.cli = &second};
    const int exit_code = ask(cli, ret_answer, "", "%s", target);
    cli->is_worked_on = NULL;
    cli->worked_on_data = NULL;
    client_close(&second);
    return exit_code;
}

static int look(struct following *following, json_t *recovery)
{
    struct watch *watch = (struct watch *)following;
    if (recovery == NULL) {
        return UNHEARD;
    }
    json_decref(watch->recovery);
    watch->recovery = json_incref(recovery);
    report_steps(watch);
    bool has_stalled = following_has_stalled(following, PATIENCE_MS);
    if (strcmp(text_of(recovery, "step"), "closed") == 0 || (is_set(recovery, "over") && has_stalled)) {
        return EXIT_DONE;
    }
    if (has_stalled) {
        (void)report_reason(watch);
    }
    return GOES_ON;
}

/* The move succeeded, and clients may still be elsewhere. */
static void warn_of_hooks(const struct watch *watch)
{
    const char *cluster = watch->following.cli->arguments[0],
               *unfinished = text_of(watch->recovery, "unfinished");
    JSON_EACH (hook, json_object_get(watch->recovery, "hooks")) {
        const char *name = text_of(hook, "name"), *event = text_of(hook, "event");
        bool routes_clients = strcmp(event, "switch") == 0 || strcmp(event, "resume") == 0;
        if (!routes_clients || number_of(hook, "epoch") != number_of(watch->recovery, "epoch")) {
            continue;
        }
        char message[256], hint[512] = "pgregent keeps retrying.";
        bool has_failed = strcmp(text_of(hook, "state"), "failed") == 0;
        (void)snprintf(message, sizeof message, "hook %s %s for the event %s", name,
                       has_failed ? "failed" : "has not succeeded yet", event);
        if (has_failed) {
            (void)snprintf(hint, sizeof hint, "Fix the cause, then run \"pgregent hooks %s retry %s\".",
                           cluster, name);
        }
        if (strcmp(text_of(hook, "state"), "done") != 0) {
            say_problem(stderr, "warning",
                        PROBLEM(.message = message, .detail = text_of(hook, "output"), .hint = hint));
        }
    }
    if (*unfinished != '\0') {
        say_problem(stderr, "warning",
                    PROBLEM(.message = "some clients may not reach the new primary yet", .detail = unfinished,
                            .hint = "pgregent keeps retrying."));
    }
    char skipped[PHRASE_SIZE], message[PHRASE_SIZE] = "", *rest;
    (void)text_format(skipped, sizeof skipped, "%s", text_of(watch->recovery, "skip_hooks"));
    for (char *name = strtok_r(skipped, ",", &rest); name != NULL; name = strtok_r(NULL, ",", &rest)) {
        if (!skip_list_has("host,slots,archive", name)) { /* These are checks, and move no clients. */
            text_append(message, sizeof message, "%s%s", *message == '\0' ? "skipped: " : ",", name);
        }
    }
    if (*message != '\0') {
        say_problem(
            stderr, "warning",
            PROBLEM(.message = message, .detail = "What they manage may still point to the old primary.",
                    .hint = PHRASE("When it is back, run \"pgregent hooks %s run NAME switch\".", cluster)));
    }
}

/* What the move has left behind: a cluster that cannot fail over must not come as a surprise. */
static void report_aftermath(struct cli *cli)
{
    struct reply reply;
    client_call(cli, PHRASE("/v1/clusters/%s", cli->arguments[0]), NULL, &reply);
    if (reply.exit_code == EXIT_DONE && !is_set(json_object_get(reply.json, "failover_ready"), "ready")) {
        show_readiness(reply.json, false);
    }
    JSON_EACH (item, json_object_get(reply.json, "nodes")) {
        if (strcmp(text_of(item, "name"), text_of(reply.json, "primary")) != 0 &&
            !is_kept(reply.json, item) && !is_set(item, "streaming") &&
            strcmp(text_of(item, "duty"), "none") != 0) {
            say("%s is not a standby yet; pgregent brings it back in the background\n",
                text_of(item, "name"));
            suggest_wait(cli, cli->arguments[0]);
        }
    }
    reply_release(&reply);
}

static int conclude(const struct watch *watch)
{
    struct cli *cli = watch->following.cli;
    const json_t *recovery = watch->recovery;
    const char *cluster = cli->arguments[0], *kind = text_of(recovery, "kind"),
               *step = text_of(recovery, "step");
    const char *primary = text_of(recovery, "new_primary"), *old = text_of(recovery, "old_primary");
    const char *wanted = cli->options[OPTION_TO], *why = text_of(recovery, "again");
    bool is_closed = strcmp(step, "closed") == 0, is_committed = is_closed || strcmp(step, "committed") == 0;
    bool is_overtaken = !is_closed && json_is_null(json_object_get(recovery, "unfinished"));
    bool has_stayed = strcmp(primary, old) == 0;
    bool is_rolled_back = is_set(recovery, "rolled_back") || (has_stayed && strcmp(kind, "switchover") == 0);
    bool is_as_asked = is_committed && !is_rolled_back && (wanted == NULL || strcmp(wanted, primary) == 0);
    if (print_answer(cli, recovery)) {
        return is_as_asked ? EXIT_DONE : EXIT_FAILED;
    }
    if (!is_committed) {
        return complain_of(
            EXIT_FAILED,
            PROBLEM(.message = PHRASE("another failover or switchover took the place of this %s", kind),
                    .hint = PHRASE("Run \"pgregent status %s\".", cluster)));
    }
    if (is_overtaken) {
        say("%s was the primary of %s until another failover or switchover began\n", primary, cluster);
        say_hint(stdout, "Run \"pgregent status %s\".", cluster);
        return is_as_asked ? EXIT_DONE : EXIT_FAILED;
    }
    if (is_as_asked) {
        say_in(stdout, COLOR_GREEN, "%s is %sthe primary of %s", primary, has_stayed ? "still " : "",
               cluster);
        say_parts(stdout, PROBLEM(.message = "", .detail = why));
    } else {
        const char *message =
            is_rolled_back && has_stayed
                ? PHRASE("the %s was rolled back: %s is the primary, as before", kind, primary)
                : PHRASE("the %s did not go as planned: %s is the primary, not %s", kind, primary,
                         is_rolled_back ? old : wanted);
        (void)complain_of(EXIT_FAILED,
                          PROBLEM(.message = message, .detail = why,
                                  .hint = PHRASE("Run \"pgregent history %s %lld\" for the steps and hooks.",
                                                 cluster, (long long)watch->id)));
    }
    if (is_as_asked && is_set(recovery, "skips_checkpoint")) {
        say("%s had more to write than switchover.max_checkpoint, so it runs crash recovery before it follows\n",
            old);
    } else if (has_stayed && is_set(recovery, "skips_checkpoint")) {
        say("if %s was stopped, it has run crash recovery, which empties unlogged tables and resets statistics\n",
            old);
    }
    warn_of_hooks(watch);
    if (cli->options[OPTION_WAIT] == NULL) {
        report_aftermath(cli);
    }
    return is_as_asked ? EXIT_DONE : EXIT_FAILED;
}

static int move(struct cli *cli, const char *target)
{
    json_t *answer;
    int exit_code = ask_for_move(cli, target, &answer);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    struct watch watch = {.id = number_of(answer, "recovery")};
    if (watch.id == 0) { /* A trial. */
        if (!print_answer(cli, answer)) {
            say_lines(stdout, text_of(answer, "message"));
            show_impact(stdout, answer);
        }
        json_decref(answer);
        return EXIT_DONE;
    }
    show_remark(answer);
    json_decref(answer);
    watch.following = (struct following){.cli = cli,
                                         .cluster = cli->arguments[0],
                                         .path = PHRASE("/history/%lld", (long long)watch.id),
                                         .look = look,
                                         .outlasts_errors = true, /* A follower may not have the entry yet. */
                                         .poll_ms = POLL_MS};
    exit_code = follow_operation(&watch.following);
    exit_code = exit_code == EXIT_DONE ? conclude(&watch) : exit_code;
    const bool is_planned = strcmp(text_of(watch.recovery, "kind"), "switchover") == 0;
    const bool is_rolled_back = exit_code == EXIT_FAILED && is_set(watch.recovery, "rolled_back");
    json_decref(watch.recovery);
    if ((exit_code == EXIT_DONE || is_rolled_back) && cli->options[OPTION_WAIT] != NULL) {
        const int waited =
            wait_for_cluster(cli, cli->arguments[0], NULL, is_planned ? GOAL_SETTLED : GOAL_IDLE);
        exit_code = is_rolled_back ? exit_code : waited;
    }
    return exit_code;
}

/* A script gets no dry run, but its log should say what the switchover breaks for good. */
static int warn_of_losses(struct cli *cli)
{
    json_t *cluster;
    int exit_code = ask(cli, &cluster, NULL, "/v1/clusters/%s", cli->arguments[0]);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    JSON_EACH (slot, json_object_get(cluster, "slots")) {
        if (strcmp(text_of(slot, "kind"), "logical") == 0 &&
            strcmp(text_of(slot, "state"), "not_ready") == 0) {
            say_problem(stderr, "warning",
                        PROBLEM(.message = PHRASE("logical replication slot \"%s\" will be left behind",
                                                  text_of(slot, "name")),
                                .detail = "Its consumer cannot continue on the new primary.",
                                .hint = "See docs/reference/slots.md."));
        }
    }
    json_decref(cluster);
    drift_warn(cli);
    return EXIT_DONE;
}

/* A dry run comes first, so that the operator knows what the answer is about. */
static int confirm_switchover(struct cli *cli, const char *target)
{
    const char *to = cli->options[OPTION_TO];
    char trial[1100];
    json_t *answer;
    if (!is_interactive(cli)) {
        return cli->output == OUTPUT_TEXT ? warn_of_losses(cli) : EXIT_DONE;
    }
    (void)snprintf(trial, sizeof trial, "%s", target);
    target_add(trial, sizeof trial, "dry_run", "true");
    int exit_code = ask(cli, &answer, "", "%s", trial);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    show_impact(stderr, answer);
    json_decref(answer);
    return confirm(
        cli, "This moves the primary of %s to %s. Open transactions on the current primary are aborted.",
        cli->arguments[0], to == NULL ? "the best standby" : to);
}

int run_switchover(struct cli *cli)
{
    char target[1024];
    if (cli->options[OPTION_CANCEL] != NULL) {
        return cancel_planned_work(cli, "switchover");
    }
    (void)snprintf(target, sizeof target, "/v1/clusters/%s/switchover", cli->arguments[0]);
    target_add(target, sizeof target, "to", cli->options[OPTION_TO]);
    target_add_duration(target, sizeof target, "deadline", cli->options[OPTION_DEADLINE]);
    target_add(target, sizeof target, "dry_run", cli->options[OPTION_DRY_RUN] == NULL ? NULL : "true");
    target_add(target, sizeof target, "skip_hooks", *cli->skipped_hooks == '\0' ? NULL : cli->skipped_hooks);
    if (cli->options[OPTION_AT] != NULL) {
        return schedule_switchover(cli, target);
    }
    int exit_code = cli->options[OPTION_DRY_RUN] == NULL ? confirm_switchover(cli, target) : EXIT_DONE;
    return exit_code == EXIT_DONE ? move(cli, target) : exit_code;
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
    say_in(stderr, COLOR_RED, "This may lose commits: ");
    say_lines(stderr, loses);
    target_add(target, size, "accept_data_loss", "true");
    target_add(target, size, "keeps", *keeps == '\0' ? NULL : keeps);
    json_decref(answer);
    return EXIT_DONE;
}

/* Replacing a primary that is up needs an answer or --yes even in a script. */
static int confirm_failover(struct cli *cli, const json_t *cluster)
{
    if (primary_is_up(cluster)) {
        say_in(stderr, COLOR_NONE,
               "%s is the primary, and it answers. For a planned change, use \"pgregent switchover\".\n",
               text_of(cluster, "primary"));
    }
    if (cli->options[OPTION_ACCEPT_DATA_LOSS] != NULL) {
        return confirm_loss(cli, "This replaces %s as the primary of %s, even if that discards commits.",
                            text_of(cluster, "primary"), cli->arguments[0]);
    }
    if (!primary_is_up(cluster)) {
        return confirm(cli, "This replaces %s as the primary of %s.", text_of(cluster, "primary"),
                       cli->arguments[0]);
    }
    return cli->options[OPTION_YES] != NULL ? EXIT_DONE : ask_to_continue();
}

/* While somebody reads and thinks, the cluster may have recovered, a colleague may have been faster, or the best standby may
 * have failed. What was agreed to is the end of one primary, not of the next, and at one price. */
int run_failover(struct cli *cli)
{
    char target[512];
    json_t *cluster;
    int exit_code = ask(cli, &cluster, NULL, "/v1/clusters/%s", cli->arguments[0]);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    long long committed_epoch = (long long)number_of(cluster, "committed_epoch");
    (void)snprintf(target, sizeof target, "/v1/clusters/%s/failover", cli->arguments[0]);
    target_add(target, sizeof target, "to", cli->options[OPTION_TO]);
    /* A controller of an earlier version would refuse these arguments, and does not show the numbers either. */
    target_add(target, sizeof target, "committed_epoch",
               committed_epoch == 0 ? NULL : PHRASE("%lld", committed_epoch));
    if (cli->options[OPTION_ACCEPT_DATA_LOSS] != NULL) {
        exit_code = state_price(cli, target, sizeof target);
    }
    exit_code = exit_code == EXIT_DONE ? confirm_failover(cli, cluster) : exit_code;
    json_decref(cluster);
    return exit_code == EXIT_DONE ? move(cli, target) : exit_code;
}
