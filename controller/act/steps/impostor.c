#include "controller/act/steps/impostor.h"

#include <arpa/inet.h>
#include <string.h>

#include "base/log.h"
#include "controller/act/steps/claim.h"

/* Somebody else acknowledges commits under a standby's name (R9): its files were copied to another host, and
 * started there. What only the copy holds is lost in a failover. So that is said aloud, and its walsender
 * ended, as often as it comes back.
 *
 * An address by itself proves nothing. A host has several, and may be reached at another than it sends from.
 * So a stranger is who comes from elsewhere than where the standby answers, unless the standby says that it
 * streams, and this is the only walsender under its name.
 *
 * A standby with a replication address comes from there. If that is a name which the controllers cannot
 * resolve, its silence proves nothing either: it may be cut off from them and stream on its own network. */

static void on_resolved(struct resolve *resolve, const struct addresses *addresses, const struct error *err)
{
    struct server *server = resolve->data;
    server->is_resolving = false;
    server->replicates_from = err == NULL ? *addresses : (struct addresses){0};
}

void impostor_learn_address(struct executor *executor, struct server *server, const struct node_spec *node)
{
    if (node->replication_host[0] == '\0') {
        server->replicates_from.n = 0;
    } else if (!resolve_is_address(node->replication_host, &server->replicates_from) &&
               !server->is_resolving) {
        server->resolve.data = server;
        server->is_resolving = resolve_start(&server->resolve, executor->options.loop, node->replication_host,
                                             on_resolved) == ERR_OK;
    }
}

/* An IPv6 address has many spellings. */
static bool is_same_address(const char *a, const char *b)
{
    struct in6_addr first, second;
    return strcmp(a, b) == 0 ||
           (inet_pton(AF_INET6, a, &first) == 1 && inet_pton(AF_INET6, b, &second) == 1 &&
            memcmp(&first, &second, sizeof first) == 0);
}

static bool is_impostor(struct executor *executor, const struct core *core, const struct observation *primary,
                        const struct sender *sender, uint32_t node)
{
    struct node_status status;
    core_node_status(core, node, &status);
    if (status.latest == NULL || strcmp(status.latest->observation.address, sender->address) == 0) {
        return false;
    }
    const struct node_spec *spec = &core->record.nodes[node].spec;
    const struct addresses *own = &executor_server(executor, core->cluster, spec)->replicates_from;
    for (unsigned i = 0; i < own->n; i++) {
        if (is_same_address(own->list[i], sender->address)) {
            return false;
        }
    }
    unsigned n_namesakes = 0;
    for (unsigned i = 0; i < primary->n_senders; i++) {
        n_namesakes += strcmp(primary->senders[i].name, sender->name) == 0;
    }
    bool streams = status.verdict == VERDICT_UP && status.latest->observation.receiver_streaming;
    bool is_in_doubt = spec->replication_host[0] != '\0' && own->n == 0 && status.verdict != VERDICT_UP;
    return (!streams && !is_in_doubt) || n_namesakes > 1;
}

bool impostor_find(struct executor *executor, const struct core *core, struct impostor *ret_impostor)
{
    const struct record *record = &core->record;
    const struct rule *rule = &record->rules[record->n_rules - 1];
    struct node_status status;
    core_node_status(core, record->primary, &status);
    const struct observation *primary = status.latest == NULL ? NULL : &status.latest->observation;
    for (unsigned i = 0; primary != NULL && i < primary->n_senders; i++) {
        const struct sender *sender = &primary->senders[i];
        for (unsigned n = 0; n < rule->n_names; n++) {
            char name[64];
            (void)standby_name_format(record, rule->names[n], rule->epoch, name, sizeof name);
            if (strcmp(name, sender->name) == 0 &&
                is_impostor(executor, core, primary, sender, rule->names[n])) {
                *ret_impostor = (struct impostor){.node = rule->names[n], .pid = sender->pid};
                (void)memcpy(ret_impostor->address, sender->address, sizeof ret_impostor->address);
                return true;
            }
        }
    }
    return false;
}

uint32_t impostor_expose(struct executor *executor, const struct core *core)
{
    const struct record *record = &core->record;
    struct impostor it;
    char name[64];
    if (!impostor_find(executor, core, &it)) {
        return 0;
    }
    (void)standby_name_format(record, it.node, record_newest_rule(record)->epoch, name, sizeof name);
    log_error("node.impostor",
              "cluster=%s node=%s address=%s message=\"acknowledges commits as %s\" msg=\"another server"
              " streams under this standby's name and is being disconnected; stop it or change"
              " its application_name\"",
              core->cluster, record->nodes[it.node].spec.name, it.address, name);
    return it.pid;
}

void run_expel(struct action *action, int step)
{
    enum { START, END, DONE };
    switch (step) {
    case START: action_call(action, run_claim, END); return;
    case END:
        action_ask(action, action->server->session, DONE,
                   "SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE pid = %u", action->count);
        return;
    case DONE: action_return(action); return;
    default: return;
    }
}
