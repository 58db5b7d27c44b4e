#include "agent/supervisor/supervisor.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "agent/postmaster.h"
#include "agent/supervisor/install_paths.h"
#include "agent/supervisor/relay.h"
#include "agent/supervisor/requests.h"
#include "agent/supervisor/volume_modes.h"
#include "base/clock.h"
#include "base/container.h"
#include "base/log.h"

#define AGENT PGREGENT_SBINDIR "/pgregent-agent"
/* As the drop-in for PgBouncer's unit. Set-up starts it once before the agent has a configuration. */
#define POOLER_SCRIPT                                                                                        \
    "while [ -e " AGENT_CONFIG_FILE " ]; do " AGENT " --await-route; [ $? = 1 ] || break; done; "            \
    "exec /usr/sbin/pgbouncer /etc/pgbouncer/pgbouncer.ini >>" CONTAINER_POOLER_LOG " 2>&1"

enum { TICK_MS = 100, SETUP = SERVICES_NR, ANNOUNCER, PROCESSES_NR };

static struct service services[PROCESSES_NR] = {
    [SERVICE_AGENT] = {.name = SERVICE_AGENT_NAME,
                       .arguments = (const char *const[]){AGENT, NULL},
                       .stop_signal = SIGTERM,
                       .stop_ms = 5000},
    /* It hands its leadership over and lets hooks end. The watchdog of a paused PgBouncer outlives it. */
    [SERVICE_CONTROLLER] = {.name = SERVICE_CONTROLLER_NAME,
                            .arguments = (const char *const[]){PGREGENT_SBINDIR "/pgregentd", NULL},
                            .stop_signal = SIGTERM,
                            .stop_ms = 30000},
    /* It holds all its clients until the last transaction ends. */
    [SERVICE_POOLER] = {.name = SERVICE_POOLER_NAME,
                        .arguments = (const char *const[]){"/bin/sh", "-c", POOLER_SCRIPT, NULL},
                        .stop_signal = SIGINT,
                        .stop_ms = 2000,
                        .lends_sockets = true},
    /* It can be killed at any point, and continues in its next run. */
    [SETUP] = {.name = "set-up",
               .arguments = (const char *const[]){PGREGENT_BINDIR "/pgregent", "container", NULL},
               .stop_signal = SIGKILL},
    [ANNOUNCER] = {.name = "the planned stop",
                   .arguments = (const char *const[]){AGENT, "--before-stop", NULL}},
};

static struct {
    int signals_fd, requests_fd;
    struct relay server_log, pooler_log;
    bool is_behind; /* With a log. */
    bool must_stop;
    int exit_code;
} supervisor = {.server_log = {.path = CONTAINER_SERVER_LOG, .limit = 16 << 20},
                .pooler_log = {.path = CONTAINER_POOLER_LOG, .limit = 1 << 20}};

/* --- The start */

static bool refuse(const char *verb, const char *path)
{
    log_error("container.refused", "message=\"%s\" msg=\"could not %s %s\"", strerror(errno), verb, path);
    return false;
}

/* PostgreSQL's own lock does not work between containers, which see neither its process nor its shared memory. The
 * descriptor stays open. */
static bool lock_volume(void)
{
    int fd = open(CONTAINER_VOLUME, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0 || access(CONTAINER_VOLUME, W_OK) != 0) {
        return refuse("write to the volume", CONTAINER_VOLUME);
    }
    if (flock(fd, LOCK_EX | LOCK_NB) != 0) {
        return refuse(errno == EWOULDBLOCK ? "start, because another container uses the volume" : "lock",
                      CONTAINER_VOLUME);
    }
    return true;
}

static bool make_empty(const char *directory)
{
    struct names entries = {0};
    bool is_empty = (mkdir(directory, 0700) == 0 || errno == EEXIST) && directory_list(directory, &entries);
    for (size_t i = 0; is_empty && i < entries.n; i++) {
        is_empty = tree_remove(TEXT("%s/%s", directory, entries.list[i]));
    }
    is_empty = is_empty || refuse("make the empty directory", directory);
    names_release(&entries);
    return is_empty;
}

/* /run may have outlasted a restart of the container. And process numbers begin anew, so an old lock file would name
 * one of our own processes. */
static bool forget_last_run(void)
{
    struct postmaster postmaster;
    if (!make_empty(CONTAINER_RUN_DIR) || !make_empty("/run/pgregent-agent") ||
        !make_empty("/run/postgresql")) {
        return false;
    }
    (void)unlink(CONTAINER_POOLER_LOG);
    if (!postmaster_read(CONTAINER_DATA_DIR, &postmaster)) {
        (void)unlink(CONTAINER_DATA_DIR "/postmaster.pid");
    }
    return true;
}

/* The first process gets only the signals that it handles or blocks. */
static bool listen_to_signals(void)
{
    static const int numbers[] = {SIGCHLD, SIGHUP, SIGINT, SIGTERM};
    sigset_t signals;
    (void)sigemptyset(&signals);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        (void)sigaddset(&signals, numbers[i]);
    }
    (void)sigprocmask(SIG_BLOCK, &signals, NULL);
    supervisor.signals_fd = signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
    return supervisor.signals_fd >= 0 || refuse("receive", "signals");
}

static bool listen_to_requests(void)
{
    supervisor.requests_fd = requests_listen();
    return supervisor.requests_fd >= 0 || refuse("listen in", CONTAINER_RUN_DIR);
}

/* --- The loop */

static void read_signals(void)
{
    for (struct signalfd_siginfo info; read(supervisor.signals_fd, &info, sizeof info) == sizeof info;) {
        supervisor.must_stop |= info.ssi_signo == SIGTERM || info.ssi_signo == SIGINT;
        for (size_t i = 0; info.ssi_signo == SIGHUP && i < SERVICES_NR; i++) {
            service_signal(&services[i], SIGHUP);
        }
    }
}

/* Orphans too: PostgreSQL takes the zombie of a postmaster for a server that runs. */
static void reap(void)
{
    int status;
    for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;) {
        if (pid == services[SETUP].pid && WIFEXITED(status) && WEXITSTATUS(status) == EXIT_MISCONFIGURED) {
            services[SETUP].is_wanted = false;
            supervisor.must_stop = true;
            supervisor.exit_code = EXIT_MISCONFIGURED;
        }
        for (size_t i = 0; i < PROCESSES_NR; i++) {
            if (services[i].pid == pid) {
                service_ended(&services[i], status, clock_now_ms());
            }
        }
    }
}

static void serve(void)
{
    struct pollfd fds[] = {{.fd = supervisor.signals_fd, .events = POLLIN},
                           {.fd = supervisor.requests_fd, .events = POLLIN}};
    (void)poll(fds, sizeof fds / sizeof fds[0], supervisor.is_behind ? 0 : TICK_MS);
    read_signals();
    reap();
    requests_answer(supervisor.requests_fd, services);
    for (size_t i = 0; i < PROCESSES_NR; i++) {
        service_tick(&services[i], clock_now_ms());
    }
    supervisor.is_behind = relay_copy(&supervisor.server_log, STDERR_FILENO);
    supervisor.is_behind |= relay_copy(&supervisor.pooler_log, STDERR_FILENO);
}

/* --- The stop */

static void stop_services(size_t first, size_t end)
{
    for (;; serve()) {
        bool is_running = false;
        for (size_t i = first; i < end; i++) {
            service_stop(&services[i]);
            is_running |= services[i].pid != 0;
        }
        if (!is_running) {
            return;
        }
    }
}

/* It ends by itself, unless the checkpoint before a switchover makes progress. */
static void announce_stop(void)
{
    if (path_exists(AGENT_CONFIG_FILE)) {
        service_start(&services[ANNOUNCER]);
        services[ANNOUNCER].is_wanted = false;
    }
    while (services[ANNOUNCER].pid != 0) {
        serve();
    }
}

/* A fast shutdown. The container's stop timeout is its limit: cutting a checkpoint short sooner would gain nothing. */
static void stop_server(void)
{
    pid_t told = 0;
    for (struct postmaster postmaster; postmaster_read(CONTAINER_DATA_DIR, &postmaster); serve()) {
        if (postmaster.pid != told) {
            told = postmaster.pid;
            (void)kill(told, SIGINT);
        }
    }
}

/* The services stay up until the clients have moved away, as they do when a host shuts down. */
static void stop(void)
{
    log_info("container.stopping", "msg=\"the container is stopping\"");
    stop_services(SETUP, SETUP + 1);
    announce_stop();
    stop_server();
    stop_services(0, SERVICES_NR);
    stop_server(); /* If it was down, the agent has heard of no stop, and may have started it. */
    log_info("container.stopped", "msg=\"the container has stopped\"");
}

int supervisor_main(void)
{
    (void)umask(077);
    (void)prctl(PR_SET_CHILD_SUBREAPER, 1); /* Under `docker run --init` it is the second process. */
    (void)prctl(PR_SET_NAME, "pgregent-init");
    /* Podman hands out what the Compose file adds only for Docker's seccomp profile. */
    (void)prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0);
    if (!listen_to_signals() || !lock_volume() || !forget_last_run() || !listen_to_requests()) {
        return EXIT_MISCONFIGURED;
    }
    volume_make_private();
    relay_begin(&supervisor.server_log);
    service_start(&services[SETUP]);
    while (!supervisor.must_stop) {
        serve();
    }
    stop();
    return supervisor.exit_code;
}
