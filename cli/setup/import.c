/* The step that declares what `init` has imported from Patroni. It falls to the host that has the cluster adopted. */
#include <string.h>

#include "base/clock.h"
#include "cli/setup/internal.h"
#include "cluster/declaration.h"
#include "cluster/reasons.h"
#include "yaml/tree.h"

enum { PATIENCE_MS = 60000 };

int import_inherit(struct setup *setup, struct error *err)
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

static bool plan_import(struct setup *setup)
{
    const struct host *host = &setup->host;
    if (host->imported == NULL) {
        return false;
    }
    plan_add(setup, "Declare Patroni's settings for all nodes%s. The primary has them already.%s\n%s",
             host->defers_adoption ? ", when the first standby joins" : "",
             host->is_founder ? " --no-import skips this." : "",
             text_trim(keep_memory(tree_write(host->imported))));
    return true;
}

/* The services have only just started. */
static bool may_pass_later(const struct error *err)
{
    return !text_lists(SETTINGS_NOT_PERMITTED "," SETTINGS_REJECTED "," REASON_SETTINGS_CHANGED,
                       err->reason_code);
}

/* The cluster works without them, so a refusal does not stop the set-up. */
static int run_import(struct setup *setup, struct error *err)
{
    const char *cluster = setup->bundle.cluster;
    const char *target = text_printf("/v1/clusters/%s/settings/apply?if_version=0", cluster);
    const char *body = keep_memory(tree_write(setup->host.imported));
    uint64_t start_ms = clock_now_ms();
    int rv;
    if (setup->host.defers_adoption) {
        return ERR_OK;
    }
    do {
        rv = api_ask(setup->data, target, body, NULL, err);
    } while (rv != ERR_OK && may_pass_later(err) && pause_within(start_ms, PATIENCE_MS));
    if (rv == ERR_OK || rv == ERR_UNKNOWN) {
        return rv;
    }
    if (strcmp(err->reason_code, REASON_SETTINGS_CHANGED) != 0) { /* Else an earlier run has declared them. */
        say_problem(stderr, "warning",
                    PROBLEM(.code = "settings_not_imported",
                            .message = PHRASE("Patroni's settings were not declared: %s", err->message),
                            .detail = err->detail,
                            .hint = PHRASE("Declare them with \"pgregent config edit %s\".", cluster)));
    }
    return ERR_OK;
}

const struct step import_step = {"import", plan_import, run_import, false};
