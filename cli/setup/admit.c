/* The steps of join for hosts outside the network of init (cluster/admission.h). */
#include <string.h>

#include "base/clock.h"
#include "cli/setup/internal.h"
#include "cluster/admission.h"
#include "cluster/reasons.h"
#include "setup/postgres/server.h"

enum { PATIENCE_MS = 60000, STANDBYS_MS = 5000 };

/* --- This host, on the nodes that are there */

static bool plan_admit(struct setup *setup)
{
    if (setup->host.needs_admission) {
        plan_add(
            setup,
            "Admit this host to PostgreSQL on every node, because it is outside %s. Their agents %s, and "
            "reload.",
            setup->bundle.networks,
            text_printf(setup->host.is_witness
                            ? "add lines to pg_hba.conf for a controller at %s"
                            : "copy pgregent's lines in pg_hba.conf, also those for clients, for %s alone",
                        setup->bundle.address));
    }
    return setup->host.needs_admission;
}

/* Each agent hears of it within a second. A standby that refuses this host could not be the source of its copy. */
static void await_standbys(const struct setup *setup)
{
    json_t *cluster = NULL;
    uint64_t start_ms = clock_now_ms();
    (void)api_ask(setup->data, cluster_target(setup, ""), NULL, &cluster, NULL);
    JSON_EACH (node, json_object_get(cluster, "nodes")) {
        struct setup other = *setup;
        bool is_due = is_set(node, "streaming") && strcmp(text_of(node, "site"), setup->host.site) == 0;
        other.primary_host = text_of(node, "host");
        other.primary_port = (int)number_of(node, "port");
        while (is_due) {
            is_due =
                survey_login(&other, SERVER_CA_FILE, NULL) != ERR_OK && pause_within(start_ms, STANDBYS_MS);
        }
    }
}

static int run_admit(struct setup *setup, struct error *err)
{
    const struct bundle *bundle = &setup->bundle;
    uint64_t start_ms = clock_now_ms();
    char target[512];
    int rv;
    (void)snprintf(target, sizeof target, "/v1/clusters/%s/hosts/%s/admit", bundle->cluster, bundle->name);
    target_add(target, sizeof target, "address", bundle->address);
    target_add(target, sizeof target, "witness", setup->host.is_witness ? "true" : NULL);
    do {
        rv = api_ask(setup->data, target, "", NULL, err);
    } while ((rv == ERR_UNKNOWN || (rv != ERR_OK && strcmp(err->reason_code, REASON_REQUEST_RUNNING) == 0)) &&
             pause_within(start_ms, PATIENCE_MS));
    if (rv != ERR_OK) {
        return rv;
    }
    do {
        rv = survey_login(setup, SERVER_CA_FILE, err);
    } while (rv != ERR_OK && pause_within(start_ms, PATIENCE_MS));
    if (rv == ERR_OK) {
        await_standbys(setup);
    }
    return rv;
}

const struct step admit_step = {"admit", plan_admit, run_admit, false};

/* --- All such hosts, on this node. The leader tells its agent only once the checks have passed, which need the lines. */

/* Controllers without the cluster, or of an earlier release, have admitted none. */
static int read_hosts(const struct setup *setup, json_t **ret_hosts, struct error *err)
{
    json_t *answer = NULL;
    int rv = api_read(setup->data, cluster_target(setup, "/hosts"), &answer, err);
    *ret_hosts = json_object_get(answer, "hosts");
    return rv == ERR_NOT_FOUND ? ERR_OK : rv;
}

/* Until it is a node, because another host may be admitted while this one copies the primary. */
static bool plan_hosts(struct setup *setup)
{
    json_t *hosts, *names = keep_json(json_object());
    if (setup->host.is_founder || setup_has_done(setup, node_step.name)) {
        return false;
    }
    (void)read_hosts(setup, &hosts, NULL);
    JSON_EACH (host, hosts) {
        (void)json_object_set(names, text_of(host, "name"), is_set(host, "admitted") ? json_true() : NULL);
    }
    (void)json_object_set(names, setup->bundle.name, setup->host.needs_admission ? json_true() : NULL);
    if (json_object_size(names) > 0) {
        plan_add(setup, "Admit the hosts in other subnets to this server, as the other nodes do: %s.",
                 text_list_keys(names));
    }
    return true;
}

static int run_hosts(struct setup *setup, struct error *err)
{
    const struct host *host = &setup->host;
    const char *old;
    json_t *hosts;
    int rv = read_hosts(setup, &hosts, err);
    if (rv != ERR_OK || json_array_size(hosts) == 0) {
        return rv;
    }
    rv = file_get_as(&setup->postgres, host->hba_file, &old, err);
    rv = rv == ERR_OK
             ? file_edit_as(&setup->postgres, host->hba_file, keep_memory(admission_apply(old, hosts)), err)
             : rv;
    return rv == ERR_OK ? server_reread(setup, err) : rv;
}

const struct step hosts_step = {"hosts", plan_hosts, run_hosts, true};
