#define _GNU_SOURCE /* pipe2() */
#include "agent/worker/program.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "agent/postmaster.h"

/* Holds state_dir in the environment of each program. Unlike a recorded pid, it cannot come to mean another
 * process. */
#define MARKER "PGREGENT_AGENT_PROGRAM"

enum { POLL_MS = 20 };

struct reading {
    int fd; /* -1 after the end of the output. */
    size_t used;
    char line[1024];
};

static _Noreturn void execute(const struct job *job, const struct program *program, int output_fd,
                              pid_t worker)
{
    /* Nothing may go on writing to the data directory once the lock is free. */
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != worker ||
        dup2(program->output_fd != 0 ? program->output_fd : output_fd, STDOUT_FILENO) < 0 ||
        dup2(output_fd, STDERR_FILENO) < 0) {
        _exit(127);
    }
    (void)signal(SIGPIPE, SIG_DFL);
    if (!program->starts_server && !program->is_apart) {
        (void)setenv(MARKER, job->config->state_dir, 1);
    }
    if (!program->starts_server) {
        (void)setenv("LC_ALL", "C", 1); /* Its messages are parsed. */
    }
    if (program->password != NULL) {
        (void)setenv("PGPASSWORD", program->password, 1);
    }
    char *const *arguments; /* execvp() changes none of them, but its type does not say so. */
    (void)memcpy(&arguments, &program->arguments, sizeof arguments);
    (void)execvp(program->arguments[0], arguments);
    (void)dprintf(STDERR_FILENO, "could not execute %s: %s\n", program->arguments[0], strerror(errno));
    _exit(127);
}

static void end_line(struct job *job, struct program *program, struct reading *reading)
{
    size_t length = reading->used, used = strlen(program->output);
    reading->line[length] = '\0';
    reading->used = 0;
    if (length == 0 || (program->on_line != NULL && program->on_line(job, program->data, reading->line))) {
        return;
    }
    if (used + length + 2 > sizeof program->output) {
        const char *rest = program->output + sizeof program->output / 2;
        used = strlen(rest);
        (void)memmove(program->output, rest, used);
    }
    (void)text_format(program->output + used, sizeof program->output - used, "%s%s", used > 0 ? "\n" : "",
                      reading->line);
}

/* False: nothing came within @wait_ms. */
static bool read_output(struct job *job, struct program *program, struct reading *reading, int wait_ms)
{
    char bytes[4096];
    if (poll(&(struct pollfd){.fd = reading->fd, .events = POLLIN}, 1, wait_ms) <= 0) {
        return false;
    }
    ssize_t length = read(reading->fd, bytes, sizeof bytes);
    if (length <= 0) {
        (void)close(reading->fd);
        reading->fd = -1;
    }
    for (ssize_t i = 0; i < length; i++) {
        bool is_break = bytes[i] == '\n' || bytes[i] == '\r';
        if (!is_break) {
            reading->line[reading->used++] = bytes[i];
        }
        if (is_break || reading->used == sizeof reading->line - 1) {
            end_line(job, program, reading);
        }
    }
    return length > 0;
}

int program_run(struct job *job, struct program *program)
{
    int output[2], status = 0;
    bool is_stopped = false;
    pid_t worker = getpid();
    program->output[0] = '\0';
    job_require(job, pipe2(output, O_CLOEXEC) == 0, "start", program->arguments[0]);
    pid_t child = fork();
    job_require(job, child >= 0, "start", program->arguments[0]);
    if (child == 0) {
        execute(job, program, output[1], worker);
    }
    (void)close(output[1]);
    struct reading reading = {.fd = output[0]};
    while (waitpid(child, &status, WNOHANG) == 0) {
        (void)read_output(job, program, &reading, reading.fd < 0 ? 1 : POLL_MS);
        if (!is_stopped && program->should_stop != NULL && program->should_stop(job, program->data)) {
            is_stopped = kill(child, SIGKILL) == 0;
        }
        if (!program->has_no_deadline) {
            job_wait(job, 0, TEXT("%s did not finish", program->arguments[0]));
        }
    }
    /* Its children may keep the pipe open, so take only what a pipe can hold. */
    for (unsigned i = 0; i < 16 && read_output(job, program, &reading, 0); i++) {
    }
    end_line(job, program, &reading);
    if (reading.fd >= 0) {
        (void)close(reading.fd);
    }
    return is_stopped ? PROGRAM_STOPPED : WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

static bool has_marker(pid_t pid, const void *marker)
{
    char *entry = NULL;
    size_t size = 0;
    bool found = false;
    FILE *file = fopen(TEXT("/proc/%d/environ", pid), "re");
    while (file != NULL && !found && getdelim(&entry, &size, '\0', file) > 0) {
        found = strcmp(entry, marker) == 0;
    }
    free(entry);
    if (file != NULL) {
        (void)fclose(file);
    }
    return found;
}

void program_end_leftovers(struct job *job)
{
    program_end_marked(job, TEXT(MARKER "=%s", job->config->state_dir));
}

void program_end_marked(struct job *job, const char *marker)
{
    struct processes found;
    for (unsigned round = 0; processes_find(has_marker, marker, &found) > 0; round++) {
        for (size_t i = 0; i < found.n; i++) {
            (void)kill(found.pids[i], SIGKILL);
        }
        if (round * POLL_MS > 1000) { /* A long copy may have used up the time. */
            job_wait(job, 0, TEXT("process %d of an earlier operation did not exit", found.pids[0]));
        }
        (void)poll(NULL, 0, POLL_MS);
    }
}

uint64_t number_after(const char *text, const char *label)
{
    return strtoull(text_after(text, label), NULL, 10);
}

bool progress_parse(const char *line, uint64_t *ret_bytes, uint64_t *ret_total_bytes)
{
    char done[16], total[16];
    int length = 0;
    if (sscanf(line, " %12[0-9]/%12[0-9] kB (%n", done, total, &length) != 2 || length == 0) {
        return false;
    }
    *ret_bytes = strtoull(done, NULL, 10) * 1024;
    *ret_total_bytes = strtoull(total, NULL, 10) * 1024;
    return true;
}
