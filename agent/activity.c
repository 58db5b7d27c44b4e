#include "agent/activity.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "agent/postmaster.h"

enum {
    LOOKS_APART_MS = 50, /* Closer ones would see the same brief waking. */
    RETRY_MS = 2000,     /* On a busy host, an attempt to get missing WAL can take so long. */
};

/* A process with nothing to do sleeps on its latch, or waits for a restore_command. Some kernels show no wchan. */
static bool is_idle(char state, const char *wchan)
{
    return state == '\0' ||
           (state == 'S' && (strlen(wchan) <= 1 || strstr(wchan, "poll") != NULL ||
                             strstr(wchan, "select") != NULL || starts_with(wchan, "do_wait")));
}

/* Without the timeline; 0 if there is none. */
static uint64_t find_segment(const char *title)
{
    const char *name = text_after(title, " recovering ");
    name = *name != '\0' ? name : text_after(title, " waiting for ");
    return strspn(name, "0123456789ABCDEF") == 24 ? strtoull(TEXT("%.16s", name + 8), NULL, 16) : 0;
}

/* An idle process wakes up now and then, so one look is not enough. One that is stopped, or whose disk hangs, is not
 * idle either, but it has not run in between. */
void activity_note(struct activity *activity, const char *status, const char *wchan, const char *title,
                   uint64_t now_ms)
{
    char state = *text_after(status, "\nState:\t");
    uint64_t switches = strtoull(text_after(status, "\nvoluntary_ctxt_switches:\t"), NULL, 10);
    bool is_busy = !is_idle(state, wchan), has_run = state == 'R' || switches != activity->switches;
    uint64_t segment = find_segment(title);
    const bool is_further = segment > activity->segment;
    activity->idle_ms = !is_busy && segment != 0 ? now_ms : is_further ? 0 : activity->idle_ms;
    const bool may_retry = activity->idle_ms != 0 && now_ms - activity->idle_ms < RETRY_MS;
    if ((is_busy && activity->was_busy && has_run && !may_retry) || (activity->segment != 0 && is_further)) {
        activity->moved_ms = now_ms;
    }
    activity->was_busy = is_busy;
    activity->switches = switches;
    activity->segment = is_further ? segment : activity->segment;
}

bool title_is_session(const char *title)
{
    const char *names = starts_with(title, "postgres: ") ? title + strlen("postgres: ") : "";
    const char *rest = strstr(names, ": "); /* The end of cluster_name. */
    return strpbrk(rest != NULL ? rest : names, "([") != NULL;
}

struct wanted {
    const char *data, *role;
};

/* cluster_name comes before the role, and may begin like it. */
static bool is_wanted(pid_t pid, const void *data)
{
    const struct wanted *wanted = data;
    char title[256];
    (void)file_head(TEXT("/proc/%d/cmdline", pid), title, sizeof title);
    return strstr(TEXT("%s ", title), TEXT(": %s ", wanted->role)) != NULL && !title_is_session(title) &&
           process_runs_in(pid, wanted->data);
}

/* 0: unknown. */
static uint64_t count_written_sectors(const char *data)
{
    struct stat status;
    char text[256] = "", sectors[24] = "";
    if (stat(data, &status) == 0) {
        (void)file_head(TEXT("/sys/dev/block/%u:%u/stat", major(status.st_dev), minor(status.st_dev)), text,
                        sizeof text);
    }
    return sscanf(text, "%*s %*s %*s %*s %*s %*s %23s", sectors) == 1 ? strtoull(sectors, NULL, 10) : 0;
}

void activity_look(struct activity *activity, const char *data, const char *role, uint64_t now_ms)
{
    char status[4096], wchan[64], title[256];
    struct processes found;
    if (now_ms - activity->looked_ms < LOOKS_APART_MS) {
        return;
    }
    if (activity->pid == 0 || !process_runs_in(activity->pid, data)) {
        const bool exists = processes_find(is_wanted, &(struct wanted){data, role}, &found) > 0;
        *activity = (struct activity){.pid = exists ? found.pids[0] : 0};
    }
    activity->looked_ms = now_ms;
    if (activity->pid == 0) {
        return;
    }
    activity_note(activity, file_head(TEXT("/proc/%d/status", activity->pid), status, sizeof status),
                  file_head(TEXT("/proc/%d/wchan", activity->pid), wchan, sizeof wchan),
                  file_head(TEXT("/proc/%d/cmdline", activity->pid), title, sizeof title), now_ms);
    /* In syncfs() it sleeps until the kernel has written everything. */
    const uint64_t written = *text_after(status, "\nState:\t") == 'D' ? count_written_sectors(data) : 0;
    activity->moved_ms = activity->written != 0 && written > activity->written ? now_ms : activity->moved_ms;
    activity->written = written;
}

/* Crash recovery ends with a checkpoint, for which the startup process only waits. */
bool work_look(struct work *work, const char *data, uint64_t now_ms)
{
    struct postmaster postmaster;
    const bool runs = postmaster_read(data, &postmaster),
               starts = runs && strcmp(postmaster.status, "starting") == 0;
    if (starts) {
        activity_look(&work->startup, data, "startup", now_ms);
    }
    if (starts || (runs && strcmp(postmaster.status, "stopping") == 0)) {
        activity_look(&work->checkpointer, data, "checkpointer", now_ms);
    }
    const bool has_moved = work->startup.moved_ms == now_ms || work->checkpointer.moved_ms == now_ms;
    work->moved_ms = has_moved ? now_ms : work->moved_ms;
    return has_moved;
}
