/* Takes a server over from Patroni, and declares the settings that are imported. That falls to the host that has the
 * cluster adopted; each other host adds only its own values. */
#include <string.h>

#include "base/clock.h"
#include "base/container.h"
#include "cli/setup/internal.h"
#include "cluster/declaration.h"
#include "setup/patroni/patroni.h"
#include "yaml/tree.h"

/* The leader itself rolls back a trial that makes no progress, long before the second. */
enum { PATIENCE_MS = 120000, TRIAL_MS = 900000 };

static const char *settings_target(const struct setup *setup)
{
    return cluster_target(setup, "/settings");
}

/* --- The survey */

static int inherit(struct setup *setup, struct error *err)
{
    const char *spec = setup->bundle.specification;
    json_t *section = NULL;
    int rv = tree_read(spec, strlen(spec), "the bundle", DECLARATION_KEY, &section, err);
    if (rv != ERR_OK || section == NULL) {
        return rv;
    }
    rv = declaration_read(keep_json(section), &setup->host.imported, err);
    (void)keep_json(setup->host.imported);
    return rv;
}

static json_t *index_nodes(const json_t *cluster)
{
    json_t *index = keep_json(json_object());
    JSON_EACH (node, json_object_get(cluster, "nodes")) {
        (void)json_object_set(index, text_of(node, "host"), json_object_get(node, "name"));
        (void)json_object_set(index, text_of(node, "name"), json_object_get(node, "name"));
    }
    return index;
}

int import_survey(struct cli *cli, struct setup *setup, const json_t *cluster, struct error *err)
{
    struct patroni_wishes wishes = {.path = cli->options[OPTION_PATRONI_CONFIG],
                                    .leave_out = cli->options[OPTION_LEAVE_OUT],
                                    .skips_import = cli->options[OPTION_NO_IMPORT] != NULL,
                                    .nodes = index_nodes(cluster),
                                    .adopts = !setup->host.is_founder && cluster == NULL};
    json_t *answer = NULL;
    int rv = wishes.adopts && !wishes.skips_import ? inherit(setup, err) : ERR_OK;
    if (rv != ERR_OK || container_is_here()) {
        return rv;
    }
    /* Controllers of a release without declared settings do not know the route. */
    rv = cluster != NULL ? api_read(cli, settings_target(setup), &answer, err) : ERR_OK;
    wishes.declared = cluster != NULL ? json_object_get(answer, DECLARATION_KEY) : setup->host.imported;
    return rv == ERR_UNKNOWN ? rv : patroni_survey(setup, &wishes, err);
}

/* --- The step */

static bool plan_import(struct setup *setup)
{
    struct host *host = &setup->host;
    const struct cli *cli = setup->data;
    if (cli->options[OPTION_NO_IMPORT] != NULL) { /* Also after an import that has failed. */
        host->imported = NULL;
    }
    patroni_plan(setup);
    if (host->imported != NULL) {
        plan_add(setup,
                 "Declare Patroni's settings%s. The servers have them already. --no-import skips this.\n%s",
                 host->defers_adoption ? ", as part of the first standby's \"pgregent join\"" : "",
                 text_trim(keep_memory(tree_write(host->imported))));
    }
    return host->patroni != NULL || host->imported != NULL;
}

/* The services have only just started, or another host is importing. */
static bool may_pass_later(const struct error *err)
{
    return err->code != ERR_INVALID &&
           !text_lists(SETTINGS_NOT_PERMITTED "," SETTINGS_REJECTED, err->reason_code);
}

/* What an operator has declared meanwhile stays. */
static int propose(struct setup *setup, int64_t *ret_version, struct error *err)
{
    json_t *current, *answer, *whole = keep_json(json_deep_copy(setup->host.imported));
    int rv = api_read(setup->data, settings_target(setup), &current, err);
    if (rv != ERR_OK) {
        return rv;
    }
    (void)json_object_update_recursive(whole, json_object_get(current, DECLARATION_KEY));
    *ret_version = number_of(current, "version");
    rv = api_ask(setup->data,
                 text_printf("%s/apply?if_version=%lld", settings_target(setup), (long long)*ret_version),
                 keep_memory(tree_write(whole)), &answer, err);
    *ret_version = number_of(answer, "version") > 0 ? number_of(answer, "version") : *ret_version;
    return rv;
}

static const json_t *find_version(const json_t *answer, int64_t version)
{
    JSON_EACH (entry, json_object_get(answer, "history")) {
        if (number_of(entry, "version") == version) {
            return entry;
        }
    }
    return NULL;
}

static int await_version(struct setup *setup, int64_t version, struct error *err)
{
    const json_t *entry = NULL;
    uint64_t start_ms = clock_now_ms();
    bool goes_on;
    do {
        json_t *answer;
        int rv = api_read(setup->data, settings_target(setup), &answer, err);
        if (rv != ERR_OK) {
            return rv;
        }
        entry = find_version(answer, version);
        goes_on = entry == NULL || text_lists("trying,restarting,rolling_back", text_of(entry, "state"));
    } while (goes_on && pause_within(start_ms, TRIAL_MS));
    const char *state = text_of(entry, "state"), *node = text_of(entry, "node");
    if (strcmp(state, "applied") == 0) {
        return ERR_OK;
    }
    bool waits = text_lists("restart_pending,scheduled", state);
    return error_report(err, ERR_REFUSED,
                        PROBLEM(.message = goes_on ? "their trial has not ended"
                                           : waits ? "they wait for \"pgregent restart --pending\""
                                           : strcmp(state, "rolled_back") != 0
                                               ? "another change has replaced them"
                                               : PHRASE("they failed%s%s, and were rolled back",
                                                        *node == '\0' ? "" : " on ", node),
                                .detail = text_of(entry, "reason")));
}

static int run_import(struct setup *setup, struct error *err)
{
    uint64_t start_ms = clock_now_ms();
    struct error why = {0};
    int64_t version = 0;
    int rv;
    if (setup->host.imported == NULL || setup->host.defers_adoption) {
        return ERR_OK;
    }
    do {
        rv = propose(setup, &version, &why);
    } while (rv != ERR_OK && may_pass_later(&why) && pause_within(start_ms, PATIENCE_MS));
    rv = rv == ERR_OK ? await_version(setup, version, &why) : rv;
    return rv == ERR_OK
               ? ERR_OK
               : error_report(
                     err, ERR_REFUSED,
                     PROBLEM(.code = "settings_not_imported",
                             .message = PHRASE("Patroni's settings are not in effect: %s", why.message),
                             .detail = why.detail,
                             .hint = PHRASE("%s%sThe cluster works without them: --no-import skips them.",
                                            why.hint, *why.hint == '\0' ? "" : " ")));
}

const struct step import_step = {"import", plan_import, run_import, false};
