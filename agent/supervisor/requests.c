#include "agent/supervisor/requests.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>
#include <uv.h>

#include "base/container.h"

enum { ANSWER_S = 20, LOOK_EVERY_MS = 20 };

struct service_request {
    uint8_t verb, service;
};

const char *const service_names[] = {SERVICE_AGENT_NAME, SERVICE_CONTROLLER_NAME, SERVICE_POOLER_NAME, NULL};
static const char *const verbs[] = {"start", "stop", "restart", "reload", "is-active", NULL};
static const struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = CONTAINER_RUN_DIR "/socket"};

/* --- The supervisor */

int requests_listen(void)
{
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd >= 0 && bind(fd, (const struct sockaddr *)&address, sizeof address) != 0) {
        (void)close_keeping_errno(fd, false);
        return -1;
    }
    return fd;
}

void requests_answer(int fd, struct service services[SERVICES_NR])
{
    struct service_request request;
    struct sockaddr_un sender;
    socklen_t size = sizeof sender;
    if (recvfrom(fd, &request, sizeof request, 0, (struct sockaddr *)&sender, &size) != sizeof request ||
        request.service >= SERVICES_NR) {
        return;
    }
    struct service *service = &services[request.service];
    const pid_t pid = service->pid;
    switch (request.verb) {
    case SERVICE_START: service_start(service); break;
    case SERVICE_STOP: service_stop(service); break;
    case SERVICE_RESTART: service_restart(service); break;
    case SERVICE_RELOAD: service_signal(service, SIGHUP); break;
    default: break;
    }
    (void)sendto(fd, &pid, sizeof pid, 0, (const struct sockaddr *)&sender, size);
}

/* --- Its clients */

bool requests_ask(enum service_verb verb, enum service_index service, pid_t *ret_pid)
{
    const struct service_request request = {.verb = (uint8_t)verb, .service = (uint8_t)service};
    const struct timeval limit = {.tv_sec = ANSWER_S};
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    /* Given only the family, bind() chooses a name for the answer. */
    bool is_answered = fd >= 0 &&
                       bind(fd, (const struct sockaddr *)&address, sizeof address.sun_family) == 0 &&
                       setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit) == 0 &&
                       setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit) == 0 &&
                       connect(fd, (const struct sockaddr *)&address, sizeof address) == 0 &&
                       send(fd, &request, sizeof request, 0) == sizeof request &&
                       recv(fd, ret_pid, sizeof *ret_pid, 0) == sizeof *ret_pid;
    if (!close_keeping_errno(fd, is_answered)) {
        (void)fprintf(stderr, "pgregent-agent: the supervisor of a container does not answer at %s: %s\n",
                      address.sun_path, strerror(errno));
    }
    return is_answered;
}

/* The supervisor kills a process that takes too long. */
static bool await_end(enum service_index service, pid_t pid)
{
    for (pid_t now; requests_ask(SERVICE_IS_ACTIVE, service, &now); uv_sleep(LOOK_EVERY_MS)) {
        if (pid == 0 || now != pid) {
            return true;
        }
    }
    return false;
}

int requests_main(const char *verb_name, const char *name)
{
    pid_t pid;
    int verb = words_find(verbs, verb_name), service = words_find(service_names, name);
    if (verb < 0 || service < 0) {
        (void)fputs("pgregent-agent: --service takes start, stop, restart, reload or is-active, and then "
                    "pgregent-agent, pgregentd or pgbouncer\n",
                    stderr);
        return EXIT_MISCONFIGURED;
    }
    if (!requests_ask((enum service_verb)verb, (enum service_index)service, &pid)) {
        return EXIT_FAILURE;
    }
    if (verb == SERVICE_STOP || verb == SERVICE_RESTART) {
        return await_end((enum service_index)service, pid) ? EXIT_SUCCESS : EXIT_FAILURE;
    }
    if (verb != SERVICE_START && pid == 0) {
        (void)fprintf(stderr, "pgregent-agent: %s does not run\n", name);
        return EXIT_FAILURE;
    }
    return EXIT_SUCCESS;
}
