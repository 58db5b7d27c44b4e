/* `status` and `explain`. A controller of release 0.1.0 sends no "writes", "problems" or "controllers"; what it
 * does send is shown in the same layout. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/problem_json.h"
#include "cli/cli.h"
#include "cli/sites.h"

static bool has(const json_t *object, const char *name)
{
    return json_object_get(object, name) != NULL;
}

/* --- The headlines */

static void show_writes(const json_t *cluster)
{
    static const char *const words[] = {"accepting writes", "NOT accepting writes from some clients",
                                        "NOT accepting writes", "may not be accepting writes"};
    const struct shown_verdict it = read_verdict(cluster, "writes");
    say_in(stdout, COLOR_BOLD, "%s: ", text_of(cluster, "cluster"));
    say_in(stdout, it.state == ANSWER_PARTLY ? COLOR_RED : it.color, "%s", words[it.state]);
    say("%s %s\n", it.state == ANSWER_YES ? "" : ":", it.reason);
}

static void show_protection(const json_t *cluster)
{
    const struct shown_verdict it = read_verdict(cluster, "protection");
    say("protected: ");
    say_in(stdout, it.color, "%s", it.state == ANSWER_PARTLY ? "not fully" : verdict_states[it.state]);
    say(", %s\n", it.reason);
}

static void show_standby_names(const json_t *cluster)
{
    const json_t *names = json_object_get(json_object_get(cluster, "writes"), "synchronous_standby_names");
    if (!has(cluster, "writes")) {
        say("synchronous_standby_names, as pgregent set it: '%s'\n",
            text_of(json_object_get(cluster, "rule"), "list"));
    } else if (json_is_string(names)) {
        say("synchronous_standby_names on %s: '%s'\n", text_of(cluster, "primary"), json_string_value(names));
    }
}

static void show_missing(const json_t *controllers, bool is_cut_off, const char *title)
{
    const char *separator = title;
    JSON_EACH (item, controllers) {
        if (!controller_is_up(item) && is_set(item, "cut_off") == is_cut_off) {
            say("%s%s", separator, text_of(item, "name"));
            separator = ", ";
        }
    }
}

static void show_controller_health(const json_t *cluster, const json_t *controllers)
{
    const char *leader = text_of(cluster, "leader");
    size_t n_up = 0, n = json_array_size(controllers);
    JSON_EACH (item, controllers) {
        n_up += controller_is_up(item);
    }
    say("controllers: ");
    if (n > 0) {
        say_in(stdout,
               *leader == '\0' ? COLOR_RED
               : n_up < n      ? COLOR_YELLOW
                               : COLOR_GREEN,
               "%zu of %zu up", n_up, n);
        say(", ");
    }
    if (*leader == '\0') {
        say_in(stdout, COLOR_RED, "no leader");
    } else {
        say("leader %s", leader);
    }
    show_missing(controllers, true, "; cut off from the leader: ");
    show_missing(controllers, false, "; down: ");
    say("\n");
}

/* Does the list of problems have the one in @object, whose advice then need not be given twice? */
static bool is_listed(const json_t *cluster, const json_t *object)
{
    const struct problem wanted = problem_decode(json_object_get(object, "problem"));
    JSON_EACH (item, json_object_get(cluster, "problems")) {
        const struct problem listed = problem_decode(item);
        if ((*wanted.code != '\0' && strcmp(listed.code, wanted.code) == 0 &&
             strcmp(listed.subject, wanted.subject) == 0) ||
            (*wanted.hint != '\0' && strcmp(listed.hint, wanted.hint) == 0)) {
            return true;
        }
    }
    return false;
}

static void show_headlines(struct cli *cli, const json_t *cluster)
{
    struct reply group = {0};
    if (!has(cluster, "controllers")) {
        client_call(cli, "/v1/controllers", NULL, &group);
    }
    show_writes(cluster);
    show_protection(cluster);
    show_readiness(cluster, is_listed(cluster, json_object_get(cluster, "failover_ready")));
    show_standby_names(cluster);
    show_backups(json_object_get(cluster, "backups"));
    show_controller_health(
        cluster, json_object_get(has(cluster, "controllers") ? cluster : group.json, "controllers"));
    reply_release(&group);
}

/* --- Problems and nodes */

/* An error keeps its advice, which the cause does not give: that of a blocked failover, for example. */
static void show_consequence(const json_t *item, bool is_brief)
{
    const struct problem problem = problem_decode(item);
    const bool is_error = strcmp(text_of(item, "level"), "error") == 0;
    say("  - ");
    if (is_error) {
        say_in(stdout, COLOR_RED, "error: ");
    }
    say_parts_at(stdout, 2, is_brief && !is_error ? PROBLEM(.message = problem.message) : problem);
}

/* Consequences follow their cause. Returns how many problems are more than a notice. */
static size_t show_problems(const json_t *cluster, bool is_brief)
{
    bool has_problems = has(cluster, "problems"), follows_cause = false;
    const json_t *list = json_object_get(cluster, has_problems ? "problems" : "warnings");
    size_t n_notices = 0;
    say("%s", json_array_size(list) == 0 ? "" : "\n");
    JSON_EACH (item, list) {
        bool is_consequence = json_is_object(json_object_get(item, "cause"));
        if (is_consequence) {
            say("%s", follows_cause ? "  CONSEQUENCES:\n" : "");
            show_consequence(item, is_brief);
        } else if (has_problems) {
            show_problem(stdout, item);
        } else if (json_is_string(item)) {
            say_problem(stdout, "warning", PROBLEM(.message = json_string_value(item)));
        }
        follows_cause = !is_consequence;
        n_notices += strcmp(text_of(item, "level"), "notice") == 0;
    }
    return json_array_size(list) - n_notices;
}

static void format_lag(const json_t *node, char *ret_text, size_t size)
{
    static const char *const units[] = {"B", "kB", "MB", "GB", "TB"};
    const json_t *lag = json_object_get(node, "lag_bytes");
    unsigned long long amount = (unsigned long long)json_integer_value(lag);
    size_t unit = 0;
    for (; amount >= 10240 && unit + 1 < sizeof units / sizeof units[0]; unit++) {
        amount /= 1024;
    }
    *ret_text = '\0';
    /* The last answer of a node that is down says nothing about its lag. */
    if (json_is_integer(lag) && strcmp(text_of(node, "role"), "primary") != 0 && is_set(node, "reachable")) {
        double seconds = json_number_value(json_object_get(node, "lag_seconds"));
        (void)snprintf(ret_text, size, seconds >= 1 ? "%llu%s, %.0fs" : "%llu%s", amount, units[unit],
                       seconds);
    }
}

static const char *describe_state(const json_t *node)
{
    const char *duty = text_of(node, "duty");
    bool is_running = strcmp(text_of(node, "repair"), "running") == 0;
    if (is_set(node, "held")) {
        return "held for inspection";
    }
    if (strcmp(duty, "reclone") == 0) {
        return is_running ? "re-cloning" : "needs a re-clone";
    }
    if (strcmp(duty, "rejoin") == 0) { /* That takes a rewind only if it has diverged. */
        return !is_running ? "has yet to rejoin" : is_rewinding(node) ? "rewinding" : "rejoining";
    }
    bool streams = is_set(node, "streaming") && is_set(node, "reachable");
    if (json_array_size(json_object_get(node, "pending_restart")) > 0) {
        return streams ? "streaming, pending restart" : "pending restart";
    }
    return streams ? "streaming" : is_running ? "catching up" : "";
}

static void show_nodes(const json_t *cluster)
{
    const bool has_sites = has(cluster, "sites");
    struct table *table = table_new(
        PHRASE("NODE ADDRESS%s ROLE TIMELINE REPLAYED LAG SYNC HEALTH STATE", has_sites ? " SITE" : ""));
    JSON_EACH (node, json_object_get(cluster, "nodes")) {
        char lag[32];
        const char *state = is_kept(cluster, node) ? "kept on the old release" : describe_state(node);
        /* An older controller reports no problems, so the cause of a repair has to stand here. */
        const char *why = has(node, "repair") ? "" : text_of(node, "duty_why");
        format_lag(node, lag, sizeof lag);
        table_add(table, "%s", text_of(node, "name"));
        table_add(table, strchr(text_of(node, "host"), ':') == NULL ? "%s:%d" : "[%s]:%d",
                  text_of(node, "host"), (int)number_of(node, "port"));
        if (has_sites) {
            table_add(table, "%s", text_of(node, "site"));
        }
        table_add(table, "%s", text_of(node, "role"));
        table_add(table, "%.0lld", (long long)number_of(node, "timeline"));
        table_add(table, "%s", text_of(node, "replay_lsn"));
        table_add(table, "%s", lag);
        table_add(table, "%s", is_set(node, "sync") ? "yes" : "");
        const bool is_stalled = is_set(node, "stalled") && is_set(node, "reachable");
        table_add(table, "%s", is_stalled ? "stalled" : text_of(node, "health"));
        table_color(table, is_set(node, "reachable") && !is_stalled ? COLOR_GREEN : COLOR_RED);
        table_add(table, "%s%s%s%s%s", is_set(node, "drained") ? "drained" : "",
                  is_set(node, "drained") && *state != '\0' ? ", " : "", state, *why == '\0' ? "" : ": ",
                  why);
    }
    table_print(table, "\n");
    JSON_EACH (node, json_object_get(cluster, "nodes")) {
        say("%s", json_is_object(json_object_get(node, "progress")) ? "\n" : "");
        show_progress(stdout, node);
    }
    JSON_EACH (node, json_object_get(cluster, "nodes")) {
        const json_t *vip = json_object_get(json_object_get(node, "agent"), "vip");
        if (strcmp(text_of(vip, "state"), "held") == 0) {
            say("\nthe virtual address %s is on %s\n", text_of(vip, "address"), text_of(node, "name"));
        }
    }
}

/* An older controller does not list these as problems. */
static void show_unfinished_work(const json_t *cluster)
{
    const json_t *recovery = json_object_get(cluster, "recovery");
    if (json_is_object(recovery) && strcmp(text_of(recovery, "step"), "closed") != 0) {
        say("\n%s %lld is in progress, at step \"%s\"\n", text_of(recovery, "kind"),
            (long long)number_of(recovery, "id"), text_of(recovery, "step"));
    }
    struct table *hooks = table_new("HOOK EVENT EPOCH STATE");
    JSON_EACH (item, json_object_get(cluster, "hooks")) {
        if (strcmp(text_of(item, "state"), "done") != 0) {
            table_add_members(hooks, item, "name event epoch state");
        }
    }
    table_print(hooks, "\n");
}

/* --- status */

static int show_status(struct cli *cli)
{
    json_t *answer;
    int exit_code = ask_afresh(cli, cli->n_arguments == 0 ? NULL : cli->arguments[0], &answer);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    json_t *clusters = json_is_array(answer) ? json_incref(answer) : json_pack("[O]", answer);
    bool is_told = print_answer(cli, answer);
    for (size_t i = 0; i < json_array_size(clusters); i++) {
        const json_t *cluster = json_array_get(clusters, i);
        if (!is_told) {
            say("%s", i == 0 ? "" : "\n");
            show_headlines(cli, cluster);
            (void)show_problems(cluster, true);
            show_nodes(cluster);
            show_sites(cluster);
            if (!has(cluster, "problems")) {
                show_unfinished_work(cluster);
            }
        }
        if (*text_of(cluster, "leader") == '\0') {
            exit_code = EXIT_UNKNOWN;
        }
    }
    if (json_array_size(clusters) == 0 && !is_told) {
        say("pgregent manages no clusters yet\n");
        say_hint(stdout, "Run \"pgregent apply -f FILE\" to add one.");
    }
    json_decref(clusters);
    json_decref(answer);
    return exit_code;
}

int run_status(struct cli *cli)
{
    if (cli->options[OPTION_WAIT] != NULL) {
        if (cli->options[OPTION_WATCH] != NULL) {
            return complain(EXIT_USAGE, "usage: pgregent status [CLUSTER] --wait, without --watch");
        }
        int waited = wait_for_cluster(cli, cli->arguments[0], NULL, GOAL_IDLE);
        int shown = waited == EXIT_DONE || waited == EXIT_FAILED ? show_status(cli) : waited;
        return waited == EXIT_DONE ? shown : waited;
    }
    while (cli->options[OPTION_WATCH] != NULL) {
        (void)fputs(isatty(STDOUT_FILENO) ? "\033[H\033[J" : "\n", stdout);
        (void)show_status(cli);
        (void)fflush(stdout);
        (void)sleep(1);
    }
    return show_status(cli);
}

/* --- explain */

static void show_activity(const json_t *cluster, const json_t *explanation, size_t n_problems)
{
    const char *reason = text_of(explanation, "reason"), *returning = NULL;
    struct problem parts = problem_beside(explanation, "reason");
    JSON_EACH (node, json_object_get(cluster, "nodes")) {
        returning = strcmp(text_of(node, "repair"), "running") == 0 ? text_of(node, "name") : returning;
    }
    parts = is_listed(cluster, explanation) ? PROBLEM(.message = parts.message) : parts;
    say("\nwhat pgregent is doing: ");
    if (*text_of(cluster, "leader") == '\0') {
        say("nothing, because it cannot act without a leader\n");
    } else if (strcmp(text_of(cluster, "phase"), "paused") == 0) {
        say("only monitoring, because the cluster is paused\n");
    } else if (*reason != '\0' && !json_is_false(json_object_get(explanation, "waiting"))) {
        say("waiting: ");
        say_parts(stdout, parts);
    } else if (strcmp(text_of(json_object_get(cluster, "restart"), "state"), "running") == 0) {
        say("restarting the servers one at a time\n");
    } else if (returning != NULL) {
        say("bringing %s back as a standby\n", returning);
    } else if (*reason != '\0') {
        say("monitoring: ");
        say_parts(stdout, parts);
    } else if (is_set(cluster, "busy")) {
        say("applying a change to the servers\n");
    } else if (n_problems > 0 || !is_set(json_object_get(cluster, "failover_ready"), "ready")) {
        say("monitoring the servers; the problems above need your attention\n");
    } else {
        say("monitoring; no action is needed\n");
    }
}

int run_explain(struct cli *cli)
{
    json_t *answer, *cluster;
    int exit_code = ask(cli, &answer, NULL, "/v1/clusters/%s/explain", cli->arguments[0]);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    if (!print_answer(cli, answer) &&
        (exit_code = ask_afresh(cli, cli->arguments[0], &cluster)) == EXIT_DONE) {
        show_headlines(cli, cluster);
        show_activity(cluster, answer, show_problems(cluster, false));
        say("a forced failover would lose: ");
        say_lines(stdout, text_of(answer, "forced_failover_loses"));
        say("epoch %lld, Raft term %lld\n", (long long)number_of(cluster, "epoch"),
            (long long)number_of(cluster, "term"));
        struct table *table = table_new("CONTROLLER NODE HEALTH SEEN MESSAGE");
        JSON_EACH (item, json_object_get(answer, "evidence")) {
            const json_t *controller =
                find_by(json_object_get(cluster, "controllers"), "name", text_of(item, "controller"));
            if (controller != NULL && !controller_is_up(controller)) {
                continue; /* Its last report is of the past. */
            }
            table_add_members(table, item, "controller node health");
            table_color(table, strcmp(text_of(item, "health"), "up") == 0 ? COLOR_GREEN : COLOR_RED);
            table_add(table, "%lldms ago", (long long)number_of(item, "age_ms"));
            table_add(table, "%s", text_of(item, "message"));
        }
        table_print(table, "\nWhat each running controller observes:\n");
        json_decref(cluster);
    }
    json_decref(answer);
    return exit_code;
}
