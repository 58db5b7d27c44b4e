#include "agent/server/unit.h"

#include <assert.h>
#include <regex.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>

#include "agent/postmaster.h"
#include "agent/server/planned_stop.h"
#include "agent/settings.h"
#include "agent/worker/program.h"
#include "base/clock.h"
#include "base/container.h"
#include "cluster/reasons.h"

#define SYSTEMCTL(...) ARGUMENTS("systemctl", "--no-ask-password", __VA_ARGS__)
/* For the verbs that need a permission. The agent cannot kill sudo, so it waits for a shell in between. */
#define CONTROL(job, ...)                                                                                    \
    ((job)->config->uses_sudo                                                                                \
         ? ARGUMENTS("sh", "-c", "sudo -n /usr/bin/systemctl --no-ask-password \"$@\"; exit $?", "sh",       \
                     __VA_ARGS__)                                                                            \
         : SYSTEMCTL(__VA_ARGS__))

enum {
    GROUPS_MAX = 4,
    PARTS_DEPTH_MAX = 3,
    NOTICE_LOOKS = 10,
    ANSWER_MS = 5000,
    OTHERS_START_MS = 10000, /* pg_ctlcluster takes 6 s to accept a server that refuses logins. */
};

/* Copies the groups of an extended regular expression. */
static bool match(const char *pattern, const char *text, char ret_groups[GROUPS_MAX][PATH_MAX])
{
    regex_t regex;
    regmatch_t found[GROUPS_MAX];
    int failed = regcomp(&regex, pattern, REG_EXTENDED | REG_NEWLINE);
    assert(failed == 0);
    bool matches = regexec(&regex, text, GROUPS_MAX, found, 0) == 0;
    for (size_t i = 0; matches && i < GROUPS_MAX; i++) {
        (void)text_format(ret_groups[i], PATH_MAX, "%.*s", found[i].rm_eo - found[i].rm_so,
                          text + (found[i].rm_so < 0 ? 0 : found[i].rm_so));
    }
    regfree(&regex);
    return matches;
}

bool unit_find_directory(const char *properties, char ret_directory[PATH_MAX])
{
    char groups[GROUPS_MAX][PATH_MAX];
    if (match("pg_ctlcluster (--[a-z-]+ )*([0-9]+)[-/ ]([^ ]+)", properties, groups)) {
        (void)text_format(ret_directory, PATH_MAX, "/etc/postgresql/%s/%s", groups[2], groups[3]);
        return true;
    }
    if (match(" (-D ?|--pgdata[ =])(/[^[:space:]]*)", properties, groups) ||
        (strstr(properties, "EnvironmentFiles=/") == NULL &&
         match("[= ](PGDATA=)(/[^[:space:]]*)", properties, groups)) ||
        match("(PIDFile=)(/[^[:space:]]*)/postmaster\\.pid", properties, groups)) {
        (void)text_format(ret_directory, PATH_MAX, "%s", groups[2]);
        return true;
    }
    return false;
}

/* Debian's units name the directory of the configuration. */
static bool find_data_directory(struct job *job, char directory[PATH_MAX])
{
    char value[SETTING_VALUE_SIZE];
    const char *file = TEXT("%s/postgresql.conf", directory);
    if (path_is_same(directory, job->data) || path_exists(TEXT("%s/PG_VERSION", directory)) ||
        !path_exists(file)) {
        return true;
    }
    /* Our postgres may not understand the configuration of another major version. */
    struct program program = {
        .arguments = ARGUMENTS(TEXT("%s/postgres", job->bin), "-C", "data_directory", "-D", directory)};
    const char *found = program_run(job, &program) == 0 ? last_lines(program.output, 1)
                                                        : settings_find(file, "data_directory", value);
    return *text_format(directory, PATH_MAX, "%s", found) != '\0';
}

static bool verify(struct job *job, const char *unit, unsigned depth)
{
    char groups[GROUPS_MAX][PATH_MAX], directory[PATH_MAX] = "", *rest = NULL;
    struct program show = {
        .arguments =
            SYSTEMCTL("show", "--property",
                      "LoadState,MainPID,ExecStart,Environment,EnvironmentFiles,PIDFile,ConsistsOf", unit)};
    if (program_run(job, &show) != 0) {
        return false;
    }
    if (strstr(show.output, "LoadState=not-found") != NULL) {
        job_refuse(job, PROBLEM(.code = "unit_failed", .message = TEXT("the unit %s does not exist", unit),
                                .hint = "Check postgres.service in agent.yaml."));
    }
    pid_t pid = match("MainPID=([0-9]{1,9})", show.output, groups) ? (pid_t)strtol(groups[1], NULL, 10) : 0;
    if ((process_is_postgres(pid) &&
         readlink(TEXT("/proc/%d/cwd", pid), directory, sizeof directory - 1) > 0) ||
        (unit_find_directory(show.output, directory) && find_data_directory(job, directory))) {
        if (!path_is_same(directory, job->data)) {
            job_refuse(job, PROBLEM(.code = REASON_WRONG_SERVER,
                                    .message = TEXT("the unit %s runs the server in %s, not the one in %s",
                                                    unit, directory, job->data),
                                    .detail = "Nothing was changed.", .hint = "Check agent.yaml."));
        }
        return true;
    }
    bool is_own = false; /* Debian's postgresql.service stops every cluster. */
    if (depth < PARTS_DEPTH_MAX && match("^ConsistsOf=(.*)$", show.output, groups)) {
        for (const char *part = strtok_r(groups[1], " ", &rest); part != NULL;
             part = strtok_r(NULL, " ", &rest)) {
            is_own |= verify(job, part, depth + 1);
        }
    }
    return is_own;
}

/* Then the agent leaves the unit alone. Nor can it ask systemd: in a shutdown, D-Bus and polkit may be gone. */
static bool is_being_stopped(const struct job *job)
{
    return planned_stop_read(job->config, NULL) == STOP_WAITING;
}

bool unit_verify(struct job *job)
{
    return *job->config->service != '\0' && (is_being_stopped(job) || verify(job, job->config->service, 0));
}

/* False: it failed for another reason than a missing permission. */
static bool manage(struct job *job, struct program *program)
{
    int status = program_run(job, program);
    if (status == 127) {
        job_try_later(job, PROBLEM(.code = "program_missing", .message = program->output,
                                   .hint = "Remove postgres.service from agent.yaml to use pg_ctl."));
    }
    if (status != 0 && (strstr(program->output, "Access denied") != NULL ||
                        strstr(program->output, "authentication") != NULL ||
                        strstr(program->output, "password is required") != NULL)) {
        job_try_later(job,
                      PROBLEM(.code = "unit_not_permitted",
                              .message = TEXT("the agent may not start and stop %s", job->config->service),
                              .hint = job->config->uses_sudo
                                          ? "Add the sudo rule from docs/reference/manual.md."
                                          : "Add the polkit rule from docs/reference/manual.md."));
    }
    return status == 0;
}

void unit_check_drop_in(struct job *job)
{
    struct program program = {.arguments =
                                  SYSTEMCTL("show", "--property", "ExecStartPre", job->config->service)};
    if (*job->config->service != '\0' && path_exists("/etc/pgregent/setup.json") &&
        program_run(job, &program) == 0 && strstr(program.output, "--before-start") == NULL) {
        job_warn(
            job,
            PROBLEM(.code = "unit_outdated",
                    .message = TEXT(
                        "the unit %s was set up by an earlier release, so a start from older files could lose commits",
                        job->config->service),
                    .hint =
                        "On that host, repeat \"pgregent init\" or \"pgregent join\" without arguments."));
    }
}

/* Of the verbs that need the permission, this one leaves the server alone. */
void unit_check_permission(struct job *job)
{
    if (*job->config->service != '\0' && !is_being_stopped(job)) {
        (void)manage(job, &(struct program){.arguments = CONTROL(job, "reset-failed", job->config->service)});
    }
}

void unit_stop(struct job *job, bool waits)
{
    const char *unit = job->config->service;
    struct program program = {.arguments = waits ? CONTROL(job, "stop", unit)
                                                 : CONTROL(job, "stop", "--no-block", unit)};
    if (*job->config->service != '\0' && planned_stop_read(job->config, NULL) == STOP_NONE &&
        !manage(job, &program)) {
        job_try_later(
            job, PROBLEM(.code = "unit_failed", .message = TEXT("could not stop %s: %s", job->config->service,
                                                                last_lines(program.output, 2))));
    }
}

static bool is_overdue(struct job *job, void *data)
{
    (void)data;
    return clock_now_ms() >= job->deadline_ms;
}

bool unit_has_stop_job(const struct agent_config *config, pid_t postmaster)
{
    /* While the main process runs, only a job or a failure, such as an OOM kill, leads to ExecStop=. So the usual stop needs no D-Bus. */
    const char *main_pid = getenv("MAINPID"), *result = getenv("SERVICE_RESULT");
    if (*config->service == '\0' || result == NULL ||
        (main_pid != NULL && strtol(main_pid, NULL, 10) == postmaster && strcmp(result, "success") == 0)) {
        return true;
    }
    char ignored[GROUPS_MAX][PATH_MAX];
    struct job job = {.config = config, .node = config->node, .deadline_ms = clock_now_ms() + ANSWER_MS};
    struct program program = {.arguments = SYSTEMCTL("show", "--property", "Job", config->service),
                              .starts_server = true, /* Or a worker would kill it as a leftover. */
                              .has_no_deadline = true,
                              .should_stop = is_overdue};
    return program_run(&job, &program) != 0 || match("^Job=[1-9]", program.output, ignored);
}

void unit_await_start(struct job *job)
{
    struct program program = {
        .arguments = SYSTEMCTL("show", "--property", "ActiveState", "--value", job->config->service)};
    uint64_t end_ms = clock_now_ms() + OTHERS_START_MS;
    while (*job->config->service != '\0' && !is_being_stopped(job) && clock_now_ms() < end_ms &&
           program_run(job, &program) == 0 && strcmp(program.output, "activating") == 0) {
        job_wait(job, 200, "systemd did not finish with the unit");
    }
}

/* A unit of Type=notify keeps systemctl waiting during recovery, and Debian's for 2 s after it. systemd goes on
 * without systemctl. */
static bool has_waited_enough(struct job *job, void *data)
{
    struct postmaster postmaster;
    (void)data;
    return postmaster_read(job->data, &postmaster) &&
           (job_is_abandoned() || (job->is_urgent && strcmp(postmaster.status, "ready") == 0));
}

/* With RemainAfterExit=, a unit stays active whatever becomes of the server that it has started. */
static bool ignores_server(struct job *job)
{
    struct program program = {
        .arguments = SYSTEMCTL("show", "--property", "SubState", "--value", job->config->service)};
    return program_run(job, &program) == 0 && strcmp(program.output, "exited") == 0;
}

bool unit_start(struct job *job, bool waits)
{
    const char *unit = job->config->service;
    if (ignores_server(job)) {
        unit_stop(job, true); /* Or the start would do nothing. */
    }
    struct program program = {.arguments = waits ? CONTROL(job, "start", unit)
                                                 : CONTROL(job, "start", "--no-block", unit),
                              .starts_server = true,
                              .should_stop = has_waited_enough};
    return manage(job, &program) || has_waited_enough(job, NULL);
}

bool unit_has_ended(struct job *job)
{
    struct program program = {
        .arguments = SYSTEMCTL("show", "--property", "SubState", "--value", job->config->service)};
    return *job->config->service == '\0' || program_run(job, &program) != 0 ||
           strcmp(program.output, "dead") == 0 || strcmp(program.output, "failed") == 0 ||
           strcmp(program.output, "auto-restart") == 0;
}

bool unit_has_failed(struct job *job)
{
    char state[GROUPS_MAX][PATH_MAX], ignored[GROUPS_MAX][PATH_MAX];
    struct program program = {.arguments =
                                  SYSTEMCTL("show", "--property",
                                            "ActiveState,Job,ExecStop,InactiveEnterTimestampMonotonic",
                                            job->config->service)};
    if (*job->config->service == '\0') {
        return true;
    }
    for (unsigned looks = 0;
         program_run(job, &program) == 0 && match("^ActiveState=(.*)$", program.output, state); looks++) {
        if (match("^Job=[0-9]", program.output, ignored)) {
            return false; /* As at a boot. */
        }
        /* Debian's unit ignores how the postmaster ended. If it announces stops, any other end is a failure. */
        if (strcmp(state[1], "inactive") == 0) {
            return strstr(program.output, "--before-stop") != NULL &&
                   match("^InactiveEnterTimestampMonotonic=[1-9]", program.output, ignored);
        }
        /* It is still active until systemd has noticed. */
        if (strcmp(state[1], "deactivating") != 0 &&
            (strcmp(state[1], "active") != 0 || looks > NOTICE_LOOKS)) {
            return strcmp(state[1], "failed") == 0 || ignores_server(job);
        }
        job_wait(job, 50, "systemd did not finish with the unit");
    }
    job_try_later(job, PROBLEM(.code = "unit_failed",
                               .message = TEXT("could not ask systemd about %s: %s", job->config->service,
                                               last_lines(program.output, 1))));
}

static uint64_t read_time_ms(const char *properties, const char *name)
{
    return number_after(properties, TEXT("%sTimestampMonotonic=", name)) / 1000;
}

bool unit_ran_when_written(struct job *job, const char *path)
{
    struct stat status;
    struct program program = {.arguments =
                                  SYSTEMCTL("show", "--property",
                                            "InactiveExitTimestampMonotonic,InactiveEnterTimestampMonotonic",
                                            job->config->service)};
    if (*job->config->service == '\0' || program_run(job, &program) != 0 || stat(path, &status) != 0) {
        return false;
    }
    const int64_t age_ms =
        clock_wall_ms() - (status.st_mtim.tv_sec * 1000LL + status.st_mtim.tv_nsec / 1000000);
    const uint64_t written_ms = uv_hrtime() / 1000000 - (uint64_t)age_ms;
    return written_ms >= read_time_ms(program.output, "InactiveExit") &&
           written_ms <= read_time_ms(program.output, "InactiveEnter");
}

bool unit_failed_to_start(struct job *job, uint64_t since_ms)
{
    struct program program = {
        .arguments = SYSTEMCTL("show", "--property",
                               "ActiveState,InactiveExitTimestampMonotonic,ActiveEnterTimestampMonotonic",
                               job->config->service)};
    if (*job->config->service == '\0') {
        return path_exists(CONTAINER_START_FAILED);
    }
    if (program_run(job, &program) != 0) {
        return false;
    }
    uint64_t begun_ms = read_time_ms(program.output, "InactiveExit");
    return strstr(program.output, "ActiveState=failed") != NULL && begun_ms > since_ms &&
           begun_ms > read_time_ms(program.output, "ActiveEnter");
}
