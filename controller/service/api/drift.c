/* How the nodes' configurations differ. The leader looks anew for each call. */
#include "controller/service/api/internal.h"

static void on_looked(void *ctx, const json_t *drift)
{
    struct exchange *exchange = ctx;
    if (drift == NULL) {
        answer_problem(
            exchange, ERR_REFUSED, NULL,
            PROBLEM(.code = "drift_unknown",
                    .message = PHRASE("%s has no primary to compare the nodes with", exchange->cluster),
                    .detail = "The cluster is not adopted yet, or its primary or the leader is changing.",
                    .hint = "Run the command again."));
    } else {
        answer_json(exchange, 200, json_deep_copy(drift));
    }
}

void view_drift(struct exchange *exchange)
{
    const struct api_source *source = &exchange->api->source;
    const struct core *core = exchange_cluster(exchange);
    if (source->drift != NULL) {
        source->drift(source->data, core, on_looked, exchange);
    } else {
        on_looked(exchange, NULL);
    }
}
