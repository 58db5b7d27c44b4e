/* Finds out where this host's PgBouncer leads, and ends the process if it has to close.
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
#include "agent/postmaster.h"
#include "base/clock.h"
#include "cluster/reasons.h"

enum {
    ASK_EVERY_MS = 5000, /* While the console's last answer was the right one. */
    HUNG_AFTER_TIMEOUTS = 3,
    ROUTES_SIZE = 64 * 1024, /* The first write pool is near the top. */
};

static struct {
    struct agent *agent;
    struct port *port;
    bool is_guarded;
    struct port written; /* What the gate says. */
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

static bool is_pooler(pid_t pid, const void *data)
{
    char name[32];
    (void)data;
    return strcmp(file_head(TEXT("/proc/%d/comm", pid), name, sizeof name), "pgbouncer\n") == 0;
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
    if (pid <= 0) {
        return;
    }
    if (!is_pooler(pid, NULL)) {
        complain("close it", "another program listens at pooler.socket");
        return;
    }
    (void)kill(pid, SIGSTOP); /* Or it would see a server's connection reset, and close that client itself. */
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

static void publish(void)
{
    const struct port *port = pooler.port;
    if (pooler.has_gate && port->state == pooler.written.state &&
        strcmp(port->reason, pooler.written.reason) == 0) {
        return;
    }
    pooler.has_gate = gate_write(&pooler.agent->config, port);
    if (!pooler.has_gate) {
        complain("write to run_dir", strerror(errno));
        return;
    }
    if (port_is_closed(port)) {
        log_warning("pooler.closed",
                    "reason=%s reason_code=" REASON_POOLER_CLOSED
                    " msg=\"closing PgBouncer, so that clients try another host: %s\"",
                    port_state_names[port->state], port->reason);
    } else if (port->state == PORT_OPEN) {
        log_info("pooler.opened", "msg=\"PgBouncer may admit clients\"");
    }
    pooler.written = *port;
    pooler.has_complained = false;
}

/* PgBouncer may have run before the agent's first start, and is then left alone. */
static void begin(struct port *port)
{
    if (gate_read(&pooler.agent->config, port)) {
        pooler.written = *port;
        pooler.has_gate = true;
    } else if (find_process() != 0) {
        *port = (struct port){.state = PORT_OPEN};
    } else {
        *port = (struct port){.state = PORT_UNCONFIRMED,
                              .reason = "nothing has confirmed its route since the host booted"};
    }
}

struct pooler_facts pooler_look(const struct decision *last)
{
    if (!pooler.is_guarded) {
        return (struct pooler_facts){0};
    }
    read_file_route();
    const char *route = *pooler.loaded != '\0' ? pooler.loaded : pooler.file.server;
    /* The look at the lock can hold the hook up, so it is made only where it counts. */
    const bool awaits_hook = routing_is_misrouted(health_routing(), route, clock_now_ms()) ||
                             (last->vip_standing.holds && !last->vip_standing.claims);
    return (struct pooler_facts){.is_guarded = true,
                                 .is_listening = pooler.is_listening,
                                 .route = route,
                                 .file_route = pooler.file.server,
                                 .is_unreachable =
                                     pooler.reach.has_failed && strcmp(pooler.reach.server, route) == 0,
                                 .is_hook_running = awaits_hook && is_hook_running(),
                                 .has_lost_controller = steering_has_lost_controller(),
                                 .holds_no_client = *pooler.loaded != '\0' && !pooler.is_paused};
}

void pooler_obey(const struct decision *decision, const struct pooler_facts *facts)
{
    const struct routing *routing = health_routing();
    const uint64_t now = clock_now_ms();
    if (!facts->is_guarded) {
        return;
    }
    const bool is_in_doubt = routing_is_misrouted(routing, facts->route, now) ||
                             strcmp(facts->route, facts->file_route) != 0 || !pooler.is_listening ||
                             pooler.silence.n_timeouts > 0;
    reach_tick(&pooler.reach, decision_needs_probe(routing, facts->route) ? facts->route : "");
    lost_hosts_tick(pooler.agent->loop, routing, decision, find_process);
    undo_tick(pooler.agent);
    steering_tick(pooler.agent);
    publish();
    if (pooler.has_gate && port_is_closed(pooler.port)) { /* Without the gate it would start again at once. */
        end_process(find_process());
    } else if (!pooler.is_asking && (is_in_doubt || now - pooler.asked_ms >= ASK_EVERY_MS)) {
        pooler.is_asking = true;
        pooler.asked_ms = now;
        console_ask("SHOW DATABASES", on_databases);
    }
}

void pooler_configure(struct agent *agent, struct port *port)
{
    if (pooler.agent == NULL) {
        pooler.agent = agent;
        pooler.port = port;
        pooler.reach.loop = agent->loop;
        console_start(agent, on_loss);
    }
    if (*agent->config.pooler_routes == '\0') {
        reach_tick(&pooler.reach, "");
        steering_tick(agent);
        if (pooler.has_gate) {
            gate_remove(&agent->config);
        }
        pooler.has_gate = false;
    } else if (!pooler.is_guarded) {
        begin(port);
    }
    pooler.is_guarded = *agent->config.pooler_routes != '\0';
}

void pooler_describe(struct pooler_status *ret_status)
{
    char log[4096];
    if (!pooler.is_guarded) {
        ret_status->state = POOLER_UNGUARDED;
    } else if (pooler.port->state != PORT_OPEN) {
        ret_status->state = POOLER_CLOSED;
        (void)text_format(ret_status->reason, sizeof ret_status->reason, "%s", pooler.port->reason);
    } else if (pooler.is_listening) {
        ret_status->state = POOLER_OPEN;
        ret_status->findings = pools_describe_findings();
    } else {
        ret_status->state = POOLER_DOWN;
        (void)pooler_log_find_error(file_tail(pooler.agent->config.pooler_log, log, sizeof log),
                                    ret_status->reason, sizeof ret_status->reason);
        if (*ret_status->reason == '\0' && find_process() == 0 &&
            processes_find(is_pooler, NULL, &(struct processes){0}) > 0) {
            (void)text_format(ret_status->vacant, sizeof ret_status->vacant, "%s",
                              pooler.agent->config.pooler_socket);
        }
    }
}
