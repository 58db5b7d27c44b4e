#include <stdio.h>
#include <string.h>

#include "controller/core/internal.h"
#include "controller/core/status.h"

/* What the controllers see, put together: verdicts by majority, facts by the newest answer of any of them. */

const char *view_name(const struct core *core, uint32_t node)
{
    return node < NODES_MAX ? core->record.nodes[node].spec.name : "nobody";
}

char *view_names(const struct core *core, nodeset set, char *ret_text, size_t size)
{
    size_t used = 0;
    (void)snprintf(ret_text, size, "none");
    for (uint32_t i = 0; i < core->n_slots; i++) {
        if ((set & NODE_BIT(i)) != 0 && used < size) {
            int n = snprintf(ret_text + used, size - used, "%s%s", used > 0 ? ", " : "", view_name(core, i));
            used += n > 0 ? (size_t)n : 0;
        }
    }
    return ret_text;
}

const struct observation *view_after(const struct core *core, uint32_t node, uint64_t since_ms)
{
    const struct seen *latest = view_latest(core, node);
    return latest != NULL && view_asked_ms(latest) > since_ms ? &latest->observation : NULL;
}

uint64_t view_step_ms(const struct core *core, uint32_t node)
{
    uint64_t repaired_ms = core->tasks[COMMAND_REJOIN][node].ended_ms;
    return (repaired_ms > core->step_since_ms ? repaired_ms : core->step_since_ms) + TICK_MS;
}

const struct observation *view_since_step(const struct core *core, uint32_t node)
{
    return view_after(core, node, view_step_ms(core, node));
}

uint64_t view_stale_after_ms(const struct core *core)
{
    return 2 * core->record.settings.probe_interval_ms + core->record.settings.probe_timeout_ms;
}

const struct opinion *view_opinion(const struct core *core, unsigned controller, uint32_t node)
{
    const struct opinion *opinion = &core->opinions[controller][node];
    return opinion->at_ms != 0 && core->now_ms - opinion->at_ms <= view_stale_after_ms(core) ? opinion : NULL;
}

enum verdict view_verdict(const struct core *core, uint32_t node)
{
    unsigned votes[VERDICT_NR] = {0};
    for (unsigned c = 0; c < core->n_controllers; c++) {
        const struct opinion *opinion = view_opinion(core, c, node);
        if (opinion != NULL) {
            votes[opinion->verdict]++;
        }
    }
    unsigned majority = MUTANT("r12-one-says-so") ? 1 : core->n_controllers / 2 + 1;
    if (votes[VERDICT_HUNG] >= majority) {
        return VERDICT_HUNG;
    }
    if (votes[VERDICT_DOWN] + votes[VERDICT_HUNG] >= majority) {
        return VERDICT_DOWN;
    }
    /* One controller that gets answers is enough to call a node up: the others may be cut off from it. */
    return votes[VERDICT_UP] > 0        ? VERDICT_UP
           : votes[VERDICT_SUSPECT] > 0 ? VERDICT_SUSPECT
                                        : VERDICT_UNKNOWN;
}

bool view_is_heard(const struct core *core, uint32_t node)
{
    const struct seen *seen = view_latest(core, node);
    return seen != NULL && core->now_ms - view_answered_ms(seen) <= view_stale_after_ms(core);
}

bool view_is_up(const struct core *core, uint32_t node)
{
    return view_exists(core, node) && view_verdict(core, node) == VERDICT_UP;
}

/* The nodes to which that controller can log in, or with @is_missed those to which it cannot. */
static nodeset judged(const struct core *core, unsigned controller, bool is_missed)
{
    nodeset nodes = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const struct opinion *opinion = view_opinion(core, controller, i);
        if (opinion != NULL) {
            const bool misses = opinion->verdict == VERDICT_DOWN || opinion->obstacle == OBSTACLE_NETWORK ||
                                opinion->obstacle == OBSTACLE_ERRORS;
            nodes |= (is_missed ? misses : !misses && opinion->verdict == VERDICT_UP) ? NODE_BIT(i) : 0;
        }
    }
    return nodes;
}

uint32_t view_better_placed(const struct core *core, nodeset needed)
{
    unsigned self = 0;
    while (self < core->n_controllers && core->controllers[self] != core->self) {
        self++;
    }
    if (self == core->n_controllers) {
        return 0;
    }
    const nodeset missed = judged(core, self, true) & needed, own = judged(core, self, false);
    /* A controller that alone reaches a node is behind the same fault, whatever its small probes show. */
    const nodeset beside = own & core->outcome.obstructed & ~needed;
    for (unsigned c = 0; (missed | beside) != 0 && c < core->n_controllers; c++) {
        const nodeset reached = judged(core, c, false);
        if (((reached & missed) != 0 || (judged(core, c, true) & beside) != 0) &&
            (own & ~beside & ~reached) == 0) {
            return core->controllers[c];
        }
    }
    return 0;
}

/* Is it under its name of an earlier epoch, or for cascading? Then it streams from the primary of before, or from a standby. So may one
 * without a name that is to be repaired, fenced or delayed: nobody has pointed it at the primary. */
static bool follows_another(const struct core *core, uint32_t node, const char *name)
{
    const struct rule *rule = record_newest_rule(&core->record);
    const struct node *it = &core->record.nodes[node];
    size_t length = strlen(it->spec.name);
    bool has_name = strncmp(name, it->spec.name, length) == 0 && strncmp(name + length, "_e", 2) == 0;
    return rule != NULL &&
           (has_name || it->duty != DUTY_NONE || it->fenced || core_keeps_delay(core, node)) &&
           !standby_name_matches(&core->record, node, rule->epoch, name);
}

/* A standby that had a message from upstream within down_after is proof that the primary lives (R12). An idle one has a
 * message every second, for it asks for that at half its wal_receiver_timeout, and may have had another since it answered. */
static bool hears_upstream(const struct core *core, uint32_t node)
{
    enum { PING_MS = 1000 };
    const struct settings *settings = &core->record.settings;
    const struct seen *seen = view_latest(core, node);
    if (seen == NULL || !seen->observation.in_recovery || !seen->observation.receiver_streaming ||
        follows_another(core, node, seen->observation.receiver_name)) {
        return false;
    }
    uint64_t silent_ms = seen->observation.receiver_silent_ms + core->now_ms - view_answered_ms(seen);
    return silent_ms < settings->down_after_ms || silent_ms < PING_MS + settings->probe_interval_ms;
}

bool view_is_dead(const struct core *core, uint32_t node)
{
    enum verdict verdict = view_verdict(core, node);
    if (verdict != VERDICT_DOWN) {
        return verdict == VERDICT_HUNG;
    }
    for (uint32_t i = 0; i < core->n_slots; i++) {
        if (i != node && hears_upstream(core, i) && !MUTANT("r12-standbys-unheard")) {
            return false;
        }
    }
    return true;
}

/* If no controller has seen the primary since it started, the standbys show how the cluster is set up. */
static enum doubt find_doubt(const struct core *core)
{
    const struct seen *primary = view_latest(core, core->record.primary);
    if (primary != NULL && !primary->observation.holds_slots && suspicion_better_standby(core) != NO_NODE) {
        return DOUBT_RESTORED;
    }
    for (uint32_t i = 0; primary == NULL && i < core->n_slots; i++) {
        primary = view_exists(core, i) ? view_latest(core, i) : NULL;
    }
    return primary != NULL && primary->observation.ignores_cancels ? DOUBT_NONE : DOUBT_CANCELS;
}

void view_testify(const struct core *core, struct recovery *ret_recovery)
{
    enum { DOWN_MS_FORMAT = 4, DOUBT_FORMAT = 5 };
    if (core->format >= DOUBT_FORMAT && ret_recovery->kind == RECOVERY_FAILOVER) {
        ret_recovery->doubt = find_doubt(core);
    }
    if (core->format >= DOWN_MS_FORMAT && ret_recovery->kind == RECOVERY_FAILOVER &&
        core->outcome.served_ms != 0) {
        ret_recovery->down_ms = core->now_ms - core->outcome.served_ms + 1;
    }
    ret_recovery->n_witnesses = 0;
    for (unsigned c = 0; c < core->n_controllers; c++) {
        const struct opinion *opinion = view_opinion(core, c, core->record.primary);
        /* The controller on a primary's lost host has last seen it up. */
        if (opinion != NULL &&
            !(opinion->verdict == VERDICT_UP && view_verdict(core, core->record.primary) == VERDICT_DOWN &&
              core->now_ms - opinion->at_ms > core->record.settings.probe_timeout_ms)) {
            struct witness *witness = &ret_recovery->witnesses[ret_recovery->n_witnesses++];
            witness->controller = core->controllers[c];
            witness->verdict = opinion->verdict;
            (void)snprintf(witness->message, sizeof witness->message, "%.90s", opinion->message);
        }
    }
}

bool core_keeps_delay(const struct core *core, uint32_t node)
{
    if (!record_is_bystander(&core->record, node)) {
        return false;
    }
    /* One report is enough: a controller of format 1 does not ask for the setting. */
    const struct seen *seen = view_latest(core, node);
    bool is_delayed = seen != NULL && seen->observation.apply_delay_ms != 0;
    for (unsigned c = 0; c < core->n_controllers; c++) {
        const struct opinion *opinion = view_opinion(core, c, node);
        is_delayed |= opinion != NULL && opinion->is_delayed;
    }
    return is_delayed;
}

nodeset view_delayed(const struct core *core)
{
    nodeset set = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        set |= core_keeps_delay(core, i) ? NODE_BIT(i) : 0;
    }
    return set;
}

/* A delayed standby takes a new name only when its WAL receiver restarts, up to one delay later. No rule counts on either name. */
static bool is_delayed_under(const struct core *core, uint32_t node, const char *name)
{
    const struct seen *seen = view_latest(core, node);
    return core_keeps_delay(core, node) && core->record.nodes[node].duty == DUTY_NONE && seen != NULL &&
           seen->observation.receiver_streaming &&
           (strcmp(seen->observation.receiver_name, name) == 0 || strcmp(view_name(core, node), name) == 0);
}

nodeset view_streaming(const struct core *core)
{
    uint32_t primary = record_acting_primary(&core->record);
    const struct seen *seen = primary < NODES_MAX ? view_latest(core, primary) : NULL;
    bool is_stale = seen == NULL || core->now_ms - view_answered_ms(seen) > view_stale_after_ms(core);
    return is_stale ? 0 : core->attached;
}

nodeset view_acknowledging(const struct core *core)
{
    nodeset set = core->streaming & core->keeping_up;
    for (nodeset left = core->streaming & ~set; left != 0; left &= left - 1) {
        const uint32_t i = (uint32_t)__builtin_ctz(left);
        set |= (core->unheard & NODE_BIT(i)) == 0 && hears_upstream(core, i) ? NODE_BIT(i) : 0;
    }
    return set;
}

static void note_flush(struct core *core, uint32_t node, uint64_t flush_lsn, uint64_t insert_lsn)
{
    enum { PAGE_HEADER_BYTES = 40 }; /* On an empty page, the insert position is beyond the end of the WAL. */
    if (flush_lsn != core->flushed_lsn[node] || flush_lsn + PAGE_HEADER_BYTES >= insert_lsn) {
        core->keeping_up |= NODE_BIT(node);
    }
    core->flushed_lsn[node] = flush_lsn;
}

/* A walsender outlives a lost standby by wal_sender_timeout, which is long for the sake of standbys with a backlog. One that
 * hangs never ends. But a standby replies every second, unless it is delayed or has a backlog and nothing to flush. */
static void drop_silent(struct core *core, const struct seen *primary, const uint64_t *replies, nodeset resting)
{
    const struct settings *settings = &core->record.settings;
    core->unheard = 0;
    for (nodeset left = core->attached; left != 0; left &= left - 1) {
        const uint32_t i = (uint32_t)__builtin_ctz(left);
        if (replies[i] == 0) {
            continue;
        }
        if (replies[i] != core->replies[i] || (resting & NODE_BIT(i)) != 0) {
            core->replies[i] = replies[i];
            core->replied_ms[i] = view_answered_ms(primary);
        }
        core->unheard |= view_asked_ms(primary) >= core->replied_ms[i] + wait_silence_ms(settings) ? NODE_BIT(i) : 0;
        core->attached &= view_asked_ms(primary) >= core->replied_ms[i] + wait_network_ms(settings) ? ~NODE_BIT(i) : ~0U;
    }
}

void view_note_senders(struct core *core)
{
    uint32_t primary = record_acting_primary(&core->record);
    const struct rule *rule = record_newest_rule(&core->record);
    const struct seen *seen = primary < NODES_MAX && rule != NULL ? view_latest(core, primary) : NULL;
    uint64_t replies[NODES_MAX] = {0};
    nodeset lagging = 0;
    core->attached = core->cascaded = core->keeping_up = 0;
    for (unsigned s = 0; seen != NULL && s < seen->observation.n_senders; s++) {
        const struct sender *sender = &seen->observation.senders[s];
        for (uint32_t i = 0; sender->streaming && i < core->n_slots; i++) {
            if (i != primary && view_exists(core, i) &&
                (standby_name_matches(&core->record, i, rule->epoch, sender->name) ||
                 is_delayed_under(core, i, sender->name))) {
                core->attached |= NODE_BIT(i);
                note_flush(core, i, sender->flush_lsn, seen->observation.position.lsn);
                readable_note_replay(core, i, sender->replay_lsn);
                replies[i] += sender->replied_ms;
                lagging |= sender->replay_lsn < sender->flush_lsn || core_keeps_delay(core, i) ? NODE_BIT(i) : 0;
            }
        }
    }
    drop_silent(core, seen, replies, lagging & core->keeping_up);
    cascade_note_senders(core);
}

const struct sender *core_silent_sender(const struct core *core, uint32_t node)
{
    const struct record *record = &core->record;
    const bool is_silent = (core->unheard & ~core->attached & NODE_BIT(node)) != 0;
    const struct seen *primary = is_silent ? view_latest(core, record_acting_primary(record)) : NULL;
    for (unsigned s = 0; primary != NULL && s < primary->observation.n_senders; s++) {
        const struct sender *sender = &primary->observation.senders[s];
        if (standby_name_matches(record, node, record_newest_rule(record)->epoch, sender->name)) {
            return sender;
        }
    }
    return NULL;
}

bool view_is_streaming(const struct core *core, uint32_t node)
{
    return node < NODES_MAX && (view_streaming(core) & NODE_BIT(node)) != 0;
}

bool view_is_standby(const struct core *core, uint32_t node)
{
    const struct seen *seen = view_latest(core, node);
    return seen != NULL && seen->observation.in_recovery && view_is_up(core, node);
}

nodeset view_standbys(const struct core *core)
{
    nodeset set = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        set |= view_is_standby(core, i) ? NODE_BIT(i) : 0;
    }
    return set;
}

bool view_is_on_our_timeline(const struct core *core, uint32_t node, uint32_t timeline)
{
    struct stamp stamp;
    (void)stamp_parse(core->seen[node].observation.stamp, &stamp);
    return record_trusts_stamp(&core->record, stamp.rule_number, timeline);
}

/* Does @node take writes by a decision that this record lacks? As after `--recover` on a controller that had lagged. Or has
 * somebody promoted it by hand while no controller was there, for the primary was lost, and is at most a standby now? */
static bool has_taken_over(const struct core *core, uint32_t node)
{
    const struct record *record = &core->record;
    const struct seen *seen = view_latest(core, node);
    struct stamp stamp;
    if (node == record->primary || seen == NULL || seen->observation.in_recovery ||
        view_is_dead(core, node) || seen->observation.system_identifier != record->system_identifier) {
        return false;
    }
    const struct seen *primary = view_latest(core, record->primary);
    bool is_lost = primary == NULL || primary->observation.in_recovery;
    bool was_repaired_since = view_asked_ms(seen) < core->tasks[COMMAND_REJOIN][node].ended_ms;
    return (is_lost && record->nodes[node].duty == DUTY_NONE && !was_repaired_since) ||
           (stamp_parse(seen->observation.stamp, &stamp) && strcmp(stamp.cluster, core->cluster) == 0 &&
            (stamp.epoch > record->epoch || stamp.rule_number > record->rule_number));
}

uint32_t view_usurper(const struct core *core)
{
    const struct record *record = &core->record;
    for (uint32_t i = 0; record->adopted && !record_is_unsettled(record) && i < core->n_slots; i++) {
        if (has_taken_over(core, i)) {
            return i;
        }
    }
    return NO_NODE;
}

bool view_may_acknowledge(const struct core *core, uint32_t node)
{
    const struct node *it = &core->record.nodes[node];
    return view_exists(core, node) && it->spec.sync && !it->drained && !it->fenced && it->duty == DUTY_NONE &&
           node != record_restarting(&core->record);
}

bool view_has_enough(const struct core *core, uint32_t primary, nodeset standbys)
{
    unsigned count = 0;
    for (nodeset left = standbys & record_sync_pool(&core->record, primary); left != 0; left &= left - 1) {
        count += view_may_acknowledge(core, (uint32_t)__builtin_ctz(left));
    }
    return count >= core->record.settings.acks;
}

bool view_may_lead(const struct core *core, uint32_t node)
{
    const struct node *it = &core->record.nodes[node];
    return view_exists(core, node) && it->spec.promote != PROMOTE_NEVER && !it->drained && !it->fenced &&
           it->duty != DUTY_RECLONE && !core_lacks_data(core, node);
}
