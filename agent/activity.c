#include "agent/activity.h"

#include <stdlib.h>
#include <string.h>

#include "agent/postmaster.h"

enum { LOOKS_APART_MS = 50 }; /* Closer ones would see the same brief waking. */

static const char *find_value(const char *text, const char *label)
{
    const char *found = strstr(text, label);
    return found == NULL ? "" : found + strlen(label);
}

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
    const char *name = find_value(title, " recovering ");
    name = *name != '\0' ? name : find_value(title, " waiting for ");
    return strspn(name, "0123456789ABCDEF") == 24 ? strtoull(TEXT("%.16s", name + 8), NULL, 16) : 0;
}

/* An idle process wakes up now and then, so one look is not enough. One that is stopped, or whose disk hangs, is not
 * idle either, but it has not run in between. */
void activity_note(struct activity *activity, const char *status, const char *wchan, const char *title,
                   uint64_t now_ms)
{
    char state = *find_value(status, "\nState:\t");
    uint64_t switches = strtoull(find_value(status, "\nvoluntary_ctxt_switches:\t"), NULL, 10);
    bool is_busy = !is_idle(state, wchan), has_run = state == 'R' || switches != activity->switches;
    uint64_t segment = find_segment(title);
    if ((is_busy && activity->was_busy && has_run) ||
        (activity->segment != 0 && segment > activity->segment)) {
        activity->moved_ms = now_ms;
    }
    activity->was_busy = is_busy;
    activity->switches = switches;
    activity->segment = segment > activity->segment ? segment : activity->segment;
}

bool title_is_session(const char *title)
{
    const char *names = starts_with(title, "postgres: ") ? title + strlen("postgres: ") : "";
    const char *rest = strstr(names, ": "); /* The end of cluster_name. */
    return strpbrk(rest != NULL ? rest : names, "([") != NULL;
}

/* cluster_name comes before the role, and may begin like it. */
static bool has_role(pid_t pid, const char *role)
{
    char title[256];
    (void)file_head(TEXT("/proc/%d/cmdline", pid), title, sizeof title);
    return strstr(TEXT("%s ", title), TEXT(": %s ", role)) != NULL && !title_is_session(title);
}

static pid_t find_process(const char *data, const char *role)
{
    struct processes all;
    (void)processes_of_server(data, &all);
    for (size_t i = 0; i < all.n; i++) {
        if (has_role(all.pids[i], role)) {
            return all.pids[i];
        }
    }
    return 0;
}

void activity_look(struct activity *activity, const char *data, const char *role, uint64_t now_ms)
{
    char status[4096], wchan[64], title[256];
    if (now_ms - activity->looked_ms < LOOKS_APART_MS) {
        return;
    }
    if (activity->pid == 0 || !process_runs_in(activity->pid, data)) {
        *activity = (struct activity){.pid = find_process(data, role)};
    }
    activity->looked_ms = now_ms;
    if (activity->pid != 0) {
        activity_note(activity, file_head(TEXT("/proc/%d/status", activity->pid), status, sizeof status),
                      file_head(TEXT("/proc/%d/wchan", activity->pid), wchan, sizeof wchan),
                      file_head(TEXT("/proc/%d/cmdline", activity->pid), title, sizeof title), now_ms);
    }
}
