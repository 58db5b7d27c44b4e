/* Happy path: spawn → output flows in → the process exits → what is left in the pipe is read → callback.
 *
 *     RUNNING ──deadline, cancel──► TERMINATING ──1 s──► KILLED ──1 s──► CLOSING ──► callback
 *        └───────────exit───────────────┴───────────exit───┴───────────────▲
 *
 * A process that survives SIGKILL hangs in the kernel, on a dead disk for instance; it is given up and stays
 * behind as a child that nobody waits for. The input is a file in memory, not a pipe: a hook that does not
 * read it costs nothing. */
#define _GNU_SOURCE /* memfd_create(), memmem(), pipe2() */
#include "hooks/runner.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/memory.h"
#include "base/text.h"
#include "hooks/pooler_call.h"

#define PATH "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

enum state { RUNNING, TERMINATING, KILLED, CLOSING };

enum {
    GRACE_MS = 1000, /* Between SIGTERM and SIGKILL, and from there until the process is given up. */
    DECLARATION_WITHIN = 4096, /* Bytes from the top of the file. */
    READS_PER_TURN = 16,       /* Of HOOK_READ_SIZE each; then the loop's other work has its turn. */
    PIPE_CAPACITY = 64 * 1024, /* What a process can have written and we not read, when it has exited. */
};

/* Forget all but the newest HOOK_OUTPUT_MAX bytes. */
static void keep_tail(struct hook_run *run)
{
    if (run->output_used > HOOK_OUTPUT_MAX) {
        (void)memmove(run->output, run->output + run->output_used - HOOK_OUTPUT_MAX, HOOK_OUTPUT_MAX);
        run->output_used = HOOK_OUTPUT_MAX;
    }
}

static void make_printable(struct hook_run *run)
{
    keep_tail(run);
    size_t used = 0;
    for (size_t i = 0; i < run->output_used; i++) {
        unsigned char c = (unsigned char)run->output[i];
        if (c == '\r' && (i + 1 == run->output_used || run->output[i + 1] == '\n')) {
            continue; /* ssh ends its messages with CR LF. */
        }
        bool is_printable = (c >= ' ' || c == '\n' || c == '\t') && c < 0x7f;
        run->output[used++] = is_printable ? (char)c : '?';
    }
    run->output_used = used;
    run->output[run->output_used] = '\0';
}

static void on_close(uv_handle_t *handle)
{
    struct hook_run *run = handle->data;
    run->open_handles--;
    if (run->open_handles == 0) {
        make_printable(run);
        run->cb(run); /* May free run. */
    }
}

/* Once, and in this order: libuv still looks at the descriptor while it closes the handle. */
static void close_output(struct hook_run *run)
{
    if (run->output_fd >= 0) {
        uv_close((uv_handle_t *)&run->readable, on_close);
        (void)close(run->output_fd);
        run->output_fd = -1;
    }
}

static void close_input(struct hook_run *run)
{
    if (run->input_fd >= 0) {
        (void)close(run->input_fd);
        run->input_fd = -1;
    }
}

static void find_ready_line(struct hook_run *run)
{
    const size_t length = strlen(HOOK_READY_LINE);
    const char *line = run->is_ready ? NULL : memmem(run->output, run->output_used, HOOK_READY_LINE, length);
    if (line != NULL) {
        run->is_ready = true;
        run->output_used -= (size_t)(line - run->output) + length;
        (void)memmove(run->output, line + length, run->output_used);
    }
}

/* Read at most @limit bytes of what the pipe holds now. */
static void read_output(struct hook_run *run, size_t limit)
{
    while (run->output_fd >= 0 && limit > 0) {
        if (sizeof run->output - 1 - run->output_used < HOOK_READ_SIZE) {
            keep_tail(run);
        }
        ssize_t got = read(run->output_fd, run->output + run->output_used, HOOK_READ_SIZE);
        if (got > 0) {
            run->output_used += (size_t)got;
            find_ready_line(run);
            limit -= (size_t)got < limit ? (size_t)got : limit;
        } else if (got < 0 && errno == EAGAIN) {
            return;
        } else if (got == 0 || errno != EINTR) {
            close_output(run);
        }
    }
}

/* The last line is what people see: it has to say why, where the hook did not get to it. */
static void explain(struct hook_run *run)
{
    char why[64] = "";
    if (run->timed_out) {
        (void)snprintf(why, sizeof why, "not done within its timeout\n");
    } else if (run->signal != 0) {
        (void)snprintf(why, sizeof why, "ended by signal %d\n", run->signal);
    } else if (run->exit_code > 0 && run->output_used == 0) {
        (void)snprintf(why, sizeof why, "exit code %d, and no output\n", run->exit_code);
    }
    keep_tail(run);
    const char *line_end = run->output_used > 0 && run->output[run->output_used - 1] != '\n' ? "\n" : "";
    if (*why != '\0') {
        run->output_used += (size_t)snprintf(run->output + run->output_used,
                                             sizeof run->output - run->output_used, "%s%s", line_end, why);
    }
}

static void finish(struct hook_run *run)
{
    explain(run);
    run->state = CLOSING;
    run->took_ms = clock_now_ms() - run->started_ms;
    close_input(run);
    close_output(run);
    uv_close((uv_handle_t *)&run->process, on_close);
    uv_close((uv_handle_t *)&run->deadline, on_close);
}

static void signal_group(const struct hook_run *run, int signal)
{
    (void)kill(-run->process.pid,
               signal); /* Fails only when the group is gone, or may not be touched by us. */
}

static void on_deadline(uv_timer_t *timer);

static void terminate(struct hook_run *run)
{
    run->state = TERMINATING;
    close_input(run);
    signal_group(run, SIGTERM);
    (void)uv_timer_start(&run->deadline, on_deadline, GRACE_MS, 0);
}

static void on_deadline(uv_timer_t *timer)
{
    struct hook_run *run = timer->data;
    switch ((enum state)run->state) {
    case RUNNING:
        run->timed_out = true;
        terminate(run);
        return;
    case TERMINATING:
        run->state = KILLED;
        signal_group(run, SIGKILL);
        (void)uv_timer_start(&run->deadline, on_deadline, GRACE_MS, 0);
        return;
    case KILLED: finish(run); return;
    case CLOSING: return;
    }
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    (void)status; /* An error shows in read(). */
    (void)events;
    read_output(poll->data, READS_PER_TURN * HOOK_READ_SIZE);
}

static void on_exit_of_process(uv_process_t *process, int64_t exit_status, int signal)
{
    struct hook_run *run = process->data;
    if (run->state != RUNNING) {
        signal_group(run, SIGKILL); /* The rest of the group has had its SIGTERM. */
    }
    run->signal = signal;
    run->exit_code = signal == 0 ? (int)exit_status : -1;
    read_output(run, PIPE_CAPACITY);
    finish(run);
}

/* A file without a name that holds @text, read from its start; -1 when there is no room for it. */
static int open_input(const char *text)
{
    size_t length = text != NULL ? strlen(text) : 0;
    int fd = memfd_create("hook-input", MFD_CLOEXEC);
    if (fd >= 0 && (write(fd, text, length) != (ssize_t)length || lseek(fd, 0, SEEK_SET) != 0)) {
        (void)close(fd);
        return -1;
    }
    return fd;
}

/* Returns the hook's end of a connection that it finds closed when this process dies; -1: no descriptors left. Unlike
 * a pipe, it can be written without SIGPIPE. */
static int open_channel(int *ret_own_fd)
{
    int ends[2] = {-1, -1};
    (void)socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends);
    *ret_own_fd = ends[0];
    return ends[1];
}

static bool has_variable(const char *const *environment, const char *assignment)
{
    size_t length = strcspn(assignment, "=") + 1;
    while (*environment != NULL && strncmp(*environment, assignment, length) != 0) {
        environment++;
    }
    return *environment != NULL;
}

/* @own, then what it leaves out of the base environment, as execve() wants it: an array of its own, freed by
 * the caller, of strings that stay where they are. */
static char **join_environment(const char *const *own, const char *home)
{
    const char *const base[] = {PATH, "LANG=C", home};
    size_t n = 0;
    while (own[n] != NULL) {
        n++;
    }
    char **joined = allocate((n + sizeof base / sizeof *base + 1) * sizeof *joined);
    (void)memcpy(joined, own, n * sizeof *joined);
    for (size_t i = 0; i < sizeof base / sizeof *base; i++) {
        if (!has_variable(own, base[i])) {
            (void)memcpy(&joined[n++], &base[i], sizeof *joined);
        }
    }
    return joined;
}

static void spawn(struct hook_run *run, uv_loop_t *loop, const struct hook_input *input, char **environment,
                  int input_fd, int output_fd)
{
    char program[PATH_MAX];
    (void)snprintf(program, sizeof program, "%s", input->command);
    char *arguments[] = {program, NULL};
    uv_stdio_container_t stdio[] = {
        {.flags = UV_INHERIT_FD, .data.fd = input_fd},
        {.flags = UV_INHERIT_FD, .data.fd = output_fd},
        {.flags = UV_INHERIT_FD, .data.fd = output_fd},
    };
    uv_process_options_t options = {
        .exit_cb = on_exit_of_process,
        .file = program,
        .args = arguments,
        .env = environment,
        .cwd = "/",
        .flags = UV_PROCESS_DETACHED,
        .stdio_count = 3,
        .stdio = stdio,
    };
    int status = uv_spawn(loop, &run->process, &options);
    if (status != 0) {
        run->output_used = (size_t)snprintf(run->output, sizeof run->output, "cannot run %s: %s\n", program,
                                            uv_strerror(status));
        finish(run);
        return;
    }
    (void)uv_poll_start(&run->readable, UV_READABLE, on_readable);
    (void)uv_timer_start(&run->deadline, on_deadline, input->timeout_ms, 0);
}

static int start_program(struct hook_run *run, uv_loop_t *loop, const struct hook_input *input)
{
    static const char *const nothing[] = {NULL};
    const char *home = getenv("HOME");
    char home_entry[PATH_MAX];
    (void)snprintf(home_entry, sizeof home_entry, "HOME=%s", home != NULL ? home : "/");
    char **environment =
        join_environment(input->environment != NULL ? input->environment : nothing, home_entry);
    int input_fd = input->waits ? open_channel(&run->input_fd) : open_input(input->stdin_text);
    int output[2] = {-1, -1};
    int err = ERR_OK;
    if (input_fd >= 0 && pipe2(output, O_CLOEXEC) == 0 &&
        uv_poll_init(loop, &run->readable, output[0]) == 0) {
        run->output_fd = output[0];
        run->open_handles = 3;
        run->process.data = run->readable.data = run->deadline.data = run;
        (void)uv_timer_init(loop, &run->deadline);
        spawn(run, loop, input, environment, input_fd, output[1]);
    } else {
        close_input(run);
        (void)close(output[0]);
        err = ERR_IO;
    }
    (void)close(output[1]);
    (void)close(input_fd);
    free(environment);
    return err;
}

bool hook_declares(const char *command, const char *word)
{
    char top[DECLARATION_WITHIN];
    const char *line = PHRASE("\n# pgregent-hook: %s\n", word);
    int fd = open(command, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        return false;
    }
    ssize_t size = read(fd, top, sizeof top);
    (void)close(fd);
    return size > 0 && memmem(top, (size_t)size, line, strlen(line)) != NULL;
}

static void on_agent(struct hook_run *run, const struct hook_input *rest, int code, const char *output)
{
    run->call = NULL;
    if (rest != NULL && start_program(run, run->loop, rest) == ERR_OK) {
        return;
    }
    run->exit_code = code;
    run->output_used =
        strlen(text_format(run->output, HOOK_OUTPUT_MAX, "%s", rest != NULL ? error_text(ERR_IO) : output));
    explain(run);
    run->state = CLOSING;
    run->took_ms = clock_now_ms() - run->started_ms;
    make_printable(run);
    run->cb(run); /* May free run. */
}

int hook_run_start(struct hook_run *run, uv_loop_t *loop, const struct hook_input *input, hook_run_cb cb)
{
    if (input->command[0] != '/') {
        return ERR_INVALID;
    }
    run->loop = loop;
    run->state = RUNNING;
    run->cb = cb;
    run->is_ready = !input->waits;
    run->exit_code = run->input_fd = -1;
    run->signal = 0;
    run->timed_out = false;
    run->problem = (struct kept_problem){0};
    run->output_used = 0;
    run->started_ms = clock_now_ms();
    run->call = pooler_call_start(run, loop, input, on_agent);
    return run->call != NULL ? ERR_OK : start_program(run, loop, input);
}

bool hook_run_proceed(struct hook_run *run, const char *input, size_t size, uint64_t timeout_ms,
                      hook_run_cb cb)
{
    if (run->input_fd < 0 || send(run->input_fd, input, size, MSG_DONTWAIT | MSG_NOSIGNAL) != (ssize_t)size) {
        return false;
    }
    close_input(run);
    run->cb = cb;
    run->started_ms = clock_now_ms();
    (void)uv_timer_start(&run->deadline, on_deadline, timeout_ms, 0);
    return true;
}

void hook_run_cancel(struct hook_run *run)
{
    if (run->call != NULL) {
        pooler_call_cancel(run->call);
    } else if (run->state == RUNNING) {
        terminate(run);
    }
}
