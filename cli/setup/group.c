/* The steps of init and join that need the controllers. */
#include <string.h>

#include "base/clock.h"
#include "cli/operation.h"
#include "cli/setup/internal.h"
#include "setup/files/spec_edit.h"

enum { PATIENCE_MS = 60000, READINESS_MS = 30000, FORMAT_OF_0_2_0 = 2 };

/* --- The Raft group */

void survey_peers(struct setup *setup)
{
    json_t *group;
    if ((setup->host.is_founder && !setup_has_done(setup, controller_step.name)) ||
        api_ask(setup->data, "/v1/controllers", NULL, &group, NULL) != ERR_OK) {
        return;
    }
    setup->peers = PEERS_CURRENT;
    JSON_EACH (controller, json_object_get(group, "controllers")) {
        if (number_of(group, "format") <= FORMAT_OF_0_2_0 &&
            number_of(controller, "format") <= FORMAT_OF_0_2_0 &&
            strcmp(text_of(controller, "name"), setup->bundle.name) != 0) {
            setup->peers = PEERS_OLD;
        }
    }
}

static bool plan_member(struct setup *setup)
{
    bool joins = setup->host.is_controller && !setup->host.is_founder;
    if (joins) {
        plan_add(setup, "Add the controller %s to the group.", setup->bundle.name);
    }
    return joins;
}

static int run_member(struct setup *setup, struct error *err)
{
    const struct bundle *bundle = &setup->bundle;
    const char *peer = host_and_port(bundle->address, PEER_PORT);
    uint64_t start_ms = clock_now_ms();
    char target[512];
    int rv;
    (void)snprintf(target, sizeof target, "/v1/controllers/%s/add", bundle->name);
    target_add(target, sizeof target, "peer", peer);
    target_add(target, sizeof target, "api", host_and_port(bundle->address, API_PORT));
    do {
        json_t *group;
        rv = api_read(setup->data, "/v1/controllers", &group, err);
        const json_t *self = find_named(group, "controllers", bundle->name);
        if (rv == ERR_OK && !(is_set(self, "voter") && strcmp(text_of(self, "peer"), peer) == 0)) {
            rv = api_ask(setup->data, target, "", NULL, err);
        }
        /* The next host to join goes by its site. */
        if (rv == ERR_OK && setup->host.is_witness && !is_set(self, "witness")) {
            rv = error_set(err, ERR_TIMEOUT, "the leader has not heard that %s is a witness", bundle->name);
        }
    } while (rv != ERR_OK && pause_within(start_ms, PATIENCE_MS));
    return rv;
}

const struct step member_step = {"member", plan_member, run_member, false};

/* --- The specification */

static bool plan_node(struct setup *setup)
{
    const char *name = setup->bundle.name, *cluster = setup->bundle.cluster;
    if (setup->host.defers_adoption) {
        plan_add(setup,
                 "Leave synchronous_standby_names as it is. pgregent takes it over when a standby joins.");
    } else if (setup->host.is_founder) {
        plan_add(
            setup,
            "Manage the server as node %s of cluster %s. Once a standby has joined, each commit waits for one%s.",
            name, cluster, setup->host.commits_elsewhere ? " in another site" : "");
    } else if (setup_has_done(setup,
                              endpoints_step.name)) { /* It is a node, and is getting its controller. */
        if (frontend_members(setup) != NULL) {
            plan_add(setup, "Add this host's PgBouncer to cluster %s.", cluster);
        }
    } else {
        plan_add(setup, "Add the node %s to cluster %s%s.%s", name, cluster,
                 setup->host.is_delayed ? ", as a delayed standby" : "",
                 setup->bundle.acks > 1 ? PHRASE(" While commits wait for all synchronous standbys, "
                                                 "durability.acks rises with each, up to Patroni's %d.",
                                                 setup->bundle.acks)
                                        : "");
    }
    return true;
}

static bool has_arrived(const struct setup *setup, const json_t *cluster)
{
    const json_t *node = find_named(cluster, "nodes", setup->bundle.name);
    return number_of(cluster, "committed_epoch") > 0 && !is_set(cluster, "busy") &&
           (strcmp(text_of(cluster, "primary"), setup->bundle.name) == 0 || is_set(node, "streaming") ||
            is_set(node, "delayed"));
}

static int run_node_step(struct setup *setup, struct error *err)
{
    const struct spec_change change = {
        .cluster = setup->bundle.cluster,
        .node = setup->bundle.name,
        .members = node_members(setup),
        .frontend = frontend_members(setup),
        .first = setup->host.is_founder ? first_specification(setup)
                                        : spec_without_settings(setup->bundle.specification),
        .acks = setup->bundle.acks,
        .is_forced = true, /* The first node cannot fail over, and one more is never worse. */
        .is_patient = true};
    json_t *answer = NULL;
    if (setup->host.defers_adoption) {
        return api_read(setup->data, "/v1/controllers", &answer, err);
    }
    int rv = api_change_spec(setup->data, &change, &answer, err);
    for (uint64_t start_ms = clock_now_ms(), positions = 0; rv == ERR_OK;) {
        rv = api_read(setup->data, cluster_target(setup, ""), &answer, err);
        if (rv == ERR_OK && has_arrived(setup, answer)) {
            break;
        }
        start_ms = rv == ERR_OK && cluster_makes_progress(answer, &positions) ? clock_now_ms() : start_ms;
        if (rv == ERR_OK && !pause_within(start_ms, PATIENCE_MS)) {
            rv = error_report(
                err, ERR_TIMEOUT,
                PROBLEM(.code = "node_not_in_service", .subject = change.node,
                        .message = PHRASE("%s is in the specification, but not yet in service", change.node),
                        .detail = PHRASE("\"pgregent explain %s\" says why.", change.cluster)));
        }
    }
    return rv;
}

const struct step node_step = {"node", plan_node, run_node_step, false};

/* --- cli.yaml */

static bool plan_endpoints(struct setup *setup)
{
    json_t *group;
    if (!setup_has_done(setup, endpoints_step.name)) {
        return true;
    }
    bool is_stale = api_ask(setup->data, "/v1/controllers", NULL, &group, NULL) == ERR_OK &&
                    *text_of(group, "leader") != '\0' &&
                    strcmp(file_text(CLI_FILE), credentials_cli_settings(endpoints_of(group))) != 0;
    if (is_stale) {
        plan_add(setup, "List the current controllers in " CLI_FILE ".");
    }
    return is_stale;
}

static int run_endpoints(struct setup *setup, struct error *err)
{
    json_t *group;
    int rv = api_read(setup->data, "/v1/controllers", &group, err);
    if (rv != ERR_OK) {
        return rv;
    }
    setup->bundle.endpoints = endpoints_of(group);
    return file_put(CLI_FILE, credentials_cli_settings(setup->bundle.endpoints), 0, 0, 0600, err);
}

const struct step endpoints_step = {"endpoints", plan_endpoints, run_endpoints, true};

/* --- New read pools lead to the primary until the hook has run. The caller undoes this step to repeat it. */

static bool plan_routes(struct setup *setup)
{
    return setup->host.pooler != POOLER_NONE;
}

static int run_routes(struct setup *setup, struct error *err)
{
    const char *target = text_printf("%s/hooks/" POOLER_HOOK "@%s/run?event=replicas",
                                     cluster_target(setup, ""), setup->bundle.name);
    uint64_t start_ms = clock_now_ms();
    json_t *cluster;
    int rv = api_read(setup->data, cluster_target(setup, ""), &cluster, err);
    if (rv != ERR_OK) {
        return rv == ERR_NOT_FOUND ? ERR_OK : rv; /* The adoption will run it. */
    }
    do {
        rv = api_ask(setup->data, target, "", NULL, err);
    } while (rv != ERR_OK && pause_within(start_ms, READINESS_MS));
    return rv;
}

const struct step routes_step = {"routes", plan_routes, run_routes, false};

bool should_fail_over(const json_t *cluster)
{
    size_t n_nodes = json_array_size(json_object_get(cluster, "nodes"));
    return n_nodes > 1 && json_array_size(json_object_get(cluster, "controllers")) > 2;
}

json_t *await_readiness(struct cli *cli, const struct setup *setup)
{
    uint64_t start_ms = clock_now_ms();
    json_t *cluster = NULL;
    int rv;
    do {
        rv = api_ask(cli, cluster_target(setup, ""), NULL, &cluster, NULL);
    } while (rv != ERR_NOT_FOUND &&
             (rv != ERR_OK ||
              ((should_fail_over(cluster) || json_array_size(json_object_get(cluster, "nodes")) > 2) &&
               (!is_set(json_object_get(cluster, "failover_ready"), "ready") ||
                read_verdict(cluster, "failover").state == ANSWER_UNKNOWN))) &&
             pause_within(start_ms, READINESS_MS));
    return rv == ERR_OK ? cluster : NULL;
}
