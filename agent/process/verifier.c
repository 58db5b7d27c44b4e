/* Has a worker check a server that still has the mark of new files (agent/repair/verification.h). */
#include <stdlib.h>
#include <string.h>

#include "agent/health/health.h"
#include "agent/process/operation.h"
#include "agent/process/parts.h"
#include "agent/repair/verification.h"
#include "base/clock.h"

enum { TIMEOUT_MS = 60000 /* Without progress. */, FIRST_REST_MS = 500, LONGEST_REST_MS = 30000 };

static struct {
    bool is_running;
    uint64_t due_ms, rest_ms;
    uint32_t epoch; /* Of the last attempt. A new primary is worth a try at once. */
} verifier;

static void on_verified(void *data, const json_t *answer)
{
    (void)data;
    (void)answer;
    verifier.is_running = false;
    verifier.rest_ms = verifier.rest_ms == 0 ? FIRST_REST_MS : verifier.rest_ms * 2;
    verifier.rest_ms = verifier.rest_ms < LONGEST_REST_MS ? verifier.rest_ms : LONGEST_REST_MS;
    verifier.due_ms = clock_now_ms() + verifier.rest_ms;
}

/* pg_hba.conf may allow only replication at the address in primary_conninfo. */
static json_t *describe_primary(const struct routing *routing)
{
    for (const struct peer *peer = routing->peers; peer < routing->peers + routing->n_peers; peer++) {
        const char *port = strchr(peer->server, ' ');
        if (strcmp(peer->name, routing->primary) == 0 && port != NULL) {
            return json_pack("{s:s#, s:i, s:b}", "host", peer->server, (int)(port - peer->server), "port",
                             (int)strtol(port, NULL, 10), "has_replication_address", true);
        }
    }
    return json_object();
}

void verifier_tick(struct agent *agent)
{
    struct error err;
    const struct routing *routing = health_routing();
    const struct sample *local = &routing->local;
    const bool is_due =
        local->is_standby ? local->awaits_verification : local->is_unverified && !local->is_fenced;
    if (!local->is_running || !is_due || local->epoch != verifier.epoch) {
        verifier.due_ms = verifier.rest_ms = 0;
        verifier.epoch = local->epoch;
    }
    if (!local->is_running || !is_due || verifier.is_running || clock_now_ms() < verifier.due_ms) {
        return;
    }
    json_t *request = json_pack("{s:s, s:i, s:{s:o}}", "verb", VERB_VERIFY, "timeout_ms", TIMEOUT_MS,
                                "arguments", "primary", describe_primary(routing));
    verifier.is_running =
        operation_start(agent->loop, &agent->config, request, on_verified, NULL, &err) != NULL;
    json_decref(request);
}
