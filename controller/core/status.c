#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "controller/core/internal.h"
#include "controller/core/status.h"

/* What is shown to people: how a node does, whether a failover would succeed, and what one would cost. */

void core_node_status(const struct core *core, uint32_t node, struct node_status *ret_status)
{
    const struct rule *rule = record_newest_rule(&core->record);
    ret_status->verdict = view_verdict(core, node);
    ret_status->latest = view_latest(core, node);
    ret_status->streaming = view_is_streaming(core, node);
    ret_status->upstream = !ret_status->streaming                   ? NO_NODE
                           : (core->cascaded & NODE_BIT(node)) != 0 ? cascade_upstream(core, node)
                                                                    : record_acting_primary(&core->record);
    ret_status->late = ((view_streaming(core) | core->serving) & NODE_BIT(node)) != 0 &&
                       (core->byte_lags[node].is_late || core->time_lags[node].is_late);
    ret_status->readable = (readable_standbys(core) & NODE_BIT(node)) != 0;
    ret_status->synchronous = rule != NULL && (rule_members(rule) & NODE_BIT(node)) != 0;
}

/* The smallest sets of @standbys whose loss, together with the primary's, would leave no way without loss:
 * "pg2 or pg3", "pg2+pg3 or pg2+pg4". There is one: all of them. */
static void append_vital(const struct core *core, nodeset standbys, char *text, size_t size)
{
    bool found = false;
    for (unsigned count = 1; !found && count <= NODES_MAX; count++) {
        /* All subsets of that size, in the order of their numbers. */
        for (nodeset lost = standbys & -standbys; lost != 0; lost = (lost - standbys) & standbys) {
            if (nodeset_count(lost) != count || !failover_is_barred(core, standbys & ~lost, NULL)) {
                continue;
            }
            size_t used = strlen(text);
            (void)snprintf(text + used, size - used, "%s", found ? " or " : "");
            found = true;
            for (uint32_t i = 0; i < NODES_MAX; i++) {
                bool is_lost = (lost & NODE_BIT(i)) != 0, is_first = (lost & (NODE_BIT(i) - 1)) == 0;
                used = strlen(text);
                (void)snprintf(text + used, size - used, "%s%s", is_lost && !is_first ? "+" : "",
                               is_lost ? view_name(core, i) : "");
            }
        }
    }
}

/* Would its freeze be refused, or not count (R4, R10)? Who streams was verified, and gets what it lacks. */
static bool is_put_back(const struct core *core, uint32_t node)
{
    const struct observation *seen = &view_latest(core, node)->observation;
    struct position held = seen->position;
    held.lsn = seen->receive_lsn > held.lsn ? seen->receive_lsn : held.lsn;
    return !view_is_streaming(core, node) && (record_was_restored(&core->record, node, held) ||
                                              !view_is_on_our_timeline(core, node, held.timeline));
}

nodeset core_candidates(const struct core *core)
{
    nodeset candidates = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        bool is_candidate = i != core->record.primary && view_may_lead(core, i) && view_is_standby(core, i);
        candidates |= is_candidate ? NODE_BIT(i) : 0;
    }
    return candidates;
}

bool core_host_is_silent(const struct core *core, uint32_t node)
{
    unsigned count = 0;
    for (unsigned c = 0; c < core->n_controllers; c++) {
        const struct opinion *opinion = view_opinion(core, c, node);
        count += opinion != NULL && strcmp(opinion->reason_code, REASON_NO_ANSWER) == 0;
    }
    return count > core->n_controllers / 2;
}

bool core_is_left_to_operator(const struct core *core)
{
    return core->record.paused || view_usurper(core) != NO_NODE;
}

bool core_has_left(const struct core *core, uint32_t node)
{
    const struct record *record = &core->record;
    if ((core->stopping & NODE_BIT(node)) == 0 || node == record_acting_primary(record)) {
        return false;
    }
    if (!core_is_acting(core)) {
        return true;
    }
    if (record_is_unsettled(record)) {
        return false;
    }
    /* Neither changes while the primary does not answer. */
    return !view_is_heard(core, record->primary) ||
           (!synchronous_is_dropping(core, node) && followers_have_announced_without(core, node));
}

bool core_failover_ready(const struct core *core, char *ret_why, size_t size)
{
    struct kept_problem why;
    const bool is_ready = core_failover_readiness(core, 0, &why);
    (void)problem_join(problem_borrow(&why), ret_why, size);
    return is_ready;
}

/* Is there one primary, and does the record name it? */
static bool is_settled(const struct core *core, struct kept_problem *ret_why)
{
    const struct problem reason = core_reason(core);
    if (!core->record.adopted) {
        return !reason_keep(
            ret_why, PROBLEM(.code = "not_adopted",
                             .message = PHRASE("the cluster is not adopted yet: %.200s", reason.message),
                             .detail = reason.detail, .hint = reason.hint));
    }
    if (record_is_unsettled(&core->record)) {
        return !reason_keep(ret_why,
                            PROBLEM(.code = "recovery_running",
                                    .message = PHRASE("a %s is under way: %.200s",
                                                      core->record.recovery.restarts
                                                          ? "restart"
                                                          : recovery_kind_names[core->record.recovery.kind],
                                                      reason.message),
                                    .detail = reason.detail, .hint = reason.hint));
    }
    if (view_usurper(core) != NO_NODE) {
        const char *name = view_name(core, view_usurper(core));
        return !reason_keep(ret_why,
                            PROBLEM(.code = "promoted_outside", .subject = name,
                                    .message = PHRASE("%s was made the primary outside pgregent", name),
                                    .hint = PHRASE("Run \"pgregent explain %s\".", core->cluster)));
    }
    return true;
}

/* Would a failover without @unusable succeed? If so, @ret_standbys are those that it could rely on. */
static bool would_fail_over(const struct core *core, nodeset unusable, nodeset *ret_standbys,
                            struct kept_problem *ret_why)
{
    nodeset standbys = view_standbys(core) & ~NODE_BIT(core->record.primary) & ~unusable;
    nodeset unheard = 0, damaged = 0, put_back = 0, stale = 0, quarantined = 0;
    if (failover_is_barred(core, standbys, ret_why)) {
        return false;
    }
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if ((standbys & NODE_BIT(i)) != 0) {
            struct stamp stamp;
            unheard |= view_is_heard(core, i) ? 0 : NODE_BIT(i);
            damaged |= view_latest(core, i)->observation.settings_damaged ? NODE_BIT(i) : 0;
            put_back |= is_put_back(core, i) ? NODE_BIT(i) : 0;
            stale |= follower_has_stale_stamp(core, i, &stamp) ? NODE_BIT(i) : 0;
            quarantined |= core->record.nodes[i].duty == DUTY_RECLONE ? NODE_BIT(i) : 0;
        }
    }
    const struct {
        nodeset nodes;
        const char *code, *before, *after,
            *hint; /* The message has their names between @before and @after. */
    } useless[] = {
        {unheard, .code = "login_refused", "", " cannot be asked: queries time out or are refused",
         "Run \"pgregent explain\"."},
        {damaged, .code = "settings_damaged", "the configuration files of ",
         " have an error, so a failover could not change settings", "See pg_file_settings there."},
        {put_back, .code = "node_restored", "",
         " may lack commits that it has acknowledged, as after a restore from a backup",
         "Let it catch up, or run \"pgregent node reclone NODE\"."},
        {stale, .code = "stamp_stale", "pgregent.stamp on ",
         " is older than the timeline, so a failover would distrust the WAL there",
         "If pgregent does not renew it within a minute, run \"pgregent node reclone NODE\"."},
        {quarantined, .code = "repair_needed", "",
         " has to be cloned, and may be the only standby with some acknowledged commits",
         "Wait for the clone, or run \"pgregent explain\"."},
    };
    for (size_t i = 0; i < sizeof useless / sizeof useless[0]; i++) {
        char names[TEXT_SIZE / 2];
        standbys &= ~useless[i].nodes;
        if (failover_is_barred(core, standbys, NULL)) {
            return !reason_keep(
                ret_why, PROBLEM(.code = useless[i].code, .subject = reason_subject(core, useless[i].nodes),
                                 .message = PHRASE("%s%s%s", useless[i].before,
                                                   view_names(core, useless[i].nodes, names, sizeof names),
                                                   useless[i].after),
                                 .hint = useless[i].hint));
        }
    }
    *ret_standbys = standbys;
    return true;
}

bool core_failover_readiness(const struct core *core, nodeset unusable, struct kept_problem *ret_why)
{
    nodeset standbys;
    if (!is_settled(core, ret_why) || !would_fail_over(core, unusable, &standbys, ret_why)) {
        return false;
    }
    (void)reason_keep(ret_why, PROBLEM(.message = "yes, unless the primary fails together with "));
    append_vital(core, standbys, ret_why->message, sizeof ret_why->message);
    return true;
}

/* How @primary would commit with no other standbys than @standbys. */
static enum commits_after foresee_commits(const struct core *core, uint32_t primary, nodeset standbys,
                                          struct kept_problem *ret_why)
{
    const struct settings *settings = &core->record.settings;
    if (view_has_enough(core, primary, standbys)) {
        (void)reason_keep(ret_why, PROBLEM(.message = ""));
        return COMMITS_AS_SPECIFIED;
    }
    const char *name = view_name(core, primary);
    const char *where = settings_elsewhere(settings);
    if (settings->on_shortage == ON_SHORTAGE_BLOCK) {
        (void)reason_keep(ret_why,
                          PROBLEM(.code = "commits_waiting", .subject = name,
                                  .message = PHRASE("commits on %s would wait for a standby%s", name, where),
                                  .hint = "Add a standby, or set durability.on_shortage to degrade."));
        return COMMITS_STOP;
    }
    (void)reason_keep(ret_why, PROBLEM(.code = REASON_REPLICATION_DEGRADED, .subject = name,
                                       .message = PHRASE("commits on %s would go on with too few standbys%s",
                                                         name, where)));
    return COMMITS_DEGRADED;
}

void core_foresee_loss(const struct core *core, nodeset lost, struct loss_outlook *ret_outlook)
{
    const uint32_t primary = core->record.primary;
    ret_outlook->primary = NO_NODE;
    ret_outlook->commits = COMMITS_STOP;
    if (!is_settled(core, &ret_outlook->why)) {
        return;
    }
    nodeset standbys = view_standbys(core) & ~lost;
    if ((lost & NODE_BIT(primary)) == 0) {
        ret_outlook->primary = primary;
    } else if (would_fail_over(core, lost, &standbys, &ret_outlook->why)) {
        ret_outlook->primary = choice_find_successor(core, ~standbys, standbys);
    } else {
        return;
    }
    /* A pause keeps the synchronous set as it is. */
    const struct rule *rule = record_newest_rule(&core->record);
    if (core->record.paused && rule_is_blocked(rule, ~standbys)) {
        (void)pause_describe(core, &ret_outlook->why);
        return;
    }
    ret_outlook->commits = foresee_commits(core, ret_outlook->primary, standbys, &ret_outlook->why);
}

/* How far @node is known to hold the settled primary's log; 0: what it shows compares with nothing (R10). */
static uint64_t find_held(const struct core *core, uint32_t node)
{
    const struct seen *seen = view_latest(core, node);
    bool compares = seen != NULL && core->record.nodes[node].duty != DUTY_RECLONE &&
                    (seen->observation.in_recovery ||
                     record_is_its_own(&core->record, node, seen->observation.position.timeline)) &&
                    view_is_on_our_timeline(core, node, seen->observation.position.timeline);
    return compares ? record_shared_lsn(&core->record, seen->observation.position) : 0;
}

/* Whose log would go on? A standby that may lead fetches the rest from the best one (R5); any other server is taken as it is.
 * Nothing is fetched from one that cannot be frozen. */
static nodeset find_heirs(const struct core *core, uint32_t wanted)
{
    bool fetches =
        wanted == NO_NODE || (view_is_standby(core, wanted) && view_may_lead(core, wanted) &&
                              find_held(core, wanted) == view_latest(core, wanted)->observation.position.lsn);
    nodeset heirs = fetches ? view_standbys(core) & ~view_delayed(core) : 0;
    for (uint32_t i = 0; record_is_unsettled(&core->record) && i < NODES_MAX; i++) {
        heirs &= core->tasks[COMMAND_FREEZE][i].failures > 0 ? ~NODE_BIT(i) : heirs;
    }
    return wanted == NO_NODE ? heirs : heirs | NODE_BIT(wanted);
}

uint64_t core_loss_bound(const struct core *core, uint32_t wanted, char *ret_text, size_t size)
{
    const struct record *record = &core->record;
    const struct seen *primary = record->primary < NODES_MAX ? view_latest(core, record->primary) : NULL;
    nodeset heirs = find_heirs(core, wanted), missing = 0, promoted = 0;
    uint64_t kept = 0, last = primary == NULL ? 0 : primary->observation.position.lsn;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        uint64_t held = view_exists(core, i) ? find_held(core, i) : 0;
        bool is_heir = (heirs & NODE_BIT(i)) != 0;
        kept = is_heir && held > kept ? held : kept;
        last = held > last ? held : last;
        missing |= view_exists(core, i) && i != record->primary && i != wanted && !view_is_standby(core, i)
                       ? NODE_BIT(i)
                       : 0;
        promoted |=
            record->nodes[i].promoted_epoch > record->committed_epoch && i != wanted && i != record->primary
                ? NODE_BIT(i)
                : 0;
    }
    char from[LSN_TEXT_SIZE], to[LSN_TEXT_SIZE], names[TEXT_SIZE / 2], candidates[TEXT_SIZE / 4];
    if (heirs == 0) {
        (void)snprintf(ret_text, size, "everything: no standby is up that could be promoted");
        return primary == NULL ? 0 : kept;
    }
    if (primary == NULL) {
        (void)snprintf(ret_text, size,
                       "an unknown amount: the primary has not answered since this controller started");
    } else if (kept == 0) {
        (void)snprintf(ret_text, size,
                       "an unknown amount: the WAL on %s cannot be compared with the primary's",
                       view_names(core, heirs, candidates, sizeof candidates));
    } else {
        /* The primary may have written more since it last answered, so the known part is only a lower bound. */
        uint64_t silent_ms = core->now_ms - primary->at_ms + primary->observation.answer_age_ms;
        if (last > kept) {
            (void)snprintf(ret_text, size, "at least %" PRIu64 " bytes of WAL (%s to %s), plus", last - kept,
                           lsn_format(kept, from, sizeof from), lsn_format(last, to, sizeof to));
        } else {
            (void)snprintf(ret_text, size, "an unknown amount:");
        }
        size_t used = strlen(ret_text);
        (void)snprintf(
            ret_text + used, size - used,
            " anything %s wrote after %s in the %" PRIu64 ".%" PRIu64 " s since it last answered%s%s",
            view_name(core, record->primary), last > kept ? "that" : lsn_format(kept, from, sizeof from),
            silent_ms / 1000, silent_ms % 1000 / 100,
            promoted == 0 ? "" : ", and anything written after the promotion of ",
            promoted == 0 ? "" : view_names(core, promoted, candidates, sizeof candidates));
    }
    if (missing != 0) {
        size_t used = strlen(ret_text);
        (void)snprintf(ret_text + used, size - used, "; unavailable standbys: %s",
                       view_names(core, missing, names, sizeof names));
    }
    return primary == NULL ? 0 : kept;
}

uint64_t core_failover_delay_ms(const struct core *core)
{
    return cooldown_extra_ms(core);
}
