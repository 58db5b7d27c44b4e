/* Commands that change something and are done when the leader has answered. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"

/* Asks for a change and prints what the leader said. */
static int change(struct cli *cli, const char *target)
{
    json_t *answer;
    int exit_code = ask(cli, &answer, "", "%s", target);
    if (exit_code == EXIT_DONE) {
        if (!print_answer(cli, answer)) {
            (void)printf("done: %s\n", text_of(answer, "message"));
        }
        json_decref(answer);
    }
    return exit_code;
}

/* --- Specifications */

static void show_changes(const json_t *changes)
{
    const json_t *change;
    size_t i;
    json_array_foreach(changes, i, change)
    {
        const char *key = text_of(change, "key"), *before = text_of(change, "before"),
                   *after = text_of(change, "after");
        if (json_is_null(json_object_get(change, "before"))) {
            (void)printf("+ %s: %s\n", key, after);
        } else if (json_is_null(json_object_get(change, "after"))) {
            (void)printf("- %s: %s\n", key, before);
        } else {
            (void)printf("  %s: %s -> %s\n", key, before, after);
        }
    }
    if (json_array_size(changes) == 0) {
        (void)printf("nothing would change\n");
    }
}

static void name_application(const struct cli *cli, const char *dry_run, char *ret_target, size_t size)
{
    (void)snprintf(ret_target, size, "/v1/apply");
    target_add(ret_target, size, "dry_run", dry_run);
    target_add(ret_target, size, "force", cli->options[OPTION_FORCE] == NULL ? NULL : "true");
    target_add(ret_target, size, "take_over", cli->options[OPTION_TAKE_OVER]);
}

/* Shows what would change, then changes it. */
static int apply(struct cli *cli, const char *specification)
{
    json_t *answer;
    char target[192];
    name_application(cli, "true", target, sizeof target);
    int exit_code = ask_about_specification(cli, &answer, specification, target);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    bool is_trial = cli->options[OPTION_DRY_RUN] != NULL;
    if (cli->output == OUTPUT_TEXT) {
        show_changes(json_object_get(answer, "changes"));
        show_findings(json_object_get(answer, "findings"));
    } else if (is_trial) {
        print_json(answer);
    }
    exit_code = is_trial && has_errors(json_object_get(answer, "findings")) ? EXIT_REFUSED : EXIT_DONE;
    json_decref(answer);
    if (is_trial) {
        return exit_code;
    }
    name_application(cli, "false", target, sizeof target);
    exit_code = ask_about_specification(cli, &answer, specification, target);
    if (exit_code == EXIT_DONE) {
        if (!print_answer(cli, answer)) {
            (void)printf("applied to %s\n", text_of(answer, "cluster"));
        }
        json_decref(answer);
    }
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
    const json_t *node;
    size_t i;
    json_array_foreach(json_object_get(cluster, "nodes"), i, node)
    {
        const char *problem = strcmp(text_of(node, "duty"), "none") != 0 ? "was in need of repair"
                              : !json_is_true(json_object_get(node, "streaming"))
                                  ? "was not streaming from the primary"
                                  : NULL;
        if (problem != NULL && strcmp(text_of(node, "name"), text_of(cluster, "primary")) != 0) {
            (void)fprintf(stderr,
                          "warning: %s %s. Nobody can tell any more whether it has diverged: "
                          "clone it before you use it again\n",
                          text_of(node, "name"), problem);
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
    exit_code = change(cli, target);
    if (exit_code == EXIT_DONE &&
        number_of(cluster, "committed_epoch") > 0) { /* Else it was never adopted. */
        warn_of_strays(cluster);
    }
    json_decref(cluster);
    return exit_code;
}

int run_pause(struct cli *cli)
{
    char target[1024];
    if (cli->options[OPTION_REASON] == NULL) {
        return complain(
            EXIT_USAGE,
            "--reason TEXT is missing: your colleagues will want to know why pgregent does nothing");
    }
    (void)snprintf(target, sizeof target, "/v1/clusters/%s/pause", cli->arguments[0]);
    target_add(target, sizeof target, "reason", cli->options[OPTION_REASON]);
    target_add(target, sizeof target, "for", cli->options[OPTION_FOR]);
    return change(cli, target);
}

int run_resume(struct cli *cli)
{
    char target[256];
    (void)snprintf(target, sizeof target, "/v1/clusters/%s/resume", cli->arguments[0]);
    return change(cli, target);
}

static bool is_one_of(const char *word, const char *const *words)
{
    while (*words != NULL && strcmp(*words, word) != 0) {
        words++;
    }
    return *words != NULL;
}

int run_node(struct cli *cli)
{
    static const char *const verbs[] = {"rejoin", "reclone", "fence", "unfence", "drain", NULL};
    const char *verb = cli->arguments[0], *undo = cli->options[OPTION_UNDO];
    char target[256];
    if (!is_one_of(verb, verbs) || (undo != NULL && strcmp(verb, "drain") != 0)) {
        return complain(EXIT_USAGE, "usage: pgregent node rejoin|reclone|fence|unfence|drain CLUSTER NODE");
    }
    (void)snprintf(target, sizeof target, "/v1/clusters/%s/nodes/%s/%s", cli->arguments[1], cli->arguments[2],
                   verb);
    target_add(target, sizeof target, "undo", undo == NULL ? NULL : "true");
    return change(cli, target);
}

/* --- The Raft group */

static int list_controllers(struct cli *cli)
{
    json_t *answer;
    const json_t *item;
    size_t i;
    int exit_code = ask(cli, &answer, NULL, "/v1/controllers");
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    exit_code = *text_of(answer, "leader") == '\0' ? EXIT_UNKNOWN : EXIT_DONE;
    if (!print_answer(cli, answer)) {
        struct table *table = table_new("CONTROLLER ID ROLE PEER API CONNECTED BEHIND");
        json_array_foreach(json_object_get(answer, "controllers"), i, item)
        {
            bool votes = json_is_true(json_object_get(item, "voter"));
            const json_t *behind = json_object_get(item, "behind");
            table_add(table, "%s", text_of(item, "name"));
            table_add(table, "%lld", (long long)number_of(item, "id"));
            table_add(table, "%s",
                      json_is_true(json_object_get(item, "leader")) ? "leader"
                      : votes                                       ? "follower"
                                                                    : "learner");
            table_add(table, "%s", text_of(item, "peer"));
            table_add(table, "%s", text_of(item, "api"));
            table_add(table, "%s", json_is_true(json_object_get(item, "connected")) ? "yes" : "no");
            char entries[24] = "";
            if (json_is_integer(behind)) {
                (void)snprintf(entries, sizeof entries, "%lld", (long long)json_integer_value(behind));
            }
            table_add(table, "%s", entries);
        }
        table_print(table, "");
        if (json_array_size(json_object_get(answer, "controllers")) == 0) {
            (void)printf(
                "this controller is in no group: it waits to be added; `pgregentd --bootstrap` forms a new group\n");
        }
    }
    json_decref(answer);
    return exit_code;
}

int run_controller(struct cli *cli)
{
    const char *verb = cli->arguments[0], *name = cli->n_arguments == 2 ? cli->arguments[1] : NULL;
    const char *peer = cli->options[OPTION_PEER], *api = cli->options[OPTION_API];
    bool adds = strcmp(verb, "add") == 0;
    char target[512];
    if (strcmp(verb, "list") == 0 && name == NULL) {
        return list_controllers(cli);
    }
    if (adds && (name == NULL || peer == NULL || api == NULL)) {
        return complain(EXIT_USAGE, "usage: pgregent controller add NAME --peer HOST:PORT --api HOST:PORT");
    }
    if (!adds && (strcmp(verb, "remove") != 0 || name == NULL) && strcmp(verb, "transfer") != 0) {
        return complain(EXIT_USAGE,
                        "usage: pgregent controller list | add NAME | remove NAME | transfer [NAME]");
    }
    (void)snprintf(target, sizeof target, "/v1/controllers/%s%s%s", name == NULL ? "" : name,
                   name == NULL ? "" : "/", verb);
    target_add(target, sizeof target, "peer", peer);
    target_add(target, sizeof target, "api", api);
    return change(cli, target);
}
