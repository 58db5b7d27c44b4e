/* `pgregent restore`. The leader does the work, so interrupting the command stops nothing. */
#include <string.h>

#include "base/container.h"
#include "base/problem_json.h"
#include "cli/backup/internal.h"
#include "cli/operation.h"

enum { STALL_MS = 60000 };

struct watch {
    struct following following;
    int64_t id; /* 0: whichever there is. */
    char state[32];
    struct news news;
    json_t *cluster; /* At the end. */
};

static bool is_in(const json_t *restore, const char *state)
{
    return strcmp(text_of(restore, "state"), state) == 0;
}

static const char *describe_step(const json_t *restore, const char *before, char ret_line[PHRASE_SIZE])
{
    const char *node = text_of(restore, "node");
    return is_in(restore, "stopping")
               ? (is_set(restore, "in_place") && *before != '\0' ? NULL : "stopping the cluster")
           : is_in(restore, "installing")
               ? text_format(ret_line, PHRASE_SIZE, "replacing the data of %s", node)
           : is_in(restore, "promoting") ? text_format(ret_line, PHRASE_SIZE, "making %s the primary", node)
           : is_in(restore, "undoing")   ? "starting the old cluster again"
           : is_in(restore, "copying") && *before != '\0' && !is_set(restore, "in_place")
               ? "a failover has outdated the copy, so it is made again"
               : NULL;
}

static int look(struct following *following, json_t *cluster)
{
    struct watch *watch = (struct watch *)following;
    const json_t *restore = json_object_get(cluster, "restore");
    char line[PHRASE_SIZE];
    if (*text_of(cluster, "leader") == '\0') {
        return UNHEARD;
    }
    if (!json_is_object(restore) || (watch->id != 0 && watch->id != number_of(restore, "id"))) {
        return watch->id == 0
                   ? complain_of(EXIT_REFUSED,
                                 PROBLEM(.code = "nothing_to_do", .message = "no restore is in progress",
                                         .hint = "Name a target with --to."))
                   : complain_of(EXIT_FAILED, PROBLEM(.code = "state_changed",
                                                      .message = "the restore was cancelled or replaced"));
    }
    watch->id = number_of(restore, "id");
    if (is_in(restore, "failed")) {
        return complain_of(EXIT_FAILED, problem_decode(json_object_get(restore, "problem")));
    }
    if (is_in(restore, "finished") ||
        (is_in(restore, "ready") && !is_set(restore, "confirmed") && number_of(restore, "port") != 0)) {
        watch->cluster = json_incref(cluster);
        return EXIT_DONE;
    }
    if (!is_in(restore, watch->state)) {
        following_progress(following, describe_step(restore, watch->state, line));
        (void)text_format(watch->state, sizeof watch->state, "%s", text_of(restore, "state"));
    }
    const char *news = tell_news(&watch->news, restore);
    if (news != NULL) {
        following_progress(following, news);
    }
    following_wait(following, text_of(restore, "waits_for"));
    return GOES_ON;
}

/* @ret_cluster is the status when the copy waits for the operator, or the restore has finished. */
static int follow(struct cli *cli, int64_t id, json_t **ret_cluster)
{
    struct watch watch = {.following = {.cli = cli,
                                        .cluster = cli->arguments[0],
                                        .look = look,
                                        .unheard = "the next one continues the restore"},
                          .id = id};
    const int exit_code = follow_operation(&watch.following);
    json_decref(*ret_cluster);
    *ret_cluster = watch.cluster;
    return exit_code;
}

/* --- What the operator is told */

static const char *name_target(const json_t *restore)
{
    const char *target = text_of(restore, "target");
    return strcmp(target, "latest") == 0 ? "the end of the archive" : target;
}

static void show_plan(const struct cli *cli, const json_t *plan, bool is_begun)
{
    say("%s %s the backup %s", text_of(plan, "node"), is_begun ? "restores" : "would restore",
        text_of(plan, "backup"));
    say_size(stdout, " (", number_of(plan, "size_bytes"));
    say(") %s its own data, and replay%s timeline %lld up to %s\n",
        cli->options[OPTION_IN_PLACE] != NULL ? "over" : "beside", is_begun ? "s" : "",
        (long long)number_of(plan, "timeline"), name_target(plan));
    if (cli->options[OPTION_STAGING] != NULL) {
        say("Nothing is written to %s. Subscriptions in the restored data are disabled.\n",
            text_of(plan, "location"));
    } else if (offer_is_elsewhere() && cli->options[OPTION_BESIDE] == NULL) {
        say("The restored cluster archives to this repository, in place of any archive_command that it has now.\n");
        say_hint(stdout,
                 "Afterwards, choose how long backups stay with \"pgregent backup setup --keep DAYS\".");
    }
    if (cli->options[OPTION_IN_PLACE] != NULL) {
        say("The cluster stops first, and is down until the restore ends. The standbys' data is overwritten at once, and the\n"
            "primary's when the restore has succeeded. Only the repository can undo that.\n");
    }
    (void)fflush(stdout);
    if (!is_begun && starts_with(text_of(plan, "target"), "name:")) {
        say_problem(stderr, "warning",
                    PROBLEM(.message = "only the replay shows whether that restore point exists"));
    }
    if (is_set(plan, "is_archive_behind")) {
        say_problem(stderr, "warning",
                    PROBLEM(.message = "the primary has WAL that it could not archive",
                            .detail = "A restore cannot reach those commits."));
    }
}

static void warn_of_data(const json_t *restore)
{
    if (number_of(restore, "prepared_transactions") > 0 && !is_set(restore, "beside")) {
        say_problem(
            stderr, "warning",
            PROBLEM(.message = PHRASE("prepared transactions are open in the restored data: %lld",
                                      (long long)number_of(restore, "prepared_transactions")),
                    .detail = "They hold their locks, and their transaction manager may have forgotten them.",
                    .hint =
                        "After the restore, look at pg_prepared_xacts on the primary, and end each with COMMIT PREPARED or ROLLBACK PREPARED."));
    }
    JSON_EACH (name, json_object_get(restore, "dropped_databases")) {
        say_problem(stderr, "warning",
                    PROBLEM(.message = PHRASE(
                                "the database \"%s\" was being dropped at the target, and cannot be used",
                                json_is_string(name) ? json_string_value(name) : ""),
                            .hint = "If you need it, choose an earlier target."));
    }
}

static void show_copy(const json_t *restore)
{
    say("the copy is ready");
    if (*text_of(restore, "last_commit") != '\0') {
        say("; its last commit is from %s", text_of(restore, "last_commit"));
    }
    say("\nTo query it, run %s %s:\n    %s%s%spsql -h %s -p %lld\n",
        container_is_here() ? "in the container" : "on", text_of(restore, "node"),
        container_is_here() ? "" : "runuser -u postgres -- ", text_of(restore, "bin_dir"),
        *text_of(restore, "bin_dir") != '\0' ? "/" : "", text_of(restore, "socket_dir"),
        (long long)number_of(restore, "port"));
    (void)fflush(stdout);
}

/* --- The steps */

/* The primary's physical slots are created again. */
static int name_slots(struct cli *cli)
{
    json_t *cluster = NULL;
    const int exit_code = ask(cli, &cluster, NULL, "/v1/clusters/%s", cli->arguments[0]);
    name_slots_of_primary(cluster, false);
    name_slots_of_standbys(cluster, NULL);
    json_decref(cluster);
    return exit_code;
}

/* A restore in place has no later moment at which to ask. */
static int confirm_in_place(struct cli *cli, const char *target)
{
    json_t *plan = NULL;
    int exit_code = ask(cli, &plan, "", "%s&dry_run=true", target);
    if (exit_code == EXIT_DONE && cli->output == OUTPUT_TEXT) {
        show_plan(cli, plan, false);
    }
    if (exit_code == EXIT_DONE) {
        exit_code = confirm_loss(cli, "This overwrites the data of %s, and discards every commit after %s.",
                                 cli->arguments[0], name_target(plan));
    }
    json_decref(plan);
    return exit_code;
}

static int begin(struct cli *cli, int64_t *ret_id)
{
    static const struct {
        enum option_id option;
        const char *name;
    } texts[] = {{OPTION_TO, "target"},
                 {OPTION_NODE, "node"},
                 {OPTION_BACKUP, "backup"},
                 {OPTION_TIMELINE, "timeline"}},
      flags[] = {{OPTION_BESIDE, "beside"},   {OPTION_YES, "confirmed"},     {OPTION_FORCE, "force"},
                 {OPTION_DRY_RUN, "dry_run"}, {OPTION_IN_PLACE, "in_place"}, {OPTION_STAGING, "staging"}};
    const bool asks_first = cli->options[OPTION_IN_PLACE] != NULL && cli->options[OPTION_YES] == NULL &&
                            cli->options[OPTION_DRY_RUN] == NULL;
    char target[2048];
    json_t *plan = NULL;
    (void)text_format(target, sizeof target, "/v1/clusters/%s/restore", cli->arguments[0]);
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        target_add(target, sizeof target, texts[i].name, cli->options[texts[i].option]);
    }
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++) {
        target_add(target, sizeof target, flags[i].name,
                   cli->options[flags[i].option] == NULL ? NULL : "true");
    }
    int exit_code = offer_repository(cli);
    offer_name(target, sizeof target);
    offer_show_left_out(cli->output == OUTPUT_TEXT ? stdout : stderr, "Left out of --repo-config:");
    (void)fflush(stdout);
    exit_code = exit_code == EXIT_DONE && cli->options[OPTION_BESIDE] == NULL ? name_slots(cli) : exit_code;
    exit_code = exit_code == EXIT_DONE && asks_first ? confirm_in_place(cli, target) : exit_code;
    exit_code = exit_code == EXIT_DONE
                    ? ask(cli, &plan, "", "%s%s", target, asks_first ? "&confirmed=true" : "")
                    : exit_code;
    if (exit_code == EXIT_DONE && cli->output == OUTPUT_TEXT && !asks_first) {
        show_plan(cli, plan, !is_set(plan, "dry_run"));
    }
    (void)json_object_set(plan, "left_out", offer_left_out());
    if (exit_code == EXIT_DONE && is_set(plan, "dry_run") && !print_answer(cli, plan)) {
        say("nothing was changed (--dry-run)\n");
    }
    if (exit_code == EXIT_REFUSED || exit_code == EXIT_USAGE || is_set(plan, "dry_run")) {
        offer_withdraw();
    }
    *ret_id = number_of(plan, "id");
    json_decref(plan);
    return exit_code;
}

static int order(struct cli *cli, const char *what, json_t **ret_answer)
{
    json_t *answer = NULL;
    const int exit_code = ask(cli, &answer, "", "/v1/clusters/%s/restore/%s", cli->arguments[0], what);
    if (ret_answer != NULL) {
        *ret_answer = answer;
    } else {
        json_decref(answer);
    }
    return exit_code;
}

/* --confirm. The answer holds only for the restore that the question has named. */
static int confirm_copy(struct cli *cli)
{
    json_t *cluster = NULL;
    if (cli->options[OPTION_YES] != NULL) {
        return order(cli, "confirm", NULL);
    }
    int exit_code = ask(cli, &cluster, NULL, "/v1/clusters/%s", cli->arguments[0]);
    const json_t *restore = json_object_get(cluster, "restore");
    if (exit_code == EXIT_DONE && (is_in(restore, "copying") || is_in(restore, "ready")) &&
        !is_set(restore, "beside") && !is_set(restore, "confirmed")) {
        exit_code = confirm_loss(cli, "This replaces the data of %s, and discards every commit after %s.",
                                 cli->arguments[0], name_target(restore));
    }
    if (exit_code == EXIT_DONE) {
        exit_code = order(cli, PHRASE("confirm?id=%lld", (long long)number_of(restore, "id")), NULL);
    }
    json_decref(cluster);
    return exit_code;
}

/* GOES_ON: the operator has confirmed it. */
static int offer_choice(struct cli *cli, const json_t *restore)
{
    const char *cluster = cli->arguments[0];
    if (print_answer(cli, restore)) {
        return EXIT_DONE;
    }
    show_copy(restore);
    if (is_set(restore, "beside")) {
        say_hint(stdout, "To remove it, run \"pgregent restore %s --cancel\".", cluster);
        return EXIT_DONE;
    }
    say("The cluster is unchanged. Going on disconnects all clients, and discards every commit after the target.\n"
        "Logical replication slots are lost. The present data is kept on each host.\n");
    say_hint(
        stdout,
        "To go on later, run \"pgregent restore %s --confirm\". To give up, use --cancel, or try another --to.",
        cluster);
    (void)fflush(stdout);
    if (!is_interactive(cli)) {
        return EXIT_DONE;
    }
    if (!agrees_to_continue()) {
        say("The copy stays. Until you confirm or cancel, there are no backups, restarts or switchovers.\n");
        return EXIT_DONE;
    }
    const int exit_code = order(cli, PHRASE("confirm?id=%lld", (long long)number_of(restore, "id")), NULL);
    return exit_code == EXIT_DONE ? GOES_ON : exit_code;
}

/* On new hosts, only the primary archives so far. */
static int complete_archiving(struct cli *cli, const json_t *backups)
{
    json_t *settings = NULL;
    int exit_code = ask(cli, &settings, NULL, "/v1/clusters/%s/settings", cli->arguments[0]);
    const json_t *declared = json_object_get(json_object_get(settings, "postgresql"), "parameters");
    if (exit_code == EXIT_DONE && json_is_object(backups) &&
        strcmp(text_of(declared, "archive_command"), text_of(backups, "archive_command")) != 0) {
        exit_code = declare_archiving(cli, backups, json_object_get(declared, "archive_timeout") == NULL);
    }
    json_decref(settings);
    return exit_code;
}

static bool is_absent(const json_t *node)
{
    return !is_set(json_object_get(node, "agent"), "reachable");
}

static int look_at_standbys(struct following *following, json_t *cluster)
{
    if (*text_of(cluster, "leader") == '\0') {
        return UNHEARD;
    }
    bool has_standby = false;
    JSON_EACH (node, json_object_get(cluster, "nodes")) {
        const char *name = text_of(node, "name"), *repair = text_of(node, "repair");
        has_standby |= !is_absent(node) && strcmp(name, text_of(cluster, "primary")) != 0;
        if (is_absent(node) || strcmp(text_of(node, "duty"), "none") == 0) {
            continue;
        }
        if (strcmp(repair, "running") == 0) {
            following_progress(following, NULL);
        }
        return strcmp(repair, "failed") != 0 && !following_has_stalled(following, STALL_MS)
                   ? GOES_ON
                   : complain_of(EXIT_FAILED,
                                 PROBLEM(.message = PHRASE("%s has not been re-cloned", name),
                                         .hint = PHRASE("Run \"pgregent explain %s\".", following->cluster)));
    }
    /* A repair ends before commits wait for its node. */
    const char *obstacle = problem_beside(json_object_get(cluster, "failover_ready"), "reason").code;
    const bool is_pending = is_set(cluster, "busy") || strcmp(obstacle, "replication_asynchronous") == 0;
    return has_standby && is_pending && !following_has_stalled(following, STALL_MS) ? GOES_ON : EXIT_DONE;
}

/* The cluster is not idle before a host that is down has returned. */
static int wait_for_standbys(struct cli *cli, const json_t *cluster)
{
    struct following following = {.cli = cli, .cluster = cli->arguments[0], .look = look_at_standbys};
    bool is_any_absent = false;
    JSON_EACH (node, json_object_get(cluster, "nodes")) {
        is_any_absent |= is_absent(node);
    }
    return is_any_absent ? follow_operation(&following)
                         : wait_for_cluster(cli, cli->arguments[0], NULL, GOAL_IDLE);
}

static void warn_of_absent(const json_t *cluster)
{
    JSON_EACH (node, json_object_get(cluster, "nodes")) {
        if (is_absent(node) && strcmp(text_of(node, "duty"), "none") != 0) {
            say_problem(stderr, "warning",
                        PROBLEM(.message = PHRASE("%s does not answer, and is re-cloned when it returns",
                                                  text_of(node, "name"))));
        }
    }
}

static int finish(struct cli *cli, json_t **cluster)
{
    const char *name = cli->arguments[0];
    if (cli->output == OUTPUT_TEXT) {
        say("%s is restored to %s, with %s as the primary; waiting for the standbys\n", name,
            text_of(json_object_get(*cluster, "restore"), "target"), text_of(*cluster, "primary"));
        (void)fflush(stdout);
    }
    int exit_code = wait_for_standbys(cli, *cluster);
    if (exit_code != EXIT_DONE) {
        say_hint(
            stderr,
            "The restore itself is complete; do not repeat it. The leader goes on repairing the standbys.");
    }
    exit_code =
        exit_code == EXIT_DONE ? complete_archiving(cli, json_object_get(*cluster, "backups")) : exit_code;
    json_decref(*cluster);
    *cluster = NULL;
    exit_code = exit_code == EXIT_DONE      ? ask_afresh(cli, name, cluster)
                : exit_code == EXIT_REFUSED ? EXIT_FAILED
                                            : exit_code;
    warn_of_absent(*cluster);
    if (exit_code == EXIT_DONE && !print_answer(cli, json_object_get(*cluster, "restore"))) {
        const int64_t former = number_of(json_object_get(*cluster, "restore"), "former_timeline");
        show_readiness(*cluster, false);
        const bool has_backups = json_is_object(json_object_get(*cluster, "backups"));
        if (former != 0 && has_backups) {
            say("To undo this restore, run \"pgregent restore %s --to latest --timeline %lld\".\n", name,
                (long long)former);
        }
        if (!is_set(json_object_get(*cluster, "restore"), "in_place")) {
            say_hint(stdout, "%sWhen you no longer need the old data, run \"pgregent restore %s --release\".",
                     has_backups ? "A new backup is being taken. " : "", name);
        }
    }
    return exit_code;
}

static int cancel(struct cli *cli)
{
    json_t *answer = NULL;
    const int exit_code = order(cli, "cancel", &answer);
    if (exit_code == EXIT_DONE && !print_answer(cli, answer)) {
        say("the restore is cancelled, and its copy is being removed\n");
    }
    json_decref(answer);
    return exit_code;
}

static int release(struct cli *cli)
{
    json_t *answer = NULL;
    int exit_code = confirm_loss(cli, "This deletes the data from before each restore of %s, on all nodes.",
                                 cli->arguments[0]);
    exit_code = exit_code == EXIT_DONE ? order(cli, "release", &answer) : exit_code;
    if (exit_code == EXIT_DONE && !print_answer(cli, answer)) {
        say("%s", json_array_size(json_object_get(answer, "released")) == 0
                      ? "no node that is up keeps any data\n"
                      : "");
        JSON_EACH (item, json_object_get(answer, "released")) {
            say("%s is deleting %s\n", text_of(item, "node"), text_of(item, "path"));
        }
    }
    json_decref(answer);
    return exit_code;
}

static int check_usage(const struct cli *cli)
{
    static const enum option_id of_target[] = {
        OPTION_BESIDE, OPTION_NODE,  OPTION_BACKUP,  OPTION_TIMELINE, OPTION_REPO,   OPTION_REPO_CONFIG,
        OPTION_STANZA, OPTION_FORCE, OPTION_DRY_RUN, OPTION_IN_PLACE, OPTION_STAGING};
    const char *const *options = cli->options, *name = cli->arguments[0];
    if (name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_-")] != '\0') {
        return complain(EXIT_USAGE, "\"%s\" is not the name of a cluster; put a time with a blank in quotes",
                        name);
    }
    if ((options[OPTION_TO] != NULL) + (options[OPTION_CONFIRM] != NULL) + (options[OPTION_CANCEL] != NULL) +
            (options[OPTION_RELEASE] != NULL) >
        1) {
        return complain(EXIT_USAGE, "give only one of --to, --confirm, --cancel and --release");
    }
    if (options[OPTION_BESIDE] != NULL &&
        (options[OPTION_IN_PLACE] != NULL || options[OPTION_STAGING] != NULL)) {
        return complain(EXIT_USAGE,
                        "--beside leaves the cluster alone, so it excludes --in-place and --staging");
    }
    for (size_t i = 0; i < sizeof of_target / sizeof of_target[0]; i++) {
        if (options[of_target[i]] != NULL && options[OPTION_TO] == NULL) {
            return complain(EXIT_USAGE, "these options need a target: pass --to TIME, or --to latest");
        }
    }
    return EXIT_DONE;
}

int run_restore(struct cli *cli)
{
    json_t *cluster = NULL;
    int64_t id = 0;
    int exit_code = check_usage(cli);
    if (exit_code != EXIT_DONE || cli->options[OPTION_CANCEL] != NULL ||
        cli->options[OPTION_RELEASE] != NULL) {
        return exit_code != EXIT_DONE                ? exit_code
               : cli->options[OPTION_CANCEL] != NULL ? cancel(cli)
                                                     : release(cli);
    }
    exit_code = cli->options[OPTION_TO] != NULL        ? begin(cli, &id)
                : cli->options[OPTION_CONFIRM] != NULL ? confirm_copy(cli)
                                                       : EXIT_DONE;
    if (exit_code != EXIT_DONE || cli->options[OPTION_DRY_RUN] != NULL) {
        return exit_code;
    }
    do {
        exit_code = follow(cli, id, &cluster);
        const json_t *restore = json_object_get(cluster, "restore");
        id = number_of(restore, "id");
        warn_of_data(restore);
        exit_code = exit_code != EXIT_DONE    ? exit_code
                    : is_in(restore, "ready") ? offer_choice(cli, restore)
                                              : finish(cli, &cluster);
    } while (exit_code == GOES_ON);
    json_decref(cluster);
    return exit_code;
}
