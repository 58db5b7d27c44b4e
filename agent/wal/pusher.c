#include "agent/wal/pusher.h"

#include <glob.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "cluster/repository.h"

#define SOCKETS "/run/postgresql"

/* In memory if possible: archiving must go on when the disk is full, since that is what frees it. The agent's run_dir
 * would not do, because archive_command also works without an agent. */
char *pusher_locate(const struct agent_config *config, char ret_path[PATH_MAX])
{
    return text_format(ret_path, PATH_MAX, "%s/pgregent-push-%s-%s",
                       access(SOCKETS, W_OK) == 0 ? SOCKETS : config->state_dir, config->cluster,
                       config->node);
}

/* "" unless it is a pgBackRest with archive_command's configuration. */
static const char *read_command(pid_t pid, const struct agent_config *config, char ret_command[PATH_MAX])
{
    const bool is_pgbackrest =
        strcmp(file_head(TEXT("/proc/%d/comm", pid), ret_command, PATH_MAX), "pgbackrest\n") == 0;
    const long length =
        is_pgbackrest ? file_read_at(TEXT("/proc/%d/cmdline", pid), 0, ret_command, PATH_MAX - 1) : 0;
    for (long i = 0; i < length; i++) {
        ret_command[i] = (char)(ret_command[i] == '\0' ? ' ' : ret_command[i]);
    }
    ret_command[length > 0 ? length : 0] = '\0';
    return strstr(ret_command, TEXT(" --config=%s/" PGBACKREST_CONFIG " ", config->state_dir)) != NULL
               ? ret_command
               : "";
}

static bool is_pusher(pid_t pid, const void *config)
{
    return strstr(read_command(pid, config, (char[PATH_MAX]){0}), " archive-push:") != NULL;
}

static bool is_archive_command(pid_t pid, const void *config)
{
    return strstr(read_command(pid, config, (char[PATH_MAX]){0}), " archive-push pg_wal/") != NULL;
}

size_t pusher_find(const struct agent_config *config, struct processes *ret)
{
    return processes_find(is_pusher, config, ret);
}

void pusher_end(const struct agent_config *config)
{
    struct processes found;
    char path[PATH_MAX];
    if (!path_exists(pusher_locate(config, path))) {
        return;
    }
    /* It would wait a minute for its .ok. After SIGKILL, the archiver would exit too. */
    for (size_t i = processes_find(is_archive_command, config, &found); i > 0; i--) {
        (void)kill(found.pids[i - 1], SIGTERM);
    }
    for (size_t i = pusher_find(config, &found); i > 0; i--) {
        (void)kill(found.pids[i - 1], SIGKILL);
    }
    glob_t spools = {0};
    (void)glob(TEXT("%s/*/archive", path), GLOB_NOSORT, NULL, &spools);
    for (size_t i = 0; i < spools.gl_pathc; i++) {
        (void)tree_remove(spools.gl_pathv[i]);
    }
    globfree(&spools);
}

void pusher_forget_done(const struct agent_config *config, const char *data)
{
    char path[PATH_MAX];
    glob_t found = {0};
    (void)glob(TEXT("%s/*/archive/*/out/*.ok", pusher_locate(config, path)), GLOB_NOSORT, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        const char *name = strrchr(found.gl_pathv[i], '/') + 1;
        if (!path_exists(TEXT("%s/pg_wal/archive_status/%.*s.ready", data,
                              (int)(strlen(name) - strlen(".ok")), name))) {
            (void)unlink(found.gl_pathv[i]);
        }
    }
    globfree(&found);
}

bool pusher_has_conflict(const struct agent_config *config, const char *file)
{
    char path[PATH_MAX], text[8];
    glob_t found = {0};
    bool has = false;
    (void)glob(TEXT("%s/*/archive/*/out/%s.error", pusher_locate(config, path), file), GLOB_NOSORT, NULL,
               &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        has |=
            starts_with(file_head(found.gl_pathv[i], text, sizeof text), "45\n"); /* ArchiveDuplicateError */
    }
    globfree(&found);
    return has;
}
