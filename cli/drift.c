#include "cli/drift.h"

#include <string.h>

#include "cli/config.h"
#include "cluster/reasons.h"

#define DRIFT_TARGET(cli) PHRASE("/v1/clusters/%s/drift", (cli)->arguments[0])

/* Keeps the elements of the array @key that are about @node; all of them if that is NULL. */
static void keep_node(json_t *drift, const char *key, const char *node)
{
    json_t *list = json_object_get(drift, key);
    for (size_t i = json_array_size(list); node != NULL && i-- > 0;) {
        if (strcmp(text_of(json_array_get(list, i), "node"), node) != 0) {
            (void)json_array_remove(list, i);
        }
    }
}

static void show_differences(FILE *out, const json_t *differences)
{
    JSON_EACH (difference, differences) {
        say_in(out, COLOR_NONE, "  %s\n", text_of(difference, "text"));
    }
}

static void warn_of_gaps(const json_t *drift)
{
    JSON_EACH (gap, json_object_get(drift, "not_compared")) {
        const char *file = text_of(gap, "file");
        say_problem(
            stderr, "warning",
            PROBLEM(.message = PHRASE("%s%s%s was not compared: %s", file, *file == '\0' ? "" : " of ",
                                      text_of(gap, "node"), text_of(gap, "reason"))));
    }
}

/* --- config diff */

void drift_add(struct cli *cli, json_t *result)
{
    struct reply reply;
    client_call(cli, DRIFT_TARGET(cli), NULL, &reply);
    if (reply.exit_code == EXIT_DONE) {
        keep_node(reply.json, "differences", cli->options[OPTION_NODE]);
        (void)json_object_del(reply.json, "adoption");
    } else {
        say_problem(
            stderr, "warning",
            PROBLEM(.message = "the servers were not compared", .detail = reply.message, .hint = reply.hint));
    }
    (void)json_object_set(result, "drift", reply.exit_code == EXIT_DONE ? reply.json : json_null());
    reply_release(&reply);
}

void drift_show(const struct cli *cli, const json_t *result)
{
    const json_t *drift = json_object_get(result, "drift"),
                 *differences = json_object_get(drift, "differences");
    warn_of_gaps(drift);
    if (json_array_size(differences) > 0) {
        say("drift, with %s as the primary:\n", text_of(drift, "primary"));
        show_differences(stdout, differences);
        say_hint(
            stdout,
            "Run \"pgregent config adopt %s\" to give all nodes the primary's values. To keep a difference, list "
            "its name in pgregent.ignore_drift in that node's postgresql.conf.",
            cli->arguments[0]);
    } else if (json_array_size(json_object_get(drift, "compared")) > 0) {
        say("no drift from primary %s was found\n", text_of(drift, "primary"));
    }
}

/* --- switchover */

void drift_warn(struct cli *cli)
{
    const char *to = cli->options[OPTION_TO];
    struct reply reply;
    client_call(cli, DRIFT_TARGET(cli), NULL, &reply);
    keep_node(reply.json, "differences", to);
    const json_t *differences = json_object_get(reply.json, "differences");
    if (json_array_size(differences) > 0) {
        say_problem(stderr, "warning",
                    PROBLEM(.message = to != NULL ? PHRASE("the settings of %s differ from the primary's", to)
                                                  : "the settings of the nodes differ"));
        show_differences(stderr, differences);
    }
    reply_release(&reply);
}

/* --- config adopt */

struct adoption {
    struct cli *cli;
    json_t *told; /* What was left out. */
};

static void warn_of_left_out(const json_t *left_out)
{
    JSON_EACH (item, left_out) {
        const char *rule = text_of(item, "rule");
        say_problem(stderr, "warning",
                    PROBLEM(.message = *rule == '\0'
                                           ? PHRASE("left out: %s", text_of(item, "name"))
                                           : PHRASE("left out of %s: %s", text_of(item, "name"), rule),
                            .detail = text_of(item, "reason")));
    }
}

static int take_adoption(struct adoption *it, json_t *drift, json_t *declaration)
{
    json_t *adoption = json_object_get(drift, "adoption"), *left_out = json_object_get(adoption, "left_out");
    if (!json_is_object(adoption)) {
        return complain_of(
            EXIT_REFUSED,
            PROBLEM(.code = REASON_REQUEST_RUNNING,
                    .message = "the nodes differ on purpose while their settings are being changed",
                    .hint = "Run the command again when that change has ended."));
    }
    if (!json_equal(left_out, it->told)) {
        warn_of_gaps(drift);
        warn_of_left_out(left_out);
        json_decref(it->told);
        it->told = json_incref(left_out);
    }
    if (json_array_size(json_object_get(drift, "compared")) == 0) {
        return complain_of(EXIT_REFUSED, PROBLEM(.code = "drift_unknown",
                                                 .message = "no candidate could be compared with the primary",
                                                 .hint = "Run \"pgregent status\"."));
    }
    (void)json_object_clear(declaration);
    (void)json_object_update(declaration, json_object_get(adoption, "declaration"));
    return EXIT_DONE;
}

/* If the leader builds on a later declaration than @declaration, the proposal is refused as outdated, and repeated. */
static int adopt(const struct cli *cli, json_t *declaration, void *data)
{
    struct adoption *it = data;
    json_t *drift;
    int exit_code = ask(it->cli, &drift, NULL, "%s", DRIFT_TARGET(cli));
    if (exit_code == EXIT_DONE) {
        exit_code = take_adoption(it, drift, declaration);
        json_decref(drift);
    }
    return exit_code;
}

int run_config_adopt(struct cli *cli)
{
    struct adoption adoption = {.cli = cli};
    const int exit_code = config_change(cli, adopt, &adoption);
    json_decref(adoption.told);
    return exit_code;
}
