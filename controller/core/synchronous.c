#include <stdio.h>
#include <string.h>

#include "controller/core/hold.h"
#include "controller/core/recovery.h"

/* The list of synchronous standbys follows the policy and the standbys there are (R2, R13). A change is recorded,
 * installed and proven by a marker. In a recovery the same proof settles the new primary (R7). */

enum {
    /* A standby that leaves for less than this keeps its place: a restart is no reason for another list. */
    GONE_GRACE_MS = 5000,
    /* A changed rule that cannot be proven is replaced by another one after this. */
    CHANGE_PATIENCE_MS = 1000,
    /* Replaces degrade_after when a new primary could only wait for dead nodes. It has to survive its promotion first. Likewise
     * for a planned stop, which other hosts may announce too. */
    DEAD_STANDBYS_GRACE_MS = 1000,
    /* A new leader tries to attach the standbys before it degrades. Its election may have ended a partition. */
    NEW_LEADER_GRACE_MS = 3000,
};

/* NO_NODE: @names is empty. */
static uint32_t find_first(const struct record *record, nodeset names)
{
    uint32_t first = NO_NODE;
    for (nodeset left = names; left != 0; left &= left - 1) {
        uint32_t i = (uint32_t)__builtin_ctz(left);
        if (first == NO_NODE || record->nodes[i].spec.priority > record->nodes[first].spec.priority) {
            first = i;
        }
    }
    return first;
}

void rule_compose(const struct core *core, uint32_t primary, uint32_t epoch, nodeset names, uint32_t acks,
                  struct rule *ret_rule)
{
    (void)memset(ret_rule, 0, sizeof *ret_rule);
    ret_rule->number = core->record.rule_number + 1;
    ret_rule->epoch = epoch;
    ret_rule->primary = primary;
    ret_rule->method = core->record.settings.method;
    ret_rule->acks = acks;
    names &= ~NODE_BIT(primary);
    for (uint32_t first; acks > 0 && (first = find_first(&core->record, names)) != NO_NODE;) {
        names &= ~NODE_BIT(first);
        /* `first` waits for exactly these; with more names a slower one could take over unseen. */
        if (ret_rule->method == METHOD_ANY || ret_rule->n_names < acks) {
            ret_rule->names[ret_rule->n_names++] = first;
        }
    }
}

/* Somebody changed the list by hand. What the primary enforced meanwhile is not known, which the record has
 * to say before the list is put right: a leader that comes later could not tell. */
static bool notice_drift(struct core *core, struct commands *out)
{
    const struct rule *rule = record_newest_rule(&core->record);
    uint32_t primary = record_acting_primary(&core->record);
    const struct task *install = &core->tasks[COMMAND_INSTALL][primary];
    bool is_installed = install->state == TASK_DONE && install->key == rule->number;
    uint64_t since_ms =
        core->rules_since_ms > core->step_since_ms ? core->rules_since_ms : core->step_since_ms;
    since_ms = is_installed && install->ended_ms > since_ms ? install->ended_ms : since_ms;
    const struct observation *seen = view_after(core, primary, since_ms + TICK_MS);
    char expected[LIST_SIZE];
    /* Once for each answer is enough. While a list is being changed the primary may show either. */
    if (core->seen[primary].at_ms != core->now_ms || (core->record.n_rules > 1 && !is_installed)) {
        return false;
    }
    /* A rule without acks that the policy does not want says
     * that nobody knows the list: it is about to be replaced. */
    if ((rule->acks == 0 && core->record.settings.acks > 0) || seen == NULL || seen->in_recovery ||
        strcmp(seen->sync_names, rule_format(&core->record, rule, expected, sizeof expected)) == 0) {
        return false;
    }
    struct entry *entry;
    (void)task_propose(core, out, ENTRY_RULE, &entry);
    rule_compose(core, primary, rule->epoch, 0, 0, &entry->rule);
    (void)snprintf(entry->text, sizeof entry->text,
                   "synchronous_standby_names was changed by hand to \"%.150s\"", seen->sync_names);
    return true;
}

/* Where the acting primary should have its synchronous standbys. */
static nodeset find_pool(const struct core *core)
{
    return record_sync_pool(&core->record, record_acting_primary(&core->record));
}

static nodeset able_standbys(const struct core *core)
{
    nodeset able = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        able |= i != record_acting_primary(&core->record) && view_may_acknowledge(core, i) ? NODE_BIT(i) : 0;
    }
    return able;
}

void rule_compose_last(const struct core *core, struct rule *ret_rule)
{
    const struct record *record = &core->record;
    const nodeset pool = MUTANT("r13-release-lists-local") ? ~(nodeset)0 : find_pool(core);
    nodeset names = able_standbys(core) & pool;
    uint32_t acks = record->settings.acks;
    if (nodeset_count(names) < acks && record->settings.on_shortage == ON_SHORTAGE_DEGRADE) {
        names = able_standbys(core);
        acks = nodeset_count(names) < acks ? nodeset_count(names) : acks;
    } else if (nodeset_count(names) < acks) { /* Who is drained has kept its place. */
        names |= rule_members(record_newest_rule(record)) & pool;
    }
    rule_compose(core, record->primary, record->committed_epoch, names, acks, ret_rule);
}

static nodeset broken_nodes(const struct core *core)
{
    nodeset broken = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        broken |= core->record.nodes[i].duty != DUTY_NONE ? NODE_BIT(i) : 0;
    }
    return broken;
}

/* It may well stream, but could neither be frozen nor be given a slot. */
static bool is_out_of_reach(const struct core *core, uint32_t node)
{
    return core->now_ms - core->reached_ms[node] >= GONE_GRACE_MS &&
           core->now_ms - core->awake_since_ms >= GONE_GRACE_MS;
}

/* Is one standby about to be stopped by its host, and all else as it should be? Waiting for it would only stall commits. If more
 * nodes stop, the primary may be next, and a rule that waits for nobody would bar its failover. */
static bool is_stop_planned(const struct core *core)
{
    const nodeset listed = rule_members(record_newest_rule(&core->record));
    return core->record.settings.on_shortage == ON_SHORTAGE_DEGRADE && nodeset_count(core->stopping) == 1 &&
           (listed & core->stopping) != 0 && (listed & ~core->stopping & ~core->streaming) == 0;
}

/* Takes as many stopping standbys out of @eligible as the streaming ones can stand in for, or as degrading can. */
static nodeset drop_stopping(const struct core *core, nodeset eligible)
{
    const struct record *record = &core->record;
    const struct rule *newest = record_newest_rule(record);
    if (is_stop_planned(core)) {
        return eligible & ~core->stopping;
    }
    if (record->settings.on_shortage == ON_SHORTAGE_DEGRADE && record_is_degraded(record, newest)) {
        eligible &= ~core->stopping | rule_members(newest);
    }
    for (nodeset left = eligible & core->stopping; left != 0; left &= left - 1) {
        nodeset rest = eligible & ~(left & -left);
        eligible = nodeset_count(rest & core->streaming) >= core->record.settings.acks ? rest : eligible;
    }
    return eligible;
}

/* Have commits lacked their standbys for @wait_ms, by an answer from after that time? That ends the grace of those
 * standbys and both clocks of the shortage, which start later. A leader that is about to hand on leaves it to the next one, which
 * would take an empty rule that is not installed for the mark of a drift. A failover by row 415 costs no protection, so it
 * goes first. */
static bool are_commits_overdue(const struct core *core, uint64_t wait_ms)
{
    const struct record *record = &core->record;
    if (core->outcome.stuck_since_ms == 0 || record->settings.on_shortage != ON_SHORTAGE_DEGRADE) {
        return false;
    }
    const uint64_t asked_ms = view_asked_ms(&core->seen[record->primary]);
    return asked_ms >= core->outcome.stuck_since_ms + wait_ms && asked_ms >= core->awake_since_ms + wait_ms &&
           asked_ms >= core->role_since_ms + NEW_LEADER_GRACE_MS &&
           view_better_placed(core, NODE_BIT(record->primary)) == 0 &&
           (!core->outcome.is_lonely || suspicion_keeps_primary(core));
}

/* A primary whose disk or network stalls loses its standbys too. A lesser rule would not help it, and bar its failover. */
static bool may_need_failover(const struct core *core, uint64_t since_ms)
{
    return outcome_blames_primary(core, since_ms) && !failover_is_barred(core, view_standbys(core), NULL);
}

/* Who of @pool should be waited for now. A standby has to stream to get into the list, and leaves it after a grace. So does one
 * that the controllers cannot reach, if commits can do without it: it would bar a failover. */
static nodeset eligible_standbys(const struct core *core, nodeset pool)
{
    nodeset here = 0, reached = 0, listed = rule_members(record_newest_rule(&core->record));
    const struct settings *settings = &core->record.settings;
    const uint64_t first_step_ms =
        settings->commit_site == COMMIT_SITE_OTHER ? wait_rearrange_ms(settings) : settings->degrade_after_ms;
    const uint64_t grace_ms = are_commits_overdue(core, first_step_ms) ? 0 : GONE_GRACE_MS;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        uint64_t gone_ms = core->gone_since_ms[i];
        if (gone_ms == 0 || ((listed & NODE_BIT(i)) != 0 && core->now_ms - gone_ms < grace_ms)) {
            here |= NODE_BIT(i);
            reached |= is_out_of_reach(core, i) ? 0 : NODE_BIT(i);
        }
    }
    nodeset able = able_standbys(core) & pool;
    /* Once commits have given up on such a standby, they would stall again each time that it got in. */
    if (settings->on_shortage == ON_SHORTAGE_DEGRADE && core->record.short_since_ms != 0) {
        able &= listed | ~outcome_unreliable(core);
    }
    bool is_reach_enough = nodeset_count(reached & able) >= core->record.settings.acks;
    return fitness_drop_impaired(core, drop_stopping(core, (is_reach_enough ? reached : here) & able));
}

/* Does the policy let standbys in the primary's site make up for what the @remote ones lack? */
static bool may_need_local(const struct core *core, nodeset remote)
{
    const struct settings *settings = &core->record.settings;
    return settings->commit_site == COMMIT_SITE_OTHER && nodeset_count(remote) < settings->acks &&
           (settings->on_shortage == ON_SHORTAGE_DEGRADE || MUTANT("r13-block-falls-back"));
}

/* @remote with the local standbys that would stand in. Beside a remote standby there are no more of them than `acks` takes,
 * so that each commit still waits for that one. */
static nodeset add_local_standbys(const struct core *core, nodeset remote)
{
    const struct record *record = &core->record;
    const nodeset listed = rule_members(record_newest_rule(record));
    nodeset names = remote, local = eligible_standbys(core, ~(nodeset)0) & ~find_pool(core);
    while (local != 0 && (remote == 0 || nodeset_count(names) < record->settings.acks)) {
        const nodeset next = NODE_BIT(find_first(record, (local & listed) != 0 ? local & listed : local));
        names |= next;
        local &= ~next;
    }
    return names;
}

bool synchronous_is_dropping(const struct core *core, uint32_t node)
{
    const struct record *record = &core->record;
    nodeset eligible = eligible_standbys(core, find_pool(core)), listed = record_listed(record);
    if (may_need_local(core, eligible) && record_is_fallback(record, record_newest_rule(record))) {
        eligible = add_local_standbys(core, eligible);
    }
    return (listed & ~eligible & NODE_BIT(node)) != 0 &&
           (nodeset_count(eligible) >= record_newest_rule(record)->acks || is_stop_planned(core));
}

/* A standby whose FOLLOW found that the primary has lost some of what it had sent (R4); NO_NODE: there is none. What
 * that primary acknowledged by itself would be built on the loss. */
uint32_t synchronous_find_ahead(const struct core *core)
{
    for (uint32_t i = 0; i < core->n_slots; i++) {
        if (core->tasks[COMMAND_FOLLOW][i].code == ERR_DAMAGED && core->record.nodes[i].duty == DUTY_NONE) {
            return i;
        }
    }
    return NO_NODE;
}

/* Has a failover left the new primary short of standbys in @pool that are known to be dead, or unable to follow it within
 * degrade_after, and of no others? Clients have had no writes since the failure, and the wait would not end the shortage.
 * In a planned move the old primary is about to return, unless its host stops it. So are the standbys that a restore has
 * stopped. */
static bool lacks_only_dead_standbys(const struct core *core, nodeset pool)
{
    const struct recovery *recovery = &core->record.recovery;
    if (recovery->step != STEP_PROMOTED ||
        (recovery_is_planned(core) && (pool & ~core->stopping & NODE_BIT(recovery->old_primary)) != 0)) {
        return false;
    }
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const struct node *node = &core->record.nodes[i];
        enum verdict verdict = view_verdict(core, i);
        const bool is_dead = recovery->restores ? core_host_is_silent(core, i)
                                                : verdict == VERDICT_DOWN || verdict == VERDICT_HUNG;
        bool may_join = view_exists(core, i) && i != recovery->candidate && node->spec.sync &&
                        !node->drained && !node->fenced && !is_dead &&
                        fitness_freeze_ms(core, i) <= core->record.settings.degrade_after_ms &&
                        record_find_hold(&core->record, i) == NULL;
        if (may_join && (pool & NODE_BIT(i)) != 0 &&
            !(view_is_streaming(core, i) && node->duty == DUTY_NONE)) {
            return false;
        }
    }
    return true;
}

/* Is it time for fewer acknowledgements? By an answer from after that time: the primary may have failed just before, and could
 * not be replaced any more. */
static bool shortage_has_lasted(struct core *core, const struct seen *primary)
{
    uint64_t asked_ms = view_asked_ms(primary);
    if (may_need_failover(core, core->shortage_since_ms)) {
        return false;
    }
    core->shortage_is_final |= asked_ms >= core->shortage_since_ms + DEAD_STANDBYS_GRACE_MS &&
                               (is_stop_planned(core) || lacks_only_dead_standbys(core, ~(nodeset)0));
    core->shortage_is_final |= are_commits_overdue(core, core->record.settings.degrade_after_ms);
    /* A failover that has not brought the standbys back does not begin the wait anew. */
    core->shortage_is_final |=
        core->outcome.inherited_ms != 0 && asked_ms >= core->step_since_ms + NEW_LEADER_GRACE_MS &&
        asked_ms >= core->outcome.inherited_ms + core->record.settings.degrade_after_ms;
    return core->shortage_is_final ||
           asked_ms >= core->shortage_since_ms + core->record.settings.degrade_after_ms;
}

/* Had the last primary, in the same site, fallen back already? A forced promotion rewrites its rules (R14). */
static bool inherits_fallback(const struct core *core)
{
    const struct record *record = &core->record;
    bool inherits = false;
    for (const struct rule *rule = record->rules; rule < record->rules + record->n_rules; rule++) {
        inherits |= (find_pool(core) & NODE_BIT(rule->primary)) == 0 && record_is_fallback(record, rule);
    }
    return inherits && record->recovery.step == STEP_PROMOTED && !record->recovery.accept_loss;
}

/* Is it time for local standbys? Likewise by a later answer, since they bar the failover that the loss of the site needs. */
static bool site_shortage_has_lasted(const struct core *core, const struct seen *primary)
{
    const struct record *record = &core->record;
    const struct rule *newest = record_newest_rule(record);
    const uint64_t asked_ms = view_asked_ms(primary), since_ms = core->site_shortage_since_ms;
    return record_is_fallback(record, newest) || asked_ms >= since_ms + record->settings.degrade_after_ms ||
           (are_commits_overdue(core, wait_rearrange_ms(&record->settings)) &&
            !may_need_failover(core, since_ms)) ||
           /* They are a gain then. But after an adoption, the remote standbys are only a moment behind them. */
           (newest->acks < record->settings.acks && asked_ms >= since_ms + GONE_GRACE_MS) ||
           (asked_ms >= since_ms + DEAD_STANDBYS_GRACE_MS &&
            (is_stop_planned(core) || inherits_fallback(core) ||
             lacks_only_dead_standbys(core, find_pool(core))));
}

static uint64_t note_since(const struct core *core, bool holds, uint64_t since_ms)
{
    return !holds ? 0 : since_ms != 0 ? since_ms : core->now_ms;
}

/* The standbys that the next rule may name. The two steps of degrading, to local standbys and to fewer, have a clock each. */
static nodeset note_shortages(struct core *core, const struct seen *primary)
{
    const nodeset wanted = eligible_standbys(core, find_pool(core));
    const bool needs_local = may_need_local(core, wanted);
    const nodeset all = needs_local ? add_local_standbys(core, wanted) : wanted;
    core->site_shortage_since_ms = note_since(core, needs_local, core->site_shortage_since_ms);
    core->shortage_is_final = core->shortage_is_final && core->shortage_since_ms != 0;
    core->shortage_since_ms =
        note_since(core, nodeset_count(all) < core->record.settings.acks, core->shortage_since_ms);
    const bool falls_back = needs_local && synchronous_find_ahead(core) == NO_NODE &&
                            (site_shortage_has_lasted(core, primary) ||
                             (core->shortage_since_ms != 0 && shortage_has_lasted(core, primary)));
    return falls_back ? all : wanted;
}

/* Only INSTALL stamps a primary. If the empty rule of the adoption is already the wanted one, it is recorded again for that (R15). */
static bool awaits_first_stamp(const struct core *core)
{
    const struct record *record = &core->record;
    const struct observation *seen = view_after(core, record->primary, core->rules_since_ms + TICK_MS);
    struct stamp stamp;
    return record->recovery.id == 0 && record->n_rules == 1 && record->rules[0].acks == 0 && seen != NULL &&
           stamp_parse(seen->stamp, &stamp) && stamp.epoch < record->epoch;
}

static bool change_rule(struct core *core, struct commands *out)
{
    const struct record *record = &core->record;
    const struct rule *newest = record_newest_rule(record);
    const struct seen *primary = view_latest(core, record_acting_primary(record));
    if (!view_is_up(core, record_acting_primary(record)) || primary == NULL ||
        primary->observation.in_recovery) {
        /* Nobody can tell who streams, and a rule that waits
         * for fewer would bar the way to the next primary. */
        core->shortage_since_ms = core->site_shortage_since_ms = 0;
        return false;
    }
    if (!view_is_heard(core, record_acting_primary(record))) {
        core->shortage_since_ms = core->site_shortage_since_ms = 0;
        const char *name = view_name(core, record_acting_primary(record));
        return wait_because(
            core, .code = "login_refused", .subject = name,
            .message = PHRASE("%s refuses the controllers' connections, so its standbys are unknown", name),
            .hint = PHRASE("Run \"pgregent check %s\".", core->cluster));
    }
    nodeset eligible = note_shortages(core, primary);
    uint32_t acks = record->settings.acks;
    if (nodeset_count(eligible) < acks) {
        uint32_t ahead = synchronous_find_ahead(core);
        bool degrade = record->settings.on_shortage == ON_SHORTAGE_DEGRADE && ahead == NO_NODE &&
                       core->shortage_since_ms != 0 && shortage_has_lasted(core, primary);
        /* A primary that waits for nobody, against the policy: as adopted, or after a change by hand. */
        bool restore = record->settings.on_shortage == ON_SHORTAGE_BLOCK && newest->acks == 0 &&
                       core->now_ms - core->shortage_since_ms >= GONE_GRACE_MS;
        /* Or one that still waits for somebody: the mark of a drift is not to be installed. */
        restore |= record->n_rules > 1 && newest->acks == 0 && primary->observation.sync_names[0] != '\0';
        /* Or for a local standby, since the specification has changed. */
        restore |= record->settings.on_shortage == ON_SHORTAGE_BLOCK && record_is_fallback(record, newest) &&
                   !MUTANT("r13-local-list-kept");
        degrade |= eligible == 0 && MUTANT("r13-list-cleared");
        nodeset listed = rule_members(newest), broken = listed & broken_nodes(core);
        if (degrade) {
            acks = nodeset_count(eligible);
        } else if (restore) {
            eligible =
                able_standbys(core) & (MUTANT("r13-restore-lists-local") ? ~(nodeset)0 : find_pool(core));
        } else if (broken != 0) { /* It can only be mended when no rule names it. */
            eligible |= listed & ~broken;
        } else if (ahead != NO_NODE) {
            return reason_wait_for(core, &core->tasks[COMMAND_FOLLOW][ahead],
                                   PROBLEM(.code = "primary_lost_wal", .subject = view_name(core, ahead),
                                           .message = view_name(core, ahead)));
        } else {
            return !is_stop_planned(core) && shortfall_explain_shortage(core, eligible);
        }
    }
    struct rule wanted;
    rule_compose(core, record_acting_primary(&core->record), newest->epoch, eligible, acks, &wanted);
    /* By an answer from after that time, too: the next rule may be one that degrades. */
    bool is_changing =
        record->n_rules > 1 && view_asked_ms(primary) < core->rules_since_ms + CHANGE_PATIENCE_MS;
    /* One with too few names cannot be proven, so a complete one need not wait. */
    is_changing &= newest->n_names >= newest->acks || wanted.n_names < record->settings.acks;
    /* A rule that waits for nobody and was not installed is the mark of a drift: replaced at once. */
    if ((rule_equals(&wanted, newest) && !awaits_first_stamp(core)) || (is_changing && newest->acks > 0)) {
        return false;
    }
    struct command *command;
    if (MUTANT("r1-list-first") &&
        task_run(core, out, COMMAND_INSTALL, wanted.primary, wanted.number, &command)->state ==
            TASK_RUNNING &&
        command != NULL) {
        command->rule = wanted;
    }
    struct entry *entry;
    (void)task_propose(core, out, ENTRY_RULE, &entry);
    entry->rule = wanted;
    return true;
}

void rule_tell(const struct record *record, struct command *command)
{
    command->rule = *record_newest_rule(record);
    for (unsigned i = 0; command->rule.acks > 0 && i < record->n_rules; i++) {
        const struct rule *rule = &record->rules[i];
        command->was_empty |= rule->primary == command->rule.primary && rule->acks == 0;
    }
}

/* R2, steps 2 to 4. In a recovery the same proof settles the new primary (R7). */
static bool prove_rule(struct core *core, struct commands *out)
{
    const struct record *record = &core->record;
    const struct rule *rule = record_newest_rule(record);
    if (record->n_rules == 1 && record->recovery.step != STEP_PROMOTED) {
        return false;
    }
    /* It may be the mark of a drift, as long as row 520 cannot tell whether standbys are short. */
    if (rule->acks == 0 && record->settings.acks > 0 && core->shortage_since_ms == 0) {
        return false;
    }
    uint32_t primary = record_acting_primary(&core->record);
    struct command *command;
    const struct task *install = task_run(core, out, COMMAND_INSTALL, primary, rule->number, &command);
    if (command != NULL) {
        rule_tell(record, command);
    }
    if (install->state != TASK_DONE && !MUTANT("r2-not-installed")) {
        return reason_wait_for(
            core, install,
            PROBLEM(.code = "synchronous_set_changing", .subject = view_name(core, primary),
                    .message = PHRASE("changing synchronous_standby_names on %s", view_name(core, primary))));
    }
    const struct task *prove = task_run(core, out, COMMAND_PROVE, primary, rule->number, &command);
    if (command != NULL) {
        command->rule = *rule;
    }
    if (prove->state != TASK_DONE && !MUTANT("r7-no-marker")) {
        const char *name = view_name(core, primary);
        const char *message = rule->acks == 0 ? PHRASE("checking that %s commits without a standby", name)
                                              : PHRASE("waiting for %u standby%s to confirm the WAL of %s",
                                                       rule->acks, rule->acks == 1 ? "" : "s", name);
        return reason_wait_for(
            core, prove, PROBLEM(.code = "synchronous_set_changing", .subject = name, .message = message));
    }
    struct entry *entry;
    (void)task_propose(core, out, ENTRY_PROVEN, &entry);
    entry->rule.number = rule->number;
    entry->n_frozen = core->n_proven;
    (void)memcpy(entry->frozen, core->proven, sizeof entry->frozen);
    return true;
}

const struct row synchronous_rows[] = {
    {510, WHEN_SERVING | WHEN_PROMOTED, notice_drift,
     "notice a manual change of synchronous_standby_names (R2)"},
    {520, WHEN_SERVING | WHEN_PROMOTED, change_rule,
     "adapt the synchronous set to the standbys that stream (R2, R13)"},
    {530, WHEN_SERVING | WHEN_PROMOTED, prove_rule, "install and prove the newest synchronous set (R2, R7)"},
    {0, 0, NULL, NULL},
};
