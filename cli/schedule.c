/* `switchover --at` and `--cancel`. The leader keeps the schedule, and runs it by its own clock. */
#include <string.h>

#include "base/clock.h"
#include "base/timestamp.h"
#include "cli/cli.h"

int cancel_planned_work(struct cli *cli, const char *command)
{
    json_t *answer;
    for (enum option_id i = GLOBAL_OPTIONS; i < OPTION_NR; i++) {
        if (cli->options[i] != NULL && i != OPTION_CANCEL && i != OPTION_YES) {
            return complain(EXIT_USAGE, "usage: pgregent %s [CLUSTER] --cancel, without other options",
                            command);
        }
    }
    int exit_code = ask(cli, &answer, "", "/v1/clusters/%s/%s/cancel", cli->arguments[0], command);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    if (!print_answer(cli, answer)) {
        say("%s\n",
            strcmp(command, "restart") == 0 ? text_of(answer, "message") : "the switchover is cancelled");
    }
    json_decref(answer);
    return EXIT_DONE;
}

int read_time(const char *text, int64_t now_ms, int64_t *ret_ms)
{
    enum timestamp_result result = timestamp_resolve(text, now_ms, ret_ms);
    if (result == TIMESTAMP_INVALID) {
        return complain(
            EXIT_USAGE,
            "--at: expected a time such as 02:30, \"02:30 Europe/Berlin\", \"2027-01-31 02:30\", 2027-01-31T02:30+01:00 or +2h, not \"%s\"",
            text);
    }
    if (result != TIMESTAMP_OK) {
        return complain_of(EXIT_USAGE,
                           PROBLEM(.message = PHRASE("--at: \"%s\" %s", text, timestamp_explain(result)),
                                   .hint = TIMESTAMP_HINT));
    }
    return *ret_ms > now_ms ? EXIT_DONE : complain(EXIT_USAGE, "--at: \"%s\" is in the past", text);
}

/* "2027-01-31 01:30:00 UTC, in 3h 20min": a wrong zone or day shows in the second part. */
static void describe_time(int64_t at_ms, int64_t now_ms, char *ret_text, size_t size)
{
    char at[CLOCK_TEXT_SIZE];
    const long long s = (at_ms - now_ms + 500) / 1000;
    (void)clock_format(at_ms, at, sizeof at);
    (void)snprintf(ret_text, size, "%.10s %.8s UTC, in ", at, at + 11);
    if (s >= 86400) {
        text_append(ret_text, size, "%lldd %lldh", s / 86400, s % 86400 / 3600);
    } else if (s >= 3600) {
        text_append(ret_text, size, "%lldh %lldmin", s / 3600, s % 3600 / 60);
    } else {
        text_append(ret_text, size, "%lldmin %llds", s / 60, s % 60);
    }
}

/* It is judged when it is due, but what is wrong now may still be wrong then. */
static void warn_if_refused_now(struct cli *cli, const char *target)
{
    char trial[1100];
    struct reply reply;
    (void)snprintf(trial, sizeof trial, "%s", target);
    target_add(trial, sizeof trial, "dry_run", "true");
    client_call(cli, trial, "", &reply);
    if (reply.exit_code == EXIT_REFUSED) {
        say_in(stderr, COLOR_YELLOW, "warning:");
        say_in(stderr, COLOR_NONE, " it would be refused now: ");
        say_parts(stderr, PROBLEM(.message = reply.message, .detail = reply.detail,
                                  .hint = text_of(reply.json, "hint")));
    }
    show_impact(stderr, reply.json);
    reply_release(&reply);
}

int schedule_switchover(struct cli *cli, const char *target)
{
    const char *cluster = cli->arguments[0], *to = cli->options[OPTION_TO];
    const int64_t now_ms = clock_wall_ms();
    char when[96], at[CLOCK_TEXT_SIZE], scheduling[1100];
    int64_t at_ms = 0;
    json_t *answer;
    if (cli->options[OPTION_DRY_RUN] != NULL || cli->options[OPTION_WAIT] != NULL) {
        return complain(EXIT_USAGE, "--at cannot be combined with --dry-run or --wait");
    }
    int exit_code = read_time(cli->options[OPTION_AT], now_ms, &at_ms);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    describe_time(at_ms, now_ms, when, sizeof when);
    (void)snprintf(scheduling, sizeof scheduling, "%s", target);
    target_add(scheduling, sizeof scheduling, "at", clock_format(at_ms, at, sizeof at));
    exit_code = confirm(cli, "This moves the primary of %s to %s at %s.", cluster,
                        to == NULL ? "the best standby" : to, when);
    exit_code = exit_code == EXIT_DONE ? ask(cli, &answer, "", "%s", scheduling) : exit_code;
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    if (!print_answer(cli, answer)) {
        say("the switchover is scheduled for %s\n", when);
        say_hint(stdout, "To cancel it, run \"pgregent switchover %s --cancel\".", cluster);
    }
    json_decref(answer);
    /* The leader takes one request at a time, so a dry run could be in the way of the switchover itself. */
    if (at_ms - now_ms > 60000) {
        warn_if_refused_now(cli, target);
    }
    return EXIT_DONE;
}
