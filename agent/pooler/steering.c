#define _GNU_SOURCE /* struct ucred */
#include "agent/pooler/steering.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/files.h"
#include "agent/pooler/console.h"
#include "agent/pooler/undo.h"
#include "agent/pooler/pauses.h"
#include "agent/pooler/pool_files.h"
#include "agent/pooler/routes.h"
#include "base/clock.h"
#include "base/json_stream.h"
#include "base/memory.h"
#include "base/pg_blocking.h"
#include "cluster/passwords.h"
#include "cluster/pooler_protocol.h"

enum {
    HOLD_S = 30,
    PROMOTION_MS =
        15000, /* One that has begun is not rolled back, and may end this long after the deadline. */
    RELOAD_PATIENCE_MS = 500,
    TESTED_MS = 10000, /* The test of `prepare` counts for this long. */
    SCRIPT_MS = 1000,
    COPY_MS = 5000, /* Longer than a reload may take. */
    BIND_EVERY_MS = 1000,
    LOSS_MS = 5000, /* By then another controller may be running, with a hook that never asks the agent. */
};

enum event { CHECK, PREPARE, HOLD, PAUSE, SWITCH, RESUME, REPLICAS, EVENTS_NR };
static const char *const event_names[] = {"check",  "prepare", "hold",    "pause",
                                          "switch", "resume",  "replicas"};

struct request {
    struct request *next; /* In the order of arrival. */
    uv_pipe_t pipe;
    int fd;
    pid_t controller;
    struct json_reader reader;
    json_t *variables; /* NULL: they have yet to come. */
    enum event event;
    uint64_t begun_ms, deadline_ms;
    bool is_queued, is_gone;
};

static struct {
    const struct agent *agent;
    uv_pipe_t port;
    bool has_port;
    char routes[PATH_SIZE_MAX]; /* That the port is named after. */
    uint64_t bind_ms, tested_ms;
    pid_t controller;       /* Of the last request; 0: unknown, or it has ended. */
    uint64_t lost_until_ms; /* Its end counts until then. */
    struct request *requests, *current;
    /* Of the current request. */
    uv_work_t work;
    struct route_update update; /* The thread's, while it runs. */
    json_t *names;              /* The databases that it has yet to resume, or NULL. */
    json_t *commands;
    size_t n_sent;
    unsigned n_resumes;
    bool has_reloaded, is_pausing, leaves_connections;
} steering;

/* --- Requests */

static const char *variable(const struct request *request, const char *name)
{
    return json_text_at(request->variables, name);
}

static bool is_set(const struct request *request, const char *name)
{
    return *variable(request, name) != '\0';
}

static uint32_t number(const struct request *request, const char *name)
{
    return (uint32_t)strtoul(variable(request, name), NULL, 10);
}

static void tell(const struct request *request, json_t *message)
{
    char line[PHRASE_SIZE * 2];
    const size_t length = json_dumpb(message, line, sizeof line - 1, JSON_COMPACT);
    if (length < sizeof line) {
        line[length] = '\n';
        (void)send(request->fd, line, length + 1, MSG_DONTWAIT | MSG_NOSIGNAL);
    }
    json_decref(message);
}

static void on_closed(uv_handle_t *handle)
{
    struct request *request = handle->data;
    json_reader_release(&request->reader);
    json_decref(request->variables);
    free(request);
}

static void begin_next(void);

static void finish(struct request *request, json_t *answer)
{
    struct request **link = &steering.requests;
    while (*link != request) {
        link = &(*link)->next;
    }
    *link = request->next;
    tell(request, answer);
    uv_close((uv_handle_t *)&request->pipe, on_closed);
    if (request == steering.current) {
        if (steering.names != NULL) { /* The script takes over, and the keeper makes sure. */
            json_decref(pauses_end(steering.update.plan.writers, SCRIPT_MS));
            json_decref(steering.names);
        }
        steering.names = NULL;
        steering.current = NULL;
        steering.is_pausing = false;
        begin_next();
    }
}

static void answer(struct request *request, int code, const char *output)
{
    log_debug("pooler.steered", "event=%s code=%d", event_names[request->event], code);
    finish(request, json_pack("{s:i, s:s}", "code", code, "output", output));
}

static void decline(struct request *request, const char *why)
{
    log_debug("pooler.declined", "event=%s message=\"%s\"", variable(request, "PGREGENT_EVENT"), why);
    finish(request, json_pack("{s:s, s:o*}", "script", variable(request, "PGREGENT_EVENT"), "reason",
                              json_printable(why)));
}

static bool has_declined(const struct error *err)
{
    if (err != NULL) {
        decline(steering.current, err->message);
    }
    return err != NULL;
}

static void in_thread(uv_work_cb work, uv_after_work_cb after)
{
    (void)uv_queue_work(steering.agent->loop, &steering.work, work, after);
}

/* Whether PgBouncer has the write entries, and with @checks_readers the others too, with the wanted routes. */
static bool is_routed(const PGresult *databases, bool checks_readers)
{
    const struct route_plan *plan = &steering.update.plan;
    size_t n_right = 0;
    for (int row = 0; row < PQntuples(databases); row++) {
        const char *name = pg_cell(databases, row, "name");
        const char *route = TEXT("%s %s", pg_cell(databases, row, "host"), pg_cell(databases, row, "port"));
        n_right += json_object_get(plan->writers, name) != NULL
                       ? strcmp(route, plan->write_route) == 0
                       : json_object_get(plan->readers, name) != NULL &&
                             (!checks_readers || strcmp(route, plan->read_route) == 0);
    }
    return n_right == json_object_size(plan->writers) + json_object_size(plan->readers);
}

/* --- switch, resume, replicas. Clients do not wait for the disk: the files are synced last. */

static void sync_files(uv_work_t *work)
{
    (void)work;
    pool_files_sync_routes(&steering.update);
}

static void on_synced(uv_work_t *work, int status)
{
    (void)work;
    (void)status;
    if (steering.update.obstacle != NULL) {
        decline(steering.current, steering.update.obstacle);
    } else if (steering.leaves_connections || steering.update.is_draining) {
        finish(steering.current, json_pack("{s:s}", "script", "replicas"));
    } else {
        answer(steering.current, 0, "");
    }
}

/* A transaction on a server that has left its pool may never end. The script drains or closes it. */
static void on_servers(const PGresult *servers, const struct error *err)
{
    const struct route_plan *plan = &steering.update.plan;
    if (has_declined(err)) {
        return;
    }
    steering.leaves_connections = false;
    for (int row = 0; row < PQntuples(servers); row++) {
        const char *name = pg_cell(servers, row, "database");
        const char *route = json_object_get(plan->writers, name) != NULL   ? plan->write_route
                            : json_object_get(plan->readers, name) != NULL ? plan->read_route
                                                                           : NULL;
        steering.leaves_connections |=
            route != NULL && strcmp(pg_cell(servers, row, "state"), "active") == 0 &&
            console_number(servers, row, "close_needed") != 0 &&
            !route_includes(route,
                            PHRASE("%s %s", pg_cell(servers, row, "addr"), pg_cell(servers, row, "port")));
    }
    if (steering.names != NULL) {
        undo_cancel(UNDO_PAUSE);
        json_decref(steering.names);
        steering.names = NULL;
    }
    in_thread(sync_files, on_synced);
}

static void on_routes(const PGresult *databases, const struct error *err);

static void send_next(const PGresult *result, const struct error *err)
{
    (void)result;
    if (has_declined(err != NULL && err->code != ERR_REJECTED ? err : NULL)) {
        return;
    }
    if (steering.n_sent < json_array_size(steering.commands)) {
        console_ask(json_string_value(json_array_get(steering.commands, steering.n_sent++)), send_next);
    } else if (steering.names != NULL && ++steering.n_resumes < 2) { /* A PAUSE may have been under way. */
        console_ask("SHOW DATABASES", on_routes);
    } else {
        console_ask("SHOW SERVERS", on_servers);
    }
}

/* After a failed login PgBouncer waits for server_login_retry, even if the host has changed. */
static void resume(const PGresult *databases)
{
    json_t *paused = json_object();
    (void)json_array_clear(steering.commands);
    for (int row = 0; row < PQntuples(databases); row++) {
        if (console_number(databases, row, "paused") != 0) {
            (void)json_object_set_new_nocheck(paused, pg_cell(databases, row, "name"), json_true());
        }
    }
    if (steering.names != NULL && steering.n_resumes == 0 &&
        (steering.has_reloaded || json_object_size(paused) > 0)) {
        (void)json_array_append_new(steering.commands, json_string("SET server_login_retry = '0'"));
    }
    for (size_t i = json_array_size(steering.names); i > 0; i--) {
        const char *name = json_string_value(json_array_get(steering.names, i - 1));
        if (json_object_get(paused, name) != NULL) {
            (void)json_array_append_new(steering.commands, json_sprintf("RESUME \"%s\"", name));
        }
    }
    if (steering.n_resumes == 0) {
        (void)json_array_append_new(steering.commands, json_string(RETRY_SOON));
    }
    json_decref(paused);
    steering.n_sent = 0;
    send_next(NULL, NULL);
}

static void on_reloaded(const PGresult *result, const struct error *err)
{
    (void)result;
    if (!has_declined(err)) {
        console_ask("SHOW DATABASES", on_routes);
    }
}

static void ignore(const PGresult *result, const struct error *err)
{
    (void)result;
    (void)err;
}

/* A reload stops at the first error in pgbouncer.ini, and leaves all later settings at their defaults. */
static void reload_now(const PGresult *result, const struct error *err)
{
    const struct agent_config *config = &steering.update.config;
    const char *restore = TEXT("SET conffile = '%s'", config->pooler_settings);
    (void)result;
    if (has_declined(err)) {
        return;
    }
    const bool uses_copy =
        steering.update.needs_copy && undo_write(UNDO_SETTINGS_FILE, json_pack("[s]", restore), COPY_MS);
    if (uses_copy) {
        console_ask(TEXT("SET conffile = '%s'", SOUND_SETTINGS_PATH(config)), ignore);
    }
    console_ask("RELOAD", on_reloaded);
    if (uses_copy) {
        console_ask(restore, ignore);
    }
}

/* `resume` and `replicas` come while the pools of a new primary are filling. */
static void reload(void)
{
    steering.has_reloaded = true;
    if (steering.current->event == SWITCH) {
        reload_now(NULL, NULL);
    } else {
        console_await_no_login(steering.update.plan.writers, clock_now_ms() + RELOAD_PATIENCE_MS, reload_now);
    }
}

static void on_routes(const PGresult *databases, const struct error *err)
{
    if (has_declined(err)) {
        return;
    }
    if (is_routed(databases, true)) {
        resume(databases);
    } else if (!steering.has_reloaded) {
        reload();
    } else {
        decline(steering.current, "PgBouncer has not loaded the routes");
    }
}

static void route(const struct request *request)
{
    steering.names =
        steering.update.resumes ? pauses_end(steering.update.plan.writers, request->deadline_ms) : NULL;
    steering.has_reloaded = false;
    steering.n_resumes = 0;
    if (console_session() == 0) {
        decline(steering.current, "PgBouncer does not answer");
    } else if (steering.update.has_changed) {
        reload();
    } else {
        console_ask("SHOW DATABASES", on_routes);
    }
}

/* --- hold, pause, prepare, check */

static void on_pause_change(void)
{
    if (!steering.is_pausing) {
        return;
    }
    if (pauses_state() == PAUSE_COMPLETE) {
        answer(steering.current, 0, "");
    } else {
        decline(steering.current, "PgBouncer did not pause");
    }
}

/* A rollback would save no transaction of a primary that is stopped in any case. */
static void watch_pausing(struct request *request)
{
    const uint64_t waited_ms = clock_now_ms() - request->begun_ms;
    if (is_set(request, "PGREGENT_PRIMARY_STOPPING") && waited_ms >= request->deadline_ms / 2) {
        answer(request, 0, "open transactions will be disconnected");
    } else if (request->is_gone || waited_ms >= request->deadline_ms * 9 / 10) {
        json_decref(pauses_end(NULL, 0));
        answer(request, 1,
               PHRASE("PgBouncer did not pause within %" PRIu64
                      " ms, probably because a transaction is still open. "
                      "End it, or raise both switchover.pause_deadline and hooks.timeout in pgregent.yaml.",
                      request->deadline_ms));
    }
}

static bool begin_pause(const struct request *request, json_t *busy, uint64_t limit_ms)
{
    const bool may_return = request->event == HOLD && !is_set(request, "PGREGENT_FAILOVER");
    return pauses_begin(
        steering.agent,
        &(struct pause){.writers = steering.update.plan.writers,
                        .busy = busy,
                        .limit_ms = limit_ms,
                        .controller = request->controller,
                        .moved_epoch = steering.update.moved_epoch,
                        .host = may_return ? variable(request, "PGREGENT_PRIMARY_HOST") : NULL,
                        .port = number(request, "PGREGENT_PRIMARY_PORT"),
                        .patience_ms = request->deadline_ms / 5},
        on_pause_change);
}

/* 0: "off", or a mistake. */
static uint32_t read_seconds(const struct request *request, const char *name, uint32_t otherwise)
{
    const char *text = variable(request, name);
    const size_t n_digits = strspn(text, "0123456789");
    return *text == '\0'                                             ? otherwise
           : n_digits <= 6 && text[n_digits] == '\0' && *text != '0' ? number(request, name)
                                                                     : 0;
}

static void hold(struct request *request)
{
    const uint32_t seconds = read_seconds(request, "PGBOUNCER_HOLD_SECONDS", HOLD_S);
    if (seconds > 0 && begin_pause(request, NULL, seconds * UINT64_C(1000))) {
        answer(request, 0, PHRASE("queueing clients for up to %" PRIu32 " s", seconds));
    } else {
        decline(request, "it cannot queue the clients");
    }
}

static void on_pools(const PGresult *pools, const struct error *err)
{
    struct request *request = steering.current;
    if (has_declined(err)) {
        return;
    }
    json_t *busy = json_object();
    bool has_sessions = false;
    for (int row = 0; row < PQntuples(pools); row++) {
        const char *name = pg_cell(pools, row, "database");
        if (json_object_get(steering.update.plan.writers, name) == NULL) {
            continue;
        }
        has_sessions |= strcmp(pg_cell(pools, row, "pool_mode"), "session") == 0;
        if (console_number(pools, row, "cl_active") + console_number(pools, row, "cl_waiting") +
                console_number(pools, row, "sv_active") + console_number(pools, row, "sv_login") >
            0) {
            (void)json_object_set_new(busy, name, json_true());
        }
    }
    const uint64_t switchover_ms = number(request, "PGREGENT_SWITCHOVER_DEADLINE_MS");
    if (has_sessions) {
        decline(request, "PgBouncer uses session pooling");
    } else if (request->event != PAUSE) {
        answer(request, 0, "");
    } else if (!request->is_gone && switchover_ms != 0 &&
               begin_pause(request, busy,
                           switchover_ms + (switchover_ms < PROMOTION_MS ? switchover_ms : PROMOTION_MS))) {
        steering.is_pausing = true;
    } else {
        decline(request, "it cannot pause the clients");
    }
    json_decref(busy);
}

static bool is_admin(const PGresult *config)
{
    return *steering.agent->config.pooler_users == '\0' ||
           strstr(console_setting(config, "admin_users"), CONSOLE_USER) != NULL;
}

static void on_config(const PGresult *config, const struct error *err)
{
    if (has_declined(err)) {
        return;
    }
    if (strcmp(console_setting(config, "pool_mode"), "session") == 0 ||
        (steering.current->event == CHECK &&
         (strtol(console_setting(config, "tcp_user_timeout"), NULL, 10) != 0 || !is_admin(config)))) {
        decline(steering.current, "PgBouncer has an unusual setting");
    } else {
        console_ask("SHOW POOLS", on_pools);
    }
}

static void on_databases(const PGresult *databases, const struct error *err)
{
    if (has_declined(err)) {
        return;
    }
    bool is_plain = is_routed(databases, false);
    for (int row = 0; row < PQntuples(databases); row++) {
        is_plain &= json_object_get(steering.update.plan.writers, pg_cell(databases, row, "name")) == NULL ||
                    strcmp(pg_cell(databases, row, "pool_mode"), "session") != 0;
    }
    if (is_plain) {
        console_ask("SHOW CONFIG", on_config);
    } else {
        decline(steering.current, "an entry is missing, leads elsewhere, or pools sessions");
    }
}

/* --- One event after the other. Each begins with the files, in a thread. */

static void update_files(uv_work_t *work)
{
    (void)work;
    pool_files_update_routes(&steering.update);
}

static void on_updated(uv_work_t *work, int status)
{
    struct request *request = steering.current;
    (void)work;
    (void)status;
    if (steering.update.obstacle != NULL) {
        decline(request, steering.update.obstacle);
    } else if (steering.update.writes) {
        route(request);
    } else if (console_session() == 0) {
        decline(request, "PgBouncer does not answer");
    } else if (request->event == HOLD) {
        hold(request);
    } else if (request->event == PREPARE && !steering.update.tests) {
        answer(request, 0, ""); /* `switch` needs no preparation. */
    } else {
        steering.tested_ms = steering.update.tests ? clock_now_ms() : steering.tested_ms;
        console_ask("SHOW DATABASES", on_databases);
    }
}

static void begin_next(void)
{
    struct request *request = steering.requests;
    while (request != NULL && !request->is_queued) {
        request = request->next;
    }
    if (request == NULL || steering.current != NULL) {
        return;
    }
    const enum event event = request->event;
    const bool is_for_pause =
        event == PAUSE ||
        (event == PREPARE && strcmp(variable(request, "PGREGENT_NEXT_EVENT"), "pause") == 0);
    steering.current = request;
    route_plan_release(&steering.update.plan);
    steering.update = (struct route_update){
        .config = steering.agent->config,
        .variables = request->variables,
        .requester_fd = request->fd,
        .epoch = number(request, "PGREGENT_EPOCH"),
        .is_check = event == CHECK,
        .serves_epoch = event != CHECK && (event != PREPARE || is_for_pause),
        .is_late_after_move = is_for_pause || (event == HOLD && is_set(request, "PGREGENT_FAILOVER")),
        .tests = is_for_pause && (event == PREPARE || clock_now_ms() - steering.tested_ms >= TESTED_MS),
        .writes = event == SWITCH || event == RESUME || event == REPLICAS,
        .resumes = event == SWITCH || event == RESUME};
    in_thread(update_files, on_updated);
}

static void enqueue(struct request *request)
{
    request->is_queued = true;
    begin_next();
}

static void on_probed(void *data, enum probe outcome)
{
    struct request *request = data;
    if (outcome == PROBE_REFUSES) {
        enqueue(request);
    } else if (outcome == PROBE_UNREACHABLE) {
        decline(request, "there is no route to the primary, or its name is unknown");
    } else {
        answer(request, 1,
               PHRASE("%s does not refuse connections from %s.", variable(request, "PGREGENT_PRIMARY_NAME"),
                      steering.agent->config.node));
    }
}

/* An operator's `check` is the script's, so that it tests the fallback. */
static bool is_plain(const struct request *request)
{
    const struct agent_config *config = &steering.agent->config;
    return request->event != EVENTS_NR &&
           strcmp(variable(request, "PGREGENT_CLUSTER"), config->cluster) == 0 &&
           strcmp(variable(request, "PGBOUNCER_INI"), config->pooler_routes) == 0 &&
           !is_set(request, "PGBOUNCER_SSH") && !is_set(request, "PGBOUNCER_SOCKETS") &&
           (request->event != CHECK || ((is_set(request, "PGREGENT_CHECK_PERIODIC") ||
                                         is_set(request, "PGREGENT_SWITCHOVER_DEADLINE_MS")) &&
                                        read_seconds(request, "PGBOUNCER_HOLD_SECONDS", 1) > 0 &&
                                        read_seconds(request, "PGBOUNCER_DRAIN_SECONDS", 1) > 0));
}

static bool on_request(void *data, json_t *variables)
{
    struct request *request = data;
    request->variables = json_incref(variables);
    request->deadline_ms = number(request, "PGREGENT_DEADLINE_MS");
    while (request->event < EVENTS_NR &&
           strcmp(variable(request, "PGREGENT_EVENT"), event_names[request->event]) != 0) {
        request->event++;
    }
    const bool needs_probe = request->event == HOLD && !is_set(request, "PGREGENT_FAILOVER") &&
                             !is_set(request, "PGREGENT_REFUSING");
    if (is_plain(request) && !needs_probe) {
        enqueue(request);
    } else if (!is_plain(request) ||
               !probe_primary(steering.agent->loop, variable(request, "PGREGENT_PRIMARY_HOST"),
                              number(request, "PGREGENT_PRIMARY_PORT"), on_probed, request)) {
        decline(request, "it is not for the agent");
    }
    return false;
}

/* --- The port */

static void on_allocate(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buffer)
{
    static char bytes[8192];
    (void)handle;
    (void)suggested;
    *ret_buffer = uv_buf_init(bytes, sizeof bytes);
}

static void on_read(uv_stream_t *pipe, ssize_t length, const uv_buf_t *buffer)
{
    struct request *request = pipe->data;
    if (request->variables != NULL && length < 0) {
        (void)uv_read_stop(pipe);
        request->is_gone = true;
        if (request == steering.current && steering.is_pausing) {
            watch_pausing(request);
        } else if (request != steering.current && request->is_queued) {
            decline(request, "the controller no longer waits");
        }
    } else if (request->variables == NULL &&
               (length < 0 ||
                !json_reader_feed(&request->reader, buffer->base, (size_t)length, on_request, request)) &&
               request->variables == NULL) {
        decline(request, "the request is malformed");
    }
}

static void on_connection(uv_stream_t *port, int status)
{
    struct request *request = allocate(sizeof *request), **last = &steering.requests;
    struct ucred peer;
    struct stat routes;
    (void)uv_pipe_init(port->loop, &request->pipe, 0);
    request->pipe.data = request;
    if (status != 0 || uv_accept(port, (uv_stream_t *)&request->pipe) != 0 ||
        uv_fileno((uv_handle_t *)&request->pipe, &request->fd) != 0 ||
        getsockopt(request->fd, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof peer}) != 0 ||
        stat(steering.routes, &routes) != 0 || (peer.uid != routes.st_uid && peer.uid != 0)) {
        uv_close((uv_handle_t *)&request->pipe, on_closed);
        return;
    }
    while (*last != NULL) {
        last = &(*last)->next;
    }
    *last = request;
    request->controller = steering.controller = peer.pid;
    steering.lost_until_ms = 0;
    request->begun_ms = clock_now_ms();
    (void)uv_read_start((uv_stream_t *)&request->pipe, on_allocate, on_read);
}

static void on_port_closed(uv_handle_t *handle)
{
    (void)handle;
    steering.has_port = false;
}

static void open_port(const char *routes)
{
    struct sockaddr_un address;
    const socklen_t length = pooler_address(routes, &address);
    const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    steering.bind_ms = clock_now_ms() + BIND_EVERY_MS;
    if (fd < 0 || bind(fd, (const struct sockaddr *)&address, length) != 0) {
        (void)close(fd);
        return;
    }
    (void)uv_pipe_init(steering.agent->loop, &steering.port, 0);
    (void)uv_pipe_open(&steering.port, fd);
    (void)uv_listen((uv_stream_t *)&steering.port, SOMAXCONN, on_connection);
    (void)text_format(steering.routes, sizeof steering.routes, "%s", routes);
    steering.has_port = true;
}

void steering_tick(const struct agent *agent)
{
    const char *routes = agent->config.pooler_routes;
    if (steering.agent == NULL) {
        steering.agent = agent;
        steering.commands = json_array();
    }
    if (!steering.has_port && *routes != '\0' && clock_now_ms() >= steering.bind_ms) {
        open_port(routes);
    } else if (steering.has_port && strcmp(routes, steering.routes) != 0 &&
               !uv_is_closing((uv_handle_t *)&steering.port)) {
        uv_close((uv_handle_t *)&steering.port, on_port_closed);
    }
    for (const struct request *request = steering.requests; request != NULL; request = request->next) {
        tell(request, json_object());
    }
    if (steering.controller > 0 && kill(steering.controller, 0) != 0 && errno == ESRCH) {
        steering.controller = 0;
        steering.lost_until_ms = clock_now_ms() + LOSS_MS;
    }
    if (steering.is_pausing) {
        watch_pausing(steering.current);
    }
    if (steering.current == NULL ||
        !steering.update.resumes) { /* That event changes the moved epoch itself. */
        pauses_tick();
    }
}

bool steering_is_busy(void)
{
    return steering.current != NULL && steering.update.writes;
}

bool steering_has_lost_controller(void)
{
    return clock_now_ms() < steering.lost_until_ms;
}
