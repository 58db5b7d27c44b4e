/* Commands that change something and are done when the leader has answered. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/config.h"

/* Asks for a change. On success prints the answer as JSON, or else the given text. */
__attribute__((format(printf, 3, 4))) static int change(struct cli *cli, const char *target,
                                                        const char *format, ...)
{
    json_t *answer;
    char text[1024];
    va_list args;
    int exit_code = ask(cli, &answer, "", "%s", target);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (!print_answer(cli, answer)) {
        say("%s\n", text);
        show_remark(answer);
    }
    json_decref(answer);
    return EXIT_DONE;
}

/* --- Specifications */

/* A key that is not given has an empty value. */
static const char *value_or_default(const json_t *change, const char *value)
{
    return *value != '\0' ? value : text_of(change, "default");
}

static void show_changes(const json_t *changes)
{
    JSON_EACH (change, changes) {
        const char *key = text_of(change, "key"), *before = text_of(change, "before"),
                   *after = text_of(change, "after");
        if (json_is_null(json_object_get(change, "before"))) {
            say("+ %s: %s\n", key, after);
        } else if (json_is_null(json_object_get(change, "after"))) {
            say("- %s: %s\n", key, before);
        } else {
            say("  %s: %s -> %s\n", key, value_or_default(change, before), value_or_default(change, after));
        }
    }
    if (json_array_size(changes) == 0) {
        say("the specification is unchanged\n");
    }
}

static int name_application(const struct cli *cli, const char *dry_run, char *ret_target, size_t size)
{
    (void)snprintf(ret_target, size, "/v1/apply");
    target_add(ret_target, size, "dry_run", dry_run);
    target_add(ret_target, size, "force", cli->options[OPTION_FORCE] == NULL ? NULL : "true");
    target_add(ret_target, size, "take_over", cli->options[OPTION_TAKE_OVER]);
    return config_add_restart(cli, ret_target, size);
}

/* Follows the new version of the settings, if the apply has made one. */
static int follow_settings(struct cli *cli, json_t *answer)
{
    json_t *settings = json_object_get(answer, "settings"), *outcome = NULL;
    const int64_t version = number_of(settings, "version");
    int exit_code =
        version <= 0 ? EXIT_DONE : config_follow(cli, text_of(answer, "cluster"), version, &outcome);
    (void)json_object_set_new(settings, "outcome", outcome);
    return exit_code;
}

/* Another rejoin.on_loss lets the repair of a held node begin. */
static int confirm_end_of_holds(struct cli *cli, const json_t *plan)
{
    char held[PHRASE_SIZE] = "";
    json_t *cluster = NULL;
    const json_t *change = find_by(json_object_get(plan, "changes"), "key", "rejoin.on_loss");
    if (strcmp(text_of(change, "before"), "hold") != 0) {
        return EXIT_DONE;
    }
    int exit_code = ask(cli, &cluster, NULL, "/v1/clusters/%s", text_of(plan, "cluster"));
    JSON_EACH (node, json_object_get(cluster, "nodes")) {
        if (is_set(node, "held")) {
            text_join(held, sizeof held, ", ", text_of(node, "name"));
        }
    }
    json_decref(cluster);
    if (*held != '\0') {
        exit_code = confirm_loss(
            cli, "The new rejoin.on_loss ends the hold of %s. The repair discards what the primary lacks.",
            held);
    }
    return exit_code;
}

/* Shows what would change, then changes it. */
static int apply(struct cli *cli, const char *specification)
{
    json_t *answer;
    char target[256];
    int exit_code = name_application(cli, "true", target, sizeof target);
    exit_code =
        exit_code == EXIT_DONE ? ask_about_specification(cli, &answer, specification, target) : exit_code;
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    bool is_trial = cli->options[OPTION_DRY_RUN] != NULL;
    if (cli->output == OUTPUT_TEXT) {
        show_changes(json_object_get(answer, "changes"));
        config_show_plan(json_object_get(answer, "settings"));
        show_findings(cli, answer);
    } else if (is_trial) {
        print_json(answer);
    }
    exit_code = is_trial && has_errors(json_object_get(answer, "findings")) ? EXIT_REFUSED : EXIT_DONE;
    exit_code = is_trial ? exit_code : confirm_end_of_holds(cli, answer);
    json_decref(answer);
    if (is_trial || exit_code != EXIT_DONE) {
        return exit_code;
    }
    if (cli->options[OPTION_TAKE_OVER] != NULL) {
        exit_code = confirm(
            cli,
            "This takes the servers over from group %s. If one of its controllers still runs, both groups will act on them.",
            cli->options[OPTION_TAKE_OVER]);
    } else if (cli->options[OPTION_FORCE] != NULL) {
        exit_code = confirm(
            cli, "With --force, the specification is applied even if the cluster could never fail over.");
    }
    exit_code = exit_code == EXIT_DONE ? name_application(cli, "false", target, sizeof target) : exit_code;
    exit_code =
        exit_code == EXIT_DONE ? ask_about_specification(cli, &answer, specification, target) : exit_code;
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    const char *cluster = text_of(answer, "cluster");
    bool is_change = json_array_size(json_object_get(answer, "changes")) > 0;
    if (cli->output == OUTPUT_TEXT) {
        say("applied to %s\n%s", cluster, is_change ? "pgregent has started to update the servers\n" : "");
    }
    exit_code = follow_settings(cli, answer);
    if (exit_code != EXIT_DONE) {
        json_decref(answer);
        return exit_code;
    }
    (void)print_answer(cli, answer);
    if (is_change && !json_is_object(json_object_get(answer, "settings"))) {
        suggest_wait(cli, cluster);
    }
    if (cli->options[OPTION_WAIT] != NULL) {
        exit_code = wait_for_cluster(cli, cluster, NULL, GOAL_SETTLED);
        if (exit_code == EXIT_DONE && cli->output == OUTPUT_TEXT) {
            say("the specification of %s is in effect\n", cluster);
        }
    }
    json_decref(answer);
    return exit_code;
}

int run_apply(struct cli *cli)
{
    char *specification;
    if (cli->options[OPTION_FILE] == NULL) {
        return complain(EXIT_USAGE, "usage: pgregent apply -f FILE");
    }
    int exit_code = read_specification(cli, &specification);
    if (exit_code == EXIT_DONE) {
        exit_code = apply(cli, specification);
        free(specification);
    }
    return exit_code;
}

/* --- Clusters and nodes */

/* Only the record can tell a standby that has diverged on a timeline of the same number (R10), and that is gone now. */
static void warn_of_strays(const json_t *cluster)
{
    JSON_EACH (node, json_object_get(cluster, "nodes")) {
        const char *problem =
            strcmp(text_of(node, "duty"), "none") != 0          ? "was waiting for a rewind or re-clone"
            : !json_is_true(json_object_get(node, "streaming")) ? "was not streaming from the primary"
                                                                : NULL;
        if (problem != NULL && strcmp(text_of(node, "name"), text_of(cluster, "primary")) != 0) {
            say_problem(
                stderr, "warning",
                PROBLEM(.message = PHRASE("%s %s", text_of(node, "name"), problem),
                        .detail = "pgregent can no longer tell whether it has diverged from the primary.",
                        .hint = "Re-create it with pg_basebackup before you use it again."));
        }
    }
}

int run_forget(struct cli *cli)
{
    char target[256];
    json_t *cluster;
    int exit_code = ask(cli, &cluster, NULL, "/v1/clusters/%s", cli->arguments[0]);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    (void)snprintf(target, sizeof target, "/v1/clusters/%s/forget", cli->arguments[0]);
    target_add(target, sizeof target, "release", cli->options[OPTION_RELEASE] == NULL ? NULL : "true");
    exit_code = confirm_loss(cli,
                             "pgregent will stop managing %s, and delete its history, its specification and "
                             "its backup schedule. Nothing will fail over any more.",
                             cli->arguments[0]);
    if (exit_code == EXIT_DONE) {
        exit_code = change(cli, target, "pgregent no longer manages %s; %s", cli->arguments[0],
                           cli->options[OPTION_RELEASE] == NULL
                               ? "the servers keep their current settings"
                               : "the servers have plain replication settings again");
    }
    if (exit_code == EXIT_DONE &&
        number_of(cluster, "committed_epoch") > 0) { /* Else it was never adopted. */
        warn_of_strays(cluster);
    }
    json_decref(cluster);
    return exit_code;
}

int run_pause(struct cli *cli)
{
    const char *cluster = cli->arguments[0], *reason = cli->options[OPTION_REASON],
               *duration = cli->options[OPTION_FOR];
    char target[1024];
    if (reason == NULL) {
        return complain_of(EXIT_USAGE,
                           PROBLEM(.message = "--reason TEXT is missing",
                                   .hint = "Say why; \"pgregent status\" shows it to other operators."));
    }
    (void)snprintf(target, sizeof target, "/v1/clusters/%s/pause", cluster);
    target_add(target, sizeof target, "reason", reason);
    target_add_duration(target, sizeof target, "for", duration);
    int exit_code = change(cli, target, "%s is paused%s%s: nothing fails over or is repaired", cluster,
                           duration == NULL ? "" : " for ", duration == NULL ? "" : duration);
    if (exit_code == EXIT_DONE && cli->output == OUTPUT_TEXT) {
        say_hint(stdout, "Run \"pgregent resume %s\" to end the pause.", cluster);
    }
    return exit_code;
}

int run_resume(struct cli *cli)
{
    return change(cli, PHRASE("/v1/clusters/%s/resume", cli->arguments[0]),
                  "%s is resumed: pgregent acts on it again", cli->arguments[0]);
}

int run_archive_acknowledge(struct cli *cli)
{
    const char *cluster = cli->arguments[0];
    int exit_code =
        confirm(cli,
                "pgregent will stop reporting the gap in the WAL archive of %s. Base backups from "
                "before the gap cannot be recovered past it.",
                cluster);
    return exit_code == EXIT_DONE ? change(cli, PHRASE("/v1/clusters/%s/archive/acknowledge", cluster),
                                           "the gap in the WAL archive of %s is no longer reported", cluster)
                                  : exit_code;
}

/* Each text follows the name of the node. */
static const struct node_verb {
    const char *verb;
    bool is_undo;
    enum goal goal;
    const char *danger; /* NULL: there is no need to ask. */
    const char *started, *finished;
} node_verbs[] = {
    {"rejoin", false, GOAL_STREAMING,
     "will follow the primary. If it has diverged, it is stopped and rewound, and loses what the primary does not have.",
     "will rejoin as a standby; pgregent does that in the background", "is streaming from the primary"},
    {"reclone", false, GOAL_STREAMING, "will be stopped, and its data replaced by a new base backup.",
     "will be re-cloned; pgregent does that in the background",
     "is re-cloned and streaming from the primary"},
    {"fence", false, GOAL_FENCED, "will disconnect its clients and refuse new ones until you unfence it.",
     "will be fenced; pgregent does that in the background", "is fenced"},
    {"unfence", false, GOAL_STREAMING, NULL, "will return to service; pgregent does that in the background",
     "is unfenced and streaming from the primary"},
    {"drain", false, GOAL_DRAINED, NULL,
     "will leave the synchronous set; pgregent does that in the background", "is drained"},
    {"drain", true, GOAL_STREAMING, NULL, "will return to service; pgregent does that in the background",
     "is no longer drained"},
};

/* Only a standby that needs no repair is known to have nothing that the primary lacks. */
static bool may_have_diverged(const json_t *node)
{
    const char *role = text_of(node, "role");
    return strcmp(text_of(node, "duty"), "none") != 0 || strcmp(role, "primary") == 0 ||
           strcmp(role, "fenced") == 0;
}

static int confirm_node(struct cli *cli, const struct node_verb *verb)
{
    const char *name = cli->arguments[1], *node = cli->arguments[2];
    bool loses = strcmp(verb->verb, "reclone") == 0;
    if (verb->danger == NULL) {
        return EXIT_DONE;
    }
    if (loses || strcmp(verb->verb, "rejoin") == 0) {
        json_t *cluster = NULL;
        const int exit_code = ask(cli, &cluster, NULL, "/v1/clusters/%s", name);
        if (exit_code != EXIT_DONE) {
            return exit_code;
        }
        /* The leader has the better words for an unknown node, and for the primary. */
        const json_t *it = find_by(json_object_get(cluster, "nodes"), "name", node);
        loses |= it != NULL && strcmp(node, text_of(cluster, "primary")) != 0 && may_have_diverged(it);
        if (loses) {
            name_slots_of_standbys(cluster, node);
        }
        json_decref(cluster);
    }
    return (loses ? confirm_loss : confirm)(cli, "Node %s of %s %s", node, name, verb->danger);
}

int run_node(struct cli *cli)
{
    const char *cluster = cli->arguments[1], *node = cli->arguments[2];
    const struct node_verb *verb = NULL;
    char target[256];
    if (strcmp(cli->arguments[0], "release") == 0 && cli->options[OPTION_UNDO] == NULL) {
        return release_discarded_data(cli, cluster, node);
    }
    for (size_t i = 0; i < sizeof node_verbs / sizeof node_verbs[0]; i++) {
        if (strcmp(node_verbs[i].verb, cli->arguments[0]) == 0 &&
            node_verbs[i].is_undo == (cli->options[OPTION_UNDO] != NULL)) {
            verb = &node_verbs[i];
        }
    }
    if (verb == NULL) {
        return complain_of(
            EXIT_USAGE,
            PROBLEM(.message =
                        "usage: pgregent node rejoin|reclone|fence|unfence|drain|release [CLUSTER] NODE",
                    .detail = cli->options[OPTION_UNDO] == NULL ? "" : "Only drain has the option --undo."));
    }
    (void)snprintf(target, sizeof target, "/v1/clusters/%s/nodes/%s/%s", cluster, node, verb->verb);
    target_add(target, sizeof target, "undo", verb->is_undo ? "true" : NULL);
    int exit_code = confirm_node(cli, verb);
    exit_code = exit_code == EXIT_DONE ? change(cli, target, "%s %s", node, verb->started) : exit_code;
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    suggest_wait(cli, cluster);
    if (cli->options[OPTION_WAIT] != NULL) {
        exit_code = wait_for_cluster(cli, cluster, node, verb->goal);
        if (exit_code == EXIT_DONE && cli->output == OUTPUT_TEXT) {
            say("%s %s\n", node, verb->finished);
        }
    }
    return exit_code;
}

/* --- The Raft group */

static void show_group(const json_t *answer)
{
    const json_t *controllers = json_object_get(answer, "controllers");
    int64_t format = number_of(answer, "format"), newest = 0;
    bool has_sites = false;
    JSON_EACH (item, controllers) {
        has_sites |= *text_of(item, "site") != '\0' || is_set(item, "witness");
    }
    struct table *table =
        table_new(has_sites ? "CONTROLLER ID ROLE PEER API UP BEHIND VERSION FORMAT SITE WITNESS"
                            : "CONTROLLER ID ROLE PEER API UP BEHIND VERSION FORMAT");
    JSON_EACH (item, controllers) {
        newest = number_of(item, "format") > newest ? number_of(item, "format") : newest;
        table_add_members(table, item, "name id");
        table_add(table, "%s",
                  is_set(item, "leader")  ? "leader"
                  : is_set(item, "voter") ? "follower"
                                          : "learner");
        table_add_members(table, item, "peer api");
        table_add(table, "%s", controller_is_up(item) ? "yes" : "no");
        table_color(table, controller_is_up(item) ? COLOR_GREEN : COLOR_RED);
        table_add_members(table, item, "behind version");
        table_add(table, "%.0lld", (long long)number_of(item, "format")); /* 0 prints as nothing. */
        if (has_sites) {
            table_add(table, "%s", text_of(item, "site"));
            table_add(table, "%s", is_set(item, "witness") ? "yes" : "no");
        }
    }
    table_print(table, "");
    if (json_array_size(controllers) == 0) {
        say("this controller is in no group: it waits to be added\n");
        say_hint(
            stdout,
            "Run \"pgregent controller add\" on the group, or \"pgregentd --bootstrap\" to form a new one.");
    } else if (*text_of(answer, "leader") == '\0') {
        say_problem(
            stdout, "error",
            PROBLEM(.message = "there is no leader, so nothing can fail over",
                    .hint =
                        "Start pgregentd on the controllers that are not up. A majority must be running."));
    } else if (format != 0 && format < newest) {
        say("the group still uses format %lld; newer features work when every controller is upgraded\n",
            (long long)format);
    }
}

static int list_controllers(struct cli *cli)
{
    json_t *answer;
    int exit_code = ask(cli, &answer, NULL, "/v1/controllers");
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    exit_code = *text_of(answer, "leader") == '\0' ? EXIT_UNKNOWN : EXIT_DONE;
    if (!print_answer(cli, answer)) {
        show_group(answer);
    }
    json_decref(answer);
    return exit_code;
}

int run_controller(struct cli *cli)
{
    const char *verb = cli->arguments[0], *name = cli->n_arguments == 2 ? cli->arguments[1] : NULL;
    const char *peer = cli->options[OPTION_PEER], *api = cli->options[OPTION_API];
    bool adds = strcmp(verb, "add") == 0, removes = strcmp(verb, "remove") == 0 && name != NULL;
    char target[1024];
    if (!adds && (peer != NULL || api != NULL)) {
        return complain(EXIT_USAGE, "only \"controller add\" has the options --peer and --api");
    }
    if (strcmp(verb, "list") == 0 && name == NULL) {
        return list_controllers(cli);
    }
    if (adds && (name == NULL || peer == NULL || api == NULL)) {
        return complain(EXIT_USAGE, "usage: pgregent controller add NAME --peer HOST:PORT --api HOST:PORT");
    }
    if (!adds && !removes && strcmp(verb, "transfer") != 0) {
        return complain(EXIT_USAGE,
                        "usage: pgregent controller list | add NAME | remove NAME | transfer [NAME]");
    }
    (void)snprintf(target, sizeof target, "/v1/controllers/%s%s%s", name == NULL ? "" : name,
                   name == NULL ? "" : "/", verb);
    target_add(target, sizeof target, "peer", peer);
    target_add(target, sizeof target, "api", api);
    if (adds) {
        return change(cli, target, "controller %s was added to the group", name);
    }
    if (!removes) {
        return change(cli, target, "leadership was transferred to %s",
                      name == NULL ? "another controller" : name);
    }
    int exit_code = confirm(
        cli, "Controller %s will leave the group. It can come back only with an empty data_dir.", name);
    return exit_code == EXIT_DONE ? change(cli, target, "controller %s was removed from the group", name)
                                  : exit_code;
}
