/* Puts a test in the core's place: reads one order a line from standard input, prints one answer a line.
 *
 *     executor_driver GROUP CONTROLLER PASSFILE [HOOK…]
 *
 *     {"term": 7, "record": {…}, "command": {…}}     ->  {"id": 1, "code": "OK", "ms": 23, "result": {…}}
 *     {"term": 7, "check": {…a specification…}}      ->  {"findings": […]}
 *     {"attend": {…a record…}}                       all its nodes are up
 *     {"deposed": true}
 *
 * HOOK is a path; it is called NAME after its last part, and runs for every event; `fence` is required. Ends
 * at the end of its input. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "controller/act/executor/executor.h"
#include "controller/core/schema.h"

enum { LINE_MAX_BYTES = 1 << 20 };

static struct executor *executor;
static struct core core;
static uint64_t started_ms[1024]; /* By the command's id. */
static char input[LINE_MAX_BYTES];
static size_t used;

static void print(json_t *answer)
{
    char *text = json_dumps(answer, JSON_COMPACT);
    (void)puts(text);
    (void)fflush(stdout);
    free(text);
    json_decref(answer);
}

static void on_done(void *data, const char *cluster, uint64_t id, int code, const struct result *result)
{
    (void)data;
    (void)cluster;
    print(json_pack("{s:I, s:s, s:I, s:o}", "id", (json_int_t)id, "code", error_name(code), "ms",
                    (json_int_t)(clock_now_ms() - started_ms[id]), "result",
                    fields_encode(&result_schema, result)));
}

static void on_checked(void *data, const struct finding *findings, unsigned n_findings)
{
    (void)data;
    json_t *list = json_array();
    for (unsigned i = 0; i < n_findings; i++) {
        (void)json_array_append_new(list, fields_encode(&finding_schema, &findings[i]));
    }
    print(json_pack("{s:o}", "findings", list));
}

static void decode(const struct schema *schema, const json_t *order, const char *member, void *ret_object)
{
    struct error err;
    if (fields_decode(schema, json_object_get(order, member), ret_object, &err) != ERR_OK) {
        (void)fprintf(stderr, "%s: %s\n", member, err.message);
        abort();
    }
}

static void obey(const char *line)
{
    json_t *order = json_loads(line, 0, NULL);
    assert(order != NULL);
    core.leads = true;
    core.term = (uint64_t)json_integer_value(json_object_get(order, "term"));
    if (json_object_get(order, "deposed") != NULL) {
        executor_deposed(executor);
    } else if (json_object_get(order, "forget") != NULL) {
        executor_forget(executor, "main");
    } else if (json_object_get(order, "attend") != NULL) {
        decode(&record_schema, order, "attend", &core.record);
        core.now_ms = core.n_controllers = 1;
        for (unsigned i = 0; i < NODES_MAX; i++) {
            core.opinions[0][i] = (struct opinion){.at_ms = core.now_ms, .verdict = VERDICT_UP};
            core.seen[i] = (struct seen){.at_ms = core.now_ms};
        }
        executor_attend(executor, &core);
    } else if (json_object_get(order, "check") != NULL) {
        struct spec spec;
        decode(&spec_schema, order, "check", &spec);
        executor_check(executor, &spec, true, on_checked, NULL);
    } else {
        struct command command;
        decode(&record_schema, order, "record", &core.record);
        decode(&command_schema, order, "command", &command);
        assert(command.id < sizeof started_ms / sizeof started_ms[0]);
        started_ms[command.id] = clock_now_ms();
        executor_run(executor, &core, &command);
    }
    json_decref(order);
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buf)
{
    (void)handle;
    (void)suggested;
    *ret_buf = uv_buf_init(input + used, (unsigned)(sizeof input - used - 1));
}

static void on_closed(void *data)
{
    (void)data;
    executor = NULL;
}

static void on_input(uv_stream_t *stream, ssize_t length, const uv_buf_t *buf)
{
    (void)buf;
    if (length < 0) {
        uv_close((uv_handle_t *)stream, NULL);
        executor_close(executor, on_closed);
        return;
    }
    used += (size_t)length;
    input[used] = '\0';
    char *line = input;
    for (char *end = strchr(line, '\n'); end != NULL; end = strchr(line, '\n')) {
        *end = '\0';
        obey(line);
        line = end + 1;
    }
    used = strlen(line);
    (void)memmove(input, line, used + 1);
}

int main(int argc, char **argv)
{
    static struct hook_config hooks[HOOKS_MAX];
    unsigned n_hooks = 0;
    for (int i = 4; i < argc; i++) {
        struct hook_config *hook = &hooks[n_hooks++];
        hook->events = UINT32_MAX;
        hook->required = true;
        hook->timeout_ms = 60000;
        hook->retry_initial_ms = hook->retry_max_ms = 200;
        (void)snprintf(hook->command, sizeof hook->command, "%s", argv[i]);
        (void)snprintf(hook->name, sizeof hook->name, "%.40s", strrchr(argv[i], '/') + 1);
    }
    uv_loop_t *loop = uv_default_loop();
    const struct executor_options options = {.loop = loop,
                                             .group = argv[1],
                                             .controller = argv[2],
                                             .passfile = argv[3],
                                             .sslmode = "prefer",
                                             .hooks = hooks,
                                             .n_hooks = n_hooks,
                                             .done = on_done};
    uv_pipe_t pipe;
    int rv = executor_new(&options, &executor);
    assert(rv == ERR_OK);
    rv = uv_pipe_init(loop, &pipe, 0);
    assert(rv == 0);
    rv = uv_pipe_open(&pipe, STDIN_FILENO);
    assert(rv == 0);
    rv = uv_read_start((uv_stream_t *)&pipe, on_alloc, on_input);
    assert(rv == 0);
    (void)uv_run(loop, UV_RUN_DEFAULT);
    rv = uv_loop_close(loop); /* Nothing may be left open. */
    assert(rv == 0 && executor == NULL);
    return 0;
}
