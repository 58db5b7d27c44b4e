#include "tests/unit/core_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/error.h"
#include "cluster/agent_protocol.h"
#include "cluster/reasons.h"
#include "controller/core/hold.h"

static int run_hook(struct world *w, const struct command *command, struct result *ret_result)
{
    bool done = command->hook != w->refused;
    struct hook_result *hook = &ret_result->hooks[ret_result->n_hooks++];
    *hook = (struct hook_result){
        .name = "hook", .event = command->hook, .epoch = command->epoch, .done = done, .final = !done};
    (void)snprintf(hook->output, sizeof hook->output, "%s", done ? "" : "no space");
    (void)snprintf(ret_result->text, sizeof ret_result->text, "%s", hook->output);
    w->hook_deadline_ms = done ? w->hook_deadline_ms : command->deadline_ms;
    return done ? ERR_OK : ERR_REJECTED;
}

struct spec the_spec(void)
{
    struct spec spec = {.settings = {.cluster = "main",
                                     .acks = 1,
                                     .degrade_after_ms = 30000,
                                     .probe_interval_ms = 500,
                                     .probe_timeout_ms = 1000,
                                     .down_after_ms = 1500,
                                     .max_lag_bytes = 0x2000,
                                     .promote_deadline_ms = 60000,
                                     .switchover_deadline_ms = 10000,
                                     .pause_deadline_ms = 3000},
                        .n_nodes = NODES};
    for (unsigned i = 0; i < NODES; i++) {
        spec.nodes[i] = (struct node_spec){.port = 5432, .sync = true};
        (void)snprintf(spec.nodes[i].name, NAME_SIZE, "pg%u", i + 1);
        (void)snprintf(spec.nodes[i].host, HOST_SIZE, "10.0.1.%u", i + 1);
    }
    return spec;
}

static unsigned count_listed(const struct world *w, const struct rule *rule)
{
    unsigned count = 0;
    for (unsigned i = 0; i < rule->n_names; i++) {
        count += w->servers[rule->names[i]].alive && w->servers[rule->names[i]].follows == rule->primary;
    }
    return count;
}

/* What a real node would do, done at once. */
static int carry_out(struct world *w, const struct command *command, struct result *ret_result)
{
    struct server *server = command->node < w->n_servers ? &w->servers[command->node] : NULL;
    if (command->kind == w->failing || (server != NULL && server->is_deaf)) {
        (void)snprintf(ret_result->text, sizeof ret_result->text, "it refuses");
        ret_result->problem = w->failure;
        return ERR_REFUSED;
    }
    if (server != NULL && !server->alive && command->kind != COMMAND_REJOIN &&
        command->kind != COMMAND_LIFT) {
        return ERR_UNREACHABLE;
    }
    if (server != NULL && server->diverged == command->kind) {
        ret_result->diverged = true;
        ret_result->needs_clone = server->is_unfit;
        ret_result->position = server->position;
        (void)snprintf(ret_result->text, sizeof ret_result->text, "it has diverged");
        return ERR_REFUSED;
    }
    switch ((int)command->kind) {
    case COMMAND_SURVEY:
        ret_result->survey = w->survey;
        ret_result->survey.node = PG1;
        ret_result->survey.system_identifier = 7;
        break;
    case COMMAND_CASCADE:
        server->follows = command->upstream;
        server->has_slot = true;
        cascade_name_format(&w->core.record, command->node, command->epoch, server->name,
                            sizeof server->name);
        break;
    case COMMAND_FREEZE:
        server->follows = NO_NODE;
        ret_result->position = server->position;
        ret_result->unwritten_bytes = server->backlog_bytes;
        return server->backlog_bytes == 0 || command->may_skip ? ERR_OK : ERR_TIMEOUT;
    case COMMAND_CHECKPOINT: ret_result->unwritten_bytes = command->may_skip ? w->dirty_bytes : 0; break;
    case COMMAND_FORWARD: server->position = ret_result->position = command->position; break;
    case COMMAND_INSTALL:
        if (server->is_unfit) {
            ret_result->needs_clone = true;
            return ERR_REFUSED;
        }
        rule_format(&w->core.record, &command->rule, server->list, LIST_SIZE);
        break;
    case COMMAND_PROMOTE:
        ret_result->parent = server->in_recovery ? server->position.timeline : 0;
        server->position.timeline += server->in_recovery;
        server->in_recovery = false;
        ret_result->position = server->position;
        break;
    case COMMAND_REJOIN: {
        int code = run_hook(w, command, ret_result);
        w->repaired = command->hook;
        (void)snprintf(ret_result->hooks[0].node, NAME_SIZE, "pg%u", command->node + 1);
        const bool is_by_policy = w->core.record.settings.on_loss == ON_LOSS_HOLD;
        if (w->has_lost_commits && (is_by_policy || w->lacks_room) &&
            record_may_hold(&w->core.record, command->node)) {
            ret_result->hooks[0].done = false;
            ret_result->hooks[0].final = true;
            ret_result->hooks[0].exit_code = is_by_policy ? AGENT_HELD : AGENT_HELD_FOR_ROOM;
            return ERR_REJECTED;
        }
        if (code != ERR_OK) {
            return code;
        }
        *server = (struct server){.alive = true, .in_recovery = true, .follows = NO_NODE};
        server->position = w->servers[command->upstream].position;
        server->is_unfit = w->spoils_copies;
        server->diverged = w->spoils_copies ? COMMAND_FOLLOW : COMMAND_NONE;
        break;
    }
    case COMMAND_FOLLOW:
        if (server->backlog_bytes != 0) {
            return ERR_TIMEOUT;
        }
        server->follows = command->upstream;
        if (w->servers[command->upstream].alive) {
            server->position = w->servers[command->upstream].position;
        }
        standby_name_format(&w->core.record, command->node, command->epoch, server->name,
                            sizeof server->name);
        server->has_slot = record_needs_slots(&w->core.record);
        break;
    case COMMAND_PROVE:
        ret_result->position = server->position;
        for (uint32_t i = 0; i < w->n_servers; i++) {
            if (w->servers[i].alive && w->servers[i].follows == command->node) {
                struct frozen *holder = &ret_result->frozen[ret_result->n_frozen++];
                holder->position = w->servers[i].position;
                (void)snprintf(holder->node, NAME_SIZE, "pg%u", i + 1);
            }
        }
        if (w->counts_holders && count_listed(w, &command->rule) < command->rule.acks) {
            return ERR_TIMEOUT;
        }
        return server->in_recovery ? ERR_REFUSED : ERR_OK;
    case COMMAND_HALT:
        w->now_ms += w->halt_ms;
        server->is_stopped = true;
        server->alive = false;
        break;
    case COMMAND_LIFT:
        if (!server->alive && !server->is_stopped) {
            return ERR_UNREACHABLE;
        }
        server->alive = true;
        break;
    case COMMAND_FENCE: (void)snprintf(server->list, LIST_SIZE, RULE_FENCED); break;
    case COMMAND_HOOKS:
        w->hooks[command->hook]++;
        if (command->hook == HOOK_NOTIFY) {
            size_t used = strlen(w->told);
            (void)snprintf(w->told + used, sizeof w->told - used, "%s\n", command->text);
        }
        return command->hook == w->refused ? run_hook(w, command, ret_result) : ERR_OK;
    default: break;
    }
    return ERR_OK;
}

/* Whatever any test makes the core say: a forced failover is never the first remedy. */
static void expect_lossless_first(const char *text)
{
    const char *hint = strstr(text, "HINT: "), *force = strstr(text, "--accept-data-loss");
    const char *command = hint == NULL ? NULL : strstr(hint, "un \"pgregent failover");
    bool has_remedy = hint != NULL && strncmp(hint, "HINT: If", 8) != 0 &&
                      strncmp(hint, "HINT: To", 8) != 0 && command != hint + strlen("HINT: R");
    if (force != NULL && !has_remedy) {
        fail_msg("\"%s\" offers a loss first", text);
    }
}

/* Likewise: it has a code, and no part hides in another. */
static void expect_parts(struct problem problem)
{
    const char *const texts[] = {problem.message, problem.detail, problem.hint};
    if (problem.message[0] != '\0' && problem.code[0] == '\0') {
        fail_msg("\"%s\" has no code", problem.message);
    }
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        if (strstr(texts[i], "HINT:") != NULL || strstr(texts[i], "DETAIL:") != NULL) {
            fail_msg("\"%s\" has a label", texts[i]);
        }
    }
}

static void obey(struct world *w, const struct commands *commands)
{
    for (unsigned i = 0; i < commands->n; i++) {
        const struct command command = commands->list[i];
        w->ran[command.kind]++;
        w->last[command.kind] = command;
        if (command.kind == COMMAND_REPLY) {
            expect_lossless_first(command.text);
            problem_keep(&w->answer, commands_answer(commands, &commands->list[i]));
            if (command.code != ERR_OK) {
                expect_parts(problem_borrow(&w->answer));
            }
            w->reply_code = command.code;
            (void)snprintf(w->reply, sizeof w->reply, "%s", command.text);
            continue;
        }
        if (command.kind == w->stuck || command.kind == COMMAND_TRANSFER ||
            (command.kind == COMMAND_HOOKS && command.hook == w->slow)) {
            continue;
        }
        struct result result = {0};
        int code = ERR_OK;
        if (command.kind == COMMAND_PROPOSE) {
            for (unsigned k = 0; k <= commands->n_further; k++) {
                struct entry entry;
                commands_entry(commands, k, &entry);
                entry.time_ms = (int64_t)w->now_ms;
                feed(w, &(struct event){.kind = EVENT_APPLIED, .entry = &entry});
            }
        } else {
            code = carry_out(w, &command, &result);
        }
        feed(w, &(struct event){.kind = EVENT_DONE, .id = command.id, .code = code, .result = &result});
    }
}

void feed(struct world *w, const struct event *event)
{
    struct commands commands;
    core_step(&w->core, event, w->now_ms, &commands);
    expect_lossless_first(w->core.reason);
    expect_parts(core_reason(&w->core));
    obey(w, &commands);
}

static void observe(struct world *w)
{
    for (uint32_t controller = 1; controller <= 3; controller++) {
        for (unsigned i = 0; (w->silent >> controller & 1) == 0 && i < w->n_servers; i++) {
            const struct server *s = &w->servers[w->servers[i].is_misnamed ? PG1 : i];
            bool is_reached = s->alive && !s->is_cut && (s->cut_from >> controller & 1) == 0;
            struct observation o = {
                .verdict = s->is_hung   ? VERDICT_HUNG
                           : is_reached ? VERDICT_UP
                                        : VERDICT_DOWN,
                .starting_ms = s->starting_ms,
                .answered = !s->is_unheard && (s->unheard_by >> controller & 1) == 0,
                .answer_age_ms = !s->alive ? (s->crashed_ms != 0 ? w->now_ms - s->crashed_ms : 60000)
                                 : s->closed_ms != 0 ? w->now_ms - s->closed_ms
                                                     : 0,
                .answer_took_ms = s->took_ms,
                .system_identifier = s->is_foreign ? 8 : 7,
                .replay_paused = s->replay_paused,
                .apply_delay_ms = s->apply_delay_ms,
                .replay_lag_known = s->replay_lag_ms != 0,
                .replay_lag_ms = s->replay_lag_ms,
                .synced_slots = s->synced_slots,
                .ignores_cancels = true,
                .settings_damaged = s->settings_damaged,
                .receiver_silent_ms = s->silent_ms,
                .in_recovery = s->in_recovery,
                .position = {s->position.timeline, s->position.lsn - s->backlog_bytes},
                .receiver_streaming = s->follows != NO_NODE && w->servers[s->follows].alive,
                .receiver_has_slot = s->has_slot};
            (void)snprintf(o.node, sizeof o.node, "pg%u", i + 1);
            (void)snprintf(o.message, sizeof o.message, "connection refused");
            o.obstacle = (s->obstructed_for >> controller & 1) != 0 ? s->obstacle : OBSTACLE_NONE;
            o.is_failing = is_reached && (o.obstacle == OBSTACLE_NETWORK || o.obstacle == OBSTACLE_ERRORS);
            if (!is_reached) {
                (void)snprintf(o.reason_code, sizeof o.reason_code, "%s",
                               s->is_off ? REASON_NO_ANSWER : REASON_CONNECTION_REFUSED);
            }
            (void)snprintf(o.sync_names, sizeof o.sync_names, "%s", s->list);
            (void)snprintf(o.receiver_name, sizeof o.receiver_name, "%s", s->name);
            (void)snprintf(o.stamp, sizeof o.stamp, "%s", s->stamp);
            (void)snprintf(o.missing_data, sizeof o.missing_data, "%s",
                           (s->unaware >> controller & 1) != 0 ? "" : s->missing_data);
            for (unsigned n = 0; n < w->n_servers; n++) {
                if (w->servers[n].alive && w->servers[n].in_recovery && w->servers[n].follows == i) {
                    struct sender *sender = &o.senders[o.n_senders++];
                    sender->streaming = !w->servers[n].is_catching_up;
                    sender->flush_lsn = w->servers[n].position.lsn;
                    sender->replay_lsn = sender->flush_lsn - w->servers[n].backlog_bytes;
                    sender->replied_ms = w->servers[n].replied_ms;
                    (void)snprintf(sender->name, sizeof sender->name, "%s", w->servers[n].name);
                }
            }
            feed(w, &(struct event){.kind = EVENT_OBSERVED, .controller = controller, .observation = &o});
        }
    }
}

void pass(struct world *w, uint64_t ms)
{
    for (uint64_t end = w->now_ms + ms; w->now_ms < end; w->now_ms += TICK_MS) {
        observe(w);
        feed(w, &(struct event){.kind = EVENT_TICK, .time_ms = (int64_t)w->now_ms});
    }
}

void lead(struct world *w, uint64_t term)
{
    feed(w, &(struct event){.kind = EVENT_ROLE, .leads = true, .term = term, .controller = 1});
}

void ask(struct world *w, enum request_kind kind, const char *node, bool flag)
{
    struct request request = {
        .id = 1, .kind = kind, .flag = flag, .operator_name = "ann", .text = "new disks"};
    (void)snprintf(request.node, sizeof request.node, "%s", node);
    request.spec = the_spec();
    w->reply_code = -1;
    feed(w, &(struct event){.kind = EVENT_REQUEST, .request = &request});
}

static void start_anew(struct world *w)
{
    static struct record record;
    record = w->core.record;
    core_init(&w->core, "main");
    w->core.record = record;
    feed(w, &(struct event){.kind = EVENT_MEMBERS, .n_controllers = 3, .controllers = {1, 2, 3}});
}

void restart(struct world *w)
{
    start_anew(w);
    lead(w, 6);
}

void take_over(struct world *w)
{
    start_anew(w);
    pass(w, TICK_MS);
    lead(w, 6);
}

static struct world *empty_world(unsigned n_servers)
{
    static struct world world;
    (void)memset(&world, 0, sizeof world);
    world.now_ms = 1000000;
    world.n_servers = n_servers;
    core_init(&world.core, "main");
    return &world;
}

struct world *new_world_of(unsigned n_servers, uint32_t acks)
{
    struct world *w = empty_world(n_servers);
    struct record *record = &w->core.record;
    entries_adopt(record, n_servers, acks);
    record->system_identifier = 7;
    record->settings = the_spec().settings;
    record->settings.acks = acks;
    for (unsigned i = 0; i < n_servers; i++) {
        w->servers[i] = (struct server){.is_unheard = true, .follows = NO_NODE};
    }
    return w;
}

struct world *new_world(void)
{
    struct world *w = empty_world(NODES);
    for (unsigned i = 0; i < NODES; i++) {
        w->servers[i] = (struct server){.alive = true, .in_recovery = i != PG1, .position = {1, 0x5000}};
        w->servers[i].follows = i == PG1 ? NO_NODE : PG1;
    }
    restart(w);
    ask(w, REQUEST_APPLY, "", false);
    pass(w, 3000);
    assert_int_equal(w->reply_code, ERR_OK);
    assert_true(w->core.record.adopted);
    return w;
}

void submit(struct world *w, struct request request)
{
    request.id = 4;
    (void)snprintf(request.operator_name, sizeof request.operator_name, "ann");
    w->reply_code = -1;
    feed(w, &(struct event){.kind = EVENT_REQUEST, .request = &request});
}

void apply(struct world *w, struct spec spec)
{
    struct request request = {.id = 3, .kind = REQUEST_APPLY, .spec = spec};
    w->reply_code = -1;
    feed(w, &(struct event){.kind = EVENT_REQUEST, .request = &request});
}

void ask_hook_again(struct world *w)
{
    struct request request = {.id = 2, .kind = REQUEST_RETRY_HOOK, .text = "hook"};
    w->refused = HOOK_NONE;
    feed(w, &(struct event){.kind = EVENT_REQUEST, .request = &request});
}

static void expect_words(const char *text, const char *words)
{
    if (strstr(text, words) == NULL) {
        fail_msg("\"%s\" does not say \"%s\"", text, words);
    }
}

void expect_reason(const struct world *w, const char *words)
{
    expect_words(w->core.reason, words);
}

void expect_refusal(const struct world *w, const char *words)
{
    assert_int_equal(w->reply_code, ERR_REFUSED);
    expect_words(w->reply, words);
}

void expect_not_ready(const struct world *w, const char *words)
{
    char why[TEXT_SIZE];
    assert_false(core_failover_ready(&w->core, why, sizeof why));
    expect_words(why, words);
    expect_lossless_first(why);
}

void expect_news(const struct world *w, const char *words)
{
    expect_words(w->told, words);
}

struct node_status status_of(const struct world *w, uint32_t node)
{
    struct node_status status;
    core_node_status(&w->core, node, &status);
    return status;
}

void expect_readable(const struct world *w, nodeset expected)
{
    nodeset readable = 0;
    for (uint32_t i = 0; i < w->n_servers; i++) {
        readable |= status_of(w, i).readable ? NODE_BIT(i) : 0;
    }
    assert_int_equal(readable, expected);
}

/* --- In the middle of a failover. */

struct world *new_failover(unsigned n_servers, uint32_t acks)
{
    struct world *w = new_world_of(n_servers, acks);
    begin_failover();
    return w;
}

struct world *new_failover_after_a_promotion(bool is_recorded)
{
    struct world *w = new_failover(3, 1);
    freeze_all(1, 0x100);
    choose(PG2);
    COMMIT(.kind = ENTRY_PROMOTING);
    if (is_recorded) {
        COMMIT(.kind = ENTRY_PROMOTED, .position = {2, 0x100}, .parent = 1);
    }
    again();
    return w;
}

struct world *new_failover_on_timeline_2(void)
{
    struct world *w = new_failover(3, 1);
    freeze(PG1, 1, 0x100);
    promote(PG1, 1, 2, 0x100);
    COMMIT(.kind = ENTRY_RULE, .rule = next_rule(PG1, 1, NODE_BIT(PG2) | NODE_BIT(PG3)));
    prove();
    begin_failover();
    return w;
}

void is_standby(struct world *w, uint32_t node, uint32_t timeline, uint64_t lsn)
{
    w->servers[node] =
        (struct server){.alive = true, .in_recovery = true, .position = {timeline, lsn}, .follows = NO_NODE};
}

void is_serving(struct world *w, uint32_t node, uint32_t timeline, uint64_t lsn)
{
    is_standby(w, node, timeline, lsn);
    w->servers[node].in_recovery = false;
    stamp_format("group", &w->core.record, node, w->core.record.nodes[node].promoted_epoch, 0,
                 w->servers[node].stamp, STAMP_SIZE);
}

uint32_t chosen_within(struct world *w, uint64_t ms)
{
    w->stuck = COMMAND_INSTALL;
    take_over(w);
    pass(w, ms);
    return w->core.record.recovery.candidate;
}

uint32_t chosen(struct world *w)
{
    return chosen_within(w, 5000);
}
