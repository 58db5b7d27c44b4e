/* `restart`: shows the leader's plan, asks for it, and follows it. The leader does the work, so interrupting this
 * command stops nothing. */
#include <string.h>

#include "cli/operation.h"
#include "cluster/reasons.h"

/* --- The plan */

static void join_names(const json_t *names, char *text, size_t size)
{
    JSON_EACH (name, names) {
        text_join(text, size, ", ", json_is_string(name) ? json_string_value(name) : "");
    }
}

static void show_plan(FILE *out, const char *cluster, const json_t *plan)
{
    const json_t *steps = json_object_get(plan, "steps");
    say_in(out, COLOR_BOLD,
           json_array_size(steps) == 0 ? "%s has no node to restart" : "rolling restart of %s:", cluster);
    say_in(out, COLOR_NONE, "\n");
    for (size_t i = 0; i < json_array_size(steps); i++) {
        const json_t *item = json_array_get(steps, i);
        char settings[512] = "", holds[256] = "";
        bool is_primary = strcmp(text_of(item, "role"), "primary") == 0;
        join_names(json_object_get(item, "settings"), settings, sizeof settings);
        join_names(json_object_get(item, "holds"), holds, sizeof holds);
        say_in(out, COLOR_NONE, "  %zu. %s %s%s%s%s%s%s\n", i + 1, text_of(item, "role"),
               text_of(item, "node"), is_primary ? ", in place" : "", *settings == '\0' ? "" : ": applies ",
               settings, *holds == '\0' ? "" : "; keeps the old ", holds);
    }
    JSON_EACH (item, json_object_get(plan, "warnings")) {
        say_problem(out, "warning", PROBLEM(.message = json_is_string(item) ? json_string_value(item) : ""));
    }
    (void)fflush(out);
}

/* --- Following it */

struct watch {
    struct following following;
    int64_t id;
    int64_t n_done; /* As reported. */
    bool is_begun;  /* The step after those has been reported. */
};

static void report_progress(struct watch *watch, const json_t *cluster)
{
    const json_t *restart = json_object_get(cluster, "restart"), *steps = json_object_get(restart, "steps");
    for (const char *name;
         (name = json_string_value(json_array_get(steps, (size_t)watch->n_done))) != NULL;) {
        bool is_done = watch->n_done < number_of(restart, "done");
        if (!watch->is_begun && (is_done || *text_of(restart, "node") != '\0')) {
            following_progress(&watch->following,
                               PHRASE("restarting %s (step %lld of %zu)", name, (long long)watch->n_done + 1,
                                      json_array_size(steps)));
            watch->is_begun = true;
        }
        if (!is_done) {
            break;
        }
        watch->n_done++;
        watch->is_begun = false;
    }
    const json_t *problem =
        find_by(json_object_get(cluster, "problems"), "reason_code", REASON_RESTART_RUNNING);
    following_wait(&watch->following, text_of(problem, "detail"));
}

static int conclude(const struct cli *cli, const json_t *restart)
{
    const char *state = text_of(restart, "state"), *cluster = cli->arguments[0];
    const long long n_done = number_of(restart, "done");
    const size_t n_steps = json_array_size(json_object_get(restart, "steps"));
    const bool is_done = strcmp(state, "done") == 0;
    if (print_answer(cli, restart)) {
        return is_done ? EXIT_DONE : EXIT_FAILED;
    }
    if (is_done) {
        say_in(stdout, COLOR_GREEN, "the rolling restart of %s is complete", cluster);
        say("\n");
        return EXIT_DONE;
    }
    return complain_of(
        EXIT_FAILED,
        PROBLEM(.message =
                    PHRASE("the rolling restart %s after %lld of %zu steps",
                           strcmp(state, "cancelled") == 0 ? "was cancelled" : "stopped", n_done, n_steps),
                .detail = text_of(restart, "failure"),
                .hint = PHRASE("Check \"pgregent status %s\", fix the cause, and run the command again.",
                               cluster)));
}

static int look(struct following *following, json_t *cluster)
{
    struct watch *watch = (struct watch *)following;
    const json_t *restart = json_object_get(cluster, "restart");
    if (*text_of(cluster, "leader") == '\0' || number_of(restart, "id") < watch->id) {
        return UNHEARD;
    }
    if (number_of(restart, "id") > watch->id) {
        return complain_of(EXIT_UNKNOWN,
                           PROBLEM(.code = "restart_superseded",
                                   .message = "this restart is over, and another has begun",
                                   .hint = PHRASE("Run \"pgregent events %s\".", following->cluster)));
    }
    report_progress(watch, cluster);
    return strcmp(text_of(restart, "state"), "running") == 0 ? GOES_ON : conclude(following->cli, restart);
}

/* Until the restart @id is over. @n_done: its steps that need no report. */
static int follow(struct cli *cli, int64_t id, int64_t n_done)
{
    struct watch watch = {
        .following = {.cli = cli,
                      .cluster = cli->arguments[0],
                      .look = look,
                      .unheard = "the next one continues the restart, and a server may be down meanwhile"},
        .id = id,
        .n_done = n_done};
    return follow_operation(&watch.following);
}

/* --- The command */

static bool has_step(const json_t *restart, const char *node)
{
    JSON_EACH (step, json_object_get(restart, "steps")) {
        if (json_is_string(step) && strcmp(json_string_value(step), node) == 0) {
            return true;
        }
    }
    return false;
}

/* Is the restart in progress the one that this command asks for? Then it was probably interrupted and typed again. */
static bool is_under_way(const struct cli *cli, const json_t *cluster)
{
    const json_t *restart = json_object_get(cluster, "restart");
    const char *only = cli->options[OPTION_NODE];
    JSON_EACH (node, json_object_get(cluster, "nodes")) {
        bool is_wanted = only != NULL
                             ? strcmp(text_of(node, "name"), only) == 0
                             : is_set(node, "reachable") && strcmp(text_of(node, "role"), "fenced") != 0;
        is_wanted &= cli->options[OPTION_PENDING] == NULL ||
                     json_array_size(json_object_get(node, "pending_restart")) > 0;
        if (is_wanted && !has_step(restart, text_of(node, "name"))) {
            return false;
        }
    }
    return strcmp(text_of(restart, "state"), "running") == 0 && (only == NULL || has_step(restart, only));
}

/* @plan NULL: a dry run. */
static int ask_for_restart(struct cli *cli, const char *plan, json_t **ret_answer)
{
    char target[1024];
    (void)snprintf(target, sizeof target, "/v1/clusters/%s/restart", cli->arguments[0]);
    target_add(target, sizeof target, "node", cli->options[OPTION_NODE]);
    target_add(target, sizeof target, "pending", cli->options[OPTION_PENDING] == NULL ? NULL : "true");
    target_add(target, sizeof target, plan == NULL ? "dry_run" : "plan", plan == NULL ? "true" : plan);
    return ask(cli, ret_answer, "", "%s", target);
}

static int plan_and_begin(struct cli *cli)
{
    json_t *plan, *answer;
    int exit_code = ask_for_restart(cli, NULL, &plan);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    bool begins = cli->options[OPTION_DRY_RUN] == NULL && json_array_size(json_object_get(plan, "steps")) > 0;
    if (cli->output == OUTPUT_TEXT) {
        show_plan(stdout, cli->arguments[0], plan);
    } else if (!begins) {
        print_json(plan);
    } else if (is_interactive(cli)) {
        show_plan(stderr, cli->arguments[0], plan);
    }
    if (begins) {
        exit_code =
            confirm(cli, "Sessions that do not go through a pooler in transaction mode are disconnected.");
        exit_code = exit_code == EXIT_DONE ? ask_for_restart(cli, text_of(plan, "plan"), &answer) : exit_code;
    }
    if (begins && exit_code == EXIT_DONE) {
        exit_code = follow(cli, number_of(answer, "id"), 0);
        json_decref(answer);
    }
    json_decref(plan);
    return exit_code;
}

int run_restart(struct cli *cli)
{
    json_t *cluster;
    if (cli->options[OPTION_CANCEL] != NULL) {
        return cancel_planned_work(cli, "restart");
    }
    if (cli->options[OPTION_NODE] != NULL && *cli->options[OPTION_NODE] == '\0') {
        return complain(EXIT_USAGE, "--node needs a name"); /* An unset variable must not mean all nodes. */
    }
    int exit_code = ask(cli, &cluster, NULL, "/v1/clusters/%s", cli->arguments[0]);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    const json_t *restart = json_object_get(cluster, "restart");
    if (cli->options[OPTION_DRY_RUN] == NULL && is_under_way(cli, cluster)) {
        say_in(stderr, COLOR_NONE, "following the rolling restart that %s began\n",
               text_of(restart, "operator"));
        exit_code = follow(cli, number_of(restart, "id"), number_of(restart, "done"));
    } else {
        exit_code = plan_and_begin(cli);
    }
    json_decref(cluster);
    return exit_code;
}
