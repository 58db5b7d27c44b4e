#include "agent/anchor.h"

#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "agent/files.h"
#include "agent/postmaster.h"

#define ANCHOR_PATH(config) TEXT("%s/anchor", (config)->run_dir)

void anchor_suspend(const struct agent_config *config, pid_t backend)
{
    (void)file_replace(ANCHOR_PATH(config), TEXT("%d %d", backend, getpid()), false);
    (void)kill(backend, SIGSTOP);
}

void anchor_resume(const struct agent_config *config)
{
    char text[32], *rest;
    const pid_t backend = (pid_t)strtol(file_head(ANCHOR_PATH(config), text, sizeof text), &rest, 10);
    const pid_t worker = (pid_t)strtol(rest, NULL, 10);
    if (worker > 0 && worker != getpid() && kill(worker, 0) == 0) {
        return;
    }
    if (process_runs_in(backend, config->data_dir)) {
        (void)kill(backend, SIGCONT);
    }
    (void)unlink(ANCHOR_PATH(config));
}
