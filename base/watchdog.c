#include "base/watchdog.h"

#include <signal.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"

enum { FEED_EVERY_MS = 5000, FIRST_AFTER_S = 30, AGAIN_AFTER_S = 10, SIGNALS_MAX = 4 };

static timer_t timer;
static uint64_t due_ms = UINT64_MAX;
static volatile sig_atomic_t n_signals;

static void on_signal(int number, siginfo_t *info, void *context)
{
    static const char text[] = "pgregent: the main loop has hung for a minute; exiting to be started again\n";
    (void)number;
    (void)context;
    if (info->si_code == SI_TIMER && ++n_signals == SIGNALS_MAX) {
        (void)!write(STDERR_FILENO, text, sizeof text - 1);
        _exit(EXIT_FAILURE);
    }
}

void watchdog_start(void)
{
    struct sigevent event = {.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGCONT};
    const struct sigaction action = {.sa_sigaction = on_signal, .sa_flags = SA_SIGINFO | SA_RESTART};
    if (sigaction(SIGCONT, &action, NULL) == 0 && timer_create(CLOCK_MONOTONIC, &event, &timer) == 0) {
        due_ms = 0;
        watchdog_feed();
    }
}

void watchdog_feed(void)
{
    static const struct itimerspec times = {.it_value.tv_sec = FIRST_AFTER_S,
                                            .it_interval.tv_sec = AGAIN_AFTER_S};
    if (clock_now_ms() < due_ms) {
        return;
    }
    due_ms = clock_now_ms() + FEED_EVERY_MS;
    (void)timer_settime(timer, 0, &times, NULL);
    if (n_signals > 0) {
        log_warning("process.stalled",
                    "msg=\"this process was stopped or stalled for 25 s or more, and runs again\"");
    }
    n_signals = 0;
}
