/* `pgregent upgrade`. The leader does the work, so interrupting the command stops nothing. */
#include <string.h>

#include "base/problem_json.h"
#include "cli/operation.h"
#include "cluster/upgrade.h"

enum { CLEANING_MS = 20000 };

struct watch {
    struct following following;
    int64_t id; /* 0: whichever there is. */
    bool has_shown_plan;
    char told[PHRASE_SIZE];
    json_t *cluster; /* At the end. */
};

static bool is_in(const json_t *upgrade, const char *state)
{
    return strcmp(text_of(upgrade, "state"), state) == 0;
}

static const char *list_nodes(const json_t *upgrade, const char *role, char ret_names[PHRASE_SIZE])
{
    const char *name;
    json_t *its;
    *ret_names = '\0';
    json_object_foreach(json_object_get(upgrade, "roles"), name, its)
    {
        if (json_is_string(its) && strcmp(json_string_value(its), role) == 0) {
            text_join(ret_names, PHRASE_SIZE, ", ", name);
        }
    }
    return ret_names;
}

#define NODES(role) list_nodes(upgrade, (role), (char[PHRASE_SIZE]){0})

static void show_items(FILE *out, const char *prefix, const json_t *list, const char *suffix)
{
    JSON_EACH (item, list) {
        say_in(out, COLOR_NONE, "  - %s%s%s\n", prefix, json_is_string(item) ? json_string_value(item) : "",
               suffix);
    }
}

/* A subscription would go on without an error, and without the rows that it has missed. */
static void advise_on_subscriptions(const json_t *losses, const char *message)
{
    JSON_EACH (loss, losses) {
        if (json_is_string(loss) && strstr(json_string_value(loss), "the subscription ") != NULL) {
            say_problem(
                stderr, "warning",
                PROBLEM(.message = message,
                        .hint = "Drop each, empty its tables, and create it again, so that it copies them."));
            return;
        }
    }
}

static void show_extensions(const json_t *list, const char *state, const char *hint)
{
    char names[PHRASE_SIZE] = "";
    JSON_EACH (name, list) {
        text_join(names, sizeof names, ", ", json_is_string(name) ? json_string_value(name) : "");
    }
    if (*names != '\0') {
        say_problem(stdout, "notice",
                    PROBLEM(.message = PHRASE("these extensions %s: %s", state, names), .hint = hint));
    }
}

static void show_plan(const char *cluster, const json_t *upgrade)
{
    say("Plan for cluster %s, from PostgreSQL %lld to %lld:\n", cluster,
        (long long)number_of(upgrade, "from"), (long long)number_of(upgrade, "to"));
    say("  - Clients of PgBouncer wait for about %lld s. Direct clients are turned away meanwhile.\n",
        (long long)(number_of(upgrade, "expected_pause_ms") + 999) / 1000);
    say("  - %s is upgraded in place, and stays the primary.\n", NODES(ROLE_PRIMARY));
    say(*NODES(ROLE_LINKED) != '\0'
            ? "  - Standbys that are upgraded before the clients resume: %s.\n"
            : "  - No standby is upgraded, so commits will be unprotected or blocked.%s\n",
        NODES(ROLE_LINKED));
    if (*NODES(ROLE_CLONED) != '\0') {
        say("  - Delayed standbys that are cloned afterwards: %s.\n", NODES(ROLE_CLONED));
    }
    say(*NODES(ROLE_KEPT) != '\0'
            ? "  - %s stays stopped on the old release, as the way back, until you finish the upgrade.\n"
            : "  - No standby is kept on the old release, so only a backup leads back once clients resume.%s\n",
        NODES(ROLE_KEPT));
    show_items(stdout, "This is lost: ", json_object_get(upgrade, "losses"), ".");
    show_items(stdout, "", json_object_get(upgrade, "warnings"), "");
    (void)fflush(stdout);
    if (is_set(upgrade, "has_own_archive")) {
        say_problem(
            stderr, "warning",
            PROBLEM(.message = "your own archive_command will get the WAL of a new cluster",
                    .hint =
                        "Tell your backup tool right after the upgrade, as with \"pgbackrest stanza-upgrade\", "
                        "and take a full backup."));
    }
}

static int look(struct following *following, json_t *cluster)
{
    static const char *const running[] = {"checking", "converting", "promoting",
                                          "tidying",  "undoing",    "reverting"};
    struct watch *watch = (struct watch *)following;
    const json_t *upgrade = json_object_get(cluster, "upgrade");
    const char *waits_for = text_of(upgrade, "waits_for");
    if (*text_of(cluster, "leader") == '\0') {
        return UNHEARD;
    }
    if (!json_is_object(upgrade) || (watch->id != 0 && watch->id != number_of(upgrade, "id"))) {
        return complain_of(EXIT_REFUSED,
                           PROBLEM(.code = "nothing_to_do", .message = "no upgrade is in progress",
                                   .hint = "Name the new release with --to."));
    }
    watch->id = number_of(upgrade, "id");
    if (!watch->has_shown_plan && following->cli->output == OUTPUT_TEXT &&
        (is_in(upgrade, "ready") || is_in(upgrade, "converting") || is_in(upgrade, "rehearsed"))) {
        watch->has_shown_plan = true;
        show_plan(following->cluster, upgrade);
    }
    bool goes_on = is_in(upgrade, "ready") && is_set(upgrade, "confirmed");
    for (size_t i = 0; i < sizeof running / sizeof running[0]; i++) {
        goes_on |= is_in(upgrade, running[i]);
    }
    if (goes_on && !is_in(upgrade, "promoting") && strcmp(waits_for, watch->told) != 0) {
        following_progress(following, *waits_for != '\0' ? waits_for : NULL);
        (void)text_format(watch->told, sizeof watch->told, "%s", waits_for);
    } else if (is_in(upgrade, "promoting")) {
        following_wait(following, waits_for);
    }
    /* A host that does not answer is not waited for. */
    if (goes_on || (json_array_size(json_object_get(upgrade, "pending")) > 0 &&
                    (*waits_for == '\0' || !following_has_stalled(following, CLEANING_MS)))) {
        return GOES_ON;
    }
    json_decref(watch->cluster);
    watch->cluster = json_incref(cluster);
    return EXIT_DONE;
}

static int order(struct cli *cli, const char *target, int64_t *ret_id)
{
    json_t *answer = NULL;
    const int exit_code = ask(cli, &answer, "", "/v1/clusters/%s/upgrade%s", cli->arguments[0], target);
    *ret_id = number_of(answer, "id");
    json_decref(answer);
    return exit_code;
}

static int begin(struct cli *cli, int64_t *ret_id)
{
    char target[1024] = "";
    target_add(target, sizeof target, "to", cli->options[OPTION_TO]);
    target_add(target, sizeof target, "keep", cli->options[OPTION_KEEP]);
    target_add(target, sizeof target, "dry_run", cli->options[OPTION_DRY_RUN] != NULL ? "true" : NULL);
    target_add(target, sizeof target, "accept_loss",
               cli->options[OPTION_ACCEPT_LOSS] != NULL ? "true" : NULL);
    target_add(target, sizeof target, "confirmed", is_interactive(cli) ? NULL : "true");
    const int exit_code = order(cli, target, ret_id);
    if (exit_code == EXIT_DONE && is_interactive(cli)) {
        say_in(stderr, COLOR_NONE,
               "Ctrl-C does not stop the upgrade; \"pgregent upgrade %s --cancel\" does.\n",
               cli->arguments[0]);
    }
    return exit_code;
}

static int confirm_return(struct cli *cli, const json_t *cluster)
{
    const json_t *upgrade = json_object_get(cluster, "upgrade");
    const char *since = text_of(upgrade, "resumed");
    if (*NODES(ROLE_KEPT) == '\0' || is_set(upgrade, "reverted") || is_in(upgrade, "finished")) {
        return EXIT_DONE; /* The leader refuses. */
    }
    say_in(stderr, COLOR_NONE,
           "%s becomes the primary, on PostgreSQL %lld, and the other nodes are cloned from it.\n",
           NODES(ROLE_KEPT), (long long)number_of(upgrade, "from"));
    show_items(stderr, "This is lost: ", json_object_get(upgrade, "return_losses"), ".");
    name_slots_of_primary(cluster, true);
    name_slots_of_standbys(cluster, NULL);
    if (*since == '\0') {
        return confirm_loss(cli, "This discards any commit that clients make on the new release.");
    }
    const char *loss = PHRASE("This DISCARDS every commit since the upgrade, at %s.", SHOWN_TIME(since));
    if (cli->options[OPTION_YES] != NULL) {
        say_in(stderr, COLOR_NONE, "%s\n", loss);
    }
    return confirm_loss(cli, "%s", loss);
}

/* Without a kept standby, the old release's files cannot be started any more, and hold nothing to lose. */
static int confirm_finish(struct cli *cli, const json_t *upgrade)
{
    if (is_in(upgrade, "reverted")) {
        return confirm_loss(
            cli, "This deletes the data of PostgreSQL %lld, with the commits that the return has discarded.",
            (long long)number_of(upgrade, "to"));
    }
    if (*NODES(ROLE_KEPT) != '\0' && !is_in(upgrade, "finished")) {
        return confirm_loss(
            cli, "This deletes the data of PostgreSQL %lld on all hosts, and with it the way back.",
            (long long)number_of(upgrade, "from"));
    }
    return confirm(cli, "This deletes what is left of the release that %s does not run.", cli->arguments[0]);
}

static int confirm_end(struct cli *cli)
{
    json_t *cluster = NULL;
    int exit_code = ask(cli, &cluster, NULL, "/v1/clusters/%s", cli->arguments[0]);
    const json_t *upgrade = json_object_get(cluster, "upgrade");
    if (exit_code == EXIT_DONE && *text_of(cluster, "leader") == '\0') { /* Its answer may be out of date. */
        exit_code = confirm_loss(cli, "This can delete data or discard commits.");
    } else if (exit_code == EXIT_DONE) {
        exit_code =
            cli->options[OPTION_REVERT] != NULL ? confirm_return(cli, cluster) : confirm_finish(cli, upgrade);
    }
    json_decref(cluster);
    return exit_code;
}

static void show_upgraded(const char *name, const json_t *cluster)
{
    const json_t *upgrade = json_object_get(cluster, "upgrade");
    say("%s runs PostgreSQL %lld; clients waited for %.1f s\n", name, (long long)number_of(upgrade, "to"),
        (double)number_of(upgrade, "pause_ms") / 1000);
    say("Statistics are being collected%s.\n",
        json_is_object(json_object_get(cluster, "backups")) ? ", and a full backup is being taken" : "");
    show_items(stdout, "Lost: ", json_object_get(upgrade, "losses"), ".");
    (void)fflush(stdout);
    advise_on_subscriptions(json_object_get(upgrade, "losses"),
                            "the subscriptions are disabled, and would skip rows if you enabled them");
    show_extensions(json_object_get(upgrade, "outdated_extensions"), "have a newer version",
                    "Run ALTER EXTENSION ... UPDATE in each database that has them.");
    show_extensions(json_object_get(upgrade, "stranded_extensions"), "are outdated, and cannot be updated",
                    "See their manuals. Most have to be dropped and created again.");
    say("When your application works, run \"pgregent upgrade %s --finish\".\n", name);
    if (*NODES(ROLE_KEPT) != '\0') {
        say("Until then %s is out of service, and \"pgregent upgrade %s --revert\" returns to it.\n",
            NODES(ROLE_KEPT), name);
    }
}

static int conclude(struct cli *cli, const struct watch *watch)
{
    const json_t *upgrade = json_object_get(watch->cluster, "upgrade"),
                 *problem = json_object_get(upgrade, "problem");
    const char *name = cli->arguments[0];
    const long long from = number_of(upgrade, "from"), to = number_of(upgrade, "to");
    if (json_array_size(json_object_get(upgrade, "pending")) > 0) {
        say_problem(stderr, "warning",
                    PROBLEM(.message = "not every host has cleaned up yet; the leader keeps trying",
                            .detail = text_of(upgrade, "waits_for")));
    }
    if (json_is_object(problem)) {
        if (strcmp(text_of(problem, "reason_code"), REASON_UPGRADE_LOSES) == 0 &&
            json_array_size(json_object_get(upgrade, "losses")) > 1) {
            show_items(stderr, "This would be lost: ", json_object_get(upgrade, "losses"),
                       "."); /* One line may not hold all. */
        }
        const int exit_code = complain_of(is_set(upgrade, "interrupted_clients") ? EXIT_FAILED : EXIT_REFUSED,
                                          problem_decode(problem));
        say_in(stderr, COLOR_NONE, "%s stays on PostgreSQL %lld, and has lost nothing.\n", name,
               is_in(upgrade, "upgraded") ? to : from);
        return exit_code;
    }
    if (is_in(upgrade, "cancelled") && cli->options[OPTION_CANCEL] == NULL) {
        return complain_of(EXIT_REFUSED,
                           PROBLEM(.code = "state_changed", .message = "the upgrade was cancelled"));
    }
    const bool repairs =
        is_in(upgrade, "reverted") || (is_in(upgrade, "finished") && cli->options[OPTION_FINISH] != NULL);
    if (print_answer(cli, upgrade)) {
        return EXIT_DONE;
    }
    if (is_in(upgrade, "upgraded")) {
        show_upgraded(name, watch->cluster);
    } else if (is_in(upgrade, "reverted")) {
        say("%s has returned to PostgreSQL %lld. The last primary keeps the data of %lld until \"pgregent upgrade %s --finish\".\n",
            name, from, to, name);
        advise_on_subscriptions(json_object_get(upgrade, "return_losses"),
                                "the subscriptions lack the rows that they received on the new release");
    } else if (is_in(upgrade, "finished")) {
        say("the data of PostgreSQL %lld is deleted\n", is_set(upgrade, "reverted") ? to : from);
    } else {
        say(is_in(upgrade, "rehearsed") ? "all checks have passed, and nothing was changed (--dry-run)\n"
                                        : "the upgrade is cancelled\n");
    }
    if (repairs) {
        say_hint(stdout, "Follow the standbys with \"pgregent status %s --wait\".", name);
    }
    return EXIT_DONE;
}

int run_upgrade(struct cli *cli)
{
    const char *const *options = cli->options;
    struct watch watch = {.following = {.cli = cli,
                                        .cluster = cli->arguments[0],
                                        .look = look,
                                        .unheard = "the next one undoes or completes the upgrade"}};
    if ((options[OPTION_TO] != NULL) + (options[OPTION_CANCEL] != NULL) + (options[OPTION_REVERT] != NULL) +
            (options[OPTION_FINISH] != NULL) >
        1) {
        return complain(EXIT_USAGE, "give only one of --to, --cancel, --revert and --finish");
    }
    if (options[OPTION_TO] == NULL && (options[OPTION_KEEP] != NULL || options[OPTION_DRY_RUN] != NULL ||
                                       options[OPTION_ACCEPT_LOSS] != NULL)) {
        return complain(EXIT_USAGE, "these options need the new release, as in --to 18");
    }
    int exit_code =
        options[OPTION_REVERT] != NULL || options[OPTION_FINISH] != NULL ? confirm_end(cli) : EXIT_DONE;
    exit_code = exit_code != EXIT_DONE           ? exit_code
                : options[OPTION_TO] != NULL     ? begin(cli, &watch.id)
                : options[OPTION_CANCEL] != NULL ? order(cli, "/cancel", &watch.id)
                : options[OPTION_REVERT] != NULL ? order(cli, "/revert", &watch.id)
                : options[OPTION_FINISH] != NULL ? order(cli, "/finish", &watch.id)
                                                 : EXIT_DONE;
    exit_code = exit_code == EXIT_DONE ? follow_operation(&watch.following) : exit_code;
    if (exit_code == EXIT_DONE && is_in(json_object_get(watch.cluster, "upgrade"), "ready")) {
        exit_code = order(cli, options[OPTION_YES] != NULL || agrees_to_continue() ? "/confirm" : "/cancel",
                          &watch.id);
        exit_code = exit_code == EXIT_DONE ? follow_operation(&watch.following) : exit_code;
    }
    exit_code = exit_code == EXIT_DONE ? conclude(cli, &watch) : exit_code;
    json_decref(watch.cluster);
    return exit_code;
}
