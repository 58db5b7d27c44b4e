/* What has happened: recoveries, hook runs, and both in order of time. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "cli/cli.h"
#include "cli/follow.h"
#include "cli/recovery.h"

#define CLIENTS_NOTE                                                                                         \
    "Clients also need time to reconnect. One that was connected to a lost host first waits for its own timeout.\n"

static const char *state_of(const json_t *hook)
{
    return is_set(hook, "unconfirmed") ? "unconfirmed" : text_of(hook, "state");
}

static void show_hooks(const json_t *hooks, const char *before)
{
    struct table *table = table_new("HOOK EVENT EPOCH NODE STATE ATTEMPTS EXIT TOOK TIME OUTPUT");
    JSON_EACH (hook, hooks) {
        const char *output = text_of(hook, "output");
        const char *last_line = strrchr(output, '\n');
        table_add_members(table, hook, "name event epoch node");
        table_add(table, "%s", state_of(hook));
        table_add_members(table, hook, "attempts exit_code took_ms time");
        table_add(table, "%s", last_line == NULL ? output : last_line + 1);
    }
    table_print(table, before);
}

static void show_steps(const json_t *recovery)
{
    struct table *table = table_new("STEP AFTER TIME MEANING");
    JSON_EACH (step, json_object_get(recovery, "steps")) {
        table_add_members(table, step, "step after_ms time");
        table_add(table, "%s", recovery_step_meaning(recovery, text_of(step, "step")));
    }
    table_print(table, "\n");
}

static void show_summary(const json_t *recovery)
{
    char outage[PHRASE_SIZE];
    const char *time = text_of(json_array_get(json_object_get(recovery, "steps"), 0), "time");
    const char *from = text_of(recovery, "old_primary"), *to = text_of(recovery, "new_primary");
    const char *route = is_set(recovery, "restart")       ? PHRASE("of %s", from)
                        : is_set(recovery, "rolled_back") ? PHRASE("from %s, rolled back", from)
                        : *to == '\0'                     ? PHRASE("from %s, not finished", from)
                                                          : PHRASE("from %s to %s", from, to);
    say_in(stdout, COLOR_BOLD, "%s %lld", recovery_kind(recovery), (long long)number_of(recovery, "id"));
    say(" %s, at %s\n  cause: ", route, SHOWN_TIME(time));
    say_lines(stdout, text_of(recovery, "cause"));
    if (is_set(recovery, "rolled_back")) {
        say("  rollback reason: ");
        say_lines(stdout, text_of(recovery, "again"));
    }
    say("  writes stopped: %s\n", recovery_outage(recovery, outage));
    say("  acknowledged commits lost: %s\n", recovery_loss(recovery));
    if (is_set(recovery, "accept_loss") && !is_set(recovery, "restore") &&
        *text_of(recovery, "loss") != '\0') {
        say("  accepted loss: ");
        say_lines(stdout, text_of(recovery, "loss"));
    }
}

static void show_recovery(const json_t *recovery)
{
    char outage[PHRASE_SIZE];
    say("%s %lld, epoch %lld: %s%s\n", recovery_kind(recovery), (long long)number_of(recovery, "id"),
        (long long)number_of(recovery, "epoch"), recovery_step_meaning(recovery, text_of(recovery, "step")),
        is_set(recovery, "rolled_back") ? ", rolled back" : "");
    say("%-15s %s\n", "writes stopped", recovery_outage(recovery, outage));
    say("%-15s %s\n", "commits lost", recovery_loss(recovery));
    show_member(recovery, "cause", "cause");
    show_member(recovery, "again", is_set(recovery, "rolled_back") ? "rollback reason" : "retried because");
    show_member(recovery, "operator", "requested by");
    show_member(recovery, "old_primary", "from");
    if (!is_set(recovery, "rolled_back") && !is_set(recovery, "restart")) { /* Otherwise no timeline began. */
        show_member(recovery, "new_primary", "to");
        show_member(recovery, "switch_lsn", "switch LSN");
    }
    show_member(recovery, "arithmetic", *text_of(recovery, "loss") != '\0' ? "standbys" : "safe because");
    show_member(recovery, "skip_hooks", "skipped hooks");
    show_member(recovery, "loss", "accepted loss");
    show_discarded_writes(recovery, false);
    table_show("\nWhat the controllers saw of the old primary:\n", json_object_get(recovery, "evidence"),
               "CONTROLLER HEALTH MESSAGE", "controller health message");
    show_steps(recovery);
    table_show("\nWhere each standby stood when it was detached:\n", json_object_get(recovery, "positions"),
               "STANDBY EPOCH TIMELINE LSN", "node epoch timeline lsn");
    show_hooks(json_object_get(recovery, "hooks"), "\n");
}

int run_history(struct cli *cli)
{
    json_t *answer;
    int exit_code = ask(cli, &answer, NULL, "/v1/clusters/%s/history%s%s", cli->arguments[0],
                        cli->n_arguments == 1 ? "" : "/", cli->n_arguments == 1 ? "" : cli->arguments[1]);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    if (print_answer(cli, answer)) {
        json_decref(answer);
        return EXIT_DONE;
    }
    if (json_is_object(answer)) {
        show_recovery(answer);
    } else if (json_array_size(answer) == 0) {
        say("there has been no failover or switchover\n");
    }
    const char *separator = "";
    JSON_EACH (item, answer) {
        say("%s", separator);
        show_summary(item);
        show_discarded_writes(item, strcmp(text_of(item, "kind"), "failover") != 0);
        separator = "\n";
    }
    if (find_by(answer, "kind", "failover") != NULL) {
        say("\n" CLIENTS_NOTE);
    }
    json_decref(answer);
    return EXIT_DONE;
}

/* --- hooks */

int run_hooks(struct cli *cli)
{
    json_t *answer;
    const char *cluster = cli->arguments[0], *verb = cli->n_arguments > 1 ? cli->arguments[1] : "";
    bool runs = strcmp(verb, "run") == 0, retries = strcmp(verb, "retry") == 0;
    char target[512];
    bool waits = cli->options[OPTION_WAIT] != NULL;
    if (cli->n_arguments != (runs ? 4U : retries ? 3U : 1U) || (waits && !runs && !retries)) {
        return complain(EXIT_USAGE, "usage: pgregent hooks [CLUSTER] [run NAME EVENT | retry NAME]");
    }
    (void)snprintf(target, sizeof target, "/v1/clusters/%s/hooks", cluster);
    if (runs || retries) {
        text_append(target, sizeof target, "/%s/%s", cli->arguments[2], verb);
        target_add(target, sizeof target, "event", runs ? cli->arguments[3] : NULL);
    }
    int exit_code = ask(cli, &answer, runs || retries ? "" : NULL, "%s", target);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    if (print_answer(cli, answer)) {
        /* It says all. */
    } else if (runs || retries) {
        say("hook %s has started\n", cli->arguments[2]);
        if (!waits) {
            say_hint(stdout, "Run \"pgregent hooks %s\" to see the result, or pass --wait.", cluster);
        }
    } else if (json_array_size(answer) == 0) {
        say("no hook has run yet\n");
    } else {
        show_hooks(answer, "");
    }
    json_decref(answer);
    if (waits) {
        exit_code = wait_for_hook(cli, cluster, cli->arguments[2], runs ? cli->arguments[3] : NULL);
        if (exit_code == EXIT_DONE && cli->output == OUTPUT_TEXT) {
            say("hook %s succeeded\n", cli->arguments[2]);
        }
    }
    return exit_code;
}

/* --- events */

/* Programs read @what, so people get @shown. */
static void add_event(json_t *events, const json_t *time, const char *cluster, const char *what,
                      const char *shown)
{
    (void)json_array_append_new(events, json_pack("{s:O, s:s, s:s, s:s}", "time", time, "cluster", cluster,
                                                  "what", what, "text", shown));
}

static int collect_events(struct cli *cli, const char *cluster, json_t *events)
{
    json_t *history, *hooks, *notices;
    int exit_code = ask(cli, &history, NULL, "/v1/clusters/%s/history", cluster);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    JSON_EACH (item, history) {
        JSON_EACH (step, json_object_get(item, "steps")) {
            const char *title = PHRASE("%s %lld", recovery_kind(item), (long long)number_of(item, "id"));
            add_event(events, json_object_get(step, "time"), cluster,
                      PHRASE("%s %s", title, text_of(step, "step")),
                      PHRASE("%s: %s", title, recovery_step_meaning(item, text_of(step, "step"))));
        }
    }
    json_decref(history);
    exit_code = ask(cli, &hooks, NULL, "/v1/clusters/%s/hooks", cluster);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    JSON_EACH (item, hooks) {
        const char *run = PHRASE("hook %s %s", text_of(item, "name"), text_of(item, "event"));
        const long long epoch = number_of(item, "epoch");
        add_event(events, json_object_get(item, "time"), cluster,
                  PHRASE("%s %s, epoch %lld", run, text_of(item, "state"), epoch),
                  PHRASE("%s %s, epoch %lld", run, state_of(item), epoch));
    }
    json_decref(hooks);
    exit_code = ask(cli, &notices, NULL, "/v1/clusters/%s/events", cluster);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    JSON_EACH (item, notices) {
        add_event(events, json_object_get(item, "time"), cluster, text_of(item, "what"),
                  text_of(item, "what"));
    }
    json_decref(notices);
    return EXIT_DONE;
}

static int compare_events(const void *a, const void *b)
{
    return strcmp(text_of(*(json_t *const *)a, "time"), text_of(*(json_t *const *)b, "time"));
}

static void show_events(const struct cli *cli, const json_t *events)
{
    size_t n = json_array_size(events);
    json_t **sorted = allocate((n + 1) * sizeof(json_t *));
    for (size_t i = 0; i < n; i++) {
        sorted[i] = json_array_get(events, i);
    }
    qsort(sorted, n, sizeof(json_t *), compare_events);
    for (size_t i = 0; i < n; i++) {
        if (cli->output == OUTPUT_JSON) {
            print_json_as(sorted[i], JSON_COMPACT); /* One a line, as a stream of events would be. */
        } else {
            say("%s  %s  ", text_of(sorted[i], "time"), text_of(sorted[i], "cluster"));
            say_lines(stdout, text_of(sorted[i], "text"));
        }
    }
    free(sorted);
}

int run_events(struct cli *cli)
{
    if (cli->options[OPTION_FOLLOW] != NULL) {
        return follow_events(cli);
    }
    json_t *events = json_array(), *clusters = NULL;
    int exit_code = cli->n_arguments == 1 ? collect_events(cli, cli->arguments[0], events)
                                          : ask(cli, &clusters, NULL, "/v1/clusters");
    JSON_EACH (cluster, clusters) {
        exit_code =
            exit_code == EXIT_DONE ? collect_events(cli, text_of(cluster, "cluster"), events) : exit_code;
    }
    if (exit_code == EXIT_DONE) {
        show_events(cli, events);
    }
    json_decref(clusters);
    json_decref(events);
    return exit_code;
}
