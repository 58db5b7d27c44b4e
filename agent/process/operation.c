#include "agent/process/operation.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/anchor.h"
#include "agent/answer.h"
#include "agent/worker/job.h"
#include "base/json_stream.h"
#include "base/memory.h"

enum { OPERATIONS_MAX = 16 }; /* Workers pile up behind one that hangs on a dead disk. */

static unsigned n_operations;

struct operation {
    uv_process_t process;
    uv_pipe_t socket;
    uv_write_t write;
    unsigned n_handles; /* Not closed yet. */
    struct agent_config config;
    char *request;
    struct json_reader reader;
    bool may_be_killed; /* The server for a backup on a standby always ends that way. */
    operation_cb cb;
    void *data;
};

static void on_closed(uv_handle_t *handle)
{
    struct operation *operation = handle->data;
    if (--operation->n_handles == 0) {
        json_reader_release(&operation->reader);
        free(operation->request);
        free(operation);
        n_operations--;
    }
}

void operation_abandon(struct operation *operation)
{
    operation->cb = NULL;
    if (!uv_is_closing((uv_handle_t *)&operation->socket)) {
        uv_close((uv_handle_t *)&operation->socket, on_closed);
    }
}

static bool on_answer(void *data, json_t *answer)
{
    struct operation *operation = data;
    operation_cb cb = operation->cb;
    const bool goes_on = json_object_get(answer, "progress") != NULL;
    if (!goes_on) {
        operation_abandon(operation);
    }
    if (cb != NULL) {
        cb(operation->data, answer);
    }
    return goes_on;
}

static void on_allocate(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buffer)
{
    static char bytes[4096];
    (void)handle;
    (void)suggested;
    *ret_buffer = uv_buf_init(bytes, sizeof bytes);
}

static void on_read(uv_stream_t *socket, ssize_t length, const uv_buf_t *buffer)
{
    struct operation *operation = socket->data;
    if (length < 0 ||
        !json_reader_feed(&operation->reader, buffer->base, (size_t)length, on_answer, operation)) {
        json_t *answer = answer_encode_failure(
            operation->config.node, AGENT_TRY_LATER,
            PROBLEM(.code = "worker_failed", .message = "the agent's worker process ended unexpectedly",
                    .hint = "See the agent's log."));
        (void)on_answer(operation, answer);
        json_decref(answer);
    }
}

static void on_worker_exit(uv_process_t *process, int64_t status, int signal)
{
    const struct operation *operation = process->data;
    if (status != 0 || signal != 0) {
        if (signal != SIGKILL || !operation->may_be_killed) {
            log_warning("operation.killed",
                        "pid=%d status=%d signal=%d reason_code=worker_failed "
                        "msg=\"a worker process ended unexpectedly\"",
                        process->pid, (int)status, signal);
        }
        anchor_resume(&operation->config);
#ifdef PGREGENT_FAILPOINTS
        (void)unsetenv("PGREGENT_FAILPOINT"); /* The next worker has to get past it. */
#endif
    }
    uv_close((uv_handle_t *)process, on_closed);
}

static int spawn(uv_loop_t *loop, struct operation *operation)
{
    char name[] = "pgregent-agent", option[] = "--worker";
    uv_stdio_container_t stdio[] = {
        {.flags = UV_IGNORE},
        {.flags = UV_IGNORE},
        {.flags = UV_INHERIT_FD, .data.fd = STDERR_FILENO},
        [WORKER_FD] = {.flags = UV_CREATE_PIPE | UV_READABLE_PIPE | UV_WRITABLE_PIPE,
                       .data.stream = (uv_stream_t *)&operation->socket},
    };
    /* This is the running program even after an upgrade, so both agree on the layout of the configuration. */
    return uv_spawn(loop, &operation->process,
                    &(uv_process_options_t){.exit_cb = on_worker_exit,
                                            .file = "/proc/self/exe",
                                            .args = (char *[]){name, option, NULL},
                                            .cwd = "/",
                                            .flags = UV_PROCESS_DETACHED,
                                            .stdio_count = WORKER_FD + 1,
                                            .stdio = stdio});
}

struct operation *operation_start(uv_loop_t *loop, const struct agent_config *config, const json_t *request,
                                  operation_cb cb, void *data, struct error *err)
{
    char *text = n_operations < OPERATIONS_MAX ? json_dumps(request, JSON_COMPACT) : NULL;
    if (text == NULL) {
        (void)error_report(err, ERR_REFUSED,
                           PROBLEM(.code = "agent_busy",
                                   .message = PHRASE("%u earlier operations have not finished", n_operations),
                                   .hint = "Check the host's disks."));
        return NULL;
    }
    struct operation *operation = allocate(sizeof *operation);
    *operation =
        (struct operation){.n_handles = 2, .config = *config, .request = text, .cb = cb, .data = data};
    operation->may_be_killed = json_text_is(json_object_get(request, "arguments"), "kind", "server");
    n_operations++;
    (void)uv_pipe_init(loop, &operation->socket, 0);
    int rv = spawn(loop, operation);
    operation->process.data = operation->socket.data = operation;
    if (rv != 0) {
        (void)error_report(
            err, ERR_IO,
            PROBLEM(.code = "worker_failed",
                    .message = PHRASE("could not start a worker process: %s", uv_strerror(rv))));
        uv_close((uv_handle_t *)&operation->process, on_closed);
        operation_abandon(operation);
        return NULL;
    }
    size_t length = strlen(text);
    text[length] = '\n';
    const uv_buf_t parts[] = {uv_buf_init((char *)&operation->config, sizeof operation->config),
                              uv_buf_init(text, (unsigned)length + 1)};
    /* A failure of either shows as the end of the worker's answer. */
    (void)uv_write(&operation->write, (uv_stream_t *)&operation->socket, parts, 2, NULL);
    (void)uv_read_start((uv_stream_t *)&operation->socket, on_allocate, on_read);
    return operation;
}
