#define _GNU_SOURCE /* struct ucred, prlimit() */
#include "agent/local_pooler.h"

#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/un.h>
#include <unistd.h>

#include "agent/declared.h"
#include "cluster/pool_lists.h"
#include "cluster/pool_settings.h"

#define BLANKS " \t\r"

pid_t pooler_find_process(const struct agent_config *config)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    struct ucred owner = {0};
    socklen_t size = sizeof owner;
    (void)text_format(address.sun_path, sizeof address.sun_path, "%s", config->pooler_socket);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        return 0;
    }
    if (connect(fd, (const struct sockaddr *)&address, sizeof address) != 0 ||
        getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &owner, &size) != 0) {
        owner.pid = 0;
    }
    (void)close(fd);
    return owner.pid;
}

long pooler_raise_file_limit(const struct agent_config *config, long wanted)
{
    struct rlimit limit;
    pid_t pid = pooler_find_process(config);
    if (pid <= 0 || prlimit(pid, RLIMIT_NOFILE, NULL, &limit) != 0) {
        return 0;
    }
    if (limit.rlim_cur < (rlim_t)wanted) {
        limit.rlim_cur = limit.rlim_max < (rlim_t)wanted ? limit.rlim_max : (rlim_t)wanted;
        (void)prlimit(pid, RLIMIT_NOFILE, &limit, NULL);
    }
    return limit.rlim_max < LONG_MAX ? (long)limit.rlim_max : LONG_MAX;
}

char *pooler_setting(const char *ini, const char *key, char ret_value[PATH_MAX])
{
    bool is_inside = false;
    *ret_value = '\0';
    for (const char *line = ini; *(line += strspn(line, BLANKS "\n")) != '\0'; line += strcspn(line, "\n")) {
        is_inside = *line == '[' ? starts_with(line, "[pgbouncer]") : is_inside;
        const char *value = is_inside && starts_with(line, key) ? line + strlen(key) : "";
        value += strspn(value, BLANKS);
        if (*value == '=') {
            value += 1 + strspn(value + 1, BLANKS);
            (void)text_format(ret_value, PATH_MAX, "%.*s", (int)strcspn(value, BLANKS "\n"), value);
        }
    }
    return ret_value;
}

char *pooler_limits_path(const struct agent_config *config, const char *ini, char ret_path[PATH_MAX])
{
    (void)path_beside(config->pooler_routes, POOL_LIMITS_NAME, ret_path);
    if (strstr(ini, TEXT("\n%%include %s", ret_path)) == NULL) {
        *ret_path = '\0';
    }
    return ret_path;
}

char *pooler_rules_path(const char *ini, char ret_path[PATH_MAX])
{
    char *text = strcmp(pooler_setting(ini, "auth_type", ret_path), "hba") == 0
                     ? file_load(pooler_setting(ini, "auth_hba_file", ret_path))
                     : NULL;
    if (text == NULL || strstr(text, RULES_BEGIN) == NULL) {
        *ret_path = '\0';
    }
    free(text);
    return ret_path;
}
