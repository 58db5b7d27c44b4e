/* The step in which `join` has a worker of the agent make its copy, as for any clone. It proposes a standby in its own
 * site if the primary is elsewhere.
 *
 * A copy of a standby, or a backup, keeps the epoch and rule that came with its files. So it vouches for no more than its
 * source did, and the leader verifies the new node like any other before it counts (R9, R10). */
#include <inttypes.h>
#include <string.h>

#include "base/failpoint.h"
#include "base/problem_json.h"
#include "cli/setup/internal.h"
#include "cluster/agent_protocol.h"
#include "cluster/stamp.h"
#include "setup/host/install_paths.h"
#include "setup/postgres/data_directory.h"
#include "setup/postgres/server.h"

enum {
    LAG_MAX_S = 30,
    TIMEOUT_MS = 300000, /* For what comes before the copy. That goes on for as long as its source works. */
};

/* --- The choice */

/* The leader has verified it in this epoch (R9). */
static bool is_following(const json_t *node)
{
    return is_set(node, "streaming") && strcmp(text_of(node, "role"), "standby") == 0 &&
           strcmp(text_of(node, "duty"), "none") == 0;
}

static bool is_fit(const json_t *node)
{
    return is_following(node) && is_set(node, "reachable") && !is_set(node, "drained") &&
           !is_set(node, "delayed") && !is_set(node, "impaired") &&
           json_number_value(json_object_get(node, "lag_seconds")) <= LAG_MAX_S;
}

/* NULL: the primary is as near as any fit standby. */
static const json_t *choose_standby(const struct setup *setup, const json_t *cluster)
{
    const json_t *primary = find_named(cluster, "nodes", text_of(cluster, "primary")), *chosen = NULL;
    if (*setup->host.site == '\0' || primary == NULL ||
        strcmp(text_of(primary, "site"), setup->host.site) == 0) {
        return NULL;
    }
    JSON_EACH (node, json_object_get(cluster, "nodes")) {
        /* Rather one whose disk no commit waits for. */
        if (strcmp(text_of(node, "site"), setup->host.site) == 0 && is_fit(node) &&
            (chosen == NULL || (is_set(chosen, "sync") && !is_set(node, "sync")))) {
            chosen = node;
        }
    }
    return chosen;
}

static bool has_backups(const json_t *cluster)
{
    return *text_of(json_object_get(cluster, "backups"), "repository_id") != '\0' &&
           program_find("pgbackrest") != NULL;
}

static bool plan_clone(struct setup *setup)
{
    const struct host *host = &setup->host;
    const char *primary = host_and_port(setup->primary_host, setup->primary_port), *restore = "";
    json_t *cluster = NULL, *settings;
    if (host->fate == DATA_KEPT) {
        return false;
    }
    (void)api_ask(setup->data, cluster_target(setup, ""), NULL, &cluster, NULL);
    (void)agent_file_read_clone(&settings, NULL);
    if (json_array_size(json_object_get(settings, "command")) > 0) {
        restore = "Restore a backup, with clone.command of " AGENT_FILE ". If it is of no use:\n";
    } else if (has_backups(cluster)) {
        restore = "Restore the cluster's newest backup. If it is of no use, or a copy is faster:\n";
    }
    const json_t *standby = choose_standby(setup, cluster);
    if (standby == NULL) {
        plan_add(setup, "%sCopy the primary at %s to %s, with pg_basebackup and an immediate checkpoint.",
                 restore, primary, host->data_dir);
    } else {
        plan_add(
            setup,
            "%sCopy the standby %s, which is in site %s too, to %s, with pg_basebackup and an immediate restartpoint."
            " If that fails, copy the primary at %s.",
            restore, text_of(standby, "name"), host->site, host->data_dir, primary);
    }
    return true;
}

/* --- The copy */

static const char *primary_conninfo(const struct setup *setup)
{
    return replication_conninfo(setup, setup->primary_host, setup->primary_port, SERVER_CA_FILE);
}

/* As hooks/agent_hook.c would ask. @cluster is the status, or NULL before the adoption. @standby may be NULL. */
static const char *compose_request(const struct setup *setup, const json_t *cluster, const json_t *standby,
                                   bool is_anew, bool uses_backups)
{
    const char *primary =
        *text_of(cluster, "primary") != '\0' ? text_of(cluster, "primary") : setup->primary_host;
    json_t *request = json_pack(
        "{s:s, s:I, s:s, s:i, s:{s:{s:s}, s:s, s:{s:s, s:s, s:I}}}", "verb", "reclone", "epoch",
        (json_int_t)number_of(cluster, "epoch"), "system_identifier", setup->bundle.system_identifier,
        "timeout_ms", TIMEOUT_MS, "arguments", "primary", "name", primary, "primary_conninfo",
        primary_conninfo(setup), "source", "name", text_of(standby, "name"), "replication_host",
        text_of(standby, "host"), "replication_port", (json_int_t)number_of(standby, "port"));
    json_t *arguments = json_object_get(request, "arguments");
    (void)json_object_set_new(arguments, "anew", json_boolean(is_anew));
    if (uses_backups) {
        (void)json_object_set_new(arguments, "backups",
                                  json_pack("{s:s, s:{s:s, s:s, s:i}}", "repository",
                                            text_of(json_object_get(cluster, "backups"), "repository_id"),
                                            "source", "name", primary, "host", setup->primary_host,
                                            "agent_port", AGENT_PORT));
    }
    return keep_memory(json_dumps(keep_json(request), JSON_COMPACT));
}

/* The worker outlives this process and its terminal. The next one waits for it, and takes its copy. */
static int run_worker(const struct setup *setup, const char *request, json_t **ret_result, struct error *err)
{
    const char *output = "";
    int rv = program_show(&setup->postgres, ARGUMENTS(PGREGENT_SBINDIR "/pgregent-agent", "--join", request),
                          &output, err);
    json_t *answer = keep_json(json_loads(output, 0, NULL));
    *ret_result = json_object_get(answer, "result");
    return rv != ERR_OK || *ret_result != NULL
               ? rv
               : error_report(err, ERR_REJECTED, problem_decode(json_object_get(answer, "problem")));
}

static int make_copy(struct setup *setup, bool may_use_standby, bool *ret_is_outdated, struct error *err)
{
    json_t *before, *after = NULL, *result;
    struct stamp stamp = {0};
    int rv = find_primary(setup->data, setup, &before, err);
    if (rv != ERR_OK) {
        return rv;
    }
    const json_t *standby = may_use_standby ? choose_standby(setup, before) : NULL;
    rv = run_worker(setup, compose_request(setup, before, standby, !may_use_standby, has_backups(before)),
                    &result, err);
    if (rv == ERR_REJECTED && strcmp(error_problem(err).code, "repository_missing") == 0) {
        rv =
            run_worker(setup, compose_request(setup, before, standby, !may_use_standby, false), &result, err);
    }
    (void)FAILPOINT("setup.clone.copied");
    (void)stamp_parse(text_of(result, "stamp"), &stamp);
    const bool is_restored = is_set(result, "restored");
    /* An earlier run may have chosen another. */
    const json_t *source = find_named(before, "nodes", stamp.node);
    const bool is_of_standby =
        source != NULL && !is_restored && strcmp(stamp.node, text_of(before, "primary")) != 0;
    standby = is_of_standby ? source : standby;
    if (is_of_standby || (standby != NULL && rv != ERR_OK)) { /* A failover may be what ended the copy. */
        int found = find_primary(setup->data, setup, &after, err);
        if (found != ERR_OK) {
            return found;
        }
        *ret_is_outdated = number_of(after, "epoch") != number_of(before, "epoch") ||
                           (is_of_standby && !is_following(find_named(after, "nodes", stamp.node)));
    }
    if (*ret_is_outdated) {
        say_in(stderr, COLOR_YELLOW,
               "using the primary at %s instead of %s: it has not followed the same primary throughout\n",
               host_and_port(setup->primary_host, setup->primary_port), text_of(standby, "name"));
    }
    if (rv != ERR_OK || *ret_is_outdated) {
        return rv;
    }
    const char *own = text_printf("%s/%s/%s/e%" PRIu32 "/r%" PRIu64, stamp.group, stamp.cluster,
                                  setup->bundle.name, stamp.epoch, stamp.rule_number);
    return data_directory_make_standby(setup, primary_conninfo(setup),
                                       is_of_standby || is_restored ? own : NULL, err);
}

static int run_clone(struct setup *setup, struct error *err)
{
    bool is_outdated = false;
    int rv = data_directory_prepare(setup, err);
    rv =
        rv == ERR_OK && !path_exists(AGENT_HOME) ? directory_make_for(&setup->postgres, AGENT_HOME, err) : rv;
    rv = rv == ERR_OK ? agent_file_write(setup, err) : rv;
    rv = rv == ERR_OK ? make_copy(setup, true, &is_outdated, err) : rv;
    return is_outdated ? make_copy(setup, false, &(bool){false}, err) : rv;
}

const struct step clone_step = {STEP_CLONE, plan_clone, run_clone, false};
