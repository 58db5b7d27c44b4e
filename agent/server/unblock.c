#include "agent/server/unblock.h"

#include <netinet/in.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "agent/activity.h"
#include "agent/postmaster.h"
#include "agent/server/node.h"

enum { DEPTH_MAX = 8 }; /* Of the processes of one restore_command. */

/* 0 unless @json is the pid of one of this server's processes, other than the postmaster. */
static pid_t find_process(const struct job *job, const json_t *json, pid_t postmaster)
{
    const json_int_t number = json_integer_value(json);
    const pid_t pid = number > 1 && number < INT_MAX ? (pid_t)number : 0;
    return process_runs_in(pid, job->data) && process_is_child(pid, &postmaster) ? pid : 0;
}

static bool is_tcp(int fd)
{
    int protocol = 0;
    socklen_t size = sizeof protocol;
    return getsockopt(fd, SOL_SOCKET, SO_PROTOCOL, &protocol, &size) == 0 && protocol == IPPROTO_TCP;
}

/* The command then fails as after a network error, which PostgreSQL survives. Needs the right to trace the process. */
static void disconnect(struct job *job, pid_t pid)
{
    struct names fds;
    const int process = (int)syscall(SYS_pidfd_open, pid, 0); /* glibc 2.34 has no wrapper. */
    if (process < 0) {
        return;
    }
    (void)directory_list(TEXT("/proc/%d/fd", pid), &fds);
    for (size_t i = 0; i < fds.n; i++) {
        const int number = (int)strtol(fds.list[i], NULL, 10);
        const int fd = number > STDERR_FILENO ? (int)syscall(SYS_pidfd_getfd, process, number, 0) : -1;
        if (fd >= 0 && is_tcp(fd) && shutdown(fd, SHUT_RDWR) == 0) {
            job_say(job, "closed a connection of restore_command, process %d", pid);
        }
        if (fd >= 0) {
            (void)close(fd);
        }
    }
    names_release(&fds);
    (void)close(process);
}

/* Only the innermost processes are killed, since a script around them may turn that into an ordinary failure. The next
 * request takes the next level. Returns whether @parent has children. */
// NOLINTNEXTLINE(misc-no-recursion)
static bool interrupt_children(struct job *job, pid_t parent, bool kills, unsigned depth)
{
    struct processes children;
    (void)processes_find(process_is_child, &parent, &children);
    for (size_t i = 0; depth < DEPTH_MAX && i < children.n; i++) {
        const pid_t pid = children.pids[i];
        disconnect(job, pid);
        if (!interrupt_children(job, pid, kills, depth + 1) && kills && kill(pid, SIGKILL) == 0) {
            job_say(job, "killed process %d of restore_command", pid);
        }
    }
    return children.n > 0;
}

static bool is_client(pid_t pid, const void *postmaster)
{
    char title[512];
    return process_is_child(pid, postmaster) &&
           title_is_session(file_head(TEXT("/proc/%d/cmdline", pid), title, sizeof title)) &&
           strstr(title, ": walsender ") == NULL;
}

/* pgregent's own sessions go too, and come back. */
static void end_clients(struct job *job, pid_t postmaster)
{
    struct processes clients;
    (void)processes_find(is_client, &postmaster, &clients);
    for (size_t i = 0; i < clients.n; i++) {
        (void)kill(clients.pids[i], SIGTERM);
    }
    job_say(job, "ended %zu sessions, because the lock table is full", clients.n);
}

void verb_unblock(struct job *job)
{
    struct postmaster postmaster;
    node_check_epoch(job);
    if (!postmaster_read(job->data, &postmaster) || !path_exists(TEXT("%s/standby.signal", job->data))) {
        job_refuse(job,
                   PROBLEM(.code = "wrong_role", .message = "nothing was changed: no standby is running"));
    }
    if (json_is_true(json_object_get(job->arguments, "clients"))) {
        end_clients(job, postmaster.pid);
    }
    const json_t *sessions = json_object_get(job->arguments, "sessions");
    for (size_t i = 0; i < json_array_size(sessions); i++) {
        const pid_t pid = find_process(job, json_array_get(sessions, i), postmaster.pid);
        if (pid != 0 && kill(pid, SIGTERM) == 0) {
            job_say(job, "ended session %d, which blocked replay", pid);
        }
    }
    const pid_t startup = find_process(job, json_object_get(job->arguments, "startup"), postmaster.pid);
    if (startup != 0) {
        (void)interrupt_children(job, startup, json_is_true(json_object_get(job->arguments, "kill")), 0);
    }
}
