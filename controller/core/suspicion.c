#include <stdio.h>
#include <string.h>

#include "controller/core/internal.h"
#include "controller/core/status.h"

/* When the primary is given up (R12), and why not: a failover begins only where it can end without a loss. What
 * bars one is known beforehand, so that `status` can say it before anything happens. */

/* Those of @standbys that are on a timeline which people began, or that stream from a primary on one. What they hold compares with
 * nothing until that is adopted (R15). */
static nodeset find_off_record(const struct core *core, nodeset standbys)
{
    const struct record *record = &core->record;
    const struct seen *primary = view_latest(core, record->primary);
    bool has_left = primary != NULL && primary->observation.position.timeline > record->timeline;
    nodeset off = has_left ? view_streaming(core) : 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const struct seen *seen = (standbys & NODE_BIT(i)) != 0 ? view_latest(core, i) : NULL;
        off |= seen != NULL && seen->observation.position.timeline > record->timeline ? NODE_BIT(i) : 0;
    }
    return off & standbys;
}

/* One that an operator has promoted answers, but cannot be frozen. */
static const char *describe_missing(const struct core *core, nodeset missing)
{
    nodeset in_repair = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        in_repair |= core->record.nodes[i].duty != DUTY_NONE ? NODE_BIT(i) : 0;
    }
    return (missing & ~in_repair) == 0 ? "in need of repair" : "unreachable";
}

bool move_is_barred(const struct core *core, nodeset reachable, struct kept_problem *ret_why)
{
    const struct record *record = &core->record;
    char names[TEXT_SIZE / 2], hint[TEXT_SIZE];
    nodeset off_record = find_off_record(core, reachable);
    if (off_record != 0 && move_is_barred(core, reachable & ~off_record, NULL)) {
        return because(
            ret_why, .code = "timeline_not_adopted", .subject = reason_subject(core, off_record),
            .message = PHRASE("%s moved to a timeline that pgregent has not adopted, and cannot take part",
                              view_names(core, off_record, names, sizeof names)),
            .hint = PHRASE("Run \"pgregent explain %s\".", core->cluster));
    }
    for (unsigned i = 0; i < record->n_rules; i++) {
        const struct rule *rule = &record->rules[i];
        if (rule->acks == 0 && record->settings.acks > 0 && !MUTANT("r13-degraded-fails-over")) {
            return because(
                ret_why, .code = "replication_asynchronous", .subject = view_name(core, record->primary),
                .message = "commits are asynchronous, so a standby may lack acknowledged ones",
                .hint = hint_before_loss(core, record->primary, 0, "Restore a standby", hint, sizeof hint));
        }
        if (rule->acks > 0 && !rule_is_blocked(rule, reachable)) {
            nodeset missing = rule_members(rule) & ~reachable;
            bool is_one = nodeset_count(missing) == 1;
            return because(
                ret_why, .code = REASON_COMMITS_UNREACHABLE, .subject = reason_subject(core, missing),
                .message = PHRASE("synchronous standby%s %s %s %s and may have acknowledged commits "
                                  "that no other standby has",
                                  is_one ? "" : "s", view_names(core, missing, names, sizeof names),
                                  is_one ? "is" : "are", describe_missing(core, missing)),
                .hint =
                    hint_before_loss(core, record->primary, missing, "Restore a standby", hint, sizeof hint));
        }
    }
    for (uint32_t i = 0; i < core->n_slots; i++) {
        if ((reachable & NODE_BIT(i)) != 0 && view_may_lead(core, i)) {
            return false;
        }
    }
    return hint_without_candidate(core, ret_why);
}

/* How far the best of @reachable is behind. */
static uint64_t least_lag(const struct core *core, nodeset reachable)
{
    const struct seen *primary = view_latest(core, core->record.primary);
    uint64_t there = primary == NULL ? 0 : primary->observation.position.lsn, best = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const struct seen *seen = (reachable & NODE_BIT(i)) != 0 ? view_latest(core, i) : NULL;
        best = seen != NULL && seen->observation.position.lsn > best ? seen->observation.position.lsn : best;
    }
    return there > best ? there - best : 0;
}

bool failover_is_barred(const struct core *core, nodeset reachable, struct kept_problem *ret_why)
{
    const struct record *record = &core->record;
    uint64_t lag_bytes = least_lag(core, reachable & ~view_delayed(core));
    if (record->paused) {
        return pause_describe(core, ret_why);
    }
    if (record->settings.failover_mode == FAILOVER_MANUAL) {
        return because(ret_why, .code = "failover_manual", .message = "failover.mode is manual",
                       .hint =
                           PHRASE("If the primary is down, run \"pgregent failover %s\".", core->cluster));
    }
    if (move_is_barred(core, reachable, ret_why)) {
        return true;
    }
    char hint[TEXT_SIZE];
    return record->settings.acks == 0 && lag_bytes > record->settings.max_lag_bytes &&
           because(ret_why, .code = "max_lag_exceeded",
                   .message = PHRASE("the best standby is %llu bytes behind, more than failover.max_lag",
                                     (unsigned long long)lag_bytes),
                   .hint = hint_before_loss(core, record->primary, 0, "Let a standby catch up", hint,
                                            sizeof hint));
}

/* @duty: what the old primary needs, if that is known already. */
static bool begin_failover(struct core *core, struct commands *out, enum duty duty, const char *cause)
{
    struct entry *entry;
    (void)task_propose(core, out, ENTRY_BEGIN, &entry);
    entry->recovery.kind = RECOVERY_FAILOVER;
    entry->recovery.wanted = NO_NODE;
    view_testify(core, &entry->recovery);
    entry->duty = duty;
    (void)snprintf(entry->recovery.cause, sizeof entry->recovery.cause, "%s", cause);
    if (core->record.settings.acks == 0) { /* What the policy accepts is stated as well (R13). */
        uint64_t best = core_loss_bound(core, NO_NODE, entry->recovery.loss, sizeof entry->recovery.loss);
        uint64_t max_lag = core->record.settings.max_lag_bytes;
        entry->recovery.kept_lsn = best > max_lag ? best - max_lag : 0;
    }
    return true;
}

/* What the veto hooks are asked about. Their answer is for this failure, not for the next one. */
enum cause { CAUSE_DEAD, CAUSE_LONELY };

static uint64_t veto_key(const struct core *core, enum cause cause)
{
    return (uint64_t)cause << 33 | core->record.epoch;
}

static void forget_veto(struct core *core, enum cause cause)
{
    struct task *veto = &core->hooks[HOOK_VETO];
    if (veto->key == veto_key(core, cause) && veto->state != TASK_RUNNING) {
        task_reset(veto);
    }
}

/* PostgreSQL starts a WAL receiver only when replay has caught up, so a freeze would leave a standby without WAL for as long
 * as its backlog lasts. No candidate is ready before that anyway, and a primary that returns meanwhile just goes on. The
 * standbys hear nothing from it, so their backlogs only shrink. Returns the quickest; NO_NODE: there is no such reason. */
static uint32_t find_awaited_replay(const struct core *core)
{
    const uint32_t quickest = fitness_quickest_candidate(core);
    if (quickest == NO_NODE || !core->fitness[quickest].is_replaying ||
        core->fitness[quickest].replay_ms <= FREEZE_QUICK_MS ||
        view_verdict(core, core->record.primary) != VERDICT_DOWN || MUTANT("r12-backlog-detached")) {
        return NO_NODE;
    }
    for (nodeset left = core_candidates(core); left != 0; left &= left - 1) {
        if (view_latest(core, (uint32_t)__builtin_ctz(left))->observation.receiver_streaming) {
            return quickest;
        }
    }
    return NO_NODE;
}

bool suspicion_keeps_primary(const struct core *core)
{
    const struct task *veto = &core->hooks[HOOK_VETO];
    return (veto->key == veto_key(core, CAUSE_DEAD) && veto->failures > 0) || cooldown_extra_ms(core) > 0 ||
           cooldown_awaits_boot(core) || find_awaited_replay(core) != NO_NODE ||
           failover_is_barred(core, view_standbys(core) & ~NODE_BIT(core->record.primary), NULL);
}

bool suspicion_block(struct core *core, struct problem cause)
{
    return reason_block(
        core, RECOVERY_FAILOVER,
        PHRASE("%s has failed and failover is blocked: ", view_name(core, core->record.primary)), cause);
}

/* The conditions that both automatic causes share. */
static bool may_begin(struct core *core, struct commands *out, enum cause cause)
{
    const struct record *record = &core->record;
    struct kept_problem why;
    if (core->now_ms < core->awake_since_ms + record->settings.down_after_ms) {
        return wait_because(
            core, .code = "confirming_failure", .subject = view_name(core, record->primary),
            .message = PHRASE("%s seems to have failed; confirming that, because this controller has just "
                              "started or stalled",
                              view_name(core, record->primary)));
    }
    if (failover_is_barred(core, view_standbys(core), &why)) {
        return suspicion_block(core, problem_borrow(&why));
    }
    if (cooldown_delays_failover(core, &why)) {
        return reason_wait(core, problem_borrow(&why));
    }
    const uint32_t awaited = find_awaited_replay(core);
    if (awaited != NO_NODE) {
        const char *primary = view_name(core, record->primary);
        return wait_because(core, .code = REASON_AWAITING_REPLAY, .subject = view_name(core, awaited),
                            .message = PHRASE("%s is down, and the failover waits for %s: %.150s", primary,
                                              view_name(core, awaited), core->fitness[awaited].obstacle),
                            .hint = PHRASE("Wait, or bring %s back. No standby can be promoted sooner.", primary));
    }
    const struct task *veto = task_hooks(core, out, HOOK_VETO, veto_key(core, cause));
    if (veto->state != TASK_DONE && veto->failures > 0) {
        return suspicion_block(core,
                               PROBLEM(.code = "vetoed", .subject = core_task_failure(core, veto).subject,
                                       .message = PHRASE("a veto hook refused: %.110s", veto->text),
                                       .hint = "Resolve what the hook reports; it is asked again."));
    }
    if (veto->state != TASK_DONE) {
        return wait_because(core, .code = "awaiting_hooks", .subject = view_name(core, record->primary),
                            .message = PHRASE("%s has failed; asking the veto hooks before the failover",
                                              view_name(core, record->primary)));
    }
    return true;
}

/* Is @held beyond the end of the primary's log? A restore from an archive ends with a new timeline, which nobody recorded. */
static bool is_further(const struct record *record, struct position held, struct position end)
{
    bool compares =
        held.timeline == end.timeline || (held.timeline == record->timeline && end.timeline > held.timeline);
    return compares && held.lsn > end.lsn;
}

uint32_t suspicion_better_standby(const struct core *core)
{
    const struct seen *primary = view_latest(core, core->record.primary);
    for (uint32_t i = 0; primary != NULL && !primary->observation.in_recovery && i < core->n_slots; i++) {
        const struct seen *standby = view_exists(core, i) ? view_latest(core, i) : NULL;
        if (standby != NULL && standby->observation.in_recovery && core->record.nodes[i].duty == DUTY_NONE &&
            is_further(&core->record, standby->held, primary->observation.position) &&
            standby->held_since_ms > view_step_ms(core, i) &&
            standby->held_ms + ANSWERS_APART_MS < view_asked_ms(primary) &&
            view_is_on_our_timeline(core, i, standby->held.timeline)) {
            return i;
        }
    }
    return NO_NODE;
}

/* A standby that the primary has to give way to. Where slots are held, positions do not decide that: the primary may
 * have acknowledged new commits through the standbys that its agent has admitted (R18). */
static uint32_t find_better(const struct core *core)
{
    const struct seen *primary = view_latest(core, core->record.primary);
    return primary != NULL && primary->observation.holds_slots && !MUTANT("r18-positions-decide")
               ? synchronous_find_ahead(core)
               : suspicion_better_standby(core);
}

static bool is_standby_now(const struct core *core)
{
    const struct observation *seen = view_since_step(core, core->record.primary);
    return seen != NULL && seen->in_recovery && view_is_up(core, core->record.primary);
}

static bool replace_dead_primary(struct core *core, struct commands *out)
{
    uint32_t primary = core->record.primary, better = find_better(core);
    if (!view_is_dead(core, primary) && !is_standby_now(core) && better == NO_NODE) {
        forget_veto(core, CAUSE_DEAD);
        return view_verdict(core, primary) == VERDICT_DOWN &&
               wait_because(
                   core, .code = "primary_cut_off", .subject = view_name(core, primary),
                   .message =
                       PHRASE("%s does not answer the controllers but still reaches its standbys, so it is "
                              "not replaced",
                              view_name(core, primary)),
                   .hint = PHRASE("Check the network. To replace it anyway, run \"pgregent failover %s\".",
                                  core->cluster));
    }
    const char *doubt;
    uint64_t patience_s = better == NO_NODE ? cooldown_patience_s(core, primary, &doubt) : 0;
    if (patience_s > 0) {
        return wait_because(core, .code = "failover_delayed", .subject = view_name(core, primary),
                            .message =
                                PHRASE("%s is hung; failover waits another %llu s because %s",
                                       view_name(core, primary), (unsigned long long)patience_s, doubt),
                            .hint = PHRASE("To fail over now, run \"pgregent failover %s\".", core->cluster));
    }
    if (!may_begin(core, out, CAUSE_DEAD)) {
        return false;
    }
    char cause[TEXT_SIZE];
    if (is_standby_now(core)) {
        (void)snprintf(cause, sizeof cause, "%s was restarted as a standby", view_name(core, primary));
        return begin_failover(core, out, DUTY_NONE, cause);
    }
    if (better != NO_NODE) {
        (void)snprintf(cause, sizeof cause,
                       "%s lacks WAL that %s received from it; it may have been restored from a backup",
                       view_name(core, primary), view_name(core, better));
        /* It may have written anew since, on the same timeline, which pg_rewind would not notice. */
        return begin_failover(core, out, DUTY_RECLONE, cause);
    }
    const char *message = "";
    unsigned votes = 0;
    for (unsigned c = 0; c < core->n_controllers; c++) {
        const struct opinion *opinion = view_opinion(core, c, primary);
        if (opinion != NULL && (opinion->verdict == VERDICT_DOWN || opinion->verdict == VERDICT_HUNG)) {
            message = opinion->message;
            votes++;
        }
    }
    (void)snprintf(cause, sizeof cause, "%s is %s: %.160s (%u of %u controllers)", view_name(core, primary),
                   verdict_names[view_verdict(core, primary)], message, votes, core->n_controllers);
    return begin_failover(core, out, DUTY_NONE, cause);
}

/* Standbys that have not streamed for @wait_ms, other than through an obstacle of the primary's, which has its own limit.
 * @ret_able: how many of them commits may wait for. */
static nodeset find_lonely(const struct core *core, nodeset standbys, uint64_t wait_ms, unsigned *ret_able)
{
    const struct seen *primary = view_latest(core, core->record.primary);
    const bool holds_slots =
        primary != NULL && primary->observation.holds_slots && !MUTANT("r18-held-is-lonely");
    nodeset lonely = 0;
    *ret_able = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        /* Before it was pointed at this primary it could not hear from it. */
        uint64_t followed_ms = core->tasks[COMMAND_FOLLOW][i].ended_ms;
        /* The primary itself may keep it out, until a FOLLOW has awaited the comparison of their WAL (R18). */
        const bool may_be_held = holds_slots && followed_ms < core->gone_since_ms[i];
        const struct observation *seen =
            (standbys & NODE_BIT(i)) != 0 && !may_be_held ? view_after(core, i, followed_ms + TICK_MS) : NULL;
        if (seen != NULL && !seen->receiver_streaming && core->gone_since_ms[i] != 0 &&
            core->now_ms - core->gone_since_ms[i] >= wait_ms + cooldown_extra_ms(core) &&
            !outcome_blames_primary(core, core->gone_since_ms[i])) {
            lonely |= NODE_BIT(i);
            *ret_able += view_may_acknowledge(core, i) && (core->locked_out & NODE_BIT(i)) == 0;
        }
    }
    return lonely;
}

/* There may be enough of @standbys, and all in one site. */
static bool would_commit_among(const struct core *core, nodeset standbys)
{
    const struct settings *settings = &core->record.settings;
    return settings->commit_site == COMMIT_SITE_ANY || settings->on_shortage == ON_SHORTAGE_DEGRADE ||
           view_has_enough(core, choice_find_successor(core, ~standbys, standbys), standbys);
}

/* The primary answers, but none of its standbys hears from it, so that no commit is acknowledged; elsewhere
 * there would be enough of them. Costs no commit, so it comes before degrading. */
static bool replace_lonely_primary(struct core *core, struct commands *out)
{
    const struct record *record = &core->record;
    const struct rule *rule = record_newest_rule(record);
    /* Unless commits were seen to stop, the standbys may still be on their way, as after a promotion or a boot. */
    const bool is_overdue =
        core->outcome.is_lonely && core->outcome.lonely.lost_ms >= wait_rearrange_ms(&record->settings);
    const uint64_t wait_ms = is_overdue ? 0 : record->settings.degrade_after_ms;
    bool is_settled = core->now_ms - core->step_since_ms >= wait_ms &&
                      core->now_ms - core->appeared_ms[record->primary] >= wait_ms;
    bool is_stuck = rule->acks > 0 && is_settled && rule_is_blocked(rule, ~view_streaming(core));
    unsigned n_able;
    nodeset standbys = is_stuck ? view_standbys(core) & ~view_delayed(core) : 0,
            lonely = find_lonely(core, standbys, wait_ms, &n_able);
    is_stuck = is_stuck && rule_is_blocked(rule, lonely) && lonely == standbys &&
               n_able > record->settings.acks && view_is_up(core, record->primary);
    if (!is_stuck || !would_commit_among(core, lonely)) {
        forget_veto(core, CAUSE_LONELY);
        return false;
    }
    if (!may_begin(core, out, CAUSE_LONELY)) {
        return false;
    }
    char cause[TEXT_SIZE], names[TEXT_SIZE / 2];
    (void)snprintf(cause, sizeof cause, "%s answers the controllers, but %s cannot reach it",
                   view_name(core, record->primary), view_names(core, lonely, names, sizeof names));
    core->outcome.inherited_ms = core->outcome.stuck_since_ms;
    return begin_failover(core, out, DUTY_NONE, cause);
}

const struct row suspicion_rows[] = {
    {410, WHEN_SERVING, replace_dead_primary, "fail over when the primary is down (R12)"},
    {415, WHEN_SERVING, replace_lonely_primary, "fail over when no standby can reach the primary"},
    {0, 0, NULL, NULL},
};
