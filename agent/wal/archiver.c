#include "agent/wal/archiver.h"

#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>

#include "agent/postmaster.h"
#include "agent/wal/archive.h"
#include "agent/wal/pusher.h"
#include "agent/worker/program.h"
#include "base/clock.h"

#define HOLD_PATH(config)    TEXT("%s/archiver", (config)->run_dir)
#define SUSPECT_PATH(config) TEXT("%s/suspect", (config)->state_dir)

enum {
    HANGS_AFTER_MS = 10000,
    HOLD_LASTS_MS = 10000, /* Then PostgreSQL also starts the next archiver without a pause. */
    LOOK_EVERY_MS = 50,
    COPY_BYTES = 1 << 24,
};

/* The wait for one file. HOLD_PATH has these numbers, so that several requests share one. */
struct hold {
    pid_t archiver;
    uint64_t begun_ms, looked_ms, moved_ms, work;
};

/* --- Finding it */

/* A session of a role called archiver begins alike, but goes on with its database, host and command. */
bool archiver_parse_title(const char *title, char ret_file[ARCHIVER_FILE_SIZE])
{
    static const char *const activities[] = {"archiving ", "last was ", "failed on "};
    const char *rest = strstr(title, ": archiver");
    *ret_file = '\0';
    for (const char *later = rest; later != NULL; later = strstr(later + 1, ": archiver")) {
        rest = later; /* cluster_name comes first, and may begin like it. */
    }
    if (rest == NULL) {
        return false;
    }
    rest += strlen(": archiver");
    rest += strspn(rest, " ");
    for (size_t i = 0; i < sizeof activities / sizeof activities[0]; i++) {
        if (starts_with(rest, activities[i])) {
            const char *file = rest + strlen(activities[i]);
            size_t length = strspn(file, "0123456789ABCDEF.abchikloprstuy");
            bool is_file = strspn(file, "0123456789ABCDEF") >= 8 && length < ARCHIVER_FILE_SIZE &&
                           file[length + strspn(file + length, " ")] == '\0';
            (void)text_format(ret_file, ARCHIVER_FILE_SIZE, "%.*s", is_file && i == 0 ? (int)length : 0,
                              file);
            return is_file;
        }
    }
    return *rest == '\0';
}

static bool read_title(pid_t pid, char ret_file[ARCHIVER_FILE_SIZE])
{
    char title[256];
    return archiver_parse_title(file_head(TEXT("/proc/%d/cmdline", pid), title, sizeof title), ret_file);
}

static bool is_archiver(pid_t pid, const void *data)
{
    char file[ARCHIVER_FILE_SIZE];
    return read_title(pid, file) && process_runs_in(pid, data);
}

static pid_t find_archiver(const char *data)
{
    struct processes found;
    return processes_find(is_archiver, data, &found) > 0 ? found.pids[0] : 0;
}

static bool is_in_group(pid_t pid, const void *leader)
{
    return getpgid(pid) == *(const pid_t *)leader;
}

/* With update_process_title = off only the command shows, and with archive_library only the title. */
static bool is_busy(pid_t archiver)
{
    struct processes commands;
    char file[ARCHIVER_FILE_SIZE];
    return archiver != 0 && read_title(archiver, file) &&
           (*file != '\0' || processes_find(process_is_child, &archiver, &commands) > 0);
}

/* Returns its pid; 0 if there is none. */
static pid_t signal_archiver(const char *data, int signal)
{
    pid_t pid = find_archiver(data);
    return pid != 0 && kill(pid, signal) == 0 ? pid : 0;
}

void archiver_wake(const char *data)
{
    (void)signal_archiver(data, SIGUSR1);
}

/* --- Waiting for it */

static uint64_t read_counter(pid_t pid, const char *file, const char *label)
{
    char text[4096];
    return number_after(file_head(TEXT("/proc/%d/%s", pid, file), text, sizeof text), label);
}

/* Changes whenever one of its processes reads, writes or wakes up, as one does that flushes to a slow share. */
static uint64_t measure_work(const struct agent_config *config, pid_t archiver)
{
    struct processes group;
    uint64_t sum = 0;
    if (pusher_find(config, &group) == 0) { /* Otherwise the command only polls. */
        (void)processes_find(is_in_group, &archiver, &group);
    }
    for (size_t i = 0; i < group.n; i++) {
        pid_t pid = group.pids[i];
        if (pid == archiver && group.n > 1) {
            continue; /* Our own signals wake it. */
        }
        sum += (uint64_t)pid + read_counter(pid, "io", "rchar:") + read_counter(pid, "io", "wchar:") +
               read_counter(pid, "status", "\nvoluntary_ctxt_switches:") +
               read_counter(pid, "status", "\nnonvoluntary_ctxt_switches:");
    }
    return sum;
}

pid_t archiver_hold(const char *data)
{
    pid_t pid = signal_archiver(data, SIGTERM);
    return is_busy(pid) ? pid : 0;
}

static struct hold read_hold(const struct agent_config *config)
{
    char text[128], *rest = file_head(HOLD_PATH(config), text, sizeof text);
    struct hold hold = {.archiver = (pid_t)strtol(rest, &rest, 10)};
    hold.begun_ms = strtoull(rest, &rest, 10);
    hold.looked_ms = strtoull(rest, &rest, 10);
    hold.moved_ms = strtoull(rest, &rest, 10);
    hold.work = strtoull(rest, &rest, 10);
    return hold;
}

static struct hold continue_hold(const struct agent_config *config, pid_t archiver)
{
    struct hold hold = read_hold(config);
    uint64_t now = clock_now_ms();
    return hold.archiver == archiver ? hold
                                     : (struct hold){.archiver = archiver, .begun_ms = now, .moved_ms = now};
}

static bool is_overdue(const struct hold *hold)
{
    return hold->looked_ms >= hold->begun_ms + ARCHIVER_PATIENCE_MS ||
           hold->looked_ms >= hold->moved_ms + HANGS_AFTER_MS;
}

static bool await_file(const struct agent_config *config, struct hold *hold, uint64_t limit_ms)
{
    for (uint64_t end_ms = clock_now_ms() + limit_ms; is_busy(hold->archiver); uv_sleep(LOOK_EVERY_MS)) {
        uint64_t work = measure_work(config, hold->archiver);
        hold->looked_ms = clock_now_ms();
        hold->moved_ms = work != hold->work ? hold->looked_ms : hold->moved_ms;
        hold->work = work;
        if (hold->looked_ms >= end_ms || is_overdue(hold)) {
            return false;
        }
    }
    return true;
}

bool archiver_await(const struct agent_config *config, const char *data, uint64_t limit_ms)
{
    struct hold hold = continue_hold(config, signal_archiver(data, SIGTERM));
    return await_file(config, &hold, limit_ms);
}

/* --- A hold before a stop that may not come */

static void write_hold(const struct agent_config *config, const struct hold *hold)
{
    (void)file_replace(HOLD_PATH(config),
                       TEXT("%d %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64, hold->archiver, hold->begun_ms,
                            clock_now_ms(), hold->moved_ms, hold->work),
                       false);
}

void verb_hold_archiver(struct job *job)
{
    struct hold hold = continue_hold(job->config, find_archiver(job->data));
    bool waits = false;
    if (hold.archiver != 0) {
        write_hold(job->config, &hold);
        (void)kill(hold.archiver, SIGTERM);
        waits = !await_file(job->config, &hold, job_remaining_ms(job) / 2) && !is_overdue(&hold);
        write_hold(job->config, &hold);
    }
    job->result = json_pack("{s:b}", "waits", waits);
}

/* A held archiver exits at SIGUSR2, after its file, and the postmaster starts another. Without the signal, it does
 * so after a minute or two. */
void archiver_tick(const struct agent_config *config)
{
    char file[ARCHIVER_FILE_SIZE];
    struct hold hold = read_hold(config);
    if (hold.archiver <= 1 || clock_now_ms() < hold.looked_ms + HOLD_LASTS_MS) {
        return;
    }
    (void)unlink(HOLD_PATH(config));
    if (process_is_postgres(hold.archiver) && read_title(hold.archiver, file)) {
        (void)kill(hold.archiver, SIGUSR2);
    }
}

/* --- Suspect files */

/* The archiver takes history files first, then the oldest. */
static void guess_file(const char *data, char ret_file[ARCHIVER_FILE_SIZE])
{
    struct names names;
    (void)directory_list(TEXT("%s/pg_wal/archive_status", data), &names);
    for (size_t i = 0; i < names.n && !ends_with(ret_file, ".history"); i++) {
        const char *name = names.list[i];
        if (ends_with(name, *ret_file == '\0' ? ".ready" : ".history.ready")) {
            (void)text_format(ret_file, ARCHIVER_FILE_SIZE, "%.*s", (int)(strlen(name) - strlen(".ready")),
                              name);
        }
    }
    names_release(&names);
}

/* Without room for a copy, an empty file still names the suspect. */
static void keep_copy(const char *from, const char *to)
{
    int source = open(from, O_RDONLY | O_CLOEXEC);
    int target = open(to, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    ssize_t sent;
    while ((sent = sendfile(target, source, NULL, COPY_BYTES)) > 0) {
    }
    if ((sent < 0 || fsync(target) != 0) && ftruncate(target, 0) != 0) {
        (void)unlink(to);
    }
    (void)close(source);
    (void)close(target);
}

static bool is_pgbackrest_of(pid_t pid, const void *archiver)
{
    char name[16];
    return is_in_group(pid, archiver) &&
           strcmp(file_head(TEXT("/proc/%d/comm", pid), name, sizeof name), "pgbackrest\n") == 0;
}

pid_t archiver_suspect(const struct agent_config *config, const char *data, char ret_file[ARCHIVER_FILE_SIZE])
{
    struct processes commands;
    pid_t archiver = find_archiver(data);
    if (!is_busy(archiver)) {
        return 0;
    }
    if (processes_find(is_pgbackrest_of, &archiver, &commands) >
        0) { /* It stores a file whole or not at all. */
        *ret_file = '\0';
        return archiver;
    }
    if (read_title(archiver, ret_file) && *ret_file == '\0') {
        guess_file(data, ret_file);
    }
    if (*ret_file != '\0') {
        (void)mkdir(SUSPECT_PATH(config), 0700);
        keep_copy(TEXT("%s/pg_wal/%s", data, ret_file), TEXT("%s/%s", SUSPECT_PATH(config), ret_file));
        (void)path_sync(SUSPECT_PATH(config));
        archive_note_interruption(data, ret_file);
    }
    return archiver;
}

void archiver_describe_suspects(const struct agent_config *config, struct suspect_status *ret_status)
{
    struct names names;
    if (!directory_list(SUSPECT_PATH(config), &names) || names.n == 0) {
        return;
    }
    for (size_t i = 0; i < names.n && i < SUSPECTS_LISTED_MAX; i++) {
        (void)text_format(ret_status->files[ret_status->n_files++], sizeof *ret_status->files, "%s",
                          names.list[i]);
    }
    names_release(&names);
    (void)text_format(ret_status->directory, sizeof ret_status->directory, "%s", SUSPECT_PATH(config));
}
