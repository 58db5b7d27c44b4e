#include "agent/supervisor/service.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"

/* The time until the next start. It never gives up, because the cause may be a name that does not resolve yet. */
enum {
    AFTER_SIGNAL_MS = 300, /* Also how the agent closes PgBouncer. */
    AFTER_EXIT_MS = 2000,
    AFTER_MISCONFIGURED_MS = 10000,
};

static _Noreturn void execute(const struct service *service)
{
    sigset_t none;
    char *const *arguments; /* execv() changes none of them, but its type does not say so. */
    (void)memcpy(&arguments, &service->arguments, sizeof arguments);
    (void)setpgid(0, 0);
    (void)signal(SIGPIPE, SIG_DFL);
    (void)signal(SIGINT, SIG_DFL);
    (void)sigemptyset(&none);
    (void)sigprocmask(SIG_SETMASK, &none, NULL);
    if (service
            ->lends_sockets) { /* Yama then admits the supervisor's descendants. It lasts through execv(). */
        (void)prctl(PR_SET_PTRACER, getppid());
    }
    (void)execv(arguments[0], arguments);
    (void)dprintf(STDERR_FILENO, "could not execute %s: %s\n", arguments[0], strerror(errno));
    _exit(127);
}

static void spawn(struct service *service, uint64_t now_ms)
{
    pid_t pid = fork();
    if (pid == 0) {
        execute(service);
    }
    if (pid < 0) {
        log_error("service.failed", "service=%s message=\"%s\" msg=\"could not start %s\"", service->name,
                  strerror(errno), service->name);
        service->start_ms = now_ms + AFTER_EXIT_MS;
        return;
    }
    (void)setpgid(pid, pid); /* A signal may follow before the child has done that. */
    service->pid = pid;
}

void service_signal(const struct service *service, int number)
{
    if (service->pid != 0) {
        (void)kill(-service->pid, number);
    }
}

static void end_process(struct service *service)
{
    if (service->pid != 0 && service->kill_ms == 0) {
        service->kill_ms = clock_now_ms() + service->stop_ms;
        service_signal(service, service->stop_signal);
    }
}

void service_start(struct service *service)
{
    service->is_wanted = true;
    service->start_ms = 0;
    service_tick(service, clock_now_ms());
}

void service_stop(struct service *service)
{
    service->is_wanted = false;
    end_process(service);
}

void service_restart(struct service *service)
{
    end_process(service);
    service_start(service);
}

void service_tick(struct service *service, uint64_t now_ms)
{
    if (service->pid == 0 && service->is_wanted && now_ms >= service->start_ms) {
        spawn(service, now_ms);
    } else if (service->kill_ms != 0 && now_ms >= service->kill_ms) {
        service_signal(service, SIGKILL);
    }
}

void service_ended(struct service *service, int status, uint64_t now_ms)
{
    int code = WIFEXITED(status) ? WEXITSTATUS(status) : 0,
        number = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
    service_signal(service, SIGKILL); /* What it has left behind, unless that was meant to outlive it. */
    if (service->is_wanted && service->kill_ms == 0) {
        log_warning("service.ended",
                    "service=%s status=%d signal=%d msg=\"%s has ended, and is started again\"",
                    service->name, code, number, service->name);
        service->start_ms = now_ms + (number != 0                  ? AFTER_SIGNAL_MS
                                      : code == EXIT_MISCONFIGURED ? AFTER_MISCONFIGURED_MS
                                                                   : AFTER_EXIT_MS);
    }
    service->pid = 0;
    service->kill_ms = 0;
}
