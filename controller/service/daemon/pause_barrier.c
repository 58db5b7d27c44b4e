#include "controller/service/daemon/pause_barrier.h"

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
    FORMAT_WITH_BARRIER = 3, /* A controller of an earlier release would not answer. */
};

/* The leader has one for the command, and each other controller one for the leader's request. */
struct pause_barrier {
    struct pause_barrier *next;
    struct pause_barriers *barriers;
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

/* The barrier stays valid until the loop's next turn. */
static void remove_barrier(struct pause_barrier *barrier)
{
    struct pause_barrier **link = &barrier->barriers->first;
    while (*link != barrier) {
        link = &(*link)->next;
    }
    *link = barrier->next;
    uv_close((uv_handle_t *)&barrier->timer, on_closed);
}

static int send_message(const struct pause_barrier *barrier, uint32_t to_id, const char *kind)
{
    return peers_send(barrier->barriers->options->peers, to_id,
                      json_pack("{s:s, s:s, s:I}", "kind", kind, "cluster", barrier->cluster, "epoch",
                                (json_int_t)barrier->epoch));
}

static bool awaits_others(const struct pause_barrier *barrier)
{
    bool awaits = false;
    for (unsigned i = 0; i < barrier->n_awaited; i++) {
        awaits |= !everywhere_is_silent(barrier->barriers->options, barrier->awaited[i]);
    }
    return awaits;
}

static void look_as_leader(struct pause_barrier *barrier, struct core *core, bool is_late)
{
    const struct pause_barriers *barriers = barrier->barriers;
    const struct everywhere_options *options = barriers->options;
    if (!core->leads || core->term != barrier->term || core->record.epoch != barrier->epoch) {
        remove_barrier(barrier);
        const struct result result = {.text = "canceled: a newer command replaced it"};
        clusters_feed(
            options->clusters, core,
            &(struct event){
                .kind = EVENT_DONE, .id = barrier->command.id, .code = ERR_CANCELED, .result = &result});
    } else if (is_late || (preparation_for_pause(options->executor, core) && !awaits_others(barrier))) {
        remove_barrier(barrier);
        barriers->run(barriers->data, core, &barrier->command);
    }
}

/* The request may arrive before the entry that begins the switchover. */
static void look_as_follower(struct pause_barrier *barrier, const struct core *core, bool is_late)
{
    const struct record *record = &core->record;
    if (record->epoch < barrier->epoch && !is_late) {
        return;
    }
    bool is_due = !is_late && record->epoch == barrier->epoch && record->recovery.step == STEP_BEGUN;
    if (!is_due || preparation_for_pause(barrier->barriers->options->executor, core)) {
        (void)send_message(barrier, barrier->leader_id, PAUSE_BARRIER_ANSWER);
        remove_barrier(barrier);
    }
}

static void on_timer(uv_timer_t *timer)
{
    struct pause_barrier *barrier = timer->data;
    const struct everywhere_options *options = barrier->barriers->options;
    struct core *core = clusters_find(options->clusters, barrier->cluster);
    bool is_late = uv_now(timer->loop) >= barrier->deadline;
    if (core == NULL || options->membership->is_stopping) {
        remove_barrier(barrier);
    } else if (barrier->leader_id == 0) {
        look_as_leader(barrier, core, is_late);
    } else {
        look_as_follower(barrier, core, is_late);
    }
}

static struct pause_barrier *add_barrier(struct pause_barriers *barriers, const char *cluster, uint32_t epoch)
{
    struct pause_barrier *barrier = allocate(sizeof *barrier);
    barrier->barriers = barriers;
    (void)snprintf(barrier->cluster, sizeof barrier->cluster, "%s", cluster);
    barrier->epoch = epoch;
    barrier->deadline = uv_now(barriers->options->loop) + LIMIT_MS;
    barrier->next = barriers->first;
    barriers->first = barrier;
    (void)uv_timer_init(barriers->options->loop, &barrier->timer);
    barrier->timer.data = barrier;
    (void)uv_timer_start(&barrier->timer, on_timer, 0, LOOK_EVERY_MS);
    return barrier;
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

static void ask_others(struct pause_barrier *barrier)
{
    const struct everywhere_options *options = barrier->barriers->options;
    struct raftlog_status status;
    raftlog_status(options->membership->raftlog, &status);
    for (unsigned i = 0; i < status.n_peers; i++) {
        const struct raftlog_peer_status *peer = &status.peers[i];
        if (peer->release.format >= FORMAT_WITH_BARRIER &&
            !placements_is_witness(options->placements, &peer->member) &&
            send_message(barrier, peer->member.id, PAUSE_BARRIER_REQUEST) == ERR_OK) {
            barrier->awaited[barrier->n_awaited++] = peer->member.id;
        }
    }
}

bool pause_barriers_delay(struct pause_barriers *barriers, const struct core *core,
                          const struct command *command)
{
    const struct config *config = barriers->options->config;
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
    struct pause_barrier *barrier = add_barrier(barriers, core->cluster, command->epoch);
    barrier->term = core->term;
    barrier->command = *command;
    if (runs_everywhere) {
        ask_others(barrier);
    }
    return true;
}

static void stop_awaiting(struct pause_barrier *barrier, uint32_t controller_id)
{
    for (unsigned i = 0; i < barrier->n_awaited; i++) {
        if (barrier->awaited[i] == controller_id) {
            barrier->awaited[i] = barrier->awaited[--barrier->n_awaited];
        }
    }
}

void pause_barriers_take(struct pause_barriers *barriers, uint32_t from_id, const char *kind,
                         const json_t *json)
{
    const char *cluster = json_string_value(json_object_get(json, "cluster"));
    const json_int_t epoch = json_integer_value(json_object_get(json, "epoch"));
    if (cluster == NULL || epoch <= 0 || epoch > UINT32_MAX || from_id == 0) {
        return;
    }
    if (strcmp(kind, PAUSE_BARRIER_REQUEST) == 0) {
        add_barrier(barriers, cluster, (uint32_t)epoch)->leader_id = from_id;
        return;
    }
    for (struct pause_barrier *barrier = barriers->first; barrier != NULL; barrier = barrier->next) {
        if (barrier->epoch == epoch && strcmp(barrier->cluster, cluster) == 0) {
            stop_awaiting(barrier, from_id);
        }
    }
}

void pause_barriers_close(struct pause_barriers *barriers)
{
    while (barriers->first != NULL) {
        remove_barrier(barriers->first);
    }
}
