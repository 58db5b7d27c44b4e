/* What runs on which host, and whether a whole host is silent. Parts share a host if their addresses name it alike, as
 * those from `init` do. */
#include <string.h>

#include "base/address.h"
#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/pg_conninfo.h"
#include "base/problem_json.h"
#include "controller/act/steps/ledger.h"
#include "controller/diagnosis/hooks.h"
#include "controller/diagnosis/internal.h"

static bool copy_host(const char *host, char ret_host[HOST_SIZE])
{
    return host != NULL && *text_format(ret_host, HOST_SIZE, "%s", host) != '\0';
}

static bool find_controller_host(const struct raftlog_member *member, char ret_host[HOST_SIZE])
{
    uint16_t port;
    return member != NULL && address_parse(member->peer, ret_host, HOST_SIZE, &port);
}

static bool find_frontend_host(const struct settings *settings, const char *name, char ret_host[HOST_SIZE])
{
    const struct frontend_spec *frontend = frontend_find(settings, name);
    struct pg_conninfo dsn;
    return frontend != NULL && pg_conninfo_parse(frontend->dsn, &dsn) &&
           copy_host(pg_conninfo_get(&dsn, "host"), ret_host);
}

bool problem_find_host(const struct diagnosis_input *input, const json_t *element, char ret_host[HOST_SIZE])
{
    const struct record *record = &input->core->record;
    const struct problem problem = problem_decode(element);
    const char *node = json_text_at(element, "node"), *at = strchr(problem.subject, '@');
    node = strcmp(problem.code, "direct_route_failed") == 0 ? problem.subject : node;
    node = *node == '\0' ? json_text_at(element, "hook_node") : node;
    const uint32_t slot = *node == '\0' ? NO_NODE : record_find(record, node);
    if (strcmp(problem.code, REASON_CONTROLLER_DOWN) == 0 || strcmp(problem.code, "controller_silent") == 0 ||
        at != NULL) {
        return find_controller_host(members_find(input->members, at != NULL ? at + 1 : problem.subject),
                                    ret_host);
    }
    if (starts_with(problem.code, "frontend_")) {
        return find_frontend_host(&record->settings, problem.subject, ret_host);
    }
    if (starts_with(problem.subject, FRONTEND_PREFIX)) {
        return find_frontend_host(&record->settings, problem.subject + strlen(FRONTEND_PREFIX), ret_host);
    }
    return slot != NO_NODE && copy_host(record->nodes[slot].spec.host, ret_host);
}

/* What runs on one host. */
struct census {
    const char *host;
    bool has_answer; /* Some part shows that the host is up. */
    bool has_agent;
    unsigned n_others;        /* Silent parts besides PostgreSQL. */
    char others[PHRASE_SIZE]; /* ", the agent of db1, controller db1" */
};

static void count_silent(struct census *census, const char *kind, const char *name)
{
    text_append(census->others, sizeof census->others, ", %s %s", kind, name);
    census->n_others++;
}

static void count_nodes(const struct report *report, struct census *census)
{
    for (uint32_t slot = 0; slot < NODES_MAX; slot++) {
        const struct node_spec *spec = &report->record->nodes[slot].spec;
        if (*spec->name == '\0' || strcmp(spec->host, census->host) != 0) {
            continue;
        }
        const json_t *agent =
            json_object_get(json_object_get(report->input->reported_nodes, spec->name), "agent");
        census->has_answer |=
            !node_is_silent(report->core, slot) || json_is_true(json_object_get(agent, "reachable"));
        if (agent != NULL && report->core->leads) { /* The others do not ask agents. */
            census->has_agent = true;
            count_silent(census, "the agent of", spec->name);
        }
    }
}

static void count_controllers(const struct diagnosis_input *input, struct census *census)
{
    const struct raftlog_status *raft = input->raft;
    char host[HOST_SIZE];
    census->has_answer |= find_controller_host(members_find_id(input->members, raft->self_id), host) &&
                          strcmp(host, census->host) == 0;
    for (unsigned i = 0; i < raft->n_peers; i++) {
        if (find_controller_host(&raft->peers[i].member, host) && strcmp(host, census->host) == 0) {
            census->has_answer |= peer_is_up(raft, &raft->peers[i]) || raft->peers[i].is_heard_of;
            count_silent(census, "controller", raft->peers[i].member.name);
        }
    }
}

static void count_poolers(const struct report *report, struct census *census)
{
    JSON_EACH (element, report->problems) {
        const struct problem problem = problem_decode(element);
        char host[HOST_SIZE];
        if (strcmp(problem.code, REASON_FRONTEND_UNREACHABLE) == 0 &&
            problem_find_host(report->input, element, host) && strcmp(host, census->host) == 0) {
            count_silent(census, "pooler", problem.subject);
        }
    }
}

static bool is_first_on_host(const struct record *record, uint32_t slot)
{
    for (uint32_t i = 0; i < slot; i++) {
        if (*record->nodes[i].spec.name != '\0' &&
            strcmp(record->nodes[i].spec.host, record->nodes[slot].spec.host) == 0) {
            return false;
        }
    }
    return *record->nodes[slot].spec.name != '\0';
}

/* A silent PostgreSQL alone says little about its host: it may hang, or a firewall may cover its port. */
void report_hosts(struct report *report)
{
    for (uint32_t slot = 0; slot < NODES_MAX; slot++) {
        const struct node_spec *spec = &report->record->nodes[slot].spec;
        struct census census = {.host = spec->host};
        if (!is_first_on_host(report->record, slot) || !node_is_silent(report->core, slot)) {
            continue;
        }
        count_nodes(report, &census);
        count_controllers(report->input, &census);
        count_poolers(report, &census);
        if (census.has_answer || census.n_others == 0) {
            continue;
        }
        /* That command is for hosts from `init`, and refuses the primary. */
        const bool is_removable = census.has_agent && slot != report->record->primary;
        const char *removal = PHRASE(" If it is gone for good, run \"pgregent node remove %s %s\".",
                                     report->cluster, spec->name);
        problem_list_add(
            report->problems, REPORT_WARNING, spec->name,
            PROBLEM(.code = REASON_HOST_DOWN, .subject = spec->name,
                    .message = PHRASE("the host of %s is down or cut off", spec->name),
                    .detail = TEXT("Nothing answers at %s: PostgreSQL%s.", spec->host, census.others),
                    .hint = PHRASE("Power it on, or repair its network.%s", is_removable ? removal : "")));
    }
}
