#include <stdio.h>

#include "cluster/upgrade.h"
#include "controller/core/internal.h"
#include "controller/core/status.h"

/* What `explain` says about a cluster that lacks nodes. Nothing here decides or commands. */

/* The standbys that do not stream, though they should. */
static nodeset find_absent(const struct core *core)
{
    nodeset absent = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        absent |= view_exists(core, i) && i != record_acting_primary(&core->record) ? NODE_BIT(i) : 0;
    }
    return absent & ~view_streaming(core);
}

/* "pg2, pg3 are not streaming" */
static char *describe_absent(const struct core *core, nodeset absent, char *ret_text, size_t size)
{
    char names[TEXT_SIZE / 4];
    if (absent == 0) {
        (void)snprintf(ret_text, size,
                       "the other standbys are drained, fenced, under repair or have sync: false");
    } else {
        (void)snprintf(ret_text, size, "%s %s not streaming", view_names(core, absent, names, sizeof names),
                       nodeset_count(absent) == 1 ? "is" : "are");
    }
    return ret_text;
}

static bool explain_degraded(struct core *core, const char *absent)
{
    const struct record *record = &core->record;
    const char *primary = view_name(core, record_acting_primary(record));
    uint32_t acks = record_newest_rule(record)->acks;
    if (acks == 0) {
        return wait_because(
            core, .code = "replication_asynchronous", .subject = primary,
            .message =
                PHRASE("commits on %s are asynchronous and automatic failover is off: %s", primary, absent),
            .hint = PHRASE("Restore a standby; \"pgregent status %s\" shows why each is missing.",
                           core->cluster));
    }
    if (acks >= record->settings.acks && record_is_fallback(record, record_newest_rule(record))) {
        return wait_because(
            core, .code = "replication_degraded", .subject = primary,
            .message = PHRASE("commits on %s rely on a standby in its own site: %s", primary, absent),
            .hint =
                PHRASE("Restore a standby in another site; \"pgregent status %s\" shows why each is missing.",
                       core->cluster));
    }
    return wait_because(core, .code = "replication_degraded", .subject = primary,
                        .message = PHRASE("commits on %s wait for %u of %u standbys: %s", primary, acks,
                                          record->settings.acks, absent),
                        .hint = PHRASE("Restore a standby; \"pgregent status %s\" shows why each is missing.",
                                       core->cluster));
}

static const char *advise_on_shortage(const struct core *core)
{
    const struct settings *settings = &core->record.settings;
    if (settings->on_shortage == ON_SHORTAGE_DEGRADE) {
        return core->shortage_since_ms == 0
                   ? "Restore a standby, or commits go on with local ones within durability.degrade_after."
                   : "Restore a standby, or commits go on with fewer after durability.degrade_after.";
    }
    return settings->commit_site == COMMIT_SITE_OTHER
               ? "Restore a standby, or set durability.on_shortage to degrade and run \"pgregent apply -f FILE\"."
               : "Restore a standby, or lower durability.acks and run \"pgregent apply -f FILE\".";
}

bool shortfall_explain_shortage(struct core *core, nodeset eligible)
{
    const struct settings *settings = &core->record.settings;
    const struct rule *rule = record_newest_rule(&core->record);
    /* Once the rule is degraded, any standby would help. */
    const bool is_degraded = record_is_degraded(&core->record, rule);
    const nodeset useful = is_degraded ? ~(nodeset)0 : record_sync_pool(&core->record, rule->primary);
    char absent[TEXT_SIZE / 2];
    (void)describe_absent(core, find_absent(core) & useful, absent, sizeof absent);
    if (rule->acks <= nodeset_count(eligible)) {
        return explain_degraded(core, absent);
    }
    const char *primary = view_name(core, record_acting_primary(&core->record));
    return wait_because(core, .code = "commits_waiting", .subject = primary,
                        .message = PHRASE("commits on %s are waiting for %u synchronous standby%s%s: %s",
                                          primary, settings->acks, settings->acks == 1 ? "" : "s",
                                          is_degraded ? "" : settings_elsewhere(settings), absent),
                        .hint = advise_on_shortage(core));
}

/* What a controller that calls @node down or hung says about it. */
static const char *find_complaint(const struct core *core, uint32_t node)
{
    for (unsigned c = 0; c < core->n_controllers; c++) {
        const struct opinion *opinion = view_opinion(core, c, node);
        if (opinion != NULL && (opinion->verdict == VERDICT_DOWN || opinion->verdict == VERDICT_HUNG)) {
            return opinion->message;
        }
    }
    return "";
}

static void explain_node(struct core *core, uint32_t node)
{
    const struct node *it = &core->record.nodes[node];
    const char *name = it->spec.name;
    enum verdict verdict = view_verdict(core, node);
    if (it->fenced) {
        (void)wait_because(core, .code = "node_fenced", .subject = name,
                           .message = PHRASE("%s is fenced by an operator", name),
                           .hint = PHRASE("Run \"pgregent node unfence %s %s\".", core->cluster, name));
    } else if (it->is_kept) {
        (void)wait_because(
            core, .code = REASON_UPGRADE_KEPT, .subject = name,
            .message = PHRASE("%s is stopped on the old release until the upgrade is finished", name));
    } else if (it->duty != DUTY_NONE) {
        const bool is_running =
            core->tasks[COMMAND_REJOIN][node].state == TASK_RUNNING && !core_host_is_silent(core, node);
        /* A node that has not diverged rejoins without a rewind. */
        const char *state = it->duty == DUTY_RECLONE
                                ? (is_running ? "is being re-cloned" : "has to be re-cloned")
                                : (is_running ? "is rejoining as a standby" : "has yet to rejoin");
        (void)wait_because(
            core, .code = "repair_needed", .subject = name,
            .message = PHRASE("%s %s%s%.170s", name, state, colon_before(it->duty_why), it->duty_why));
    } else if (verdict == VERDICT_DOWN && (core->replaying & NODE_BIT(node)) != 0) {
        (void)wait_because(
            core, .code = "standby_starting", .subject = name,
            .message = PHRASE("standby %s is starting up, and its recovery is making progress", name));
    } else if (verdict == VERDICT_DOWN || verdict == VERDICT_HUNG) {
        const char *complaint = find_complaint(core, node);
        (void)wait_because(core, .code = "standby_down", .subject = name,
                           .message = PHRASE("standby %s is %s%s%.130s", name, verdict_names[verdict],
                                             colon_before(complaint), complaint),
                           .hint = "Start it; it then follows the primary by itself.");
    }
}

bool shortfall_explain(struct core *core, struct commands *out)
{
    (void)out;
    const struct record *record = &core->record;
    if (reason_is_given(core) || !view_is_up(core, record->primary)) {
        return false;
    }
    nodeset absent = find_absent(core);
    if (record_is_degraded(record, record_newest_rule(record)) &&
        (core->shortage_since_ms != 0 || core->site_shortage_since_ms != 0)) {
        char text[TEXT_SIZE / 2];
        return explain_degraded(core, describe_absent(core, absent, text, sizeof text));
    }
    for (uint32_t i = 0; absent != 0 && i < core->n_slots; i++) {
        if ((absent & NODE_BIT(i)) != 0) {
            explain_node(core, i);
        }
    }
    for (uint32_t i = 0; i < core->n_slots; i++) {
        if (core_lacks_data(core, i)) {
            (void)wait_because(core, .code = REASON_DATA_MISSING, .subject = view_name(core, i),
                               .message = PHRASE("standby %s lacks data: %.190s", view_name(core, i),
                                                 view_latest(core, i)->observation.missing_data));
        } else if (core->fitness[i].is_impaired && core->fitness[i].obstacle[0] != '\0') {
            (void)wait_because(core, .code = REASON_STANDBY_IMPAIRED, .subject = view_name(core, i),
                               .message = PHRASE("standby %s is impaired: %.190s", view_name(core, i),
                                                 core->fitness[i].obstacle));
        }
    }
    return false;
}
