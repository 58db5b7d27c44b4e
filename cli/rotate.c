/* `rotate passwords`. The leader does the work, so interrupting the command stops nothing. */
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/cli.h"

enum {
    POLL_MS = 200,
    TELL_MS = 5000,      /* A step that takes longer says what it waits for. */
    LOST_MS = 10000,     /* A new leader has heard all other controllers by then. */
    PATIENCE_MS = 60000, /* For one step, which may meet a failover. */
};

static const struct {
    const char *name, *text;
} steps[] = {
    {"distribute", "giving the new passwords to all hosts"},
    {"apply", "changing the roles on the primary"},
    {"finish", "changing the passwords of the PgBouncer consoles"},
};

struct progress {
    int64_t generation;
    size_t n_told;       /* Of the steps. */
    uint64_t moved_ms;   /* When the last of those began. */
    uint64_t unknown_ms; /* Since when the leader lacks this generation; 0: it has it. */
    char waits_for[PHRASE_SIZE];
    bool has_told_wait; /* Of this step. */
};

static int request(struct cli *cli, struct progress *progress)
{
    json_t *answer;
    int exit_code = ask(cli, &answer, "", "/v1/clusters/%s/passwords/rotate", cli->arguments[0]);
    if (exit_code == EXIT_DONE) {
        progress->generation = number_of(answer, "generation");
        progress->unknown_ms = 0;
        json_decref(answer);
    }
    return exit_code;
}

static void tell_step(const struct cli *cli, const char *step, struct progress *progress)
{
    for (size_t i = progress->n_told; i < sizeof steps / sizeof steps[0]; i++) {
        if (strcmp(steps[i].name, step) == 0) {
            progress->n_told = i + 1;
            progress->moved_ms = clock_now_ms();
            progress->has_told_wait = false;
            if (cli->output == OUTPUT_TEXT) {
                say("%s\n", steps[i].text);
                (void)fflush(stdout);
            }
        }
    }
}

static void tell_wait(const struct cli *cli, struct progress *progress)
{
    if (cli->output == OUTPUT_TEXT && !progress->has_told_wait && *progress->waits_for != '\0' &&
        clock_now_ms() - progress->moved_ms > TELL_MS) {
        progress->has_told_wait = true;
        say("  waiting: %s\n", progress->waits_for);
        (void)fflush(stdout);
    }
}

static void show_outcome(const char *cluster, const json_t *passwords)
{
    const json_t *host;
    size_t i;
    say("the passwords of %s are changed\n", cluster);
    json_array_foreach(json_object_get(passwords, "absent"), i, host)
    {
        say("%s does not answer, and gets them when it is back\n",
            json_is_string(host) ? json_string_value(host) : "");
    }
    json_array_foreach(json_object_get(passwords, "kept_consoles"), i, host)
    {
        say("the PgBouncer console on %s keeps its password, because no agent writes its auth_file\n",
            json_is_string(host) ? json_string_value(host) : "");
        say_hint(stdout, "Remove /etc/pgregent/console.pgpass there, and run \"pgregent init\" or "
                         "\"pgregent join\" again.");
    }
}

/* An exit code, or -1 to go on. */
static int look(struct cli *cli, const json_t *passwords, struct progress *progress)
{
    if (number_of(passwords, "generation") < progress->generation) {
        progress->unknown_ms = progress->unknown_ms != 0 ? progress->unknown_ms : clock_now_ms();
        /* The leader has died before any other controller had the passwords. */
        int exit_code = clock_now_ms() - progress->unknown_ms > LOST_MS ? request(cli, progress) : EXIT_DONE;
        return exit_code == EXIT_DONE ? -1 : exit_code;
    }
    progress->unknown_ms = 0;
    (void)text_format(progress->waits_for, sizeof progress->waits_for, "%s", text_of(passwords, "waits_for"));
    tell_step(cli, text_of(passwords, "step"), progress);
    if (strcmp(text_of(passwords, "step"), "done") != 0) {
        return -1;
    }
    if (!print_answer(cli, passwords)) {
        show_outcome(cli->arguments[0], passwords);
    }
    return EXIT_DONE;
}

static int follow(struct cli *cli, struct progress *progress)
{
    const char *target = TEXT("/v1/clusters/%s", cli->arguments[0]);
    while (clock_now_ms() - progress->moved_ms < PATIENCE_MS) {
        struct reply reply;
        int exit_code = -1;
        client_call(cli, target, NULL, &reply);
        const json_t *passwords = json_object_get(reply.json, "passwords");
        if (reply.exit_code != EXIT_DONE && reply.exit_code != EXIT_UNKNOWN) {
            exit_code = tell_error(cli, &reply);
        } else if (passwords != NULL) {
            exit_code = look(cli, passwords, progress);
        } else {
            (void)text_format(progress->waits_for, sizeof progress->waits_for, "no leader answers");
        }
        reply_release(&reply);
        if (exit_code >= 0) {
            return exit_code;
        }
        tell_wait(cli, progress);
        (void)usleep(POLL_MS * 1000);
    }
    return complain_of(EXIT_FAILED,
                       PROBLEM(.code = "rotation_blocked",
                               .message = "the rotation of the passwords is waiting",
                               .detail = progress->waits_for,
                               .hint = "Fix that. The rotation then continues by itself, and all logins work "
                                       "meanwhile."));
}

int run_rotate_passwords(struct cli *cli)
{
    struct progress progress = {0};
    int exit_code =
        confirm(cli, "This gives pgregent's roles in %s and its PgBouncer consoles new passwords.",
                cli->arguments[0]);
    exit_code = exit_code == EXIT_DONE ? request(cli, &progress) : exit_code;
    progress.moved_ms = clock_now_ms();
    return exit_code == EXIT_DONE ? follow(cli, &progress) : exit_code;
}
