/* One run of a hook: an executable with an environment, a text on standard input, and a deadline.
 *
 *     struct hook_run run = {.data = job};
 *     hook_run_start(&run, loop, &input, on_hook_done);
 *
 * The hook leads a session of its own. At the deadline, and when the run is cancelled, the whole process
 * group gets SIGTERM; the hook has a second to clean up, then SIGKILL ends what is left of the group. A run
 * is over when the hook's own process has ended: what it started in the background lives on and holds nothing
 * up. A hook that declares `agent` is first offered to the agent on this host (pooler_call.h). */
#ifndef HOOKS_RUNNER_H
#define HOOKS_RUNNER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "base/problem.h"

#define HOOK_OUTPUT_MAX (64 * 1024) /* Bytes kept: the last ones. */
#define HOOK_READ_SIZE  (16 * 1024)
#define HOOK_READY_LINE "pgregent: ready\n"

struct hook_run;
typedef void (*hook_run_cb)(struct hook_run *run);

/* Borrowed until hook_run_start() returns. */
struct hook_input {
    const char *command; /* Absolute path of an executable; it gets no arguments. */
    const char *const
        *environment; /* "NAME=value", NULL at the end; added to PATH, HOME and LANG=C, or in their place. */
    const char *stdin_text; /* NULL: empty */
    uint64_t timeout_ms;
    bool waits; /* Instead of @stdin_text, its input comes from hook_run_proceed(). */
};

struct hook_run {
    void *data;    /* For the caller; never read here. */
    bool is_ready; /* It does not wait, or has printed HOOK_READY_LINE. Its output up to there is dropped. */

    /* Valid from the callback on. */
    int exit_code; /* -1: ended by a signal, or could not start */
    int signal;    /* that ended it, or 0 */
    bool timed_out;
    uint64_t took_ms;
    /* Standard output and error in the order written, or why the hook could not start. Bytes that are not
     * printable ASCII are shown as '?', so that it goes into logs, JSON and terminals as it is. */
    char output[HOOK_OUTPUT_MAX + HOOK_READ_SIZE + 1];
    /* Of a run through the agents: its failure, else its gravest warning. No code: a program, or an older agent. */
    struct kept_problem problem;

    /* Private. */
    struct pooler_call *call; /* While the agent has the run. */
    uv_loop_t *loop;
    int state;
    int input_fd;  /* -1 unless it waits */
    int output_fd; /* -1 once the last writer has closed it */
    size_t output_used;
    uint64_t started_ms;
    unsigned open_handles;
    uv_process_t process;
    uv_poll_t readable;
    uv_timer_t deadline;
    hook_run_cb cb;
};

/* Whether the top of the file @command has the line "# pgregent-hook: @word". */
bool hook_declares(const char *command, const char *word);

/* On 0 the callback runs exactly once, always from the loop, at the latest two seconds after the timeout; a
 * command that cannot be executed ends that way too. ERR_INVALID (the path is not absolute) and ERR_IO (no
 * descriptors left): nothing was started and the callback never runs. */
int hook_run_start(struct hook_run *run, uv_loop_t *loop, const struct hook_input *input, hook_run_cb cb);

/* Gives a run that waits all of its input, a new @timeout_ms and a new callback. Its time counts from now. False: it
 * is ending or takes no input, and keeps its callback. */
bool hook_run_proceed(struct hook_run *run, const char *input, size_t size, uint64_t timeout_ms,
                      hook_run_cb cb);

/* Ask for an early end; the callback still runs, later. */
void hook_run_cancel(struct hook_run *run);

#endif
