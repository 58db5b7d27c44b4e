#include "agent/server/planned_stop.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/files.h"

enum stop_state planned_stop_read(const struct agent_config *config, pid_t *ret_postmaster)
{
    char text[16] = "";
    int fd = open(STOP_PATH(config), O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return STOP_NONE;
    }
    bool is_locked = flock(fd, LOCK_SH | LOCK_NB) != 0;
    if (ret_postmaster != NULL) {
        *ret_postmaster = read(fd, text, sizeof text - 1) > 0 ? (pid_t)strtol(text, NULL, 10) : 0;
    }
    (void)close(fd);
    return is_locked ? STOP_WAITING : STOP_MADE;
}

void planned_stop_answer(const struct agent_config *config, pid_t postmaster, const char *text)
{
    (void)file_replace(ANSWER_PATH(config), TEXT("%d %s", postmaster, text), false);
}

void planned_stop_forget(const struct agent_config *config)
{
    if (planned_stop_read(config, NULL) == STOP_MADE) {
        (void)unlink(STOP_PATH(config));
    }
}

/* A postmaster writes that file after postmaster.pid. */
long long planned_stop_identify_start(const struct agent_config *config)
{
    struct stat status;
    return stat(TEXT("%s/postmaster.opts", config->data_dir), &status) != 0
               ? 0
               : status.st_mtim.tv_sec * 1000LL + status.st_mtim.tv_nsec / 1000000;
}

bool planned_stop_was_overtaken(const struct agent_config *config)
{
    char text[32];
    const long long start = planned_stop_identify_start(config);
    return *file_head(ENDED_PATH(config), text, sizeof text) != '\0' && start != 0 &&
           strtoll(text, NULL, 10) != start;
}
