/* `rotate passwords`. The leader does the work, so interrupting the command stops nothing. */
#include <string.h>

#include "base/clock.h"
#include "cli/operation.h"

enum {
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
    struct following following;
    int64_t generation;
    size_t n_told;       /* Of the steps. */
    uint64_t unknown_ms; /* Since when the leader lacks this generation; 0: it has it. */
    char waits_for[PHRASE_SIZE];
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

static void tell_step(const char *step, struct progress *progress)
{
    for (size_t i = progress->n_told; i < sizeof steps / sizeof steps[0]; i++) {
        if (strcmp(steps[i].name, step) == 0) {
            progress->n_told = i + 1;
            following_progress(&progress->following, steps[i].text);
        }
    }
}

static void show_outcome(const char *cluster, const json_t *passwords)
{
    say("the passwords of %s are changed\n", cluster);
    JSON_EACH (host, json_object_get(passwords, "absent")) {
        say("%s does not answer, and gets them when it is back\n",
            json_is_string(host) ? json_string_value(host) : "");
    }
    JSON_EACH (host, json_object_get(passwords, "kept_consoles")) {
        say("the PgBouncer console on %s keeps its password, because no agent writes its auth_file\n",
            json_is_string(host) ? json_string_value(host) : "");
        say_hint(stdout, "Remove /etc/pgregent/console.pgpass there, and run \"pgregent init\" or "
                         "\"pgregent join\" again.");
    }
}

/* An exit code, or GOES_ON. */
static int judge(struct cli *cli, const json_t *passwords, struct progress *progress)
{
    if (number_of(passwords, "generation") < progress->generation) {
        progress->unknown_ms = progress->unknown_ms != 0 ? progress->unknown_ms : clock_now_ms();
        /* The leader has died before any other controller had the passwords. */
        int exit_code = clock_now_ms() - progress->unknown_ms > LOST_MS ? request(cli, progress) : EXIT_DONE;
        return exit_code == EXIT_DONE ? GOES_ON : exit_code;
    }
    progress->unknown_ms = 0;
    (void)text_format(progress->waits_for, sizeof progress->waits_for, "%s", text_of(passwords, "waits_for"));
    tell_step(text_of(passwords, "step"), progress);
    if (strcmp(text_of(passwords, "step"), "done") != 0) {
        return GOES_ON;
    }
    if (!print_answer(cli, passwords)) {
        show_outcome(cli->arguments[0], passwords);
    }
    return EXIT_DONE;
}

/* Silence is a wait like any other. */
static int look(struct following *following, json_t *cluster)
{
    struct progress *progress = (struct progress *)following;
    const json_t *passwords = json_object_get(cluster, "passwords");
    int exit_code = GOES_ON;
    if (passwords != NULL) {
        exit_code = judge(following->cli, passwords, progress);
    } else {
        (void)text_format(progress->waits_for, sizeof progress->waits_for, "no leader answers");
    }
    if (exit_code != GOES_ON) {
        return exit_code;
    }
    if (!following_has_stalled(following, PATIENCE_MS)) {
        following_wait(following, progress->waits_for);
        return GOES_ON;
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
    struct progress progress = {.following = {.cli = cli, .cluster = cli->arguments[0], .look = look}};
    int exit_code =
        confirm(cli, "This gives pgregent's roles in %s and its PgBouncer consoles new passwords.",
                cli->arguments[0]);
    exit_code = exit_code == EXIT_DONE ? request(cli, &progress) : exit_code;
    return exit_code == EXIT_DONE ? follow_operation(&progress.following) : exit_code;
}
