#include "controller/service/daemon/everywhere.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "cluster/skip_list.h"
#include "controller/core/schema.h"
#include "controller/service/daemon/pause_start.h"

/* A round is one command at the leader: its own run, and one answer from each other controller. A controller
 * that is out of reach or silent keeps a `switch` from being done, so it is tried again; `pause`, `fence` and `veto` do
 * without it, since what it looks after is most likely gone too. So do guarded hooks, whose pooler closes until
 * `replicas` reaches it. On the others a command runs under a number of its own, of which the local core knows
 * nothing.
 *
 * A hook is told what stands in the record of the controller that runs it. Entries come to the others by a
 * way of their own, and mostly after the leader's request: until theirs is the record that the leader decided
 * on, they would fence the server that an earlier recovery was about. So the request waits for it. */

enum {
    ANSWER_GRACE_MS = 1000, /* A hook ends at its deadline, and then its result has to travel. */
    SILENT_ELECTIONS = 3,   /* A process that hangs keeps its connection. */
    LOOK_EVERY_MS = 100,
    OURSELVES = 0, /* Among the ids of controllers, where nobody has it. */
};
#define VISITING (1ULL << 63)

struct round {
    struct round *next;
    struct everywhere *everywhere;
    char cluster[NAME_SIZE];
    uint64_t id;
    enum hook_event event;
    bool needs_all;     /* It fails unless every controller answers. */
    bool is_repeat;     /* The same command has failed before. */
    nodeset readable;   /* When it began. */
    unsigned n_awaited; /* Answers that may still come. */
    unsigned n_missing; /* Controllers that have not answered, those included that could not be asked. */
    struct raftlog_member missing[RAFTLOG_MEMBERS_MAX + 1];
    int code;
    struct result result;
    uint64_t deadline; /* uv_now() */
    uv_timer_t timer;
};

struct visit {
    struct visit *next;
    char cluster[NAME_SIZE];
    uint64_t local_id, leader_command_id;
    uint32_t leader_id;
    uint64_t version;  /* Of the record it was decided on. */
    uint64_t deadline; /* uv_now() */
    bool has_readable; /* Not from a leader of an earlier release. */
    nodeset readable;
    bool is_running;
    struct command command;
};

struct everywhere {
    struct everywhere_options options;
    struct round *rounds; /* Owned. */
    struct visit *visits; /* Owned. */
    uint64_t next_id;
    struct pause_starts starts;
};

static bool needs_all(const struct hook_config *hook, enum hook_event event)
{
    return event != HOOK_PAUSE && event != HOOK_FENCE && event != HOOK_VETO && event != HOOK_NOTIFY &&
           (!hook->guarded || event == HOOK_REPLICAS);
}

/* --- At the leader. */

static void on_round_closed(uv_handle_t *handle)
{
    free(handle->data);
}

static void end_round(struct round *round, bool tell)
{
    const struct everywhere_options *options = &round->everywhere->options;
    struct round **at = &round->everywhere->rounds;
    while (*at != round) {
        at = &(*at)->next;
    }
    *at = round->next;
    struct core *core = tell ? clusters_find(options->clusters, round->cluster) : NULL;
    if (core != NULL) {
        clusters_feed(
            options->clusters, core,
            &(struct event){
                .kind = EVENT_DONE, .id = round->id, .code = round->code, .result = &round->result});
    }
    uv_close((uv_handle_t *)&round->timer, on_round_closed);
}

static void conclude_round(struct round *round)
{
    if (round->needs_all && round->n_missing > 0 && round->code == ERR_OK) {
        round->code = ERR_TIMEOUT;
        char *text = round->result.text;
        const size_t size = sizeof round->result.text;
        (void)snprintf(text, size, "controllers that have not run their hooks:");
        for (unsigned i = 0; i < round->n_missing; i++) {
            text_append(text, size, "%s %s", i == 0 ? "" : ",", round->missing[i].name);
        }
    }
    end_round(round, true);
}

bool everywhere_is_silent(const struct everywhere_options *options, uint32_t controller_id)
{
    struct raftlog_status status;
    raftlog_status(options->membership->raftlog, &status);
    for (unsigned i = 0; i < status.n_peers; i++) {
        if (status.peers[i].member.id == controller_id) {
            return status.peers[i].last_contact_ms > SILENT_ELECTIONS * options->config->election_timeout_ms;
        }
    }
    return false;
}

/* False: it is not waited for, or not any more. */
static bool remove_missing(struct round *round, uint32_t controller_id)
{
    unsigned at = 0;
    while (at < round->n_missing && round->missing[at].id != controller_id) {
        at++;
    }
    if (at == round->n_missing) {
        return false;
    }
    round->missing[at] = round->missing[--round->n_missing];
    return true;
}

/* `replicas` is repeated until a lost controller is back, and all others would tell their frontends the same every few
 * seconds. So a repeat lasts until its deadline, unless there is something new to tell. */
static bool is_drawn_out(const struct round *round)
{
    const struct core *core = clusters_find(round->everywhere->options.clusters, round->cluster);
    return round->event == HOOK_REPLICAS && round->is_repeat &&
           round->readable == (core != NULL ? executor_find_replicas(core) : 0);
}

static void add_result(struct round *round, uint32_t controller_id, int code, const struct result *result)
{
    if (!remove_missing(round, controller_id)) {
        return;
    }
    const unsigned room = sizeof round->result.hooks / sizeof round->result.hooks[0];
    for (unsigned i = 0; i < result->n_hooks && round->result.n_hooks < room; i++) {
        round->result.hooks[round->result.n_hooks++] = result->hooks[i];
    }
    if (round->code == ERR_OK && code != ERR_OK) {
        round->code = code;
        (void)snprintf(round->result.text, sizeof round->result.text, "%s", result->text);
        round->result.problem = result->problem;
    }
    /* What happens once is not repeated by those who did it, so who was out of reach is soon asked again. */
    if (--round->n_awaited == 0 && (round->n_missing == 0 || !is_drawn_out(round))) {
        conclude_round(round);
    }
}

/* A controller that was restarted has forgotten the request, and is never silent for long. */
static void do_without_disconnected(struct round *round)
{
    struct raftlog_status status;
    raftlog_status(round->everywhere->options.membership->raftlog, &status);
    for (unsigned i = 0; i < status.n_peers; i++) {
        if (!status.peers[i].connected && remove_missing(round, status.peers[i].member.id)) {
            round->n_awaited--;
        }
    }
}

static void on_timer(uv_timer_t *timer)
{
    struct round *round = timer->data;
    bool is_waiting = round->needs_all && (round->event != HOOK_REPLICAS || is_drawn_out(round));
    if (round->event == HOOK_PAUSE) { /* The others are holding clients. */
        do_without_disconnected(round);
    }
    for (unsigned i = 0; i < round->n_missing; i++) {
        is_waiting |= !everywhere_is_silent(&round->everywhere->options, round->missing[i].id);
    }
    if (!is_waiting || uv_now(timer->loop) >= round->deadline) {
        conclude_round(round);
    }
}

/* A skipped hook must not make the command wait for the controller on a lost host. */
static bool is_configured(const struct config *config, const char *cluster, const struct command *command,
                          bool *ret_needs_all)
{
    bool found = *ret_needs_all = false;
    for (unsigned i = 0; i < config->n_hooks; i++) {
        const struct hook_config *hook = &config->hooks[i];
        if (hook->run_on == RUN_ON_EVERY && hook_serves(hook, cluster, command->hook) &&
            !skip_list_has(command->skip_hooks, hook->name)) {
            found = true;
            *ret_needs_all |= needs_all(hook, command->hook);
        }
    }
    return found;
}

void everywhere_ask(struct everywhere *everywhere, const struct core *core, const struct command *command)
{
    const struct everywhere_options *options = &everywhere->options;
    bool is_for_all;
    if (command->kind != COMMAND_HOOKS ||
        !is_configured(options->config, core->cluster, command, &is_for_all)) {
        return;
    }
    struct round *round = allocate(sizeof *round);
    round->everywhere = everywhere;
    round->id = command->id;
    round->event = command->hook;
    round->needs_all = is_for_all;
    round->is_repeat = core->hooks[command->hook].failures > 0;
    round->readable = executor_find_replicas(core);
    (void)snprintf(round->cluster, sizeof round->cluster, "%s", core->cluster);
    round->n_missing = round->n_awaited = 1;
    round->missing[0].id = OURSELVES;
    (void)snprintf(round->missing[0].name, sizeof round->missing[0].name, "%s", options->config->name);
    round->next = everywhere->rounds;
    everywhere->rounds = round;

    struct raftlog_status status;
    raftlog_status(options->membership->raftlog, &status);
    for (unsigned i = 0; i < status.n_peers; i++) {
        if (placements_is_witness(options->placements, &status.peers[i].member)) {
            continue;
        }
        int sent = peers_send(options->peers, status.peers[i].member.id,
                              json_pack("{s:s, s:s, s:I, s:I, s:o}", "kind", "hooks", "cluster",
                                        core->cluster, "readable", (json_int_t)round->readable, "version",
                                        (json_int_t)core->record.version, "command",
                                        fields_encode(&command_schema, command)));
        if (sent == ERR_OK || round->needs_all) {
            round->missing[round->n_missing++] = status.peers[i].member;
            round->n_awaited += sent == ERR_OK;
        }
    }
    round->deadline = uv_now(options->loop) + command->deadline_ms + ANSWER_GRACE_MS;
    (void)uv_timer_init(options->loop, &round->timer);
    round->timer.data = round;
    (void)uv_timer_start(&round->timer, on_timer, LOOK_EVERY_MS, LOOK_EVERY_MS);
}

static void run_delayed(void *data, const struct core *core, const struct command *command)
{
    struct everywhere *everywhere = data;
    everywhere_ask(everywhere, core, command);
    executor_run(everywhere->options.executor, core, command);
}

bool everywhere_delay(struct everywhere *everywhere, const struct core *core, const struct command *command)
{
    return pause_starts_delay(&everywhere->starts, core, command);
}

/* --- At the others. */

static void answer_leader(struct everywhere *everywhere, uint64_t id, int code, const struct result *result)
{
    for (struct visit **at = &everywhere->visits; *at != NULL; at = &(*at)->next) {
        struct visit *visit = *at;
        if (visit->local_id == id) {
            (void)peers_send(everywhere->options.peers, visit->leader_id,
                             json_pack("{s:s, s:s, s:I, s:i, s:o}", "kind", "hooks-done", "cluster",
                                       visit->cluster, "id", (json_int_t)visit->leader_command_id, "code",
                                       code, "result", fields_encode(&result_schema, result)));
            *at = visit->next;
            free(visit);
            return;
        }
    }
}

/* One that waited for a state of the record which is here now; NULL: none. */
static struct visit *find_due(const struct everywhere *everywhere, const struct core *core)
{
    struct visit *visit = everywhere->visits;
    while (visit != NULL && (visit->is_running || visit->version > core->record.version ||
                             strcmp(visit->cluster, core->cluster) != 0)) {
        visit = visit->next;
    }
    return visit;
}

/* The leader repeats `replicas` only when its own list changes, so another list would stay in the poolers for good. And
 * only the leader hears of planned stops. */
static nodeset choose_replicas(const struct visit *visit, const struct core *core)
{
    if (visit->command.hook != HOOK_REPLICAS || !visit->has_readable) {
        return executor_find_replicas(core);
    }
    nodeset replicas = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        replicas |= core->record.nodes[i].spec.name[0] != '\0' ? visit->readable & NODE_BIT(i) : 0;
    }
    return replicas;
}

void everywhere_go_on(struct everywhere *everywhere, const struct core *core)
{
    uint64_t now = uv_now(everywhere->options.loop);
    for (struct visit *visit; (visit = find_due(everywhere, core)) != NULL;) {
        visit->is_running = true;
        if (visit->deadline > now && visit->command.epoch == core->record.epoch && !core->leads) {
            visit->command.deadline_ms = visit->deadline - now;
            executor_run_with(everywhere->options.executor, core, &visit->command,
                              choose_replicas(visit, core));
        } else { /* The record tells of another recovery by now. */
            answer_leader(everywhere, visit->local_id, ERR_CANCELED,
                          &(struct result){.text = "canceled: a newer command replaced it"});
        }
    }
}

static void run_for_leader(struct everywhere *everywhere, uint32_t leader_id, const json_t *json)
{
    struct command command;
    struct error err;
    const char *cluster = json_string_value(json_object_get(json, "cluster"));
    const struct core *core = cluster == NULL ? NULL : clusters_find(everywhere->options.clusters, cluster);
    if (core == NULL || core->leads || everywhere->options.membership->is_stopping ||
        fields_decode(&command_schema, json_object_get(json, "command"), &command, &err) != ERR_OK ||
        command.kind != COMMAND_HOOKS) {
        return;
    }
    struct visit *visit = allocate(sizeof *visit);
    *visit = (struct visit){
        .next = everywhere->visits,
        .local_id = VISITING | ++everywhere->next_id,
        .leader_command_id = command.id,
        .leader_id = leader_id,
        .version = (uint64_t)json_integer_value(json_object_get(json, "version")),
        .deadline = uv_now(everywhere->options.loop) + command.deadline_ms,
        .has_readable = json_is_integer(json_object_get(json, "readable")),
        .readable = (nodeset)json_integer_value(json_object_get(json, "readable")),
        .command = command,
    };
    (void)snprintf(visit->cluster, sizeof visit->cluster, "%s", cluster);
    visit->command.id = visit->local_id;
    everywhere->visits = visit;
    everywhere_go_on(everywhere, core);
}

/* --- Both. */

static struct round *find_round(const struct everywhere *everywhere, const char *cluster, uint64_t id)
{
    struct round *round = everywhere->rounds;
    while (round != NULL && (round->id != id || strcmp(round->cluster, cluster) != 0)) {
        round = round->next;
    }
    return round;
}

bool everywhere_done(struct everywhere *everywhere, const char *cluster, uint64_t id, int code,
                     const struct result *result)
{
    if ((id & VISITING) != 0) {
        answer_leader(everywhere, id, code, result);
        return true;
    }
    struct round *round = find_round(everywhere, cluster, id);
    if (round != NULL) {
        add_result(round, OURSELVES, code, result);
    }
    return round != NULL;
}

void everywhere_take(struct everywhere *everywhere, uint32_t from_id, const char *kind, const json_t *json)
{
    if (strcmp(kind, "hooks") == 0) {
        run_for_leader(everywhere, from_id, json);
        return;
    }
    if (strcmp(kind, PAUSE_START_REQUEST) == 0 || strcmp(kind, PAUSE_START_ANSWER) == 0) {
        pause_starts_take(&everywhere->starts, from_id, kind, json);
        return;
    }
    struct result result;
    struct error err;
    const char *cluster = json_string_value(json_object_get(json, "cluster"));
    struct round *round =
        cluster == NULL
            ? NULL
            : find_round(everywhere, cluster, (uint64_t)json_integer_value(json_object_get(json, "id")));
    if (round != NULL &&
        fields_decode(&result_schema, json_object_get(json, "result"), &result, &err) == ERR_OK) {
        add_result(round, from_id, (int)json_integer_value(json_object_get(json, "code")), &result);
    }
}

struct everywhere *everywhere_new(const struct everywhere_options *options)
{
    struct everywhere *everywhere = allocate(sizeof *everywhere);
    everywhere->options = *options;
    everywhere->starts =
        (struct pause_starts){.options = &everywhere->options, .run = run_delayed, .data = everywhere};
    return everywhere;
}

void everywhere_free(struct everywhere *everywhere)
{
    pause_starts_close(&everywhere->starts);
    while (everywhere->rounds != NULL) {
        end_round(everywhere->rounds, false);
    }
    while (everywhere->visits != NULL) {
        struct visit *visit = everywhere->visits;
        everywhere->visits = visit->next;
        free(visit);
    }
    free(everywhere);
}
