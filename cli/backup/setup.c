/* `backup setup` and `backup off`. Each step can be repeated, so running the command again continues it. */
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/problem_json.h"
#include "base/timestamp.h"
#include "base/units.h"
#include "cli/backup/internal.h"
#include "cli/config.h"
#include "cli/operation.h"
#include "cluster/archive_settings.h"
#include "cluster/reasons.h"
#include "cluster/repository_options.h"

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

/* How many backups the set-up deletes at once; -1: perhaps some. */
static long long count_expiring(const json_t *plan)
{
    const json_t *count = json_object_get(plan, "expiring_backups");
    if (json_is_integer(count)) {
        return json_integer_value(count);
    }
    return number_of(plan, "backups") > 0 ? -1 : 0;
}

static bool has_backups(const json_t *plan)
{
    return is_set(plan, "has_backups") || number_of(plan, "backups") > 0;
}

static void show_schedule(const struct cli *cli, FILE *out, const json_t *plan)
{
    const char *at = text_of(plan, "at"), *zone = text_of(plan, "time_zone");
    const char *in_utc = PHRASE("%.5s UTC", strlen(at) > 11 ? at + 11 : "");
    if (number_of(plan, "every_seconds") == 0) {
        say_in(out, COLOR_NONE, "  - Take backups only on request.\n");
    } else {
        say_in(out, COLOR_NONE, "  - Take a backup every %s, counted from %s, and a full one every %s.\n",
               DURATION(plan, "every_seconds"),
               *zone != '\0' ? PHRASE("%.5s %s", text_of(plan, "time_of_day"), zone) : in_utc,
               DURATION(plan, "full_every_seconds"));
    }
    if (cli->options[OPTION_AT] != NULL) {
        say_in(out, COLOR_NONE, "  - --at %s is %s. The schedule %s.\n", cli->options[OPTION_AT], in_utc,
               *zone != '\0' ? "moves with that zone's daylight saving time" : "stays at that time all year");
    }
}

static void show_plan(const struct cli *cli, FILE *out, const json_t *plan)
{
    const long long n_backups = number_of(plan, "backups");
    say_in(out, COLOR_NONE, "Plan for the backups of %s:\n", cli->arguments[0]);
    say_in(out, COLOR_NONE, "  - Use the stanza \"%s\" in %s, which every node that is up can reach.%s\n",
           text_of(plan, "stanza"), text_of(plan, "location"),
           n_backups > 0 ? PHRASE(" Backups in it: %lld.", n_backups) : "");
    say_in(out, COLOR_NONE, "  - %s pgBackRest %s.\n",
           offer_is_new() ? "Give every node these options and keys." : "Keep its options and keys.",
           is_set(plan, "encrypted") ? "encrypts the files" : "does not encrypt the files");
    offer_show_left_out(out, "  - Leave out");
    say_in(out, COLOR_NONE, "  - Archive WAL there%s. %s\n",
           is_set(plan, "has_archive_timeout") ? "" : ", at least once a minute",
           is_set(plan, "needs_restart") ? "Restart the servers one at a time, to turn archive_mode on."
                                         : "No server is restarted.");
    show_schedule(cli, out, plan);
    if (strtol(text_of(plan, "retention"), NULL, 10) >= KEEP_ALL_DAYS) {
        say_in(out, COLOR_NONE,
               "  - Keep every full backup and all WAL, until you choose a retention with --keep.\n");
    } else {
        say_in(out, COLOR_NONE, "  - Keep %s, and delete what is older.%s\n", text_of(plan, "retention"),
               count_expiring(plan) > 0 ? PHRASE(" Backups that go now: %lld.", count_expiring(plan)) : "");
    }
    if (number_of(plan, "prove_every_seconds") > 0) {
        say_in(
            out, COLOR_NONE,
            "  - Test a restore every %s on a standby's host, which needs room for a second copy of the data.\n",
            DURATION(plan, "prove_every_seconds"));
    }
    (void)fflush(out);
}

/* Those of @answer that @earlier lacks. */
static void show_warnings(const json_t *answer, const json_t *earlier)
{
    JSON_EACH (warning, json_object_get(answer, "warnings")) {
        bool is_new = json_is_string(warning);
        JSON_EACH (known, json_object_get(earlier, "warnings")) {
            is_new &= !json_equal(known, warning);
        }
        if (is_new) {
            say_problem(stderr, "warning",
                        PROBLEM(.message = PHRASE("pgBackRest: %s", json_string_value(warning))));
        }
    }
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

/* The same for the dry run and for the order. */
struct schedule {
    int64_t at_ms; /* 0: it stays as it is. */
    char zone[ZONE_SIZE];
};

static int read_schedule(const struct cli *cli, struct schedule *ret_schedule)
{
    const char *text = cli->options[OPTION_AT];
    const int64_t now_ms = clock_wall_ms();
    if (text == NULL) {
        return EXIT_DONE;
    }
    if (!timestamp_find_zone(text, ret_schedule->zone) || ends_with(ret_schedule->zone, "UTC")) {
        *ret_schedule->zone = '\0';
    }
    if (timestamp_resolve_start(text, now_ms, &ret_schedule->at_ms) == TIMESTAMP_OK &&
        ret_schedule->at_ms > now_ms) {
        return EXIT_DONE;
    }
    return read_time(text, now_ms, &ret_schedule->at_ms); /* It says what is wrong. */
}

static void add_schedule(const struct cli *cli, const struct schedule *schedule, char *target, size_t size)
{
    char at[CLOCK_TEXT_SIZE];
    target_add(target, size, "at",
               schedule->at_ms == 0 ? NULL : clock_format(schedule->at_ms, at, sizeof at));
    target_add(target, size, "time_zone", *schedule->zone == '\0' ? NULL : schedule->zone);
    target_add_duration(target, size, "every", cli->options[OPTION_EVERY]);
    target_add_duration(target, size, "full_every", cli->options[OPTION_FULL_EVERY]);
    target_add_duration(target, size, "prove_every", cli->options[OPTION_PROVE_EVERY]);
    target_add(target, size, "force", cli->options[OPTION_FORCE] == NULL ? NULL : "true");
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

static void call_leader(struct cli *cli, const struct schedule *schedule, bool is_dry_run,
                        struct reply *ret_reply)
{
    char target[1024];
    (void)text_format(target, sizeof target, "/v1/clusters/%s/backups/setup", cli->arguments[0]);
    add_schedule(cli, schedule, target, sizeof target);
    offer_name(target, sizeof target);
    target_add(target, sizeof target, "dry_run", is_dry_run ? "true" : NULL);
    client_call(cli, target, "", ret_reply);
}

/* Replaces @answer. */
static int send_order(struct cli *cli, struct schedule *schedule, bool is_dry_run, json_t **answer)
{
    struct reply reply;
    call_leader(cli, schedule, is_dry_run, &reply);
    /* During a rolling upgrade. The plan then says that the schedule stays at its time in UTC. */
    if (is_dry_run && *schedule->zone != '\0' && strcmp(reply.reason_code, REASON_UNKNOWN_ARGUMENT) == 0) {
        *schedule->zone = '\0';
        reply_release(&reply);
        call_leader(cli, schedule, is_dry_run, &reply);
    }
    const int exit_code = reply.exit_code == EXIT_DONE ? EXIT_DONE : tell_error(cli, &reply);
    json_decref(*answer);
    *answer = exit_code == EXIT_DONE ? json_incref(reply.json) : NULL;
    reply_release(&reply);
    return exit_code;
}

/* No backup expires under a retention that nobody has chosen for its repository. The default stays in force only for the
 * backups that the cluster has taken under it, or for as long as it deletes none. */
static bool would_presume(const json_t *plan)
{
    return offer_presumes_retention() && has_backups(plan) &&
           (offer_is_elsewhere() || (is_set(plan, "is_new") && count_expiring(plan) != 0));
}

static int make_plan(struct cli *cli, struct schedule *schedule, json_t **ret_plan)
{
    int exit_code = offer_repository(cli);
    exit_code = exit_code == EXIT_DONE ? send_order(cli, schedule, true, ret_plan) : exit_code;
    if (exit_code == EXIT_DONE && would_presume(*ret_plan)) {
        exit_code = offer_keep_all();
        exit_code = exit_code == EXIT_DONE ? send_order(cli, schedule, true, ret_plan) : exit_code;
    }
    (void)json_array_extend(offer_left_out(), json_object_get(*ret_plan, "left_out"));
    (void)json_object_set(*ret_plan, "left_out", offer_left_out());
    (void)json_object_set_new(*ret_plan, "changes_repository", json_boolean(offer_is_new()));
    if (exit_code == EXIT_DONE && (cli->output == OUTPUT_TEXT || is_interactive(cli))) {
        show_plan(cli, cli->output == OUTPUT_TEXT ? stdout : stderr, *ret_plan);
    }
    offer_show_left_out(stderr, "Left out of --repo-config:");
    show_warnings(*ret_plan, NULL);
    return exit_code;
}

/* What the retention in force deletes anyway needs no consent. */
static int confirm_plan(const struct cli *cli, const json_t *plan)
{
    const long long n = count_expiring(plan);
    if (n != 0 && (is_set(plan, "is_new") || offer_changes_retention())) {
        return confirm_loss(cli, "This retention %s of the backups in %s, with their WAL.",
                            n > 0 ? PHRASE("deletes %lld", n) : "may delete some", text_of(plan, "location"));
    }
    return is_interactive(cli) ? ask_to_continue() : EXIT_DONE;
}

int run_backup_setup(struct cli *cli)
{
    struct schedule schedule = {0};
    json_t *plan = NULL, *answer = NULL;
    int exit_code = read_schedule(cli, &schedule);
    exit_code = exit_code == EXIT_DONE ? make_plan(cli, &schedule, &plan) : exit_code;
    if (exit_code != EXIT_DONE || cli->options[OPTION_DRY_RUN] != NULL) {
        if (exit_code == EXIT_DONE && !print_answer(cli, plan)) {
            say("nothing was changed (--dry-run)\n");
        }
        offer_withdraw();
        json_decref(plan);
        return exit_code;
    }
    exit_code = confirm_plan(cli, plan);
    exit_code = exit_code == EXIT_DONE ? send_order(cli, &schedule, false, &answer) : exit_code;
    show_warnings(answer, plan);
    if (exit_code == EXIT_REFUSED) {
        offer_withdraw();
    }
    exit_code = exit_code == EXIT_DONE ? carry_out(cli, answer) : exit_code;
    json_decref(answer);
    json_decref(plan);
    return exit_code;
}

/* --- off */

/* An earlier run may have dropped only the schedule. */
static int require_archiving(struct cli *cli)
{
    json_t *cluster = NULL, *settings = NULL;
    int exit_code = ask(cli, &cluster, NULL, "/v1/clusters/%s", cli->arguments[0]);
    if (exit_code == EXIT_DONE && !json_is_object(json_object_get(cluster, "backups"))) {
        exit_code = config_read(cli, &settings);
    }
    if (settings != NULL && !archive_settings_are_declared(json_object_get(settings, "postgresql"))) {
        exit_code = complain_of(EXIT_REFUSED, PROBLEM(.code = "backups_not_set_up",
                                                      .message = "the cluster has no backup repository"));
    }
    json_decref(settings);
    json_decref(cluster);
    return exit_code;
}

/* The schedule goes first, since the leader keeps archiving on while there is one. With archive_mode on and no command, WAL
 * would pile up. */
int run_backup_off(struct cli *cli)
{
    const char *name = cli->arguments[0];
    json_t *answer = NULL;
    int exit_code = require_archiving(cli);
    if (exit_code == EXIT_DONE) {
        exit_code = confirm(cli, "This restarts the servers of %s. Later commits cannot be restored.", name);
    }
    if (exit_code == EXIT_DONE) {
        exit_code = ask(cli, &answer, "", "/v1/clusters/%s/backups/off", name);
    }
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    exit_code = declare(
        cli, json_pack("{s:s, s:n, s:n}", "archive_mode", "off", "archive_command", "archive_timeout"));
    if (exit_code != EXIT_DONE) {
        say_hint(stderr,
                 "No more backups are taken, but WAL is still archived. Run \"pgregent backup off\" again.");
    } else if (!print_answer(cli, answer)) {
        say("%s is no longer backed up\n", name);
    }
    json_decref(answer);
    return exit_code == EXIT_REFUSED ? EXIT_FAILED : exit_code;
}
