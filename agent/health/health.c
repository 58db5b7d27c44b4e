/* Collects the evidence for decision.h: samples the server every second and before each answer, exchanges reports
 * with the other agents, and keeps what has to survive a restart. */
#include "agent/health/health.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "agent/files.h"
#include "agent/health/health_server.h"
#include "agent/health/peers.h"
#include "agent/health/sampler.h"
#include "agent/health/storage.h"
#include "agent/routing/memory.h"
#include "base/clock.h"
#include "cluster/storage_report.h"

enum { SAMPLE_KEPT_MS = 100 }; /* However many checks arrive, the server gets at most ten queries a second. */

static struct {
    struct agent *agent;
    struct routing routing;
    struct sampler sampler;
    const struct decision *(*decide_now)(void);
    json_t *saved, *pools;
    bool is_lookup_unused;
    struct vip_standing vip;
    struct {
        uv_work_t work;
        char path[PATH_MAX];
        char *text; /* Not NULL while it is being written. */
        int error;
    } saving;
    uint64_t sampled_ms, opening_until_ms;
    bool is_watching, is_report_due, was_primary;
} health;

static bool serves_checks(void)
{
    return *health.agent->config.health_listen != '\0';
}

static void save(void);

static void write_memory(uv_work_t *work)
{
    (void)work;
    health.saving.error = file_replace(health.saving.path, health.saving.text, true) ? 0 : errno;
}

static void on_saved(uv_work_t *work, int status)
{
    (void)work;
    (void)status;
    if (health.saving.error != 0) {
        log_warning("health.failed",
                    "reason_code=file_access_failed message=\"%s\" msg=\"could not write %s\"",
                    strerror(health.saving.error), health.saving.path);
    }
    free(health.saving.text);
    health.saving.text = NULL;
    save();
}

/* In a thread: a hung disk causes the very failover after which the pooler has to close. */
static void save(void)
{
    if (health.saving.text != NULL) {
        return;
    }
    struct cluster_memory memory;
    routing_save(&health.routing, &memory);
    json_t *state = fields_encode(&cluster_memory_schema, &memory);
    health.saving.text = json_equal(state, health.saved) ? NULL : json_dumps(state, JSON_COMPACT);
    if (health.saving.text != NULL) {
        (void)text_format(health.saving.path, PATH_MAX, "%s/" CLUSTER_MEMORY_FILE,
                          health.agent->config.state_dir);
        (void)uv_queue_work(health.agent->loop, &health.saving.work, write_memory, on_saved);
    }
    json_decref(health.saved);
    health.saved = state;
}

void health_tell_peers(void)
{
    struct peer_report report;
    routing_describe(&health.routing, &report, clock_now_ms());
    report.vip = health.vip;
    report.pools = health.pools;
    report.is_lookup_unused = health.is_lookup_unused;
    report.has_opened_slots = clock_now_ms() < health.opening_until_ms;
    peers_tell(&report);
}

static void answer_checks(void)
{
    if (serves_checks()) {
        health_server_answer(&health.decide_now()->checks, &health.routing);
    }
}

static void on_sample(void)
{
    uint64_t now = health.sampled_ms = clock_now_ms();
    bool is_primary = routing_is_primary(&health.routing, now);
    if (health.routing.local.is_taken_over && !routing_is_taken_over(&health.routing)) {
        routing_note_takeover(&health.routing);
        save();
    }
    answer_checks();
    if (is_primary != health.was_primary && serves_checks()) {
        log_info("health.role", "primary=%s epoch=%u msg=\"/primary now answers %d\"",
                 is_primary ? "yes" : "no", health.routing.local.epoch, is_primary ? 200 : 503);
    }
    if (health.is_report_due || is_primary != health.was_primary) {
        health_tell_peers();
    }
    health.is_report_due = false;
    health.was_primary = is_primary;
}

static void on_request(void)
{
    if (clock_now_ms() - health.sampled_ms < SAMPLE_KEPT_MS) {
        answer_checks();
    } else {
        sampler_ask(&health.sampler);
    }
}

bool health_hear_peer(const char *name, const struct peer_report *report)
{
    if (routing_is_deaf(&health.routing, clock_now_ms())) {
        return false;
    }
    uint32_t epoch = health.routing.primary_epoch;
    routing_hear_peer(&health.routing, name, report, clock_now_ms());
    if (health.routing.primary_epoch != epoch) {
        save();
    }
    return true;
}

bool health_hear_leader(const struct leader_orders *orders)
{
    const bool is_current = !routing_is_deaf(&health.routing, clock_now_ms());
    if (orders->has_nodes) { /* They are sent only once, and do not age. */
        routing_set_nodes(&health.routing, orders->nodes, orders->n_nodes);
    }
    if (is_current) {
        routing_hear_leader(&health.routing, orders, clock_now_ms());
    }
    save();
    return is_current;
}

void health_share_pools(json_t *pools)
{
    json_decref(health.pools);
    health.pools = json_incref(pools);
}

void health_share_lookup(bool is_unused)
{
    health.is_lookup_unused = is_unused;
}

void health_share_vip(struct vip_standing standing)
{
    if (memcmp(&standing, &health.vip, sizeof standing) != 0) {
        health.vip = standing;
        health_tell_peers();
    }
}

void health_share_opening(uint64_t until_ms)
{
    health.opening_until_ms = until_ms;
    health_tell_peers();
}

void health_note_host(bool is_unfit)
{
    health.routing.is_host_unfit = is_unfit;
}

void health_take_sample(void)
{
    sampler_ask(&health.sampler);
}

void health_test_logins(bool tests)
{
    health.sampler.tests_logins = tests;
}

const struct routing *health_routing(void)
{
    (void)routing_is_deaf(&health.routing, clock_now_ms()); /* For its awake_ms. */
    return &health.routing;
}

bool health_is_watching(void)
{
    return health.is_watching;
}

bool health_is_connected(void)
{
    return health.sampler.session != NULL && health.routing.local.is_running;
}

/* Returns whether the controllers have to be told something, or that it is over. */
static bool look_at_storage(void)
{
    const struct sample *local = &health.routing.local;
    struct storage_finding finding = storage_tick(health.agent->loop, health.agent->config.data_dir,
                                                  local->is_standby ? local->received_lsn : local->lsn);
    struct sampler *sampler = &health.sampler;
    health.routing.lacks_data = finding.lacks_data;
    const char *fault =
        finding.kind != NULL ? TEXT("/%s/%u/%u", finding.kind, finding.oid, finding.number) : "";
    (void)text_format(sampler->name, sizeof sampler->name, AGENT_SESSION_NAME "%s%s%s", fault,
                      finding.wal_load, finding.data_load);
    return finding.kind != NULL || strcmp(sampler->name, sampler->session_name) != 0;
}

void health_tick(bool is_guarded)
{
    routing_tick(&health.routing, clock_now_ms());
    health.routing.loses_packets = peers_lose_packets();
    if (serves_checks()) {
        health_server_open(health.agent, on_request);
    }
    health.is_watching = serves_checks() || *health.agent->config.pooler_routes != '\0' || is_guarded;
    if (look_at_storage() || health.is_watching || peers_are_listening()) {
        health.is_report_due = true;
        sampler_ask(&health.sampler);
    }
}

void health_read_memory(const struct agent_config *config, struct cluster_memory *ret_memory)
{
    json_t *saved = json_load_file(TEXT("%s/" CLUSTER_MEMORY_FILE, config->state_dir), 0, NULL);
    fields_read(&cluster_memory_schema, saved, ret_memory);
    json_decref(saved);
}

void health_open(struct agent *agent, const struct decision *(*decide_now)(void))
{
    struct cluster_memory memory;
    health.decide_now = decide_now;
    health.agent = agent;
    health.routing.config = &agent->config;
    health.sampler = (struct sampler){.loop = agent->loop,
                                      .config = &agent->config,
                                      .sample = &health.routing.local,
                                      .on_sample = on_sample,
                                      .name = AGENT_SESSION_NAME,
                                      .session_name = AGENT_SESSION_NAME};
    json_t *saved = json_load_file(TEXT("%s/" CLUSTER_MEMORY_FILE, agent->config.state_dir), 0, NULL);
    fields_read(&cluster_memory_schema, saved, &memory);
    routing_load(&health.routing, &memory);
    health.saved = saved; /* The next save() drops what no longer holds. */
    health.routing.ticked_ms = health.routing.awake_ms = clock_now_ms();
}
