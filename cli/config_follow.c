/* Follows a version of the settings from node to node. The leader does the work, so interrupting this stops nothing. */
#include <string.h>

#include "base/clock.h"
#include "cli/config.h"
#include "cli/operation.h"
#include "cluster/reasons.h"

enum { STALL_MAX_MS = 900000 }; /* Outside a rolling restart, which ends by itself. */

struct watch {
    struct following following;
    int64_t version;
    json_t *told; /* The nodes that have the version, as keys. */
    char state[32], restarting[64];
    json_t *outcome;
};

static bool is_in(const json_t *entry, const char *state)
{
    return strcmp(text_of(entry, "state"), state) == 0;
}

static bool is_under_way(const json_t *entry)
{
    return is_in(entry, "trying") || is_in(entry, "restarting") || is_in(entry, "rolling_back");
}

/* Remembers @text. true: it is neither empty nor the last one. */
static bool is_news(const char *text, char *last, size_t size)
{
    bool is_new = *text != '\0' && strncmp(text, last, size - 1) != 0;
    if (is_new) {
        (void)snprintf(last, size, "%s", text);
    }
    return is_new;
}

static void report_progress(struct watch *watch, const json_t *cluster)
{
    const json_t *entry = json_object_get(cluster, "settings");
    JSON_EACH (node, json_object_get(cluster, "nodes")) {
        const char *name = text_of(node, "name");
        if (number_of(node, "settings_version") == watch->version &&
            json_object_get(watch->told, name) == NULL) {
            (void)json_object_set_new(watch->told, name, json_true());
            following_progress(&watch->following,
                               PHRASE("%s has version %lld", name, (long long)watch->version));
        }
    }
    const char *restarting = is_under_way(entry) ? text_of(json_object_get(cluster, "restart"), "node") : "";
    if (is_news(restarting, watch->restarting, sizeof watch->restarting)) {
        following_progress(&watch->following, PHRASE("restarting %s", restarting));
    }
    if (*restarting != '\0') {
        watch->following.progress_ms = clock_now_ms();
    }
    if (is_news(text_of(entry, "state"), watch->state, sizeof watch->state) && is_in(entry, "rolling_back")) {
        following_progress(&watch->following, "rolling back");
    }
    const json_t *restart =
        find_by(json_object_get(cluster, "problems"), "reason_code", REASON_RESTART_RUNNING);
    following_wait(&watch->following, *restarting != '\0'   ? text_of(restart, "detail")
                                      : is_under_way(entry) ? text_of(entry, "waits_for")
                                                            : "");
}

static int conclude(const struct watch *watch, const json_t *entry)
{
    const char *cluster = watch->following.cluster, *node = text_of(entry, "node");
    const char *what = PHRASE("version %lld of the settings", (long long)watch->version);
    const char *restart_hint = PHRASE("Run \"pgregent restart %s --pending\".", cluster);
    if (is_in(entry, "rolled_back")) {
        return complain_of(EXIT_FAILED, PROBLEM(.code = "settings_rolled_back", .subject = node,
                                                .message = PHRASE("%s failed%s%s, and was rolled back", what,
                                                                  *node == '\0' ? "" : " on ", node),
                                                .detail = text_of(entry, "reason")));
    }
    if (!is_in(entry, "applied") && !is_in(entry, "restart_pending") && !is_in(entry, "scheduled")) {
        return complain_of(
            EXIT_UNKNOWN,
            PROBLEM(.code = "settings_superseded",
                    .message = PHRASE("%s was replaced by a later one before it was applied", what),
                    .hint = PHRASE("Run \"pgregent config history %s\".", cluster)));
    }
    if (*node != '\0' && *text_of(entry, "reason") != '\0') {
        const char *rest = is_in(entry, "applied") ? ""
                           : is_in(entry, "scheduled")
                               ? PHRASE(" The servers restart at %s.", text_of(entry, "restart_at"))
                               : PHRASE(" The version also waits for a restart. %s", restart_hint);
        return complain_of(
            EXIT_FAILED,
            PROBLEM(.code = "pool_lists_stale", .subject = node,
                    .message = PHRASE("the servers have %s, but PgBouncer on %s does not", what, node),
                    .detail = text_of(entry, "reason"),
                    .hint = PHRASE("Remove the cause. Its agent then updates it within seconds.%s", rest)));
    }
    if (is_in(entry, "restart_pending") && *text_of(entry, "reason") != '\0') {
        return complain_of(EXIT_FAILED,
                           PROBLEM(.code = "settings_not_restarted",
                                   .message = PHRASE("the servers have %s, but were not all restarted", what),
                                   .detail = text_of(entry, "reason"), .hint = restart_hint));
    }
    if (watch->following.cli->output != OUTPUT_TEXT) {
        return EXIT_DONE;
    }
    if (is_in(entry, "applied")) {
        say_in(stdout, COLOR_GREEN, "%s is in effect", what);
        say("\n");
    } else if (is_in(entry, "scheduled")) {
        say("%s waits for the restart at %s\n", what, text_of(entry, "restart_at"));
    } else {
        say("%s waits for a restart\n", what);
        say_hint(stdout, "%s", restart_hint);
    }
    return EXIT_DONE;
}

/* The cluster's status has only the newest version. NULL: no answer. Empty: it is no longer listed. */
static json_t *find_in_history(const struct watch *watch)
{
    struct reply reply;
    json_t *found = NULL;
    client_call(watch->following.cli, PHRASE("/v1/clusters/%s/settings", watch->following.cluster), NULL,
                &reply);
    JSON_EACH (entry, json_object_get(reply.json, "history")) {
        found = number_of(entry, "version") == watch->version ? entry : found;
    }
    found = found != NULL ? json_incref(found) : reply.exit_code == EXIT_DONE ? json_object() : NULL;
    reply_release(&reply);
    return found;
}

static int look(struct following *following, json_t *cluster)
{
    struct watch *watch = (struct watch *)following;
    json_t *newest = json_object_get(cluster, "settings"), *entry = NULL;
    if (*text_of(cluster, "leader") != '\0' && number_of(newest, "version") >= watch->version) {
        entry = number_of(newest, "version") == watch->version ? json_incref(newest) : find_in_history(watch);
    }
    if (entry == NULL) {
        return UNHEARD;
    }
    if (entry == newest) {
        report_progress(watch, cluster);
    }
    if (!is_under_way(entry)) {
        watch->outcome = entry;
        return conclude(watch, entry);
    }
    int exit_code = GOES_ON;
    if (following_has_stalled(following, STALL_MAX_MS)) {
        exit_code = complain_of(EXIT_UNKNOWN,
                                PROBLEM(.code = "settings_stalled",
                                        .message = "the change makes no progress; the leader keeps trying",
                                        .detail = text_of(entry, "waits_for"),
                                        .hint = PHRASE("Run \"pgregent status %s\".", following->cluster)));
    }
    json_decref(entry);
    return exit_code;
}

int config_follow(struct cli *cli, const char *cluster, int64_t version, json_t **ret_outcome)
{
    struct watch watch = {.following = {.cli = cli,
                                        .cluster = cluster,
                                        .look = look,
                                        .unheard = "the next one continues the change"},
                          .version = version,
                          .told = json_object()};
    int exit_code = follow_operation(&watch.following);
    *ret_outcome = watch.outcome;
    json_decref(watch.told);
    return exit_code;
}
