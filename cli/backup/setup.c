/* `backup setup` and `backup off`. Each step can be repeated, so running the command again continues it. */
#include <string.h>

#include "base/clock.h"
#include "base/problem_json.h"
#include "base/units.h"
#include "cli/backup/internal.h"
#include "cli/config.h"
#include "cli/operation.h"

#define DURATION(object, name)                                                                               \
    duration_format((uint64_t)number_of(object, name) * 1000, (char[UNITS_TEXT_SIZE]){0}, UNITS_TEXT_SIZE)

/* How much of the last commits is lost with all hosts. */
#define ARCHIVE_TIMEOUT "60s"

enum { SPREAD_MS = 90000 };

/* --- The declared settings */

static int set_parameters(const struct cli *cli, json_t *declaration, void *data)
{
    const char *name;
    json_t *value;
    (void)cli;
    if (json_object_get(declaration, "parameters") == NULL) {
        (void)json_object_set_new(declaration, "parameters", json_object());
    }
    json_t *parameters = json_object_get(declaration, "parameters");
    json_object_foreach((json_t *)data, name, value)
    {
        (void)(json_is_null(value) ? json_object_del(parameters, name)
                                   : json_object_set(parameters, name, value));
    }
    return EXIT_DONE;
}

/* As `config set --restart` would, but JSON output is left to the caller. Takes over @parameters. */
static int declare(const struct cli *cli, json_t *parameters)
{
    struct cli plain = *cli;
    (void)memset(plain.options + GLOBAL_OPTIONS, 0, (OPTION_NR - GLOBAL_OPTIONS) * sizeof plain.options[0]);
    plain.options[OPTION_RESTART] = "";
    plain.output = cli->output == OUTPUT_TEXT ? OUTPUT_TEXT : OUTPUT_NONE;
    plain.curl = NULL;
    const int exit_code = config_change(&plain, set_parameters, parameters);
    client_close(&plain);
    json_decref(parameters);
    return exit_code;
}

int declare_archiving(const struct cli *cli, const json_t *backups, bool sets_timeout)
{
    return declare(cli, json_pack("{s:s, s:s, s:s*}", "archive_mode", "on", "archive_command",
                                  text_of(backups, "archive_command"), "archive_timeout",
                                  sets_timeout ? ARCHIVE_TIMEOUT : NULL));
}

/* --- setup */

static void show_plan(const struct cli *cli, const json_t *plan)
{
    const char *at = text_of(plan, "at");
    say("Plan for the backups of %s:\n", cli->arguments[0]);
    say("  - Use the stanza \"%s\" in %s, which every node that is up can reach.", text_of(plan, "stanza"),
        text_of(plan, "location"));
    say(number_of(plan, "backups") > 0 ? " Backups in it: %lld.\n" : "\n",
        (long long)number_of(plan, "backups"));
    say("  - %s pgBackRest %s.\n",
        offer_is_new() ? "Give every node these options and keys." : "Keep its options and keys.",
        is_set(plan, "encrypted") ? "encrypts the files" : "does not encrypt the files");
    say("  - Archive WAL there%s. %s\n",
        is_set(plan, "has_archive_timeout") ? "" : ", at least once a minute",
        is_set(plan, "needs_restart") ? "Restart the servers one at a time, to turn archive_mode on."
                                      : "No server is restarted.");
    if (number_of(plan, "every_seconds") == 0) {
        say("  - Take backups only on request.");
    } else {
        say("  - Take a backup every %s, counted from %.5s UTC, and a full one every %s.",
            DURATION(plan, "every_seconds"), strlen(at) > 11 ? at + 11 : "",
            DURATION(plan, "full_every_seconds"));
    }
    say(" Keep %s, and delete what is older.\n", text_of(plan, "retention"));
    const char *given = cli->options[OPTION_AT];
    if (given != NULL) {
        say("  - --at %s%s is %.5s UTC. The schedule does not follow daylight saving time.\n", given,
            given[strspn(given, "0123456789:")] == '\0' ? ", in this host's time zone," : "",
            strlen(at) > 11 ? at + 11 : "");
    }
    if (number_of(plan, "prove_every_seconds") > 0) {
        say("  - Test a restore every %s on a standby's host, which needs room for a second copy of the data.\n",
            DURATION(plan, "prove_every_seconds"));
    }
    (void)fflush(stdout);
}

static int look_at_nodes(struct following *following, json_t *cluster)
{
    const json_t *backups = json_object_get(cluster, "backups");
    if (*text_of(cluster, "leader") == '\0' || !json_is_object(backups)) {
        return UNHEARD;
    }
    const json_t *problem =
        find_by(json_object_get(cluster, "problems"), "reason_code", "repository_missing");
    if (json_array_size(json_object_get(backups, "pending_nodes")) == 0) {
        return EXIT_DONE;
    }
    return !following_has_stalled(following, SPREAD_MS)
               ? GOES_ON
               : complain_of(EXIT_FAILED,
                             problem != NULL ? problem_decode(problem)
                                             : PROBLEM(.code = "repository_missing",
                                                       .message = "not every node has taken the repository"));
}

static int add_schedule(const struct cli *cli, char *target, size_t size)
{
    char at[CLOCK_TEXT_SIZE];
    int64_t at_ms = 0;
    const int exit_code = cli->options[OPTION_AT] == NULL
                              ? EXIT_DONE
                              : read_time(cli->options[OPTION_AT], clock_wall_ms(), &at_ms);
    target_add(target, size, "at", at_ms == 0 ? NULL : clock_format(at_ms, at, sizeof at));
    target_add_duration(target, size, "every", cli->options[OPTION_EVERY]);
    target_add_duration(target, size, "full_every", cli->options[OPTION_FULL_EVERY]);
    target_add_duration(target, size, "prove_every", cli->options[OPTION_PROVE_EVERY]);
    target_add(target, size, "force", cli->options[OPTION_FORCE] == NULL ? NULL : "true");
    return exit_code;
}

static int carry_out(struct cli *cli, const json_t *plan)
{
    struct following following = {.cli = cli, .cluster = cli->arguments[0], .look = look_at_nodes};
    json_t *cluster = NULL, *backups = NULL;
    int exit_code = follow_operation(&following);
    exit_code = exit_code == EXIT_DONE ? declare_archiving(cli, plan, !is_set(plan, "has_archive_timeout"))
                                       : exit_code;
    exit_code =
        exit_code == EXIT_DONE ? ask(cli, &cluster, NULL, "/v1/clusters/%s", cli->arguments[0]) : exit_code;
    if (exit_code != EXIT_DONE) {
        return exit_code == EXIT_REFUSED ? EXIT_FAILED : exit_code; /* The repository is stored by now. */
    }
    backups = json_incref(json_object_get(cluster, "backups"));
    if (is_set(plan, "is_new") || *text_of(backups, "restorable_from") == '\0') {
        json_decref(backups);
        backups = NULL;
        exit_code = run_task(cli, "backup", &backups);
    }
    if (exit_code == EXIT_DONE && !print_answer(cli, backups)) {
        show_backups(backups);
    }
    json_decref(backups);
    json_decref(cluster);
    return exit_code;
}

int run_backup_setup(struct cli *cli)
{
    char target[1024], trial[sizeof target];
    json_t *plan = NULL;
    (void)text_format(target, sizeof target, "/v1/clusters/%s/backups/setup", cli->arguments[0]);
    int exit_code = add_schedule(cli, target, sizeof target);
    exit_code = exit_code == EXIT_DONE ? offer_repository(cli, target, sizeof target) : exit_code;
    (void)memcpy(trial, target, sizeof trial);
    target_add(trial, sizeof trial, "dry_run", "true");
    const bool is_dry_run = cli->options[OPTION_DRY_RUN] != NULL, tries = is_dry_run || is_interactive(cli);
    exit_code = exit_code == EXIT_DONE ? ask(cli, &plan, "", "%s", tries ? trial : target) : exit_code;
    if (exit_code == EXIT_DONE && cli->output == OUTPUT_TEXT) {
        show_plan(cli, plan);
    }
    (void)json_object_set_new(plan, "changes_repository", json_boolean(offer_is_new()));
    if (exit_code == EXIT_DONE && is_dry_run && !print_answer(cli, plan)) {
        say("nothing was changed (--dry-run)\n");
    }
    if (exit_code == EXIT_DONE && tries && !is_dry_run && (exit_code = ask_to_continue()) == EXIT_DONE) {
        json_decref(plan);
        plan = NULL;
        exit_code = ask(cli, &plan, "", "%s", target);
    }
    if (exit_code == EXIT_REFUSED || is_dry_run) {
        offer_withdraw();
    }
    exit_code = exit_code == EXIT_DONE && !is_dry_run ? carry_out(cli, plan) : exit_code;
    json_decref(plan);
    return exit_code;
}

/* --- off */

/* With archive_mode on and no command, WAL would pile up. */
int run_backup_off(struct cli *cli)
{
    json_t *cluster = NULL, *answer = NULL;
    int exit_code = ask(cli, &cluster, NULL, "/v1/clusters/%s", cli->arguments[0]);
    if (exit_code == EXIT_DONE && !json_is_object(json_object_get(cluster, "backups"))) {
        exit_code = complain_of(EXIT_REFUSED, PROBLEM(.code = "backups_not_set_up",
                                                      .message = "the cluster has no backup repository"));
    }
    json_decref(cluster);
    exit_code = exit_code == EXIT_DONE
                    ? confirm(cli, "This restarts the servers of %s. Later commits cannot be restored.",
                              cli->arguments[0])
                    : exit_code;
    exit_code = exit_code == EXIT_DONE ? declare(cli, json_pack("{s:s, s:n, s:n}", "archive_mode", "off",
                                                                "archive_command", "archive_timeout"))
                                       : exit_code;
    exit_code = exit_code == EXIT_DONE
                    ? ask(cli, &answer, "", "/v1/clusters/%s/backups/off", cli->arguments[0])
                    : exit_code;
    if (exit_code == EXIT_DONE && !print_answer(cli, answer)) {
        say("%s is no longer backed up\n", cli->arguments[0]);
    }
    json_decref(answer);
    return exit_code;
}
