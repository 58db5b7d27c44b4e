#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/pg_session.h"
#include "controller/core/schema.h"
#include "controller/executor/executor.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/api_world.h"

/* A command is carried out on servers that answer what the input says, one paragraph after the other, and
 * then close the connection. base/pg_session.h is played here, where the linker leads (--wrap), and no pause
 * lasts. */

struct pg_session {
    struct pg_session *next;
    bool is_closed;
    pg_session_cb on_open; /* Pending, or NULL. */
    void *data;
    struct pg_query *query; /* Pending, or NULL. */
};

static struct pg_session *sessions;
static char *answers; /* Those still to come; NULL: none. */
static bool is_done;

int __wrap_pg_session_open(uv_loop_t *loop, const struct pg_target *target, uint64_t deadline_ms,
                           pg_session_cb on_open, void *data, struct pg_session **ret_session);
int __wrap_pg_session_open(uv_loop_t *loop, const struct pg_target *target, uint64_t deadline_ms,
                           pg_session_cb on_open, void *data, struct pg_session **ret_session)
{
    (void)loop, (void)target, (void)deadline_ms;
    struct pg_session *session = calloc(1, sizeof *session);
    assert(session != NULL);
    *session = (struct pg_session){.next = sessions, .on_open = on_open, .data = data};
    sessions = *ret_session = session;
    return ERR_OK;
}

void __wrap_pg_session_on_end(struct pg_session *session, pg_session_cb on_end, void *data);
void __wrap_pg_session_on_end(struct pg_session *session, pg_session_cb on_end, void *data)
{
    (void)session, (void)on_end, (void)data; /* It only ends when it is asked. */
}

int __wrap_pg_session_query(struct pg_session *session, struct pg_query *query, const char *sql,
                            uint64_t deadline_ms, pg_query_cb cb);
int __wrap_pg_session_query(struct pg_session *session, struct pg_query *query, const char *sql,
                            uint64_t deadline_ms, pg_query_cb cb)
{
    (void)deadline_ms;
    assert(!session->is_closed && session->query == NULL && *sql != '\0');
    query->cb = cb;
    session->query = query;
    return ERR_OK;
}

void __wrap_pg_session_close(struct pg_session *session);
void __wrap_pg_session_close(struct pg_session *session)
{
    assert(!session->is_closed);
    session->is_closed = true;
}

int __real_uv_timer_start(uv_timer_t *timer, uv_timer_cb cb, uint64_t timeout_ms, uint64_t repeat_ms);
int __wrap_uv_timer_start(uv_timer_t *timer, uv_timer_cb cb, uint64_t timeout_ms, uint64_t repeat_ms);
int __wrap_uv_timer_start(uv_timer_t *timer, uv_timer_cb cb, uint64_t timeout_ms, uint64_t repeat_ms)
{
    (void)timeout_ms;
    return __real_uv_timer_start(timer, cb, 0, repeat_ms);
}

static void answer(struct pg_query *query, bool is_canceled)
{
    struct error err = {0};
    char *paragraph = is_canceled ? NULL : answers;
    if (paragraph == NULL) {
        (void)error_set(&err, is_canceled ? ERR_CANCELED : ERR_CLOSED, "the connection is closed");
    } else {
        char *end = strstr(paragraph, "\n\n");
        answers = end == NULL ? NULL : end + 2;
        if (end != NULL) {
            *end = '\0';
        }
        if (strncmp(paragraph, "ERROR", strlen("ERROR")) == 0) {
            (void)error_set(&err, ERR_REJECTED, "%s", paragraph);
        }
    }
    query->result = err.code == ERR_OK ? make_result(paragraph) : NULL;
    PGresult *result = query->result;
    query->cb(query, err.code == ERR_OK ? NULL : &err);
    PQclear(result);
}

/* One callback, as from the loop. False: none is due. */
static bool call_back(void)
{
    struct pg_session **link = &sessions, *session;
    while ((session = *link) != NULL && !session->is_closed && session->on_open == NULL &&
           session->query == NULL) {
        link = &session->next;
    }
    if (session == NULL) {
        return false;
    }
    const struct error canceled = {.code = ERR_CANCELED};
    if (session->on_open != NULL) {
        pg_session_cb on_open = session->on_open;
        session->on_open = NULL;
        on_open(session, session->data, session->is_closed ? &canceled : NULL);
    } else if (session->query != NULL) {
        struct pg_query *query = session->query;
        session->query = NULL;
        answer(query, session->is_closed);
    } else {
        *link = session->next;
        free(session);
    }
    return true;
}

static void on_done(void *data, const char *cluster, uint64_t id, int code, const struct result *result)
{
    (void)data, (void)cluster, (void)code;
    assert(id == 1 && !is_done);
    char *text = fields_to_text(&result_schema, result); /* For the journal. */
    assert(text != NULL);
    free(text);
    is_done = true;
}

static void on_checked(void *data, const struct finding *findings, unsigned n_findings)
{
    (void)data;
    assert(!is_done && n_findings > 0 && findings[0].what[0] != '\0');
    is_done = true;
}

static void on_closed(void *data)
{
    *(bool *)data = true;
}

/* Like those that the core gives: pg2 takes the place of pg1. */
static void begin(struct executor *executor, struct core *core, const char *name)
{
    const struct record *record = &core->record;
    struct command command = {.id = 1,
                              .epoch = record->epoch + 1,
                              .rule_number = record->rules[0].number + 1,
                              .node = PG2,
                              .upstream = PG1,
                              .position = {.timeline = 3, .lsn = 0x5000000},
                              .hook = HOOK_SWITCH,
                              .deadline_ms = 60000};
    command.rule = (struct rule){.number = command.rule_number,
                                 .epoch = command.epoch,
                                 .primary = PG2,
                                 .acks = 1,
                                 .n_names = 1,
                                 .names = {PG3}};
    while (command.kind < COMMAND_KIND_NR && strcmp(command_names[command.kind], name) != 0) {
        command.kind++;
    }
    if (command.kind == COMMAND_NONE || command.kind == COMMAND_PROPOSE || command.kind >= COMMAND_REPLY) {
        struct spec spec = {.settings = record->settings, .n_nodes = NODES};
        for (unsigned i = 0; i < NODES; i++) {
            spec.nodes[i] = record->nodes[i].spec;
        }
        executor_check(executor, &spec, true, on_checked, NULL);
    } else {
        executor_run(executor, core, &command);
    }
}

/* The input begins with the name of the command; any other word stands for the check. */
void fuzz_answers(const uint8_t *bytes, size_t length)
{
    enum { TURNS = 300 }; /* Some commands look again until their deadline. */
    static void *world;
    static uv_loop_t loop;
    if (world == NULL) {
        (void)world_open(&world);
        (void)uv_loop_init(&loop);
        struct core *core = &((struct world *)world)->core;
        core->leads = true;
        core->record.system_identifier = 7398472934723;
        core->record.settings.n_frontends = 1;
        (void)strcpy(core->record.settings.frontends[0].name, "pooler");
    }
    char *text = calloc(1, length + 1);
    assert(text != NULL);
    (void)memcpy(text, bytes, length);
    answers = text;
    const char *name = strsep(&answers, "\n");
    bool is_closed = false;
    const struct executor_options options = {
        .loop = &loop, .controller = "c1", .group = "g", .passfile = "", .data = &is_closed, .done = on_done};
    struct executor *executor;
    int rv = executor_new(&options, &executor);
    assert(rv == ERR_OK);
    is_done = false;
    begin(executor, &((struct world *)world)->core, name);
    for (unsigned i = 0; i < TURNS && !is_done; i++) {
        if (!call_back()) {
            (void)uv_run(&loop, UV_RUN_NOWAIT);
        }
    }
    executor_close(executor, on_closed);
    while (call_back() || !is_closed) {
        (void)uv_run(&loop, UV_RUN_NOWAIT);
    }
    assert(is_done);
    free(text);
}
