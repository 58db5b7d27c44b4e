/* Guards this host's PgBouncer: finds out where it leads, asks guard.h, and ends the process if it has to close.
 * gate.h keeps it from starting again until the route is right. */
#include "agent/pooler/pooler.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <signal.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "agent/files.h"
#include "agent/health/health.h"
#include "agent/local_pooler.h"
#include "agent/pooler/console.h"
#include "agent/pooler/undo.h"
#include "agent/pooler/gate.h"
#include "agent/pooler/lost_hosts.h"
#include "agent/pooler/pooler_sockets.h"
#include "agent/pooler/pools.h"
#include "agent/pooler/reach.h"
#include "agent/pooler/routes.h"
#include "agent/pooler/steering.h"
#include "base/clock.h"
#include "base/json_stream.h"
#include "cluster/reasons.h"

enum {
    TICK_MS = 200,
    ASK_EVERY_MS = 5000, /* While the console's last answer was the right one. */
    HUNG_AFTER_TIMEOUTS = 3,
    ROUTES_SIZE = 64 * 1024, /* The first write pool is near the top. */
};

static struct {
    struct agent *agent;
    uv_timer_t timer;
    struct guard guard;
    struct guard written; /* What the gate says. */
    bool has_gate, has_complained;
    struct stat file_status;
    struct route file;
    /* A reload may have failed, so the process can lead elsewhere than its file. Empty: unknown. */
    char loaded[PEER_ADDRESS_SIZE];
    bool is_asking, is_listening, is_paused;
    uint64_t asked_ms;
    struct reach reach;
    /* The console's timeouts in a row, between which its process has used no processor time. */
    struct silence {
        unsigned n_timeouts;
        pid_t pid;
        struct timespec used;
    } silence;
} pooler;

/* --- The process */

static pid_t find_process(void)
{
    return pooler_find_process(&pooler.agent->config);
}

static void complain(const char *what, const char *why)
{
    if (!pooler.has_complained) {
        log_warning(
            "pooler.failed",
            "reason_code=pooler_unguarded message=\"%s\" msg=\"cannot guard PgBouncer: could not %s\"", why,
            what);
    }
    pooler.has_complained = true;
}

static bool is_tcp_connection(int fd, const void *data)
{
    struct sockaddr_storage peer = {0};
    (void)data;
    return getpeername(fd, (struct sockaddr *)&peer, &(socklen_t){sizeof peer}) == 0 &&
           (peer.ss_family == AF_INET || peer.ss_family == AF_INET6);
}

/* SIGKILL needs no disk, waits for no client, and means the same to every release. The connections are reset first.
 * Otherwise the kernel would close each only after delivering its last answer, which over a lossy network can take
 * half a minute, and would satisfy the client's keepalives meanwhile. */
static void end_process(pid_t pid)
{
    char name[32];
    if (pid <= 0) {
        return;
    }
    if (strcmp(file_head(TEXT("/proc/%d/comm", pid), name, sizeof name), "pgbouncer\n") != 0) {
        complain("close it", "another program listens at pooler.socket");
        return;
    }
    (void)pooler_sockets_abort(pid, is_tcp_connection, NULL);
    if (kill(pid, SIGKILL) != 0) {
        complain("close it", strerror(errno));
    } else {
        *pooler.loaded = '\0';
    }
}

/* The kernel keeps accepting clients for a process that hangs, so none of them would move on. One that is overloaded
 * uses the processor, and is left alone. */
static void count_timeout(void)
{
    struct silence *last = &pooler.silence, now = {.n_timeouts = 1, .pid = last->pid};
    clockid_t clock;
    now.pid = now.pid > 0 ? now.pid : find_process();
    if (now.pid <= 0 || clock_getcpuclockid(now.pid, &clock) != 0 || clock_gettime(clock, &now.used) != 0) {
        now = (struct silence){0};
    } else if (now.used.tv_sec == last->used.tv_sec && now.used.tv_nsec == last->used.tv_nsec) {
        now.n_timeouts += last->n_timeouts;
    }
    *last = now;
    if (now.n_timeouts == HUNG_AFTER_TIMEOUTS) {
        log_warning("pooler.closed",
                    "reason=hung reason_code=" REASON_POOLER_CLOSED
                    " msg=\"ending PgBouncer, so that it is started again: it neither answers nor runs\"");
        end_process(now.pid);
    }
}

/* --- Its route */

static void read_file_route(void)
{
    static char text[ROUTES_SIZE];
    const struct agent_config *config = &pooler.agent->config;
    const struct stat *last = &pooler.file_status;
    struct stat status = {0};
    (void)stat(config->pooler_routes, &status);
    if (status.st_ino != last->st_ino || status.st_ctim.tv_sec != last->st_ctim.tv_sec ||
        status.st_ctim.tv_nsec != last->st_ctim.tv_nsec || clock_now_ms() - pooler.asked_ms >= ASK_EVERY_MS) {
        pooler.file_status = status;
        (void)routes_find(file_head(config->pooler_routes, text, sizeof text), config->pooler_database,
                          &pooler.file);
    }
}

/* One that does not answer keeps the route that it had. */
static void on_loss(const struct error *err)
{
    if (err->code != ERR_TIMEOUT) {
        *pooler.loaded = '\0';
        pooler.is_listening = err->code == ERR_REJECTED && *err->sqlstate != '\0';
        pooler.silence = (struct silence){0};
    } else {
        count_timeout();
    }
}

static void on_databases(const PGresult *result, const struct error *err)
{
    pooler.is_asking = false;
    if (err != NULL) {
        return;
    }
    int name = PQfnumber(result, "name"), host = PQfnumber(result, "host"), port = PQfnumber(result, "port");
    int paused = PQfnumber(result, "paused");
    pooler.is_listening = true;
    pooler.silence = (struct silence){0};
    *pooler.loaded = '\0';
    for (int row = 0; name >= 0 && host >= 0 && port >= 0 && row < PQntuples(result); row++) {
        if (strcmp(PQgetvalue(result, row, name), pooler.file.database) == 0) {
            (void)text_format(pooler.loaded, sizeof pooler.loaded, "%s %s", PQgetvalue(result, row, host),
                              PQgetvalue(result, row, port));
            pooler.is_paused = paused < 0 || strcmp(PQgetvalue(result, row, paused), "0") != 0;
        }
    }
}

/* The hook locks the file's directory while it runs. */
static bool is_hook_running(void)
{
    int fd =
        open(dirname(TEXT("%s", pooler.agent->config.pooler_routes)), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    bool is_locked = steering_is_busy() || flock(fd, LOCK_SH | LOCK_NB) != 0;
    (void)close(fd);
    return is_locked;
}

/* --- The verdict */

static bool must_close(const struct guard *guard)
{
    return guard->state == GUARD_MISROUTED || guard->state == GUARD_CUT_OFF;
}

static void publish(void)
{
    const struct guard *guard = &pooler.guard;
    if (pooler.has_gate && guard->state == pooler.written.state &&
        strcmp(guard->reason, pooler.written.reason) == 0) {
        return;
    }
    pooler.has_gate = gate_write(&pooler.agent->config, guard);
    if (!pooler.has_gate) {
        complain("write to run_dir", strerror(errno));
        return;
    }
    if (must_close(guard)) {
        log_warning("pooler.closed",
                    "reason=%s reason_code=" REASON_POOLER_CLOSED
                    " msg=\"closing PgBouncer, so that clients try another host: %s\"",
                    guard_state_names[guard->state], guard->reason);
    } else if (guard->state == GUARD_OPEN) {
        log_info("pooler.opened", "msg=\"PgBouncer may admit clients\"");
    }
    pooler.written = *guard;
    pooler.has_complained = false;
}

/* PgBouncer may have run before the agent's first start, and is then left alone. */
static void begin(void)
{
    if (gate_read(&pooler.agent->config, &pooler.guard)) {
        pooler.written = pooler.guard;
        pooler.has_gate = true;
    } else if (find_process() != 0) {
        pooler.guard = (struct guard){.state = GUARD_OPEN};
    } else {
        pooler.guard = (struct guard){.state = GUARD_UNCONFIRMED,
                                      .reason = "nothing has confirmed its route since the host booted"};
    }
}

static void on_tick(uv_timer_t *timer)
{
    const struct routing *routing = health_routing();
    uint64_t now = clock_now_ms();
    (void)timer;
    undo_tick(pooler.agent);
    steering_tick(pooler.agent);
    read_file_route();
    const char *route = *pooler.loaded != '\0' ? pooler.loaded : pooler.file.server;
    lost_hosts_tick(pooler.agent->loop, routing, route, find_process);
    bool is_misrouted = guard_is_misrouted(routing, route, now);
    reach_tick(&pooler.reach, guard_needs_probe(routing, route) ? route : "");
    const struct guard_facts facts = {.route = route,
                                      .is_unreachable = pooler.reach.has_failed,
                                      .is_hook_running = is_misrouted && is_hook_running(),
                                      .has_lost_controller = steering_has_lost_controller(),
                                      .holds_no_client = *pooler.loaded != '\0' && !pooler.is_paused,
                                      .awake_ms = health_awake_ms()};
    bool is_in_doubt = is_misrouted || strcmp(route, pooler.file.server) != 0 || !pooler.is_listening ||
                       pooler.silence.n_timeouts > 0;
    guard_judge(&pooler.guard, routing, &facts, now);
    publish();
    if (pooler.has_gate && must_close(&pooler.guard)) { /* Without the gate it would start again at once. */
        end_process(find_process());
    } else if (!pooler.is_asking && (is_in_doubt || now - pooler.asked_ms >= ASK_EVERY_MS)) {
        pooler.is_asking = true;
        pooler.asked_ms = now;
        console_ask("SHOW DATABASES", on_databases);
    }
}

void pooler_configure(struct agent *agent)
{
    if (pooler.agent == NULL) {
        pooler.agent = agent;
        pooler.reach.loop = agent->loop;
        console_start(agent, on_loss);
        (void)uv_timer_init(agent->loop, &pooler.timer);
    }
    if (*agent->config.pooler_routes == '\0') {
        (void)uv_timer_stop(&pooler.timer);
        reach_tick(&pooler.reach, "");
        steering_tick(agent);
        if (pooler.has_gate) {
            gate_remove(&agent->config);
        }
        pooler.has_gate = false;
    } else if (!uv_is_active((uv_handle_t *)&pooler.timer)) {
        begin();
        (void)uv_timer_start(&pooler.timer, on_tick, 0, TICK_MS);
    }
}

enum pooler_service pooler_find_service(void)
{
    if (*pooler.agent->config.pooler_routes == '\0') {
        return POOLER_UNWATCHED;
    }
    if (pooler.guard.state != GUARD_OPEN || !pooler.is_listening) {
        return POOLER_UNAVAILABLE;
    }
    const struct routing *routing = health_routing();
    if (!routing->vip.holds || routing->vip.claims) {
        return POOLER_SERVING; /* Nothing depends on the hook then. */
    }
    read_file_route();
    return guard_is_misrouted(routing, pooler.file.server, clock_now_ms()) || is_hook_running()
               ? POOLER_REROUTING
               : POOLER_SERVING;
}

json_t *pooler_describe(void)
{
    const struct agent_config *config = &pooler.agent->config;
    char log[4096], error[400];
    if (*config->pooler_routes == '\0') {
        return NULL;
    }
    if (pooler.guard.state != GUARD_OPEN) {
        return json_pack("{s:s, s:o*}", "state", "closed", "reason", json_printable(pooler.guard.reason));
    }
    if (pooler.is_listening) {
        return json_pack("{s:s, s:o*}", "state", "open", "findings", pools_describe_findings());
    }
    (void)pooler_log_find_error(file_tail(config->pooler_log, log, sizeof log), error, sizeof error);
    return json_pack("{s:s, s:o*}", "state", "down", "reason", json_printable(error));
}
