/* --site on a host that is set up: the step that gives it another site, or its first. */
#include <string.h>

#include "cli/setup/internal.h"

static bool plan_site(struct setup *setup)
{
    const char *site = setup->wishes.site;
    bool changes = site != NULL && strcmp(site, setup->host.site) != 0;
    if (changes) {
        plan_add(setup, "Put this host into site %s%s.", site,
                 setup->host.pooler == POOLER_NONE ? "" : ", whose standbys its read pools then prefer");
    }
    return changes;
}

static int move_node(struct setup *setup, struct error *err)
{
    json_t *answer;
    int rv = api_read(setup->data, cluster_target(setup, ""), &answer, err);
    if (rv != ERR_OK) {
        return rv == ERR_NOT_FOUND ? ERR_OK : rv;
    }
    const struct spec_change change = {.cluster = setup->bundle.cluster,
                                       .node = setup->bundle.name,
                                       .site = setup->wishes.site,
                                       .is_forced = json_array_size(json_object_get(answer, "nodes")) ==
                                                    1}; /* It cannot fail over. */
    return api_change_spec(setup->data, &change, &answer, err);
}

/* The hook has its site before the specification changes, which makes it run. */
static int run_site(struct setup *setup, struct error *err)
{
    int rv = ERR_OK;
    if (path_exists(CONTROLLER_FILE)) {
        rv = file_edit(
            CONTROLLER_FILE,
            controller_file_set_site(file_text(CONTROLLER_FILE), setup->wishes.site, setup->host.is_witness),
            err);
    }
    rv = rv == ERR_OK ? unit_if_active("reload", "pgregentd", err) : rv;
    if (rv == ERR_OK && setup_has_done(setup, agent_step.name)) {
        rv = move_node(setup, err);
    }
    setup->host.site = setup->wishes.site;
    return rv;
}

const struct step site_step = {"site", plan_site, run_site, true};
