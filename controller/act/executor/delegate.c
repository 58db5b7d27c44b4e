#include "controller/act/executor/delegate.h"

#include <string.h>

#include "controller/act/executor/executor.h"
#include "controller/act/steps/claim.h"

enum {
    PREPARE_DEADLINE_MS = 2000,
    UNASKED_MS = 5000, /* The leader asks every second. */
};

/* The actions here have the delegate in @data, and the message's serial as the id of their command. */

static void answer(const struct delegate *delegate, const char *cluster, const char *node,
                   struct grant_message *message)
{
    struct grant_header *header = &message->header;
    header->term = delegate->term;
    (void)text_format(header->cluster, sizeof header->cluster, "%s", cluster);
    (void)text_format(header->node, sizeof header->node, "%s", node);
    (void)text_format(header->controller, sizeof header->controller, "%s",
                      delegate->executor->options.controller);
    if (delegate->leader_id != 0) {
        (void)grant_send(&delegate->link, delegate->leader_id, message);
    }
}

static struct action *new_action(struct delegate *delegate, const struct record *record,
                                 const struct command *command, uint64_t serial, routine run)
{
    struct action *action = action_new(delegate->executor, record, command, run);
    action->command.id = serial;
    action->is_leading = true; /* It ends with the term. */
    action->data = delegate;
    return action;
}

/* What was begun for a former leader gets no answer, because the next one uses the same serials. */
static bool is_awaited(const struct action *action)
{
    return action->is_leading && action->executor->closed == NULL;
}

void delegate_note_leader(struct delegate *delegate, uint32_t leader_id, uint64_t term)
{
    if (delegate->leader_id != 0 && (leader_id != delegate->leader_id || term != delegate->term)) {
        executor_deposed(delegate->executor);
        for (struct action *action = delegate->executor->actions; action != NULL; action = action->next) {
            action->is_leading &= action->data != delegate;
        }
    }
    delegate->leader_id = leader_id;
    delegate->term = term;
}

/* --- Offers */

static void offer(const struct delegate *delegate, const struct server *server, uint64_t serial)
{
    answer(
        delegate, server->cluster, server->name,
        &(struct grant_message){.header = {.type = GRANT_OFFER, .serial = serial, .ticket = server->ticket}});
}

/* An idle connection can break unnoticed, so each offer follows an answer of the server. */
static void run_prepare(struct action *action, int step)
{
    enum { START, OPENED, DONE };
    struct server *server = action->server;
    switch (step) {
    case START:
        if (server->ticket != 0) {
            action_ask(action, server->session, DONE, "SELECT");
        } else {
            claim_log_in(action, OPENED);
        }
        return;
    case OPENED:
        server->is_spare = true;
        /* Random, so that no ticket from before a restart of this controller fits. */
        if (uv_random(NULL, NULL, &server->ticket, sizeof server->ticket, 0, NULL) != 0 ||
            server->ticket == 0) {
            server_release(server);
        }
        action_return(action);
        return;
    case DONE: action_return(action); return;
    default: return;
    }
}

static void conclude_prepare(struct action *action, int code)
{
    (void)code; /* Without a session the ticket is 0. The probes report why a login fails. */
    if (is_awaited(action)) {
        offer(action->data, action->server, action->command.id);
    }
    executor_leave(action);
}

static bool is_in_use(const struct executor *executor, const struct server *server)
{
    const struct action *action = executor->actions;
    while (action != NULL && action->server != server) {
        action = action->next;
    }
    return action != NULL;
}

static void prepare(struct delegate *delegate, const struct record *record, const struct grant_header *header)
{
    const uint32_t node = record_find(record, header->node);
    if (node == NO_NODE) {
        return;
    }
    struct server *server = executor_server(delegate->executor, header->cluster, &record->nodes[node].spec);
    server->asked_ms = uv_now(delegate->executor->options.loop);
    if (is_in_use(delegate->executor, server)) {
        offer(delegate, server, header->serial);
        return;
    }
    const struct command command = {.node = node, .deadline_ms = PREPARE_DEADLINE_MS};
    struct action *action = new_action(delegate, record, &command, header->serial, run_prepare);
    action->server = server;
    action->conclude = conclude_prepare;
    executor_enter(action);
}

/* --- Grants */

static void conclude_grant(struct action *action, int code)
{
    if (reach_failpoint(action, ".done")) {
        code = ERR_UNKNOWN;
    }
    if (is_awaited(action)) {
        answer(action->data, action->record.settings.cluster, action->spec->name,
               &(struct grant_message){
                   .header = {.type = GRANT_REPORT, .serial = action->command.id, .code = (uint32_t)code},
                   .result = &action->result});
    }
    executor_leave(action);
}

/* The grant with this @serial, and those for @server, which may be NULL. */
static void cancel(const struct delegate *delegate, uint64_t serial, const struct server *server)
{
    for (struct action *action = delegate->executor->actions; action != NULL; action = action->next) {
        if (action->ticket != 0 &&
            (action->command.id == serial || (server != NULL && action->server == server))) {
            action_cancel(action, ERR_CANCELED, "the leader has taken it back");
        }
    }
}

static void run_grant(struct delegate *delegate, const struct grant_message *message)
{
    const struct grant_header *header = &message->header;
    struct action *action = new_action(delegate, message->record, message->command, header->serial,
                                       executor_routine(message->command->kind));
    action->ticket = header->ticket;
    action->conclude = conclude_grant;
    if (action->command.kind != COMMAND_PROVE) { /* That one claims nothing. */
        struct server *server = executor_server(delegate->executor, header->cluster, action->spec);
        if (header->serial <= server->serial) { /* A connection that broke can deliver after its successor. */
            action_cancel(action, ERR_CANCELED, "a later command was granted");
        } else {
            /* The leader grants one at a time, so it has given up the others, and their cancel was lost. */
            cancel(delegate, header->serial, server);
            server->serial = header->serial;
            action->server = server;
        }
    }
    executor_enter(action);
}

void delegate_take(struct delegate *delegate, const struct core *core, uint32_t from_id,
                   const struct grant_message *message)
{
    const struct grant_header *header = &message->header;
    if (from_id != delegate->leader_id || header->term != delegate->term) {
        return;
    }
    executor_enter_term(delegate->executor, header->term);
    if (header->type == GRANT_PREPARE) {
        prepare(delegate, &core->record, header);
    } else if (header->type == GRANT_RUN) {
        run_grant(delegate, message);
    } else if (header->type == GRANT_CANCEL) {
        cancel(delegate, header->serial, NULL);
    }
}

void delegate_tick(struct delegate *delegate)
{
    const struct executor *executor = delegate->executor;
    for (const struct action *action = executor->actions; action != NULL; action = action->next) {
        if (action->ticket != 0 && !action->is_ended) {
            answer(delegate, action->record.settings.cluster, action->spec->name,
                   &(struct grant_message){.header = {.type = GRANT_PROGRESS, .serial = action->command.id}});
        }
    }
    for (struct server *server = executor->servers; server != NULL; server = server->next) {
        if (server->ticket != 0 && uv_now(executor->options.loop) - server->asked_ms > UNASKED_MS &&
            !is_in_use(executor, server)) {
            server_release(server);
        }
    }
}

/* --- The source of FOLLOW */

/* The leader needs a reader when it has handed the candidate to a delegate. A delegate needs one for another node. */
static bool needs_reader(const struct executor *executor, const struct core *core, const char *candidate)
{
    bool needs = false;
    for (const struct action *it = executor->actions; it != NULL; it = it->next) {
        needs |= it->delegated != NULL && strcmp(it->record.settings.cluster, core->cluster) == 0 &&
                 strcmp(it->spec->name, candidate) == 0;
    }
    for (const struct server *it = executor->servers; it != NULL; it = it->next) {
        if (it->ticket != 0 && strcmp(it->cluster, core->cluster) == 0) {
            if (strcmp(it->name, candidate) == 0) {
                return false;
            }
            needs = true;
        }
    }
    return needs;
}

void delegate_prepare_source(struct executor *executor, const struct core *core)
{
    const struct record *record = &core->record;
    const bool has_candidate = record_is_unsettled(record) && record->recovery.step >= STEP_CHOSEN;
    const struct node_spec *candidate =
        has_candidate ? &record->nodes[record->recovery.candidate].spec : NULL;
    for (struct server *server = executor->servers; server != NULL; server = server->next) {
        if (server->reader != NULL && strcmp(server->cluster, core->cluster) == 0 &&
            (candidate == NULL || server->reader_epoch != record->epoch)) {
            server_close_reader(server);
        }
    }
    if (candidate == NULL || !needs_reader(executor, core, candidate->name)) {
        return;
    }
    struct server *server = executor_server(executor, core->cluster, candidate);
    if (server->reader_epoch != record->epoch) {
        const struct pg_target target = executor_target(executor, record, candidate, executor->probe_name);
        server->reader_epoch = record->epoch;
        server_open_reader(server, executor->options.loop, &target);
    }
}
