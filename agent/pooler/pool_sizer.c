#include "agent/pooler/pool_sizer.h"

#include <stdlib.h>
#include <string.h>

#include "agent/health/health.h"
#include "agent/local_pooler.h"
#include "agent/pooler/console.h"
#include "agent/pooler/undo.h"
#include "agent/pooler/pool_lists.h"
#include "agent/pooler/pool_sizes.h"
#include "base/clock.h"
#include "base/json_stream.h"
#include "base/memory.h"
#include "base/pg_blocking.h"

enum {
    QUIET_MS = 500, /* Between looks, while the server has room and this host has few clients. */
    BUSY_MS = 100,
    DRAIN_EVERY_MS = 2000,
    RECONNECT_MS = 15000, /* For the direct clients to find a new primary. */
    CROWDED_IDLE_S = 2,   /* DROP DATABASE, a rename and a copy wait 5 s for other sessions to end. */
    SAMPLES = 3,     /* The server and the pools are counted at different moments, so the lowest counts. */
    CHANGE_MIN = 3,  /* A change of so many connections is told at once. */
    USES_MAX = 4000, /* Within a report's size. Further pools count as other sessions. */
    COMMANDS_MAX = 8,
    UNDO_AFTER_MS = 10000, /* A lowered setting is restored this long after the agent has last wanted it. */
};

#define OVERFULL_IDLE_S 0.05

static struct {
    const struct agent *agent;
    unsigned session; /* Of the console, at the last look. */
    uv_timer_t timer;
    /* From the last round. */
    json_t *entries;
    struct pool_settings settings;
    bool sets_size, sets_idle_timeout, sets_minimum, needs_database;
    long reached_limit;
    long n_others[SAMPLES];
    unsigned n_samples, n_servers;
    long n_expected;      /* The other sessions of the last primary, */
    uint64_t expected_ms; /* for which room is kept until then. */

    json_t *hosts; /* By node: {"heard": MS, "pools": [[clients, waiting, held, is_on_primary]]} */
    long told, n_files;
    double size, idle_s, minimum;
    uint64_t pause_ms, drained_ms, undo_ms[UNDO_NR];
    char commands[COMMANDS_MAX][96];
    unsigned n_commands, n_sent;
} sizer;

/* --- The pools of all hosts */

void pool_sizer_hear_peer(const char *name, json_t *pools)
{
    sizer.hosts = sizer.hosts != NULL ? sizer.hosts : json_object();
    (void)json_object_set_new(sizer.hosts, name,
                              json_pack("{s:I, s:O*}", "heard", (json_int_t)clock_now_ms(), "pools", pools));
}

static long count_at(const json_t *list, size_t i)
{
    const json_int_t count = json_integer_value(json_array_get(list, i));
    return count > 0 && count < INT_MAX ? (long)count : 0;
}

/* The caller frees them. The pools of a silent agent show as other sessions. */
static struct pool_use *gather(size_t *ret_n)
{
    json_t *all = json_array(), *own = json_object_get(sizer.hosts, sizer.agent->config.node), *item;
    const char *name;
    (void)json_array_extend(all, json_object_get(own, "pools"));
    const size_t n_own = json_array_size(all);
    json_object_foreach(sizer.hosts, name, item)
    {
        if (item != own && routing_is_fresh(json_count_at(item, "heard"), clock_now_ms())) {
            (void)json_array_extend(all, json_object_get(item, "pools"));
        }
    }
    struct pool_use *uses = allocate((json_array_size(all) + 1) * sizeof *uses);
    for (*ret_n = 0; (item = json_array_get(all, *ret_n)) != NULL; ++*ret_n) {
        uses[*ret_n] = (struct pool_use){count_at(item, 0), count_at(item, 1), count_at(item, 2),
                                         count_at(item, 3) != 0, *ret_n >= n_own};
    }
    json_decref(all);
    return uses;
}

static long estimate_others(void)
{
    long n_others = LONG_MAX;
    for (size_t i = 0; i < SAMPLES; i++) {
        n_others = sizer.n_others[i] < n_others ? sizer.n_others[i] : n_others;
    }
    return clock_now_ms() < sizer.expected_ms && n_others < sizer.n_expected ? sizer.n_expected : n_others;
}

static void count_others(const struct primary_view *primary)
{
    long n_sessions = primary->n_sessions;
    if (primary->n_servers != sizer.n_servers) {
        sizer.n_servers = primary->n_servers;
        sizer.n_expected = estimate_others();
        sizer.expected_ms = clock_now_ms() + RECONNECT_MS;
    }
    size_t n;
    struct pool_use *uses = gather(&n);
    for (size_t i = 0; i < n; i++) {
        n_sessions -= uses[i].is_on_primary ? uses[i].held : 0;
    }
    free(uses);
    sizer.n_others[sizer.n_samples++ % SAMPLES] = n_sessions;
}

static struct pool_plan make_plan(void)
{
    size_t n;
    struct pool_use *uses = gather(&n);
    const struct pool_plan plan = pool_sizes_plan(uses, n, &sizer.settings, estimate_others());
    free(uses);
    return plan;
}

/* --- This host's */

/* All zeroes for a pool whose size is the operator's. */
static struct pool_use read_use(const PGresult *pools, int row)
{
    const char *name = pg_cell(pools, row, "database");
    const json_t *entry = json_object_get(sizer.entries, name);
    if (!sizer.sets_size || strcmp(name, "pgbouncer") == 0 ||
        json_is_true(json_object_get(entry, "has_size"))) {
        return (struct pool_use){0};
    }
    return (struct pool_use){
        .clients = console_number(pools, row, "cl_active") + console_number(pools, row, "cl_waiting"),
        .waiting = console_number(pools, row, "cl_waiting"),
        .held = console_number(pools, row, "sv_active") + console_number(pools, row, "sv_idle") +
                console_number(pools, row, "sv_used") + console_number(pools, row, "sv_tested"),
        .is_on_primary = !json_is_false(json_object_get(entry, "is_on_primary"))};
}

/* Returns the number of clients. */
static long take_stock(const PGresult *pools)
{
    json_t *list = json_array();
    long n_clients = 0, weight = 0;
    for (int row = 0; row < PQntuples(pools) && json_array_size(list) < USES_MAX; row++) {
        const struct pool_use use = read_use(pools, row);
        if (use.clients + use.held > 0) {
            (void)json_array_append_new(list, json_pack("[i, i, i, i]", (int)use.clients, (int)use.waiting,
                                                        (int)use.held, use.is_on_primary));
        }
        n_clients += use.clients;
        weight += 2 * use.held + use.waiting;
    }
    pool_sizer_hear_peer(sizer.agent->config.node, list);
    health_share_pools(list);
    json_decref(list);
    if (labs(weight - sizer.told) >= CHANGE_MIN) {
        sizer.told = weight;
        health_tell_peers();
    }
    return n_clients;
}

/* --- Commands */

static void add_command(const char *command)
{
    if (sizer.n_commands < COMMANDS_MAX) {
        (void)text_format(sizer.commands[sizer.n_commands++], sizeof sizer.commands[0], "%s", command);
    }
}

static void set(const char *name, double *last, double value, double in_file)
{
    if (value != *last || value != in_file) {
        add_command(PHRASE("SET %s = '%.9g'", name, value));
    }
    *last = value;
}

/* RECONNECT aborts a login to the server, and PgBouncer then disconnects the clients of that pool. */
static bool may_log_in(const PGresult *pools, const char *name, long size)
{
    bool may = false;
    for (int row = 0; row < PQntuples(pools); row++) {
        const struct pool_use use = read_use(pools, row);
        may |= strcmp(pg_cell(pools, row, "database"), name) == 0 &&
               (console_number(pools, row, "sv_login") > 0 || (use.waiting > 0 && use.held < size));
    }
    return may;
}

/* The largest pool only. Each of its connections closes when its transaction ends. */
static void drain(const PGresult *pools, long share)
{
    long above = share;
    const char *name = NULL;
    for (int row = 0; row < PQntuples(pools); row++) {
        const struct pool_use use = read_use(pools, row);
        if (use.held > above && console_number(pools, row, "sv_active") > share &&
            role_is_listable(pg_cell(pools, row, "database")) &&
            strchr(pg_cell(pools, row, "database"), '"') == NULL) {
            above = use.held;
            name = pg_cell(pools, row, "database");
        }
    }
    if (name != NULL && !may_log_in(pools, name, (long)sizer.size) &&
        !pool_files_are_hooks(&sizer.agent->config)) {
        add_command(PHRASE("RECONNECT \"%s\"", name));
        sizer.drained_ms = clock_now_ms();
    }
}

/* Before set(). A value below the file's has an undo record until a later look finds it restored. */
static void note_undo(enum undo_kind kind, const char *name, double last, double value, double in_file)
{
    const uint64_t now = clock_now_ms();
    uint64_t *undo_ms = &sizer.undo_ms[kind];
    if (value < in_file && (*undo_ms == 0 || now - *undo_ms >= UNDO_AFTER_MS / 2)) {
        (void)undo_write(kind, json_pack("[s]", PHRASE("SET %s = '%.9g'", name, in_file)), UNDO_AFTER_MS);
        *undo_ms = now;
    } else if (value >= in_file && last >= in_file && *undo_ms != 0) {
        undo_cancel(kind);
        *undo_ms = 0;
    }
}

/* The setting is the operator's now. */
static void cancel_undo(enum undo_kind kind)
{
    note_undo(kind, "", 0, 0, 0);
}

/* A pool that a CONNECTION LIMIT has stopped remembers its failed login, and disconnects its clients once it has no
 * connection left. So it keeps one, if the limit has room for one from each host. */
static void set_idle_limits(const struct pool_plan *plan)
{
    const bool is_wanted = plan->is_crowded || sizer.needs_database || sizer.reached_limit != 0;
    const bool keeps_one = !plan->has_too_many_pools && !sizer.needs_database &&
                           sizer.reached_limit > (long)json_object_size(sizer.hosts);
    if (sizer.sets_minimum && keeps_one) {
        set("min_pool_size", &sizer.minimum, 1, 0);
    }
    const double idle_s = plan->is_overfull ? OVERFULL_IDLE_S : is_wanted ? CROWDED_IDLE_S : POOL_IDLE_S;
    note_undo(UNDO_IDLE_TIMEOUT, "server_idle_timeout", sizer.idle_s, idle_s, POOL_IDLE_S);
    set("server_idle_timeout", &sizer.idle_s, idle_s, POOL_IDLE_S);
    if (sizer.sets_minimum && !keeps_one) {
        set("min_pool_size", &sizer.minimum, 0, 0);
    }
}

static void look(uv_timer_t *timer);

static void send_next(const PGresult *result, const struct error *err)
{
    (void)result;
    if (err == NULL && sizer.n_sent < sizer.n_commands) {
        console_ask(sizer.commands[sizer.n_sent++], send_next);
    } else {
        (void)uv_timer_start(&sizer.timer, look, sizer.pause_ms, 0);
    }
}

static void on_pools(const PGresult *pools, const struct error *err)
{
    const long n_clients = take_stock(pools);
    const struct pool_plan plan = make_plan();
    const bool is_busy = plan.is_crowded || n_clients >= pool_first_size(&sizer.settings);
    sizer.pause_ms = (is_busy ? BUSY_MS : QUIET_MS) + (uint64_t)PQntuples(pools) / 4;
    sizer.n_commands = sizer.n_sent = 0;
    if (sizer.sets_size) {
        /* The hook needs a moment without a login, and has no time to wait for a large pool to fill. */
        const long first = pool_first_size(&sizer.settings);
        const long size = plan.size > first && pool_files_are_hooks(&sizer.agent->config) ? first : plan.size;
        note_undo(UNDO_POOL_SIZE, "default_pool_size", sizer.size, (double)size, (double)first);
        set("default_pool_size", &sizer.size, (double)size, (double)first);
    } else {
        cancel_undo(UNDO_POOL_SIZE);
    }
    if (plan.drains_above != 0 && clock_now_ms() - sizer.drained_ms >= DRAIN_EVERY_MS) {
        drain(pools, plan.drains_above);
    }
    if (sizer.sets_idle_timeout) {
        set_idle_limits(&plan);
    } else {
        cancel_undo(UNDO_IDLE_TIMEOUT);
    }
    send_next(NULL, err);
}

static void raise_file_limit(void)
{
    if (sizer.n_files != pool_files_needed(&sizer.settings)) {
        sizer.n_files = pool_files_needed(&sizer.settings);
        (void)pooler_raise_file_limit(&sizer.agent->config, sizer.n_files);
    }
}

static void look(uv_timer_t *timer)
{
    (void)timer;
    if (*sizer.agent->config.pooler_users == '\0') {
        sizer.sets_size = sizer.sets_idle_timeout = false;
    }
    if (console_session() == 0 || console_session() != sizer.session) { /* It may be another process. */
        sizer.session = console_session();
        sizer.n_files = 0;
        sizer.size = sizer.idle_s = sizer.minimum = -1;
    } else {
        raise_file_limit();
    }
    console_ask("SHOW POOLS", on_pools);
}

void pool_sizer_follow(const struct agent *agent, const struct pool_update *update)
{
    if (update->entries == NULL || (sizer.agent == NULL && !update->keeps_limits)) {
        return;
    }
    if (sizer.agent == NULL) {
        sizer.agent = agent;
        (void)uv_timer_init(agent->loop, &sizer.timer);
        (void)uv_timer_start(&sizer.timer, look, 0, 0);
    }
    json_decref(sizer.entries);
    sizer.entries = json_incref(update->entries);
    sizer.settings = update->primary->settings;
    sizer.sets_size = update->keeps_limits && !update->has_own_size;
    sizer.sets_idle_timeout = update->keeps_limits && !update->has_own_idle_timeout;
    sizer.sets_minimum = !update->has_own_minimum;
    sizer.needs_database = update->primary->needs_database;
    sizer.reached_limit = update->primary->reached_limit;
    if (update->primary->is_fresh) {
        count_others(update->primary);
    }
    raise_file_limit();
}
