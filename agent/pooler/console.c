#include "agent/pooler/console.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/pg_blocking.h"

enum { RELOAD_TIMEOUT_MS = 2500, LOGINS_POLL_MS = 10 };

struct question {
    struct question *next;
    asker_cb cb;
    json_t *databases; /* This and the next as for console_await_no_login(). */
    uint64_t until_ms;
    char command[];
};

static struct {
    const struct agent *agent;
    void (*on_loss)(const struct error *err);
    struct pg_session *session;
    struct pg_query query;
    unsigned n_sessions;
    bool is_open, is_busy;
    struct question *queue, *delayed; /* The first of the queue is on the wire. */
    uv_timer_t timer;
} console;

void console_start(const struct agent *agent, void (*on_loss)(const struct error *err))
{
    console.on_loss = on_loss;
    console.agent = agent;
    (void)uv_timer_init(agent->loop, &console.timer);
}

unsigned console_session(void)
{
    return console.is_open ? console.n_sessions : 0;
}

int console_open(pg_session_cb on_open, void *data, struct pg_session **ret_session)
{
    char directory[PATH_SIZE_MAX];
    struct pg_target target = {.host = directory, .dsn = CONSOLE_LOGIN};
    *ret_session = NULL;
    return socket_path_parse(console.agent->config.pooler_socket, directory, &target.port)
               ? pg_session_open(console.agent->loop, &target, CONSOLE_TIMEOUT_MS, on_open, data, ret_session)
               : ERR_INVALID;
}

const char *console_setting(const PGresult *config, const char *key)
{
    for (int row = 0; row < PQntuples(config); row++) {
        if (strcmp(pg_cell(config, row, "key"), key) == 0) {
            return pg_cell(config, row, "value");
        }
    }
    return "";
}

long console_number(const PGresult *result, int row, const char *title)
{
    return strtol(pg_cell(result, row, title), NULL, 10);
}

static void append(struct question **list, struct question *questions)
{
    while (*list != NULL) {
        list = &(*list)->next;
    }
    *list = questions;
}

static void answer(struct question *question, const PGresult *result, const struct error *err)
{
    question->cb(result, err);
    json_decref(question->databases);
    free(question);
}

static void on_end(struct pg_session *session, void *data, const struct error *err)
{
    const struct error why = *err;
    struct question *failed = console.queue;
    (void)data;
    if (session != NULL) {
        pg_session_close(session);
    }
    console.session = NULL;
    console.queue = NULL;
    console.is_open = console.is_busy = false;
    console.on_loss(&why);
    for (struct question *next; failed != NULL; failed = next) {
        next = failed->next;
        answer(failed, NULL, &why);
    }
}

static bool has_login(const PGresult *pools, const json_t *databases)
{
    bool has = false;
    for (int row = 0; row < PQntuples(pools) && !has; row++) {
        has = console_number(pools, row, "sv_login") > 0 &&
              (databases == NULL || json_object_get(databases, pg_cell(pools, row, "database")) != NULL);
    }
    return has;
}

static void proceed(void);

static void ask_again(uv_timer_t *timer)
{
    (void)timer;
    append(&console.queue, console.delayed);
    console.delayed = NULL;
    proceed();
}

static void on_answer(struct pg_query *query, const struct error *err)
{
    struct question *question = console.queue;
    if (err != NULL && err->code != ERR_REJECTED) {
        on_end(console.session, NULL, err);
        return;
    }
    console.queue = question->next;
    question->next = NULL;
    if (err == NULL && clock_now_ms() < question->until_ms && has_login(query->result, question->databases)) {
        append(&console.delayed, question);
        (void)uv_timer_start(&console.timer, ask_again, LOGINS_POLL_MS, 0);
    } else {
        answer(question, err == NULL ? query->result : NULL, err);
    }
    console.is_busy = false;
    proceed();
}

static void on_open(struct pg_session *session, void *data, const struct error *err)
{
    if (err != NULL) {
        on_end(session, data, err);
        return;
    }
    pg_session_on_end(session, on_end, data);
    console.n_sessions++;
    console.is_open = true;
    console.is_busy = false;
    proceed();
}

static void proceed(void)
{
    if (console.is_busy || console.queue == NULL) {
        return;
    }
    const char *command = console.queue->command;
    console.is_busy = true;
    const int code =
        console.session == NULL
            ? console_open(on_open, NULL, &console.session)
            : pg_session_query(console.session, &console.query, command,
                               strcmp(command, "RELOAD") == 0 ? RELOAD_TIMEOUT_MS : CONSOLE_TIMEOUT_MS,
                               on_answer);
    if (code != ERR_OK) {
        on_end(console.session, NULL, &(struct error){.code = code, .message = "the session has ended"});
    }
}

static void ask(const char *command, json_t *databases, uint64_t until_ms, asker_cb cb)
{
    struct question *question = allocate(sizeof *question + strlen(command) + 1);
    *question = (struct question){.cb = cb, .databases = json_incref(databases), .until_ms = until_ms};
    (void)memcpy(question->command, command, strlen(command) + 1);
    append(&console.queue, question);
    proceed();
}

void console_ask(const char *command, asker_cb cb)
{
    ask(command, NULL, 0, cb);
}

void console_await_no_login(json_t *databases, uint64_t until_ms, asker_cb cb)
{
    ask("SHOW POOLS", databases, until_ms, cb);
}
