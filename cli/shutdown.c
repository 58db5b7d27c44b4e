/* `stop` and `start`. The leader does the work, so interrupting either command stops nothing. */
#include <string.h>

#include "cli/operation.h"

struct watch {
    struct following following;
    const char *state; /* While the command runs. */
    int (*conclude)(const struct cli *cli, const json_t *cluster);
    char step[256]; /* Told last. */
};

static bool is_in_state(const json_t *shutdown, const char *state)
{
    return strcmp(text_of(shutdown, "state"), state) == 0 && *text_of(shutdown, "failure") == '\0';
}

static int look(struct following *following, json_t *cluster)
{
    struct watch *watch = (struct watch *)following;
    const json_t *shutdown = json_object_get(cluster, "shutdown");
    const char *step = text_of(shutdown, "step");
    if (*text_of(cluster, "leader") == '\0' || shutdown == NULL) { /* 0.2.0 has no such member. */
        return UNHEARD;
    }
    if (!is_in_state(shutdown, watch->state)) {
        (void)print_answer(following->cli, cluster);
        return watch->conclude(following->cli, cluster);
    }
    if (*step != '\0' && strncmp(watch->step, step, sizeof watch->step - 1) != 0) {
        following_progress(following, text_format(watch->step, sizeof watch->step, "%s", step));
    }
    return GOES_ON;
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
    const json_t *shutdown = json_object_get(cluster, "shutdown"), *pause = json_object_get(cluster, "pause");
    const char *name = cli->arguments[0];
    int exit_code = EXIT_DONE;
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
    JSON_EACH (node, json_object_get(cluster, "nodes")) {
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
    json_t *answer;
    int exit_code = ask(cli, &answer, "", "/v1/clusters/%s/%s", cli->arguments[0], command);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    json_decref(answer);
    struct watch watch = {.following = {.cli = cli,
                                        .cluster = cli->arguments[0],
                                        .look = look,
                                        .unheard = PHRASE("the next one goes on %s the cluster", state)},
                          .state = state,
                          .conclude = conclude};
    return follow_operation(&watch.following);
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
