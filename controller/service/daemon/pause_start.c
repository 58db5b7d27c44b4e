#include "controller/service/daemon/pause_start.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/memory.h"
#include "cluster/skip_list.h"
#include "controller/act/steps/preparation.h"
#include "hooks/prepared.h"

enum {
    LIMIT_MS = 3000, /* The shipped hook needs 2 s to find that a pooler hangs. */
    LOOK_EVERY_MS = 5,
    FORMAT_WITH_PREPARATION = 3, /* A controller of an earlier release would not answer. */
};

/* The leader has one for the command, and each other controller one for the leader's request. */
struct pause_start {
    struct pause_start *next;
    struct pause_starts *starts;
    char cluster[NAME_SIZE];
    uint32_t epoch;
    uint64_t deadline; /* uv_now() */
    uv_timer_t timer;
    uint32_t leader_id; /* Who waits for the answer. 0: this is the leader, and has the members below. */
    uint64_t term;
    struct command command;
    unsigned n_awaited;
    uint32_t awaited[RAFTLOG_MEMBERS_MAX];
};

static void on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

/* It stays valid until the loop's next turn. */
static void remove_start(struct pause_start *start)
{
    struct pause_start **link = &start->starts->first;
    while (*link != start) {
        link = &(*link)->next;
    }
    *link = start->next;
    uv_close((uv_handle_t *)&start->timer, on_closed);
}

static int send_message(const struct pause_start *start, uint32_t to_id, const char *kind)
{
    return peers_send(start->starts->options->peers, to_id,
                      json_pack("{s:s, s:s, s:I}", "kind", kind, "cluster", start->cluster, "epoch",
                                (json_int_t)start->epoch));
}

static bool awaits_others(const struct pause_start *start)
{
    bool awaits = false;
    for (unsigned i = 0; i < start->n_awaited; i++) {
        awaits |= !everywhere_is_silent(start->starts->options, start->awaited[i]);
    }
    return awaits;
}

static void look_as_leader(struct pause_start *start, struct core *core, bool is_late)
{
    const struct pause_starts *starts = start->starts;
    const struct everywhere_options *options = starts->options;
    if (!core->leads || core->term != start->term || core->record.epoch != start->epoch) {
        remove_start(start);
        const struct result result = {.text = "canceled: a newer command replaced it"};
        clusters_feed(
            options->clusters, core,
            &(struct event){
                .kind = EVENT_DONE, .id = start->command.id, .code = ERR_CANCELED, .result = &result});
    } else if (is_late || (preparation_for_pause(options->executor, core) && !awaits_others(start))) {
        remove_start(start);
        starts->run(starts->data, core, &start->command);
    }
}

/* The request may arrive before the entry that begins the switchover. */
static void look_as_follower(struct pause_start *start, const struct core *core, bool is_late)
{
    const struct record *record = &core->record;
    if (record->epoch < start->epoch && !is_late) {
        return;
    }
    bool is_due = !is_late && record->epoch == start->epoch && record->recovery.step == STEP_BEGUN;
    if (!is_due || preparation_for_pause(start->starts->options->executor, core)) {
        (void)send_message(start, start->leader_id, PAUSE_START_ANSWER);
        remove_start(start);
    }
}

static void on_timer(uv_timer_t *timer)
{
    struct pause_start *start = timer->data;
    const struct everywhere_options *options = start->starts->options;
    struct core *core = clusters_find(options->clusters, start->cluster);
    bool is_late = uv_now(timer->loop) >= start->deadline;
    if (core == NULL || options->membership->is_stopping) {
        remove_start(start);
    } else if (start->leader_id == 0) {
        look_as_leader(start, core, is_late);
    } else {
        look_as_follower(start, core, is_late);
    }
}

static struct pause_start *add_start(struct pause_starts *starts, const char *cluster, uint32_t epoch)
{
    struct pause_start *start = allocate(sizeof *start);
    start->starts = starts;
    (void)snprintf(start->cluster, sizeof start->cluster, "%s", cluster);
    start->epoch = epoch;
    start->deadline = uv_now(starts->options->loop) + LIMIT_MS;
    start->next = starts->first;
    starts->first = start;
    (void)uv_timer_init(starts->options->loop, &start->timer);
    start->timer.data = start;
    (void)uv_timer_start(&start->timer, on_timer, 0, LOOK_EVERY_MS);
    return start;
}

/* After a change of leader, clients may be held already. */
static bool has_paused(const struct record *record)
{
    bool found = false;
    for (unsigned i = 0; i < record->n_ledger; i++) {
        found |= record->ledger[i].event == HOOK_PAUSE && record->ledger[i].epoch == record->epoch;
    }
    return found;
}

static void ask_others(struct pause_start *start)
{
    const struct everywhere_options *options = start->starts->options;
    struct raftlog_status status;
    raftlog_status(options->membership->raftlog, &status);
    for (unsigned i = 0; i < status.n_peers; i++) {
        const struct raftlog_peer_status *peer = &status.peers[i];
        if (peer->release.format >= FORMAT_WITH_PREPARATION &&
            !placements_is_witness(options->placements, &peer->member) &&
            send_message(start, peer->member.id, PAUSE_START_REQUEST) == ERR_OK) {
            start->awaited[start->n_awaited++] = peer->member.id;
        }
    }
}

bool pause_starts_delay(struct pause_starts *starts, const struct core *core, const struct command *command)
{
    const struct config *config = starts->options->config;
    if (command->kind != COMMAND_HOOKS || command->hook != HOOK_PAUSE || has_paused(&core->record)) {
        return false;
    }
    bool can_prepare = false, runs_everywhere = false;
    for (const struct hook_config *hook = config->hooks; hook < config->hooks + config->n_hooks; hook++) {
        if (hook_serves(hook, core->cluster, HOOK_PAUSE) && !skip_list_has(command->skip_hooks, hook->name) &&
            hook_can_prepare(hook)) {
            can_prepare = true;
            runs_everywhere |= hook->run_on == RUN_ON_EVERY;
        }
    }
    if (!can_prepare) {
        return false;
    }
    log_debug("hook.preparing", "cluster=%s event=pause epoch=%u", core->cluster, command->epoch);
    struct pause_start *start = add_start(starts, core->cluster, command->epoch);
    start->term = core->term;
    start->command = *command;
    if (runs_everywhere) {
        ask_others(start);
    }
    return true;
}

static void stop_awaiting(struct pause_start *start, uint32_t controller_id)
{
    for (unsigned i = 0; i < start->n_awaited; i++) {
        if (start->awaited[i] == controller_id) {
            start->awaited[i] = start->awaited[--start->n_awaited];
        }
    }
}

void pause_starts_take(struct pause_starts *starts, uint32_t from_id, const char *kind, const json_t *json)
{
    const char *cluster = json_string_value(json_object_get(json, "cluster"));
    const json_int_t epoch = json_integer_value(json_object_get(json, "epoch"));
    if (cluster == NULL || epoch <= 0 || epoch > UINT32_MAX || from_id == 0) {
        return;
    }
    if (strcmp(kind, PAUSE_START_REQUEST) == 0) {
        add_start(starts, cluster, (uint32_t)epoch)->leader_id = from_id;
        return;
    }
    for (struct pause_start *start = starts->first; start != NULL; start = start->next) {
        if (start->epoch == epoch && strcmp(start->cluster, cluster) == 0) {
            stop_awaiting(start, from_id);
        }
    }
}

void pause_starts_close(struct pause_starts *starts)
{
    while (starts->first != NULL) {
        remove_start(starts->first);
    }
}
