/* `pgregent-agent --before-stop`: the unit's side of planned_stop.h. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>
#include <uv.h>

#include "agent/activity.h"
#include "agent/lock.h"
#include "agent/postmaster.h"
#include "agent/server/planned_stop.h"
#include "agent/server/unit.h"
#include "agent/wal/archiver.h"
#include "base/clock.h"

enum {
    WAIT_MS = 75000, /* For the switchover, from the last progress of the checkpoint before it. */
    AGENT_RESTART_MS = 2500,
    LOOK_EVERY_MS = 20,
};

/* The descriptor stays open, and holds the lock, until the process ends. */
static bool leave_file(const struct agent_config *config, pid_t postmaster)
{
    const char *temporary = TEXT("%s.new", STOP_PATH(config));
    (void)unlink(ANSWER_PATH(config));
    int fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    return fd >= 0 && flock(fd, LOCK_EX) == 0 && dprintf(fd, "%d\n", postmaster) > 0 &&
           rename(temporary, STOP_PATH(config)) == 0;
}

static const char *await_answer(const struct agent_config *config, pid_t postmaster, char *buffer,
                                size_t size)
{
    const char *prefix = TEXT("%d ", postmaster);
    uint64_t moved_ms = clock_now_ms(), alive_ms = moved_ms;
    struct activity checkpointer = {0};
    for (; !starts_with(file_head(ANSWER_PATH(config), buffer, size), prefix); uv_sleep(LOOK_EVERY_MS)) {
        uint64_t now = clock_now_ms();
        alive_ms = lock_agent_is_running(config->state_dir) ? now : alive_ms;
        if (now - alive_ms > AGENT_RESTART_MS) {
            return "the agent is not running, so the controllers were not told";
        }
        activity_look(&checkpointer, config->data_dir, "checkpointer", now);
        moved_ms = checkpointer.moved_ms == now ? now : moved_ms;
        if (now - moved_ms > WAIT_MS) {
            return "the controllers did not move the clients away in time";
        }
    }
    return buffer + strlen(prefix);
}

/* Next, systemd kills whatever has outlived the postmaster. */
static void await_archiver(const struct agent_config *config)
{
    char file[ARCHIVER_FILE_SIZE];
    if (!archiver_await(config, config->data_dir, ARCHIVER_PATIENCE_MS) &&
        archiver_suspect(config, config->data_dir, file) != 0 && *file != '\0') {
        (void)printf("archive_command did not finish, so the archive may have only a part of %s\n", file);
    }
}

void planned_stop_announce(const struct agent_config *config)
{
    struct postmaster postmaster, still;
    char answer[512];
    const long long start = planned_stop_identify_start(config);
    /* systemd also runs this after a crash, and after the agent or pg_ctl has ended the postmaster. */
    if (!postmaster_read(config->data_dir, &postmaster)) {
        (void)file_replace(ENDED_PATH(config), TEXT("%lld", start), false);
        await_archiver(config);
        return;
    }
    if (!unit_has_stop_job(config, postmaster.pid)) {
        (void)file_replace(ENDED_PATH(config), "0", false);
        (void)puts("systemd was not asked to stop the unit, so this is no planned stop");
        return;
    }
    (void)unlink(ENDED_PATH(config));
    if (!leave_file(config, postmaster.pid)) {
        (void)printf("could not write to %s, so the controllers were not told: %s\n", config->run_dir,
                     strerror(errno));
        return;
    }
    /* If a worker has ended it meanwhile, that one may have seen no file, and be waiting for the unit. */
    if (postmaster_read(config->data_dir, &still)) {
        (void)printf("%s\n", await_answer(config, postmaster.pid, answer, sizeof answer));
    }
}
