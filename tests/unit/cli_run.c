#include "cli_run.h"

#include <pty.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <cmocka.h>

struct run run;

static void close_one(void)
{
    run.is_done = --run.n_open == 0;
}

static void on_exit_of(uv_process_t *process, int64_t exit_code, int signal)
{
    run.exit_code = signal == 0 ? exit_code : -signal;
    uv_close((uv_handle_t *)process, NULL);
    close_one();
}

static void on_room(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buffer)
{
    struct captured *stream = handle->data;
    (void)suggested;
    *ret_buffer =
        uv_buf_init(stream->text + stream->length, (unsigned)(sizeof stream->text - stream->length - 1));
}

static void on_output(uv_stream_t *handle, ssize_t n, const uv_buf_t *buffer)
{
    struct captured *stream = handle->data;
    (void)buffer;
    if (n < 0) {
        uv_close((uv_handle_t *)handle, NULL);
        close_one();
    } else {
        stream->length += (size_t)n;
        stream->text[stream->length] = '\0';
    }
}

static void on_written(uv_write_t *request, int status)
{
    (void)status;
    uv_close((uv_handle_t *)request->handle, NULL);
}

static void open_stream(struct world *world, struct captured *stream)
{
    assert_int_equal(uv_pipe_init(&world->loop, &stream->pipe, 0), 0);
    stream->pipe.data = stream;
}

/* @terminal: a descriptor for all three streams; -1: pipes. Without @input, it is only for the first. */
static void run_program(struct world *world, const char *who, const char *variable, int terminal,
                        const char *input, int exit_code, const char *arguments)
{
    static char text[1024], program[] = PGREGENT_PROGRAM;
    static char endpoints[80], ca[80], cert[80], key[80], home[80];
    char *argv[24] = {program};
    /* NOLINTBEGIN(performance-no-int-to-ptr): libuv takes strings that it only reads without const. */
    char *environment[] = {endpoints, ca, cert, key, home, (char *)(uintptr_t)variable, NULL};
    uv_write_t write;
    uv_buf_t buffer = uv_buf_init((char *)(uintptr_t)input, input == NULL ? 0 : (unsigned)strlen(input));
    /* NOLINTEND(performance-no-int-to-ptr) */
    (void)snprintf(text, sizeof text, "%s", arguments);
    unsigned n = 1;
    for (char *word = strtok(text, " "); word != NULL; word = strtok(NULL, " ")) {
        argv[n++] = word;
    }
    (void)snprintf(endpoints, sizeof endpoints, "PGREGENT_ENDPOINTS=127.0.0.1:1,%s", world->address);
    (void)snprintf(ca, sizeof ca, "PGREGENT_CA=%s/ca.crt", world->directory);
    (void)snprintf(cert, sizeof cert, "PGREGENT_CERT=%s/%s.crt", world->directory, who);
    (void)snprintf(key, sizeof key, "PGREGENT_KEY=%s/%s.key", world->directory, who);
    (void)snprintf(home, sizeof home, "HOME=%s", world->directory);

    (void)memset(&run, 0, sizeof run);
    const bool captures = terminal < 0 || input == NULL;
    run.n_open = captures ? 3 : 1;
    uv_stdio_container_t stdio[] = {
        {.flags = UV_CREATE_PIPE | UV_READABLE_PIPE, .data.stream = (uv_stream_t *)&run.in},
        {.flags = UV_CREATE_PIPE | UV_WRITABLE_PIPE, .data.stream = (uv_stream_t *)&run.out.pipe},
        {.flags = UV_CREATE_PIPE | UV_WRITABLE_PIPE, .data.stream = (uv_stream_t *)&run.err.pipe},
    };
    if (terminal < 0) {
        assert_int_equal(uv_pipe_init(&world->loop, &run.in, 0), 0);
    } else {
        stdio[0] = (uv_stdio_container_t){.flags = UV_INHERIT_FD, .data.fd = terminal};
    }
    if (captures) {
        open_stream(world, &run.out);
        open_stream(world, &run.err);
    } else {
        stdio[1] = stdio[2] = stdio[0];
    }
    const uv_process_options_t options = {.file = PGREGENT_PROGRAM,
                                          .args = argv,
                                          .env = environment,
                                          .stdio = stdio,
                                          .stdio_count = 3,
                                          .exit_cb = on_exit_of};
    assert_int_equal(uv_spawn(&world->loop, &run.process, &options), 0);
    if (captures) {
        assert_int_equal(uv_read_start((uv_stream_t *)&run.out.pipe, on_room, on_output), 0);
        assert_int_equal(uv_read_start((uv_stream_t *)&run.err.pipe, on_room, on_output), 0);
    }
    if (terminal < 0) {
        assert_int_equal(uv_write(&write, (uv_stream_t *)&run.in, &buffer, 1, on_written), 0);
    }
    world_wait(world, &run.is_done);
    const bool is_ordinary = run.exit_code >= 0 && run.exit_code <= EXIT_UNKNOWN;
    if (exit_code == EXIT_ANY ? !is_ordinary : run.exit_code != exit_code) {
        fail_msg("pgregent %s: exit code %d, not %d\n%s%s", arguments, (int)run.exit_code, exit_code,
                 run.out.text, run.err.text);
    }
}

void pgregent_as(struct world *world, const char *who, const char *input, int exit_code,
                 const char *arguments)
{
    run_program(world, who, NULL, -1, input, exit_code, arguments);
}

void pgregent_reading(struct world *world, int input, int exit_code, const char *arguments)
{
    run_program(world, "operator", NULL, input, NULL, exit_code, arguments);
}

void pgregent_on_terminal(struct world *world, const char *variable, const char *input, int exit_code,
                          const char *arguments)
{
    int master, terminal;
    ssize_t n;
    assert_int_equal(openpty(&master, &terminal, NULL, NULL, NULL), 0);
    assert_int_equal(write(master, input, strlen(input)), strlen(input));
    run_program(world, "operator", variable, terminal, "", exit_code, arguments);
    assert_int_equal(close(terminal), 0); /* Reading then ends after the last byte. */
    while ((n = read(master, run.out.text + run.out.length, sizeof run.out.text - run.out.length - 1)) > 0) {
        run.out.length += (size_t)n;
    }
    assert_int_equal(close(master), 0);
}

void pgregent(struct world *world, int exit_code, const char *arguments)
{
    pgregent_as(world, "operator", "", exit_code, arguments);
}

void expect_text(const char *stream, const char *expected)
{
    if (strstr(stream, expected) == NULL) {
        fail_msg("not printed: %s\n--- output:\n%s--- errors:\n%s", expected, run.out.text, run.err.text);
    }
}
