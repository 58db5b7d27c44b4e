/* A program that the supervisor keeps running while it is wanted. Each has a process group of its own. */
#ifndef AGENT_SERVICE_H
#define AGENT_SERVICE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

enum { EXIT_MISCONFIGURED = 2 }; /* Of all our programs. */

struct service {
    const char *name;
    const char *const *arguments; /* The first is a path. */
    int stop_signal;
    uint64_t stop_ms;   /* Then it is killed. */
    bool lends_sockets; /* To the agent, by pidfd_getfd(). */

    bool is_wanted;
    pid_t pid; /* 0: it does not run. */
    /* Private. */
    uint64_t start_ms; /* Not before. */
    uint64_t kill_ms;  /* 0: it has not been told to stop. */
};

void service_start(struct service *service);
void service_stop(struct service *service);
void service_restart(struct service *service);
void service_signal(const struct service *service, int number);

/* Starts or kills its process if that is due. */
void service_tick(struct service *service, uint64_t now_ms);

/* Its process has ended with @status, as waitpid() gives it. */
void service_ended(struct service *service, int status, uint64_t now_ms);

#endif
