#include "controller/act/action/action.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"

/* Runs the routines of one command, a step at a time, from one callback to the next.
 *
 *     new ─► start ─► step ─► … ─► end ─► conclude, free
 *                      │ ▲          ▲
 *                      ▼ │          │  success, failure without rescue, or cancel
 *               a callback is pending
 *
 * An action that has ended closes what it opened and is concluded with its last callback, so never from
 * inside the call that ended it. */

/* A statement that is late ends its session, which may serve others: not for a deadline that is nearly over.
 */
enum { LEAST_PATIENCE_MS = 1000 };

static struct frame *top(struct action *action)
{
    return &action->stack[action->depth];
}

static void free_action(struct action *action)
{
    action->executor->policy->release(action);
    ahead_release(&action->ahead);
    free(action->notes);
    free(action->description);
    free(action);
}

static void drive(struct action *action)
{
    while (action->is_ready && !action->is_ended) {
        action->is_ready = false;
        struct frame *frame = top(action);
        frame->run(action, frame->step);
        assert(action->is_ended || action->is_ready != (action->pending > 0));
    }
    if (action->is_ended && action->pending == 0) {
        action->conclude(action, action->error.code);
        free_action(action);
    }
}

static void await(struct action *action, int next)
{
    top(action)->step = next;
    action->pending++;
    action->is_ready = false;
    action->answer = NULL; /* Gone when the present callback returns. */
}

void action_expect(struct action *action, int next)
{
    ahead_outdate(&action->ahead);
    await(action, next);
}

void action_close(struct action *action)
{
    if (action->look != NULL) {
        pg_session_close(action->look);
        action->look = NULL;
    }
}

static void on_timer_close(uv_handle_t *timer)
{
    action_arrived(timer->data, NULL);
}

static void end(struct action *action)
{
    assert(!action->is_ended);
    action->is_ended = true;
    action->pending -= uv_is_active((uv_handle_t *)&action->timer) ? 1 : 0; /* It will not ring. */
    struct server *server = action->server;
    if (server != NULL && action->is_started &&
        (action->asked == server->session || !(server->is_claimed || server->is_spare) ||
         action->error.code == ERR_REFUSED)) {
        /* Whoever comes next has to see that the statement is over (R8). And what refuses may be another server
         * than was meant, which the name of its host leads to no longer. */
        server_release(server);
    }
    action_close(action);
    action->executor->policy->stop(action);
    action->pending++;
    uv_close((uv_handle_t *)&action->timer, on_timer_close);
}

static void add_sentence(char *text, size_t size, const char *sentence)
{
    const size_t length = strlen(sentence) - ends_with(sentence, ".");
    if (length > 0) {
        text_append(text, size, ". %.*s", (int)length, sentence);
    }
}

/* The text is quoted in other sentences and in the Raft log, so it has all parts, no labels and no final period. */
static void set_failure(struct result *result, const struct error *err)
{
    (void)text_format(result->text, sizeof result->text, "%.250s", err->message);
    add_sentence(result->text, sizeof result->text, err->detail);
    add_sentence(result->text, sizeof result->text, err->hint);
    if (err->reason_code[0] != '\0') {
        problem_keep(&result->problem, error_problem(err));
    }
}

/* Go on where a routine said so, or end. */
static void unwind(struct action *action)
{
    while (action->depth > 0 && top(action)->rescue == 0) {
        action->depth--;
    }
    struct frame *frame = top(action);
    if (frame->rescue == 0) {
        set_failure(&action->result, &action->error);
        end(action);
        return;
    }
    frame->step = frame->rescue;
    frame->rescue = 0;
    action->is_ready = true;
}

/* What was started ended well. */
static void advance(struct action *action)
{
    top(action)->rescue = 0;
    action->is_ready = true;
}

void action_arrived(struct action *action, const struct error *err)
{
    assert(action->pending > 0);
    action->pending--;
    if (!action->is_ended && action->pending == 0) {
        if (err != NULL) {
            action->error = *err;
            unwind(action);
        } else {
            advance(action);
        }
    }
    drive(action);
}

/* Without the unused part of its lists, which is most of it: those pages of an action are then never touched. */
static void copy_record(struct record *copy, const struct record *record)
{
    (void)memcpy(copy, record, offsetof(struct record, history));
    (void)memcpy(copy->history, record->history, record->n_history * sizeof *record->history);
    copy->n_ledger = record->n_ledger;
    (void)memcpy(copy->ledger, record->ledger, record->n_ledger * sizeof *record->ledger);
    copy->n_notices = record->n_notices;
    (void)memcpy(copy->notices, record->notices, record->n_notices * sizeof *record->notices);
    static_assert(offsetof(struct record, notices) + sizeof record->notices == sizeof *record,
                  "a later member must be copied too");
}

struct action *action_new(struct executor *executor, const struct record *record,
                          const struct command *command, routine run)
{
    struct action *action = allocate(sizeof *action);
    action->executor = executor;
    action->notes = allocate(executor->policy->notes_size);
    action->command = *command;
    copy_record(&action->record, record);
    action->spec = command->node < NODES_MAX ? &action->record.nodes[command->node].spec : NULL;
    action->stack[0].run = run;
    action->deadline = uv_now(executor->options.loop) + command->deadline_ms;
    (void)uv_timer_init(executor->options.loop, &action->timer);
    action->timer.data = action;
    action->query.data = action;
    return action;
}

void action_start(struct action *action)
{
    action->is_started = true;
    action->is_ready = true;
    drive(action);
}

void action_cancel(struct action *action, int code, const char *why)
{
    if (!action->is_ended) {
        (void)error_set(&action->error, code, "%s", why);
        (void)snprintf(action->result.text, sizeof action->result.text, "%s", why);
        end(action);
    }
}

uint64_t action_remaining_ms(const struct action *action)
{
    uint64_t now = uv_now(action->executor->options.loop);
    return now < action->deadline ? action->deadline - now : 0;
}

void action_extend(struct action *action)
{
    action->deadline = uv_now(action->executor->options.loop) + action->command.deadline_ms;
}

void action_fail(struct action *action, int code, const char *format, ...)
{
    char message[sizeof action->error.message];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(message, sizeof message, format, args);
    va_end(args);
    (void)error_set(&action->error, code, "%s", message);
    unwind(action);
}

void action_report(struct action *action, int code, struct problem problem)
{
    (void)error_report(&action->error, code, problem);
    unwind(action);
}

void action_fail_again(struct action *action)
{
    unwind(action);
}

static void fail_late(struct action *action)
{
    action_fail(action, ERR_TIMEOUT, "timed out%s%s", action->until[0] == '\0' ? "" : ": ", action->until);
}

void action_rescue(struct action *action, int step)
{
    top(action)->rescue = step;
}

void action_go(struct action *action, int next)
{
    top(action)->step = next;
    action->is_ready = true;
}

void action_call(struct action *action, routine run, int next)
{
    top(action)->step = next;
    action->depth++;
    assert(action->depth < sizeof action->stack / sizeof action->stack[0]);
    *top(action) = (struct frame){.run = run};
    action->is_ready = true;
}

void action_become(struct action *action, routine run)
{
    *top(action) = (struct frame){.run = run};
    action->is_ready = true;
}

void action_return(struct action *action)
{
    if (action->depth == 0) {
        action->error.code = ERR_OK;
        end(action);
        return;
    }
    action->depth--;
    advance(action);
}

/* --- Statements */

static void on_answer(struct pg_query *query, const struct error *err)
{
    struct action *action = query->data;
    struct server *server = action->server;
    if (err != NULL && err->code != ERR_REJECTED && server != NULL && action->asked == server->session) {
        server_release(server); /* The session is lost. */
    }
    action->asked = NULL;
    action->answer = query->result;
    action_arrived(action, err);
}

void action_ask(struct action *action, struct pg_session *session, int next, const char *format, ...)
{
    char sql[SQL_SIZE];
    va_list args;
    va_start(args, format);
    int length = vsnprintf(sql, sizeof sql, format, args);
    va_end(args);
    assert(length > 0 && (size_t)length < sizeof sql);
    const struct server *server = action->server;
    uint64_t remaining_ms = action_remaining_ms(action);
    if (remaining_ms == 0) {
        fail_late(action);
        return;
    }
    if (server != NULL && session != server->session && !server->is_claimed) {
        session = NULL; /* Who was deposed learns it here, not at his deadline. */
    }
    const PGresult *answer = ahead_take(&action->ahead, session, sql);
    if (answer != NULL) {
        action->answer = answer;
        action_go(action, next);
        return;
    }
    action->answer = NULL; /* It may be one that came ahead, which is freed now. */
    action->query.is_probe = action->is_probing && (server == NULL || server->is_claimed);
    remaining_ms = remaining_ms < LEAST_PATIENCE_MS ? LEAST_PATIENCE_MS : remaining_ms;
    int code = session == NULL
                   ? ERR_CLOSED
                   : ahead_send(&action->ahead, session, &action->query, sql, remaining_ms, on_answer);
    if (code != ERR_OK) {
        action_fail(action, code, "%s", error_text(code));
        return;
    }
    action->asked = session;
    await(action, next);
}

void action_ask_ahead(struct action *action, const char *format, ...)
{
    char sql[SQL_SIZE];
    va_list args;
    va_start(args, format);
    int length = vsnprintf(sql, sizeof sql, format, args);
    va_end(args);
    assert(length > 0 && (size_t)length < sizeof sql);
    ahead_announce(&action->ahead, sql);
}

const char *action_text(const struct action *action, int row, int column)
{
    bool is_there = row < PQntuples(action->answer) && column < PQnfields(action->answer);
    return is_there ? PQgetvalue(action->answer, row, column) : "";
}

bool action_true(const struct action *action, int row, int column)
{
    return action_text(action, row, column)[0] == 't';
}

uint64_t action_lsn(const struct action *action, int row, int column)
{
    uint64_t lsn;
    return lsn_parse(action_text(action, row, column), &lsn) ? lsn : 0;
}

/* --- Sessions and pauses */

struct pg_target executor_target(const struct executor *executor, const struct record *record,
                                 const struct node_spec *node, const char *name)
{
    const struct executor_options *options = &executor->options;
    return (struct pg_target){
        .host = node->host,
        .port = node->port,
        .user = record->settings.login_user,
        .dbname = record->settings.login_dbname,
        .passfile = options->passfile,
        .sslmode = options->sslmode,
        .requires_binding = options->requires_binding,
        .application_name = name,
        .replication = true, /* Gets in when max_connections are taken, and past the fence (R11). */
    };
}

struct pg_target action_target(const struct action *action, const struct node_spec *node, const char *name)
{
    return executor_target(action->executor, &action->record, node, name);
}

static void on_look(struct pg_session *session, void *data, const struct error *err)
{
    (void)session;
    action_arrived(data, err);
}

void action_open_target(struct action *action, const struct pg_target *target, uint64_t timeout_ms, int next)
{
    uint64_t remaining_ms = action_remaining_ms(action);
    timeout_ms = timeout_ms < remaining_ms ? timeout_ms : remaining_ms;
    action_close(action);
    int code = timeout_ms == 0 ? ERR_TIMEOUT
                               : pg_session_open(action->executor->options.loop, target, timeout_ms, on_look,
                                                 action, &action->look);
    if (code != ERR_OK) {
        action_fail(action, code, "%s", error_text(code));
        return;
    }
    action_expect(action, next);
}

void action_open(struct action *action, const struct node_spec *node, int next)
{
    struct pg_target target = action_target(action, node, action->executor->probe_name);
    action_open_target(action, &target, UINT64_MAX, next);
}

struct pg_session *action_source(const struct action *action)
{
    struct pg_session *claimed = executor_session(action->executor, action->record.settings.cluster,
                                                  action->record.nodes[action->source].spec.name);
    return action->look != NULL ? action->look : claimed;
}

/* A reader that is still logging in is ready sooner than a new session. */
static void run_connect(struct action *action, int step)
{
    enum { START, DONE };
    const struct node_spec *node = &action->record.nodes[action->source].spec;
    struct server *server =
        executor_find_server(action->executor, action->record.settings.cluster, node->name);
    if (step == DONE) {
        action_return(action);
    } else if (server == NULL || server->reader == NULL) {
        action_open(action, node, DONE);
    } else if (!server->is_reader_open) {
        action_wait(action, 1, START, "a login has not finished");
    } else {
        action->look = server->reader;
        server->reader = NULL;
        server->is_reader_open = false;
        action_return(action);
    }
}

void action_reach(struct action *action, uint32_t node, int next)
{
    action_close(action);
    action->source = node;
    if (action_source(action) != NULL) {
        action_go(action, next);
    } else {
        action_call(action, run_connect, next);
    }
}

static void on_timer(uv_timer_t *timer)
{
    action_arrived(timer->data, NULL);
}

void action_wait(struct action *action, uint64_t ms, int next, const char *until)
{
    (void)snprintf(action->until, sizeof action->until, "%s", until);
    if (action_remaining_ms(action) < ms) {
        fail_late(action);
        return;
    }
    action_expect(action, next);
    (void)uv_timer_start(&action->timer, on_timer, ms, 0);
}

void action_wake(struct action *action)
{
    if (!action->is_ended && uv_is_active((uv_handle_t *)&action->timer)) {
        (void)uv_timer_start(&action->timer, on_timer, 0, 0);
    }
}
