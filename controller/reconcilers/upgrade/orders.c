/* The orders of `pgregent upgrade`. Each only stores the next step. */
#include <stdlib.h>
#include <string.h>

#include "cluster/reasons.h"
#include "controller/reconcilers/upgrade/internal.h"
#include "controller/reconcilers/upgrade/reconciler.h"

#define refuse(...) runner_refuse(&upgrade->order, PROBLEM(__VA_ARGS__))

static bool is_delayed(const struct core *core, uint32_t node)
{
    struct node_status status;
    core_node_status(core, node, &status);
    return status.latest != NULL && status.latest->observation.apply_delay_ms != 0;
}

static bool may_be_kept(const struct core *core, uint32_t node)
{
    const struct node *it = node < NODES_MAX ? &core->record.nodes[node] : NULL;
    return it != NULL && *it->spec.name != '\0' && !it->leaving && node != core->record.primary &&
           !is_delayed(core, node);
}

/* Commits must be as safe without it, and no standby may stream from it. The best is one that could be promoted. */
static uint32_t choose_kept(const struct core *core)
{
    const struct record *record = &core->record;
    const struct rule *rule = record_newest_rule(record);
    uint32_t best = NO_NODE;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const struct node_spec *spec = &record->nodes[i].spec;
        bool is_spare =
            may_be_kept(core, i) && nodeset_count(rule_members(rule) & ~NODE_BIT(i)) >= rule->acks;
        for (uint32_t other = 0; other < core->n_slots; other++) {
            is_spare &= strcmp(record->nodes[other].spec.replicate_from, spec->name) != 0;
        }
        best = is_spare && (best == NO_NODE || spec->promote != PROMOTE_NEVER) ? i : best;
    }
    return best;
}

static bool begin(struct upgrade *upgrade, const struct core *core, const json_t *order,
                  struct upgrade_state *state)
{
    const struct record *record = &core->record;
    const char *keep = json_text_at(order, "keep"), *to = json_text_at(order, "to");
    struct kept_problem why;
    struct node_status primary;
    if (strlen(to) != 2 || strspn(to, "0123456789") != 2) {
        runner_reply(&upgrade->order, ERR_INVALID,
                     PROBLEM(.message = "to: expected a major release, such as 18"));
        return false;
    }
    if (conflicts_find(upgrade->host, core, INTENT_UPGRADE, &why) ||
        upgrade_find_obstacle(upgrade, core, &why)) {
        return runner_refuse(&upgrade->order, problem_borrow(&why));
    }
    if ((state->pending & upgrade_find_nodes(core, state, NULL)) != 0) {
        return refuse(.code = "major_upgrade_running",
                      .message = "some hosts have yet to clean up after the last upgrade",
                      .hint = PHRASE("Follow that with \"pgregent upgrade %s\".", core->cluster));
    }
    core_node_status(core, record->primary, &primary);
    const uint32_t from = primary.latest != NULL ? primary.latest->observation.server_version / 10000 : 0;
    const uint32_t kept = *keep == '\0' ? choose_kept(core) : record_find(record, keep);
    if (strtoul(to, NULL, 10) <= from) {
        return refuse(.code = "nothing_to_do", .message = PHRASE("the cluster runs PostgreSQL %u", from));
    }
    if (*keep != '\0' && strcmp(keep, "none") != 0 && !may_be_kept(core, kept)) {
        return refuse(.code = REASON_UPGRADE_FAILED,
                      .message = PHRASE("%s is not a standby that can be kept", keep),
                      .hint = "Name a standby that is not delayed, or none.");
    }
    *state = (struct upgrade_state){
        .serial = state->serial,
        .id = (uint64_t)core->wall_ms > state->id + 1 ? (uint64_t)core->wall_ms : state->id + 2,
        .time_ms = core->wall_ms,
        .from = from,
        .to = (uint32_t)strtoul(to, NULL, 10),
        .is_dry = json_flag_at(order, "dry_run"),
        .confirmed = json_flag_at(order, "confirmed"),
        .accepts_loss = json_flag_at(order, "accept_loss"),
        .has_backups = upgrade->host->memo(upgrade->host->data, core->cluster, BACKUPS_MEMO) != NULL,
        .roles = json_object(),
        .epoch = record->epoch,
        .old_identifier = record->system_identifier};
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const char *name = record->nodes[i].spec.name;
        if (*name != '\0' && !record->nodes[i].leaving) {
            (void)json_object_set_new(state->roles, name,
                                      json_string(i == record->primary  ? ROLE_PRIMARY
                                                  : i == kept           ? ROLE_KEPT
                                                  : is_delayed(core, i) ? ROLE_CLONED
                                                                        : ROLE_LINKED));
        }
    }
    (void)text_format(state->primary, NAME_SIZE, "%s", record->nodes[record->primary].spec.name);
    (void)text_format(state->kept, NAME_SIZE, "%s", kept != NO_NODE ? record->nodes[kept].spec.name : "");
    return true;
}

/* Returns the step to store; UPGRADE_NONE after a refusal. */
static enum upgrade_step decide(struct upgrade *upgrade, const struct core *core, const json_t *order,
                                struct upgrade_state *state)
{
    const enum upgrade_step step = state->step;
    const bool is_recorded = core->record.system_identifier != state->old_identifier;
    struct kept_problem why;
    if (json_text_is(order, "order", "confirm") && step == UPGRADE_READY) {
        state->confirmed = true;
        return UPGRADE_READY;
    }
    if (json_text_is(order, "order", "cancel") && step != UPGRADE_NONE &&
        (step <= UPGRADE_CONVERTING || step == UPGRADE_FAILED)) {
        state->problem = NULL;
        state->is_dry = false;
        return step == UPGRADE_FAILED ? UPGRADE_CANCELLED : UPGRADE_UNDOING;
    }
    if (json_text_is(order, "order", "finish") && (step == UPGRADE_UPGRADED || step == UPGRADE_REVERTED)) {
        state->problem = NULL;
        state->pending = upgrade_find_nodes(core, state, NULL);
        return UPGRADE_FINISHED;
    }
    if (!json_text_is(order, "order", "revert") || !is_recorded ||
        (step != UPGRADE_UPGRADED && step != UPGRADE_PROMOTING && step != UPGRADE_TIDYING)) {
        (void)refuse(.code = "nothing_to_do",
                     .message =
                         step == UPGRADE_NONE
                             ? "the cluster has had no upgrade"
                             : PHRASE("that is not possible, because the state of the upgrade is \"%s\"",
                                      upgrade_step_names[step]),
                     .hint = step == UPGRADE_UPGRADED ? "Use --finish or --revert." : NULL);
    } else if (upgrade_find_nodes(core, state, ROLE_KEPT) == 0) {
        (void)refuse(.code = REASON_UPGRADE_FAILED, .message = "no standby was kept on the old release",
                     .hint = "\"pgregent restore --beside\" can read a backup from before the upgrade.");
    } else if (conflicts_find(upgrade->host, core, INTENT_REVERT, &why)) {
        (void)runner_refuse(&upgrade->order, problem_borrow(&why));
    } else {
        state->problem = NULL;
        return UPGRADE_REVERTING;
    }
    return UPGRADE_NONE;
}

void upgrade_take_order(void *self, const struct core *core, json_t *order, reconciler_reply_cb done,
                        void *ctx)
{
    struct upgrade *upgrade = self;
    struct upgrade_state state = upgrade_read(upgrade, core);
    const struct job *job = &upgrade->runner.job;
    const bool begins = json_text_is(order, "order", "upgrade");
    if (!runner_take(&upgrade->order, core, "another request about the upgrade is being stored", done, ctx)) {
        return;
    }
    if (job->state == JOB_RUNNING && upgrade->calls.job == NULL) { /* Its entry would undo this one. */
        (void)refuse(.code = REASON_REQUEST_RUNNING, .message = "the upgrade is between two steps",
                     .hint = "Try again in a moment.");
        return;
    }
    const enum upgrade_step step = !begins ? decide(upgrade, core, order, &state)
                                   : begin(upgrade, core, order, &state) ? UPGRADE_CHECKING
                                                                         : UPGRADE_NONE;
    if (step != UPGRADE_NONE) {
        (void)text_format(state.operator_name, sizeof state.operator_name, "%s",
                          json_text_at(order, "operator"));
        upgrade->order.answer = json_pack("{s:I}", "id", (json_int_t)state.id);
        upgrade->host->end_rest(upgrade->host->data, core->cluster);
        upgrade_save(&upgrade->order.job, state, step);
        json_decref(begins ? state.roles : NULL);
    }
}
