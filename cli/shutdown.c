/* `stop` and `start`. The leader does the work, so interrupting either command stops nothing. */
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/cli.h"
#include "cluster/reasons.h"

enum {
    POLL_MS = 200,
    SILENCE_MAX_MS = 30000, /* A new leader takes a second. */
};

static bool is_in_state(const json_t *shutdown, const char *state)
{
    return strcmp(text_of(shutdown, "state"), state) == 0 && *text_of(shutdown, "failure") == '\0';
}

/* Until the leader's state is no longer @state. *@ret_cluster is then its status, which the caller frees. */
static int follow(struct cli *cli, const char *state, json_t **ret_cluster)
{
    char target[256], told[256] = "";
    (void)snprintf(target, sizeof target, "/v1/clusters/%s", cli->arguments[0]);
    for (uint64_t answered_ms = clock_now_ms(); clock_now_ms() - answered_ms < SILENCE_MAX_MS;) {
        struct reply reply;
        client_call(cli, target, NULL, &reply);
        const json_t *shutdown = json_object_get(reply.json, "shutdown");
        int exit_code = -1;
        if (reply.exit_code != EXIT_DONE && reply.exit_code != EXIT_UNKNOWN) {
            exit_code = tell_error(cli, &reply);
        } else if (*text_of(reply.json, "leader") != '\0' &&
                   shutdown != NULL) { /* 0.2.0 has no such member. */
            answered_ms = clock_now_ms();
            exit_code = is_in_state(shutdown, state) ? -1 : EXIT_DONE;
        }
        if (exit_code == EXIT_DONE) {
            *ret_cluster = json_incref(reply.json);
        } else if (cli->output == OUTPUT_TEXT && *text_of(shutdown, "step") != '\0' &&
                   strncmp(told, text_of(shutdown, "step"), sizeof told - 1) != 0) {
            (void)snprintf(told, sizeof told, "%s", text_of(shutdown, "step"));
            say("%s\n", told);
            (void)fflush(stdout);
        }
        reply_release(&reply);
        if (exit_code >= 0) {
            return exit_code;
        }
        (void)usleep(POLL_MS * 1000);
    }
    return complain_of(
        EXIT_UNKNOWN,
        PROBLEM(.code = REASON_NO_LEADER,
                .message = PHRASE("no leader answers; the next one goes on %s the cluster", state),
                .hint = PHRASE("Run \"pgregent status %s\".", cli->arguments[0])));
}

/* @command did not reach its goal. */
static int tell_failure(const struct cli *cli, const json_t *shutdown, const char *command)
{
    const char *cluster = cli->arguments[0], *failure = text_of(shutdown, "failure");
    return complain_of(
        EXIT_FAILED,
        PROBLEM(.message = PHRASE("could not %s %s", command, cluster),
                .detail = *failure != '\0' ? failure : "Another command has called it off.",
                .hint = PHRASE("Check \"pgregent status %s\", fix the cause, and run the command again.",
                               cluster)));
}

static int conclude_stop(const struct cli *cli, const json_t *cluster)
{
    const json_t *shutdown = json_object_get(cluster, "shutdown");
    if (!is_in_state(shutdown, "stopped")) {
        return tell_failure(cli, shutdown, "stop");
    }
    if (cli->output == OUTPUT_TEXT) {
        say("%s is stopped. To start it, run \"pgregent start %s\".\n", cli->arguments[0], cli->arguments[0]);
    }
    return EXIT_DONE;
}

static int conclude_start(const struct cli *cli, const json_t *cluster)
{
    const json_t *shutdown = json_object_get(cluster, "shutdown"), *pause = json_object_get(cluster, "pause"),
                 *node;
    const char *name = cli->arguments[0];
    int exit_code = EXIT_DONE;
    size_t i;
    if (!json_is_null(shutdown)) {
        return tell_failure(cli, shutdown, "start");
    }
    if (cli->output == OUTPUT_TEXT) {
        say("%s is started, with %s as the primary\n", name, text_of(cluster, "primary"));
    }
    if (cli->output == OUTPUT_TEXT && json_is_object(pause)) {
        say("it stays paused by %s: %s\n", text_of(pause, "operator"), text_of(pause, "reason"));
    }
    (void)fflush(stdout);
    json_array_foreach(json_object_get(cluster, "nodes"), i, node)
    {
        bool is_in_service = !is_set(node, "drained") && strcmp(text_of(node, "role"), "fenced") != 0 &&
                             strcmp(text_of(node, "duty"), "none") == 0;
        if (is_in_service && strcmp(text_of(node, "health"), "up") != 0) {
            exit_code = complain_of(
                EXIT_FAILED,
                PROBLEM(.message = PHRASE("%s is missing", text_of(node, "name")),
                        .hint = PHRASE(
                            "Check its host and its PostgreSQL log, then run \"pgregent start %s\" again.",
                            name)));
        }
    }
    return exit_code;
}

static int order(struct cli *cli, const char *command, const char *state,
                 int (*conclude)(const struct cli *cli, const json_t *cluster))
{
    json_t *answer, *cluster = NULL;
    int exit_code = ask(cli, &answer, "", "/v1/clusters/%s/%s", cli->arguments[0], command);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    json_decref(answer);
    exit_code = follow(cli, state, &cluster);
    if (exit_code == EXIT_DONE) {
        (void)print_answer(cli, cluster);
        exit_code = conclude(cli, cluster);
    }
    json_decref(cluster);
    return exit_code;
}

int run_stop(struct cli *cli)
{
    int exit_code = confirm(cli, "This shuts down every server of %s. Clients can neither write nor read.",
                            cli->arguments[0]);
    return exit_code == EXIT_DONE ? order(cli, "stop", "stopping", conclude_stop) : exit_code;
}

int run_start(struct cli *cli)
{
    return order(cli, "start", "starting", conclude_start);
}
