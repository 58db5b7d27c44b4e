/* Schedules the attempts. The leader tests, since the others pass `status` on to it. A controller without a leader
 * answers for itself, so it tests too. Verdicts hold for one primary in one epoch, and are dropped with it.
 *
 * While the cluster is at rest, a pooler from `init` is asked over a standing session, and logins are rare. Any other may
 * pool by session, and would have to spare a server connection for that. */
#include "controller/reconcilers/path/reconciler.h"

#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/pg_session.h"
#include "cluster/probe_role.h"
#include "controller/act/action/engine.h"
#include "controller/core/status.h"
#include "controller/reconcilers/path/attempt.h"
#include "controller/reconcilers/path/status.h"

enum {
    EVERY_MS = 5000,       /* PgBouncer logs two lines for each login. */
    PER_FRONTEND_MS = 200, /* A group with more than 25 frontends tests each less often. */
    DIRECT_FACTOR = 3,     /* Less often by this, because each direct login starts a backend. */
    REST_MS = 60000,       /* Between two logins while the cluster is at rest. */
    CONFIRM_EVERY_MS = 1000,
    PER_TICK_MAX = 4,
    PATIENCE_MS = 2000,
    /* While the primary is in doubt or hooks are being retried, a failure is likely to end by itself. */
    LONG_PATIENCE_MS = 5000,
    /* After a promotion. The hooks wait for logins that are under way, and PgBouncer backs off after a failed one. */
    HOOKS_FIRST_MS = 1500,
    ROLE_RETRY_MS = 60000, /* Each refusal of the probe role stands in the primary's log. */
};

struct route {
    struct watch *watch;
    bool is_direct; /* The primary's own port, which has no @spec. */
    struct frontend_spec spec;
    struct path_verdict *verdict;
    struct attempt *attempt;     /* NULL: none is under way. */
    struct pg_session *standing; /* NULL: there is none, or @attempt has it. */
    uint64_t repeated_ms;        /* When that was last asked. */
    struct measurement logins;   /* It has a result only while the verdict is confirmed. */
    uint64_t began_ms;           /* Of the newest, by uv_now(). */
    bool is_role_refused, tries_role;
    bool skips_role; /* In the next login only. */
    uint64_t role_due_ms;
};

/* Of all clusters together. */
struct paths {
    unsigned n_frontends;
    uint64_t started_ms; /* The last tick in which attempts were started. */
};

struct watch {
    const struct reconciler_host *host;
    struct paths *paths;
    uv_loop_t *loop;
    const char *cluster;
    bool is_active; /* The cluster is being tested. Otherwise the rest says nothing. */
    uint32_t epoch;
    uint64_t since_ms; /* Of that epoch's primary. */
    bool leads, is_recovering, is_at_rest;
    uint64_t patience_ms;
    unsigned n_frontends, n_routes; /* The direct route comes after the frontends. */
    struct route routes[FRONTENDS_MAX + 1];
    struct path_verdict verdicts[FRONTENDS_MAX + 1];
};

/* --- Attempts */

/* A failure that is not confirmed yet leaves the route unknown, unless clients would only go on to another host. */
static void end_login(struct route *route)
{
    const bool is_settled = verdict_is_settled(route->verdict);
    measurement_end(&route->logins, is_settled);
    if (!is_settled && route->verdict->outcome.state == PATH_WORKING &&
        (route->is_direct || route->verdict->last != PATH_CLOSED)) {
        measurement_drop(&route->logins);
    }
}

static void on_direct_outcome(void *data, const struct path_outcome *outcome)
{
    struct route *route = data;
    const struct watch *watch = route->watch;
    enum path_state before = route->verdict->outcome.state;
    route->attempt = NULL;
    if (outcome->state == PATH_UNTESTABLE) { /* It raises no alarm, so it needs no confirmation. */
        *route->verdict = (struct path_verdict){.outcome = *outcome, .last = outcome->state};
        end_login(route);
        return;
    }
    verdict_take(route->verdict, outcome, route->began_ms, uv_now(watch->loop), watch->patience_ms);
    end_login(route);
    enum path_state state = route->verdict->outcome.state;
    if (!watch->leads || state == before) {
        return;
    }
    if (state != PATH_WORKING) {
        log_warning("direct_route.failed",
                    "cluster=%s state=%s reason_code=direct_route_failed msg=\"the direct route %s: %s\"",
                    watch->cluster, path_state_names[state], path_describe(state), outcome->detail);
    } else if (before != PATH_PENDING && before != PATH_UNTESTABLE) {
        log_info("direct_route.restored", "cluster=%s msg=\"the direct route works again\"", watch->cluster);
    }
}

/* The hook on the pooler's host may have to correct its route. */
static void end_rest_everywhere(const struct watch *watch)
{
    const struct reconciler_host *host = watch->host;
    host->end_rest(host->data, watch->cluster);
    host->tell_controllers(host->data, watch->cluster, json_pack("{s:s}", "path", "failing"));
}

static void hear(void *self, const struct core *core, const char *controller, const json_t *message)
{
    const struct reconciler_host *host = ((const struct watch *)self)->host;
    (void)controller;
    if (json_object_get(message, "path") != NULL) {
        host->end_rest(host->data, core->cluster);
    }
}

static void on_repeated(void *data, const struct path_outcome *outcome)
{
    struct route *route = data;
    route->attempt = NULL;
    route->logins.is_wanted |= outcome == NULL;
}

static void on_outcome(void *data, const struct path_outcome *outcome)
{
    struct route *route = data;
    const struct watch *watch = route->watch;
    uint64_t now = uv_now(watch->loop);
    route->attempt = NULL;
    if (outcome == NULL) {
        route->is_role_refused = true;
        route->role_due_ms = clock_now_ms() + ROLE_RETRY_MS;
        measurement_end(&route->logins, false);
        route->logins.is_wanted = route->skips_role = true;
        return;
    }
    if (outcome->state != PATH_WORKING) {
        end_rest_everywhere(watch);
    }
    route->is_role_refused &= !route->tries_role;
    enum path_state before = route->verdict->outcome.state;
    verdict_take(route->verdict, outcome, route->began_ms, now, watch->patience_ms);
    end_login(route);
    enum path_state state = route->verdict->outcome.state;
    if (!watch->leads || state == before) {
        return;
    }
    if (state != PATH_WORKING) {
        log_warning("path.failed", "cluster=%s frontend=%s state=%s reason_code=%s msg=\"pooler %s %s: %s\"",
                    watch->cluster, route->spec.name, path_state_names[state], path_reason_code(state),
                    route->spec.name, path_describe(state), outcome->detail);
    } else if (before != PATH_PENDING) {
        log_info("path.restored", "cluster=%s frontend=%s msg=\"pooler %s leads to the primary again\"",
                 watch->cluster, route->spec.name, route->spec.name);
    }
}

static void close_standing(struct route *route)
{
    if (route->standing != NULL) {
        pg_session_close(route->standing);
        route->standing = NULL;
    }
}

static void hang_up(struct route *route)
{
    close_standing(route);
    if (route->attempt != NULL) {
        attempt_cancel(route->attempt);
    }
    route->attempt = NULL;
    measurement_end(&route->logins, false);
    route->logins.is_wanted = true;
}

static bool is_pooled_route_failing(const struct watch *watch)
{
    bool is = false;
    for (unsigned i = 0; i < watch->n_frontends; i++) {
        is |= path_traps_clients(watch->verdicts[i].last);
    }
    return is;
}

static bool is_due(const struct paths *paths, struct route *route)
{
    uint64_t every_ms = (uint64_t)paths->n_frontends * PER_FRONTEND_MS;
    every_ms = every_ms < EVERY_MS ? EVERY_MS : every_ms;
    if (!verdict_is_settled(route->verdict)) {
        every_ms = CONFIRM_EVERY_MS;
    } else if (route->is_direct && route->verdict->outcome.state == PATH_UNTESTABLE) {
        every_ms = ROLE_RETRY_MS;
    } else if (route->verdict->outcome.state != PATH_WORKING) {
        every_ms /= 2; /* So that a fix is noticed soon. */
    } else if (route->standing != NULL || (route->is_direct && route->watch->is_at_rest)) {
        every_ms = every_ms < REST_MS ? REST_MS : every_ms;
    } else if (route->is_direct && !is_pooled_route_failing(route->watch)) {
        every_ms *= DIRECT_FACTOR;
    }
    return measurement_is_due(&route->logins, every_ms) && route->attempt == NULL;
}

static void attend_standing(struct route *route, const struct record *record)
{
    const struct watch *watch = route->watch;
    const uint64_t now = uv_now(watch->loop);
    if (!watch->is_at_rest || is_due(watch->paths, route)) {
        close_standing(route);
    } else if (route->standing != NULL && now - route->repeated_ms >= EVERY_MS) {
        route->repeated_ms = now;
        route->attempt =
            attempt_repeat(&watch->host->executor->options, record, &route->standing, on_repeated, route);
        route->logins.is_wanted |= route->attempt == NULL;
    }
}

/* A few of one cluster in each tick: a TLS login takes milliseconds of the loop, which also sends Raft's heartbeats. */
static void start_attempts(struct watch *watch, const struct record *record)
{
    struct paths *paths = watch->paths;
    uint64_t now = uv_now(watch->loop);
    const bool waits =
        paths->started_ms == now || (watch->is_recovering && now - watch->since_ms < HOOKS_FIRST_MS);
    unsigned n_started = waits ? PER_TICK_MAX : 0;
    for (struct route *route = watch->routes; route < watch->routes + watch->n_routes; route++) {
        struct path_outcome failure;
        if (!is_due(paths, route) || ++n_started > PER_TICK_MAX) {
            continue;
        }
        route->began_ms = route->repeated_ms = paths->started_ms = now;
        route->tries_role = !route->skips_role && clock_now_ms() >= route->role_due_ms;
        route->skips_role = false;
        close_standing(route);
        measurement_begin(&route->logins);
        const struct executor_options *options = &watch->host->executor->options;
        attempt_cb cb = route->is_direct ? on_direct_outcome : on_outcome;
        route->attempt = route->is_direct ? attempt_start_direct(options, record, cb, route, &failure)
                                          : attempt_start(options, record, &route->spec, route->tries_role,
                                                          cb, route, &failure);
        if (route->attempt == NULL) {
            cb(route, &failure);
        } else if (watch->is_at_rest && !route->is_direct &&
                   strcmp(route->verdict->outcome.user, PROBE_ROLE) == 0) {
            attempt_keep_session(route->attempt, &route->standing);
        }
    }
}

/* --- Which clusters are tested */

static void forget(void *self)
{
    struct watch *watch = self;
    if (!watch->is_active) {
        return;
    }
    watch->is_active = false;
    watch->paths->n_frontends -= watch->n_frontends;
    for (unsigned i = 0; i < watch->n_routes; i++) {
        hang_up(&watch->routes[i]);
    }
}

/* Only a cluster from `init` has the probe role. */
static bool tests_direct_route(const struct settings *settings)
{
    return strcmp(settings->replication_user, INIT_REPLICATION_ROLE) == 0;
}

static unsigned count_routes(const struct settings *settings)
{
    return settings->n_frontends + tests_direct_route(settings);
}

static bool is_in_charge(const struct watch *watch, const struct core *core)
{
    return core->record.adopted && count_routes(&core->record.settings) > 0 &&
           (core->leads || !watch->host->has_leader(watch->host->data));
}

/* Is there a primary that the frontends should lead to, and that an attempt would recognize? */
static bool has_primary(const struct watch *watch, const struct core *core, struct node_status *ret_status)
{
    const struct record *record = &core->record;
    struct stamp stamp;
    if (record_is_unsettled(record) || record->primary >= NODES_MAX) {
        return false;
    }
    core_node_status(core, record->primary, ret_status);
    return ret_status->verdict != VERDICT_DOWN && ret_status->verdict != VERDICT_HUNG &&
           ret_status->latest != NULL && stamp_parse(ret_status->latest->observation.stamp, &stamp) &&
           strcmp(stamp.group, watch->host->executor->options.group) == 0;
}

static bool is_current(const struct watch *watch, const struct record *record)
{
    bool is = watch->is_active && watch->epoch == record->epoch &&
              watch->n_frontends == record->settings.n_frontends &&
              watch->n_routes == count_routes(&record->settings) && !record_is_unsettled(record);
    for (unsigned i = 0; is && i < watch->n_frontends; i++) {
        const struct frontend_spec *known = &watch->routes[i].spec, *now = &record->settings.frontends[i];
        is = strcmp(known->name, now->name) == 0 && strcmp(known->dsn, now->dsn) == 0;
    }
    return is;
}

static void activate(struct watch *watch, const struct core *core)
{
    *watch = (struct watch){.host = watch->host,
                            .paths = watch->paths,
                            .loop = watch->loop,
                            .cluster = watch->cluster,
                            .is_active = true};
    watch->epoch = core->record.epoch;
    watch->since_ms = uv_now(watch->loop);
    watch->n_frontends = core->record.settings.n_frontends;
    watch->n_routes = count_routes(&core->record.settings);
    watch->routes[watch->n_frontends] =
        (struct route){.watch = watch, .is_direct = true, .verdict = &watch->verdicts[watch->n_frontends]};
    for (unsigned i = 0; i < watch->n_frontends; i++) {
        watch->routes[i] = (struct route){
            .watch = watch, .spec = core->record.settings.frontends[i], .verdict = &watch->verdicts[i]};
    }
    watch->paths->n_frontends += watch->n_frontends;
}

/* Failures from before a redirection ended, or from while this controller was cut off, are no evidence now. */
static void follow_cluster(struct watch *watch, const struct core *core, const struct node_status *primary)
{
    bool is_recovering = record_is_recovering(&core->record), is_elected = core->leads && !watch->leads;
    for (unsigned i = 0; i < watch->n_routes && (is_elected || (watch->is_recovering && !is_recovering));
         i++) {
        hang_up(&watch->routes[i]);
        verdict_forgive(&watch->verdicts[i]);
        if (is_elected && watch->verdicts[i].outcome.state != PATH_WORKING) {
            watch->verdicts[i] = (struct path_verdict){0};
            measurement_drop(&watch->routes[i].logins);
        }
    }
    watch->is_at_rest = !is_recovering && core->waiting.id == 0 && core->stopping == 0 &&
                        watch->host->quiet_ms(watch->host->data, watch->cluster) > EVERY_MS;
    watch->leads = core->leads;
    watch->is_recovering = is_recovering;
    watch->patience_ms = is_recovering || primary->verdict != VERDICT_UP ? LONG_PATIENCE_MS : PATIENCE_MS;
}

static void tick(void *self, const struct core *core)
{
    struct watch *watch = self;
    struct node_status primary;
    if (!is_in_charge(watch, core) || !has_primary(watch, core, &primary)) {
        forget(watch);
        return;
    }
    if (!is_current(watch, &core->record)) {
        forget(watch);
        activate(watch, core);
    }
    follow_cluster(watch, core, &primary);
    for (unsigned i = 0; i < watch->n_frontends; i++) {
        attend_standing(&watch->routes[i], &core->record);
    }
    start_attempts(watch, &core->record);
}

/* --- The rest of the interface */

static struct source name_source(const struct core *core, const struct route *route)
{
    if (route->is_direct) {
        return (struct source){.name = "direct_route", .verdict = "writes"};
    }
    /* `init` and `join` name a pooler after its host's node. */
    const uint32_t node = record_find(&core->record, route->spec.name);
    const bool is_off = node != NO_NODE && core_host_is_silent(core, node);
    /* Clients pass over a closed pooler, so the others decide whether they can write. */
    return (struct source){.name = "pooler",
                           .subject = route->spec.name,
                           .verdict = is_off || route->verdict->last == PATH_CLOSED ? NULL : "writes",
                           .is_explained = is_off};
}

static void report(void *self, const struct core *core, struct reconciler_report *ret_report)
{
    struct path_verdict verdicts[FRONTENDS_MAX + 1] = {0};
    struct watch *watch = self;
    if (!is_in_charge(watch, core)) {
        return;
    }
    /* The record may have changed since the last tick. */
    bool is_known = is_current(watch, &core->record) && watch->leads == core->leads;
    bool is_role_refused = false;
    for (unsigned i = 0; is_known && i < watch->n_routes; i++) {
        struct route *route = &watch->routes[i];
        struct source source = name_source(core, route);
        source.what = route->is_direct ? "the test of the direct route"
                                       : PHRASE("the test of pooler %s", route->spec.name);
        (void)report_measurement(ret_report, source, &route->logins);
        verdicts[i] = measurement_has_expired(&route->logins) ? verdicts[i] : watch->verdicts[i];
        is_role_refused |= route->is_role_refused;
        if (ret_report->since_ms + ROLE_RETRY_MS >
            route->role_due_ms) { /* The refusal is older than the caller wants. */
            route->role_due_ms = 0;
        }
    }
    const struct settings *settings = &core->record.settings;
    if (settings->n_frontends > 0) {
        path_report(core, verdicts, is_role_refused, ret_report);
    }
    if (tests_direct_route(settings)) {
        path_report_direct(core, &verdicts[settings->n_frontends].outcome, ret_report);
    }
}

static void open_paths(void *self, const struct reconciler_scope *scope)
{
    *(struct watch *)self = (struct watch){
        .host = scope->host, .paths = scope->shared, .loop = scope->host->loop, .cluster = scope->cluster};
}

const struct reconciler path_reconciler = {.state_size = sizeof(struct watch),
                                           .shared_size = sizeof(struct paths),
                                           .open = open_paths,
                                           .tick = tick,
                                           .hear = hear,
                                           .report = report,
                                           .forget = forget,
                                           .close = forget};
