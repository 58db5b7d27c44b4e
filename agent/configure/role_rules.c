#include "agent/configure/role_rules.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/postmaster.h"
#include "agent/trial.h"
#include "agent/wal/wal.h"
#include "base/clock.h"

enum { PROMOTION_MS = 10000 };

static struct {
    json_t *declared;
    struct declared_paths paths;
    char data[PATH_MAX];
    uv_fs_event_t events;
    time_t started_s;            /* Of the postmaster for which those were requested. */
    uint64_t promoting_until_ms; /* PostgreSQL removes `promote` some time before standby.signal. */
    bool is_busy, is_due, has_failed;
    uv_work_t work;
    struct look { /* The thread's, while it runs. */
        char data[PATH_MAX], path[PATH_MAX];
        bool is_promoting;
        int error;
    } look;
} watch;

/* A primary that is about to be stopped may have standby.signal already. */
enum rule_role role_rules_find_role(const char *data)
{
    struct postmaster postmaster;
    return !path_exists(TEXT("%s/standby.signal", data)) ||
                   ((path_exists(TEXT("%s/promote", data)) ||
                     control_read_state(data) == CONTROL_IN_PRODUCTION) &&
                    postmaster_read(data, &postmaster) && strcmp(postmaster.status, "ready") == 0)
               ? ON_PRIMARY
               : ON_STANDBYS;
}

/* Reloads @postmaster, unless that is 0, before it waits for the disk. Returns 0 or errno. */
static int switch_file(const char *path, enum rule_role role, pid_t postmaster)
{
    char *text = file_load(path);
    bool is_done = text != NULL;
    if (is_done && declared_select(text, role)) {
        const int fd = open(path, O_RDWR | O_CLOEXEC);
        const ssize_t length =
            fd < 0 ? -1 : read(fd, text, strlen(text)); /* It may be another file by now. */
        text[length < 0 ? 0 : length] = '\0';
        is_done =
            length >= 0 && (!declared_select(text, role) || pwrite(fd, text, (size_t)length, 0) == length);
        is_done = close_keeping_errno(fd, is_done && (postmaster == 0 || kill(postmaster, SIGHUP) == 0) &&
                                              fsync(fd) == 0);
    }
    free(text);
    return is_done ? 0 : errno;
}

void role_rules_prepare(const struct agent_config *config)
{
    struct declared_paths paths;
    json_t *trial = trial_load(config);
    trial_read_paths(trial, &paths);
    json_decref(trial);
    (void)switch_file(paths.of[DECLARED_HBA], role_rules_find_role(config->data_dir), 0);
}

/* The files of a server that is down may be under repair. */
static void look(uv_work_t *work)
{
    struct look *it = work->data;
    struct postmaster postmaster;
    if (postmaster_read(it->data, &postmaster)) {
        it->error = switch_file(it->path, it->is_promoting ? ON_PRIMARY : role_rules_find_role(it->data),
                                postmaster.pid);
    }
}

static void begin_look(void);

static void on_looked(uv_work_t *work, int status)
{
    (void)work;
    (void)status;
    if (watch.look.error != 0 && !watch.has_failed) {
        log_warning(
            "rules.failed",
            "reason_code=file_access_failed message=\"%s\" msg=\"could not give %s the rules for the server's role\"",
            strerror(watch.look.error), watch.look.path);
    }
    watch.has_failed = watch.look.error != 0;
    watch.is_busy = false;
    if (watch.is_due) {
        begin_look();
    }
}

static void begin_look(void)
{
    watch.is_due = watch.is_busy;
    if (!watch.is_busy) {
        watch.look = (struct look){.is_promoting = clock_now_ms() < watch.promoting_until_ms};
        (void)text_format(watch.look.data, PATH_MAX, "%s", watch.data);
        (void)text_format(watch.look.path, PATH_MAX, "%s", watch.paths.of[DECLARED_HBA]);
        watch.work.data = &watch.look;
        watch.is_busy = uv_queue_work(watch.events.loop, &watch.work, look, on_looked) == 0;
    }
}

/* A postmaster that starts removes a stale `promote`, and writes to postmaster.pid afterwards. */
static void on_event(uv_fs_event_t *handle, const char *name, int events, int status)
{
    (void)handle;
    (void)events;
    if (status == 0 && name != NULL &&
        strstr(" promote standby.signal postmaster.pid ", PHRASE(" %s ", name)) != NULL) {
        watch.promoting_until_ms = strcmp(name, "promote") == 0 ? clock_now_ms() + PROMOTION_MS : 0;
        begin_look();
    }
}

void role_rules_tick(const struct agent *agent, const json_t *trial)
{
    struct stat status;
    json_t *settings = json_object_get(json_object_get(trial, "current"), "settings");
    json_t *lines = declaration_has_roles(settings) ? json_object_get(settings, "hba") : NULL;
    if (!json_equal(lines, watch.declared)) {
        json_decref(watch.declared);
        watch.declared = json_incref(lines);
    }
    if (watch.events.loop == NULL) {
        (void)uv_fs_event_init(agent->loop, &watch.events);
    }
    if (lines == NULL) {
        (void)uv_fs_event_stop(&watch.events);
        return;
    }
    trial_read_paths(trial, &watch.paths);
    (void)text_format(watch.data, PATH_MAX, "%s", agent->config.data_dir);
    if (stat(TEXT("%s/postmaster.pid", watch.data), &status) == 0 && status.st_mtime != watch.started_s) {
        watch.started_s = status.st_mtime; /* The directory may be a new one. */
        (void)uv_fs_event_stop(&watch.events);
    }
    (void)uv_fs_event_start(&watch.events, on_event, watch.data, 0); /* Refused while it is active. */
    begin_look();
}

json_t *role_rules_declared(void)
{
    return watch.declared;
}
