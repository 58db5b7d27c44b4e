/* What the decisions rest on: the memo, the core, the agents' word and the last survey. */
#include <stdlib.h>
#include <string.h>

#include "base/json_stream.h"
#include "controller/diagnosis/nodes.h"
#include "controller/reconcilers/restart/configure.h"
#include "controller/reconcilers/restart/fitness.h"
#include "controller/reconcilers/settings/state.h"

enum {
    PATIENCE_MS = 150000,      /* Without progress. An agent's own minute fits in twice. */
    AGENT_PATIENCE_MS = 20000, /* For the agent of a server that runs: systemd brings it back sooner. */
    FIRST_CONTACT_MS = 2000,   /* For any other. */
    SURVEY_LASTS_MS = 30000,
    SCHEDULE_GRACE_MS = 600000, /* A restart that is later than this may fall into working hours. */
    RESTARTS_MAX = 4,           /* A failover or a pause ends one, and a limit that was held takes another. */
};

/* --- The agents */

static void clear_notes(struct node_notes *notes)
{
    json_decref(notes->said);
    *notes = (struct node_notes){0};
}

void world_forget(struct settings_state *state)
{
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        clear_notes(&state->nodes[i]);
    }
    state->surveyed_ms = 0;
}

void world_listen(struct settings_state *state, const struct core *core)
{
    const uint64_t now_ms = uv_now(state->host->loop);
    const bool has_restart_moved = state->restart_version != core->record.restart.version;
    state->restart_version = core->record.restart.version;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct node_notes *notes = &state->nodes[i];
        const char *name = core->record.nodes[i].spec.name;
        uint64_t asked_ms;
        if (strcmp(notes->name, name) != 0) {
            clear_notes(notes);
            (void)memcpy(notes->name, name, sizeof notes->name);
        }
        const json_t *said = state->host->agent_settings(state->host->data, core, i, &asked_ms);
        notes->silent_ms = said != NULL ? 0 : notes->silent_ms != 0 ? notes->silent_ms : now_ms;
        notes->changed_ms = has_restart_moved ? now_ms : notes->changed_ms;
        if (said == NULL || asked_ms > notes->said_ms || notes->said == NULL) {
            json_decref(notes->said);
            notes->said = json_deep_copy(said);
            notes->said_ms = asked_ms;
        }
    }
}

static void describe_agent(const struct settings_state *state, const struct core *core, uint32_t i,
                           struct settings_world *world)
{
    const struct node_notes *notes = &state->nodes[i];
    const uint64_t now_ms = uv_now(state->host->loop);
    const uint64_t patience_ms =
        node_status_of(core, i).verdict == VERDICT_UP ? AGENT_PATIENCE_MS : FIRST_CONTACT_MS;
    const json_t *said = notes->said;
    struct settings_node *node = &world->nodes[i];
    node->is_heard = said != NULL && notes->said_ms >= notes->changed_ms;
    node->is_awaited = !node->is_heard && (said != NULL || now_ms - notes->silent_ms < patience_ms);
    node->is_resting = now_ms < notes->rests_until_ms;
    node->is_refusing = node->is_resting && notes->is_refusing;
    node->version = memo_version(said);
    node->is_unconfirmed = json_text_is(said, "state", "trial");
    node->has_gone_back = json_text_is(said, "state", "rolled_back");
    const bool has_left_trial =
        world->trial != 0 && node->has_gone_back && (int64_t)json_count_at(said, "failed") == world->trial;
    node->is_blaming = configure_blames(said, world->trial);
    node->has_expired = has_left_trial && !node->is_blaming;
}

/* --- The survey */

static bool is_up(const struct core *core, uint32_t node)
{
    return (fitness_in_service(core) & NODE_BIT(node)) != 0 &&
           node_status_of(core, node).verdict == VERDICT_UP;
}

nodeset world_surveyed_nodes(const struct core *core)
{
    nodeset nodes = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        nodes |= is_up(core, i) && core->record.nodes[i].duty == DUTY_NONE ? NODE_BIT(i) : 0;
    }
    return nodes;
}

uint64_t world_view(const struct core *core)
{
    const uint64_t prime = UINT64_C(0x100000001b3); /* FNV-1a */
    const nodeset nodes = world_surveyed_nodes(core);
    uint64_t hash = ((core->record.restart.version * prime ^ core->record.epoch) * prime ^ nodes) * prime;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct seen *seen = (nodes & NODE_BIT(i)) == 0 ? NULL : node_status_of(core, i).latest;
        for (const char *at = seen == NULL ? "" : seen->observation.pending_restart; *at != '\0'; at++) {
            hash = (hash ^ (unsigned char)*at) * prime;
        }
        hash *= prime;
    }
    return hash;
}

static bool is_pending_for(const struct restart_facts *facts, const json_t *parameters)
{
    for (const char *name = facts->pending; *name != '\0';) {
        const size_t length = strcspn(name, ",");
        if (json_object_getn(parameters, name, length) != NULL) {
            return true;
        }
        name += length + (name[length] == ',');
    }
    return false;
}

static void describe_facts(const struct settings_state *state, const json_t *trial, uint32_t i,
                           struct settings_world *world)
{
    const struct restart_facts *own = &state->work.notes.facts[i],
                               *primary = &state->work.notes.facts[world->primary];
    const struct node_notes *notes = &state->nodes[i];
    struct settings_node *node = &world->nodes[i];
    if (!own->is_read || !primary->is_read) {
        return;
    }
    node->lowers = plan_lowers(own);
    for (enum limit limit = 0; limit < LIMIT_NR; limit++) {
        const char *held = json_text_at(json_object_get(notes->said, "held"), limit_names[limit]);
        node->raises |= own->limits[limit].configured > own->limits[limit].running;
        node->can_release |= strtol(held, NULL, 10) > primary->limits[limit].running;
    }
    /* The plan leaves out a delayed standby that lowers a limit. */
    node->needs_restart =
        is_pending_for(own, json_object_get(trial, "parameters")) && !(node->is_delayed && node->lowers);
    node->is_too_low = node->is_heard && json_text_is(notes->said, "state", "pending_restart") &&
                       node->raises && plan_is_too_low(own, primary) &&
                       notes->restarted_version != node->version;
}

static bool needs_survey(const struct settings_state *state, const struct core *core, const json_t *trial)
{
    bool needs = json_object_size(json_object_get(trial, "parameters")) > 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const json_t *said = state->nodes[i].said;
        const struct seen *seen = said == NULL ? NULL : node_status_of(core, i).latest;
        needs |= json_object_size(json_object_get(said, "held")) > 0 ||
                 (seen != NULL && seen->observation.replay_paused &&
                  json_text_is(said, "state", "pending_restart"));
    }
    return needs;
}

/* --- The trial */

static enum restart_wish find_wish(const struct core *core, const json_t *trial)
{
    const int64_t at_ms = (int64_t)json_count_at(trial, "at_ms");
    if (memo_state(trial) == VERSION_RESTARTING) {
        return WISH_NOW;
    }
    if (!json_is_true(json_object_get(trial, "restarts")) ||
        (at_ms != 0 && core->wall_ms - at_ms > SCHEDULE_GRACE_MS)) {
        return WISH_NONE;
    }
    return core->wall_ms < at_ms ? WISH_LATER : WISH_NOW;
}

static void describe_restart(const struct settings_state *state, const struct core *core, const json_t *trial,
                             struct settings_world *world)
{
    const struct restart *restart = &core->record.restart;
    const uint64_t since_id = json_count_at(trial, "restart_id");
    const bool is_later = restart->id > since_id;
    world->wish = find_wish(core, trial);
    world->is_restarting = restart->phase != RESTART_NONE;
    world->spreads_failure = !is_later && !restart->is_cancelled && restart->failure[0] == '\0';
    world->shows_failure =
        world->wish == WISH_NOW && !is_later && !restart->is_cancelled && restart->failure[0] != '\0';
    world->has_restarts = !is_later || (restart->id - since_id < RESTARTS_MAX && !restart->is_cancelled);
    /* The node at which a restart has stopped is proven again before another restart takes on the next. */
    if (trial != NULL && world->state != VERSION_ROLLING_BACK && is_later && restart->failure[0] != '\0' &&
        restart->n_done < restart->n_steps && state->proven_restart_id != restart->id) {
        const uint32_t node = record_find(&core->record, restart->steps[restart->n_done].node);
        if (node != NO_NODE && node_status_of(core, node).verdict == VERDICT_UP) {
            world->nodes[node].is_unconfirmed = true;
        }
    }
}

bool world_is_suspended(const struct core *core)
{
    const struct record *record = &core->record;
    return !record->adopted || record->released || record->paused || record_is_unsettled(record) ||
           node_status_of(core, record->primary).verdict != VERDICT_UP;
}

bool world_is_overdue(const struct settings_state *state, const struct core *core)
{
    return runner_is_current(&state->runner, core) && core->now_ms - state->runner.since_ms > PATIENCE_MS;
}

void world_describe(const struct settings_state *state, const struct core *core,
                    struct settings_world *ret_world)
{
    const struct record *record = &core->record;
    const json_t *memo = settings_memo(state, core), *trial = memo_trial(memo);
    const nodeset in_service = fitness_in_service(core), delayed = fitness_delayed(core);
    const enum reach reach = memo_trial_reach(memo);
    const bool needs_facts = needs_survey(state, core, trial);
    const bool has_facts = needs_facts && state->surveyed_ms != 0 &&
                           state->surveyed_view == world_view(core) &&
                           uv_now(state->host->loop) - state->surveyed_ms < SURVEY_LASTS_MS;
    *ret_world = (struct settings_world){.trial = memo_version(trial),
                                         .state = memo_state(trial),
                                         .fallback = memo_version(memo_fallback(memo)),
                                         .primary = record->primary,
                                         .is_suspended = world_is_suspended(core),
                                         .is_overdue = world_is_overdue(state, core),
                                         .is_surveyed = has_facts || !needs_facts};
    for (uint32_t i = 0; i < NODES_MAX && !ret_world->is_suspended; i++) {
        struct settings_node *node = &ret_world->nodes[i];
        struct kept_problem why;
        /* A standby that is kept on another release gets the settings when it returns to service. */
        if (record->nodes[i].spec.name[0] == '\0' || record->nodes[i].leaving || record->nodes[i].is_kept) {
            continue;
        }
        node->is_in_service = (in_service & NODE_BIT(i)) != 0;
        node->serves = node->is_in_service && fitness_of_node(core, i, &why);
        node->is_needed = fitness_commits_need(core, i);
        node->is_repaired = record->nodes[i].duty != DUTY_NONE;
        node->is_delayed = (delayed & NODE_BIT(i)) != 0;
        node->needs_refresh = reach != REACH_SERVERS && state->nodes[i].refreshed_version != ret_world->trial;
        describe_agent(state, core, i, ret_world);
        if (has_facts) {
            describe_facts(state, trial, i, ret_world);
        }
    }
    describe_restart(state, core, trial, ret_world);
}
