/* Lets a call wait while the sources of `status` repeat their old measurements (diagnosis/measurement.h). */
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "controller/service/api/internal.h"

enum { POLL_MS = 40 };

struct refresh {
    uv_timer_t timer;
    struct exchange *exchange;
    uint64_t patience_ms, until_ms;
    void (*done)(struct exchange *exchange);
};

static bool is_awaited(const struct exchange *exchange, uint64_t patience_ms)
{
    const struct api_source *source = &exchange->api->source;
    const struct core *cores[CLUSTERS_SHOWN_MAX];
    const unsigned n = source->report == NULL ? 0 : source->clusters(source->data, cores, CLUSTERS_SHOWN_MAX);
    bool is = false;
    for (unsigned i = 0; i < n && i < CLUSTERS_SHOWN_MAX; i++) {
        if (*exchange->cluster == '\0' || strcmp(exchange->cluster, cores[i]->cluster) == 0) {
            struct reconciler_report report;
            report_init(&report);
            report.since_ms = exchange->since_ms;
            report.patience_ms = patience_ms;
            report.is_thorough = exchange->route->access == ACCESS_OPERATOR;
            source->report(source->data, cores[i], &report);
            is |= report.is_awaited;
            report_release(&report);
        }
    }
    return is;
}

static void on_closed(uv_handle_t *timer)
{
    free(timer->data);
}

static void on_poll(uv_timer_t *timer)
{
    struct refresh *it = timer->data;
    if (clock_now_ms() >= it->until_ms || !is_awaited(it->exchange, it->patience_ms)) {
        uv_close((uv_handle_t *)timer, on_closed);
        it->done(it->exchange);
    }
}

void refresh_then(struct exchange *exchange, uint64_t age_ms, uint64_t patience_ms,
                  void (*done)(struct exchange *exchange))
{
    const uint64_t now_ms = clock_now_ms();
    exchange->since_ms = now_ms > age_ms ? now_ms - age_ms : 1;
    if (!is_awaited(exchange, patience_ms)) {
        done(exchange);
        return;
    }
    struct refresh *it = allocate(sizeof *it);
    *it = (struct refresh){
        .exchange = exchange, .patience_ms = patience_ms, .until_ms = now_ms + patience_ms, .done = done};
    (void)uv_timer_init(exchange->api->loop, &it->timer);
    it->timer.data = it;
    (void)uv_timer_start(&it->timer, on_poll, POLL_MS, POLL_MS);
}
