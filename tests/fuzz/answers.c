#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/pg_session.h"
#include "base/pg_knock.h"
#include "controller/act/action/action.h"
#include "controller/act/action/queue.h"
#include "controller/act/executor/executor.h"
#include "controller/act/steps/notes.h"
#include "controller/core/schema.h"
#include "hooks/runner.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/api_world.h"

/* A command is carried out on servers that answer what the input says. Each of its paragraphs is a piece of a statement,
 * and below that the rows for it, or "ERROR", an SQLSTATE and a message. Several for one statement come one after the
 * other, and the last one stays. So an input goes on fitting where a command asks in another order, or for more.
 *
 * base/pg_session.h and hooks/runner.h are played here, where the linker leads (--wrap), and no pause lasts, while deadlines do. */

struct pg_session {
    struct pg_session *next;
    bool is_closed;
    pg_session_cb on_open; /* Pending, or NULL. */
    void *data;
    struct pg_query *query; /* Pending, or NULL. */
    char sql[SQL_SIZE];     /* Of that. */
};

static struct pg_session *sessions;
static struct paragraph {
    const char *asked, *rows;
    bool is_used;
} paragraphs[64];
static unsigned n_paragraphs;
static struct hook_run *hook_run; /* Pending, or NULL. */
static bool is_done;
static int server_version;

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

int __wrap_pg_knock(uv_loop_t *loop, const struct pg_session *session, uint64_t deadline_ms, pg_knock_cb cb,
                    void *data);
int __wrap_pg_knock(uv_loop_t *loop, const struct pg_session *session, uint64_t deadline_ms, pg_knock_cb cb,
                    void *data)
{
    (void)loop, (void)session, (void)deadline_ms, (void)cb, (void)data;
    return ERR_INVALID; /* So a login takes its place. */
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
    (void)snprintf(session->sql, sizeof session->sql, "%s", sql);
    return ERR_OK;
}

int __wrap_pg_session_server_version(const struct pg_session *session);
int __wrap_pg_session_server_version(const struct pg_session *session)
{
    assert(!session->is_closed);
    return server_version;
}

void __wrap_pg_session_close(struct pg_session *session);
void __wrap_pg_session_close(struct pg_session *session)
{
    assert(!session->is_closed);
    session->is_closed = true;
}

int __wrap_hook_run_start(struct hook_run *run, uv_loop_t *loop, const struct hook_input *input,
                          hook_run_cb cb);
int __wrap_hook_run_start(struct hook_run *run, uv_loop_t *loop, const struct hook_input *input,
                          hook_run_cb cb)
{
    (void)loop, (void)input;
    assert(hook_run == NULL);
    hook_run = run;
    run->cb = cb;
    return ERR_OK;
}

void __wrap_hook_run_cancel(struct hook_run *run);
void __wrap_hook_run_cancel(struct hook_run *run)
{
    assert(run == hook_run); /* It succeeds all the same. */
}

int __real_uv_timer_start(uv_timer_t *timer, uv_timer_cb cb, uint64_t timeout_ms, uint64_t repeat_ms);
int __wrap_uv_timer_start(uv_timer_t *timer, uv_timer_cb cb, uint64_t timeout_ms, uint64_t repeat_ms);
int __wrap_uv_timer_start(uv_timer_t *timer, uv_timer_cb cb, uint64_t timeout_ms, uint64_t repeat_ms)
{
    enum { PAUSE_MAX_MS = 1000 };
    return __real_uv_timer_start(timer, cb, timeout_ms <= PAUSE_MAX_MS ? 0 : timeout_ms, repeat_ms);
}

/* For free(). Where the input has nothing: what a reload has put in force is what was wanted, and the rest is true. */
static char *find_rows(const char *sql, const struct action *action)
{
    struct paragraph *found = NULL;
    for (unsigned i = 0; i < n_paragraphs && (found == NULL || found->is_used); i++) {
        found = strstr(sql, paragraphs[i].asked) != NULL ? &paragraphs[i] : found;
    }
    char *rows;
    size_t length;
    FILE *out = open_memstream(&rows, &length);
    (void)fputs(found != NULL ? found->rows : "t", out);
    if (found != NULL) {
        found->is_used = true;
    } else if (strstr(sql, "pg_conf_load_time") != NULL) {
        for (unsigned i = 0; i < SETTING_NR; i++) {
            (void)fprintf(out, "\t%s", action->notes->settings[i].wanted);
        }
    }
    (void)fclose(out);
    return rows;
}

static void answer(struct pg_session *session)
{
    struct pg_query *query = session->query;
    struct error err = {0};
    char *rows = find_rows(session->sql, query->data);
    session->query = NULL;
    if (session->is_closed || n_paragraphs == 0) {
        (void)error_set(&err, session->is_closed ? ERR_CANCELED : ERR_CLOSED, "the connection is closed");
    } else if (strncmp(rows, "ERROR", strlen("ERROR")) == 0) {
        (void)error_set(&err, ERR_REJECTED, "%s", rows);
        (void)sscanf(rows, "ERROR %5s", err.sqlstate);
    }
    PGresult *result = query->result = err.code == ERR_OK ? make_result(rows) : NULL;
    query->cb(query, err.code == ERR_OK ? NULL : &err);
    PQclear(result);
    free(rows);
}

/* One callback, as from the loop. False: none is due. */
static bool call_back(void)
{
    struct pg_session **link = &sessions, *session;
    struct hook_run *run = hook_run;
    if (run != NULL) {
        hook_run = NULL;
        run->cb(run);
        return true;
    }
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
        answer(session);
    } else {
        *link = session->next;
        free(session);
    }
    return true;
}

void servers_go_on(uv_loop_t *loop)
{
    do {
        (void)uv_run(loop, UV_RUN_NOWAIT);
    } while (call_back());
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

/* Much is only asked for where the record says so. */
static void vary_record(struct record *record, const char *words)
{
    record->settings.acks = strstr(words, "slots") != NULL ? 2 : 1;
    record->released = strstr(words, "released") != NULL;
    if (strstr(words, "promoted") != NULL) { /* Every stamp is too old. */
        record->n_timelines = 0;
        record->chosen_rule_number = record->rules[0].number;
    }
    record->nodes[PG2].frozen_epoch = strstr(words, "frozen") != NULL ? record->epoch + 1 : 0;
    record->nodes[PG2].frozen = (struct position){.timeline = 3, .lsn = 0x5000000};
}

/* Like those that the core gives: pg2 takes the place of pg1. */
static void begin(struct executor *executor, struct core *core, const char *name, const char *words)
{
    const struct record *record = &core->record;
    vary_record(&core->record, words);
    struct command command = {.id = 1,
                              .epoch = record->epoch + 1,
                              .rule_number = record->rules[0].number + 1,
                              .node = PG2,
                              .upstream = strstr(words, "upstream") != NULL ? PG2 : PG1,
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

/* @text, which may be NULL, is cut up and borrowed. */
static void read_paragraphs(char *text)
{
    while (text != NULL && *text != '\0' && n_paragraphs < sizeof paragraphs / sizeof *paragraphs) {
        const char *asked = strsep(&text, "\n");
        char *end = text == NULL ? NULL : strstr(text, "\n\n");
        paragraphs[n_paragraphs++] = (struct paragraph){.asked = asked, .rows = text == NULL ? "" : text};
        text = end == NULL ? NULL : end + 2;
        if (end != NULL) {
            *end = '\0';
        }
    }
}

/* The input begins with the name of the command; any other word stands for the check. More words in that line set the scene: those
 * above, "hook" for one that is configured, and "newest" for PostgreSQL 18. */
void fuzz_answers(const uint8_t *bytes, size_t length)
{
    enum { TURNS = 300 }; /* Some commands look again until their deadline. */
    static struct world *world;
    static uv_loop_t loop;
    if (world == NULL) {
        world = world_open_for_good();
        (void)uv_loop_init(&loop);
        struct core *core = &world->core;
        core->leads = true;
        core->record.system_identifier = 7398472934723;
        core->record.settings.n_frontends = 1;
        (void)strcpy(core->record.settings.frontends[0].name, "pooler");
    }
    char *text = calloc(1, length + 1);
    assert(text != NULL);
    (void)memcpy(text, bytes, length);
    char *rest = text;
    char *line = strsep(&rest, "\n");
    const char *name = strsep(&line, " "), *words = line == NULL ? "" : line;
    read_paragraphs(rest);
    server_version = strstr(words, "newest") != NULL ? 180000 : 150000;
    bool is_closed = false;
    static const struct hook_config hook = {.name = "any", .events = UINT32_MAX, .timeout_ms = 1000};
    const struct executor_options options = {.loop = &loop,
                                             .controller = "c1",
                                             .group = "g",
                                             .passfile = "",
                                             .hooks = &hook,
                                             .n_hooks = strstr(words, "hook") != NULL,
                                             .data = &is_closed,
                                             .done = on_done};
    struct executor *executor;
    int rv = executor_new(&options, &executor);
    assert(rv == ERR_OK);
    is_done = false;
    begin(executor, &((struct world *)world)->core, name, words);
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
    n_paragraphs = 0;
    free(text);
}
