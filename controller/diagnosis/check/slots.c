/* Would the consumers of replication slots get through a failover? See docs/reference/slots.md. */
#include <stdlib.h>
#include <string.h>

#include "cluster/repository.h"
#include "controller/diagnosis/check/inspection.h"

#define RELOAD " SELECT pg_reload_conf();"

enum {
    SHORT_RETENTION_S = 1800, /* A reboot with crash recovery can take that long. */
    SAMPLE_BYTES = 256 << 20, /* Less WAL says little about the rate, unless pg_wal keeps no more. */
};

/* The segments that were finished within the last hour, as far as pg_wal goes back, and the time that they span. */
static const char rate_sql[] =
    "SELECT coalesce(sum(size), 0) - coalesce(max(size) FILTER (WHERE modification = oldest), 0),"
    " ceil(extract(epoch FROM now() - greatest(min(oldest), now() - interval '1 hour')))::int8,"
    " pg_size_bytes(current_setting('wal_keep_size')), pg_size_bytes(current_setting('max_slot_wal_keep_size')),"
    " current_setting('archive_mode') <> 'off' AND (EXISTS (SELECT FROM pg_file_settings"
    " WHERE name = 'restore_command' AND setting <> '')" /* A promoted server still has a freeze's empty one. */
    " OR current_setting('archive_command') LIKE 'pgbackrest --config=%/" PGBACKREST_CONFIG " --stanza=%'"
    " AND current_setting('server_version_num')::int >= 140000)"
    " FROM (SELECT *, min(modification) OVER () AS oldest FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'"
    " AND substr(name, 9) < substr(pg_walfile_name(pg_current_wal_lsn()), 9) COLLATE \"C\") AS finished"
    " WHERE modification > now() - interval '1 hour'";

void run_read_slots(struct action *action, int step)
{
    enum { START, READ, MEASURED };
    const struct settings *settings = &action->record.settings;
    struct facts *facts = &action->inspection->nodes[action->command.node];
    uint64_t keep_bytes, slot_bytes;
    switch (step) {
    case START: slot_view_ask(action, action->look, READ); return;
    case READ:
        slot_view_read(action, &facts->slots);
        if (facts->slots.in_recovery || action->inspection->is_recheck) {
            action_return(action);
        } else {
            action_ask(action, action->look, MEASURED, "%s", rate_sql);
        }
        return;
    case MEASURED:
        facts->written_bytes = strtoull(action_text(action, 0, 0), NULL, 10);
        facts->written_s = strtoull(action_text(action, 0, 1), NULL, 10);
        keep_bytes = strtoull(action_text(action, 0, 2), NULL, 10);
        slot_bytes = !slot_view_serves_slots(&facts->slots, settings) ? 0
                     : facts->slots.is_bounded ? strtoull(action_text(action, 0, 3), NULL, 10)
                                               : settings_slots_max_wal_bytes(settings);
        facts->retained_bytes = slot_bytes > keep_bytes ? slot_bytes : keep_bytes;
        facts->has_sample =
            facts->written_bytes >= SAMPLE_BYTES || facts->written_bytes + facts->slots.segment_bytes >=
                                                        (keep_bytes != 0 ? keep_bytes : slot_bytes / 2);
        facts->has_archive = action_true(action, 0, 4);
        action_return(action);
        return;
    default: return;
    }
}

static void judge_retention(struct action *action)
{
    const uint32_t primary = action->record.primary;
    const struct facts *facts = &action->inspection->nodes[primary];
    const unsigned long long retained_mb = facts->retained_bytes >> 20;
    if (facts->retained_bytes == 0) { /* requirements.c warns of that. */
        return;
    }
    if (facts->written_bytes == 0 || facts->written_s == 0) {
        finding_add(action, PASSED, primary,
                    "it retains %llu MB of WAL for an absent standby, and has written too little for a rate",
                    retained_mb);
        return;
    }
    const double rate = (double)facts->written_bytes / (double)facts->written_s;
    const double covered_s = (double)facts->retained_bytes / rate;
    const char *text =
        PHRASE("it retains %llu MB of WAL for an absent standby, which covers %.*f minutes at the"
               " recent %.2f MB/s",
               retained_mb, covered_s < 600, covered_s / 60, rate / (1 << 20));
    if (facts->has_archive || covered_s >= SHORT_RETENTION_S || !facts->has_sample) {
        finding_add(action, PASSED, primary, "%s%s", text,
                    facts->has_archive ? "; the archive has the rest" : "");
    } else {
        finding_set_fix(
            finding_add(action, FINDING(FINDING_WARNING, 0, .code = "wal_retention_short"), primary,
                        "%s, and no archive has the rest", text),
            "Run \"pgregent backup setup\", or raise max_slot_wal_keep_size if the disk has room.");
    }
}

static const struct slot_view *view_of(const struct action *action, uint32_t node)
{
    const struct slot_view *view = &action->inspection->nodes[node].slots;
    return view->version != 0 ? view : NULL;
}

/* The primary's slots of @kind that consumers expect on the next primary. Returns how many. */
static unsigned list_outside(const struct action *action, enum slot_kind kind, char *ret_names, size_t size)
{
    const struct slot_view *view = view_of(action, action->record.primary);
    unsigned n = 0;
    ret_names[0] = '\0';
    for (unsigned i = 0; i < view->n_slots; i++) {
        if (view->slots[i].kind == kind && slot_is_outside(&view->slots[i], &action->record.settings)) {
            text_append(ret_names, size, "%s%s", n++ > 0 ? ", " : "", view->slots[i].name);
        }
    }
    return n;
}

/* `status` names these slots itself. */
static void judge_logical_slots(struct action *action)
{
    const uint32_t primary = action->record.primary;
    char names[TEXT_SIZE / 2];
    if (list_outside(action, SLOT_LOGICAL, names, sizeof names) == 0) {
        return;
    }
    if (view_of(action, primary)->version < 170000) {
        finding_set_fix(
            finding_add(action, FINDING(FINDING_WARNING, 0, .code = "logical_slot_not_carried"), primary,
                        "before PostgreSQL 17, a failover or switchover leaves logical slots behind: %s",
                        names),
            "Upgrade to PostgreSQL 17, or follow the procedure in docs/reference/slots.md.");
    } else {
        finding_set_fix(
            finding_add(action, FINDING(FINDING_WARNING, 0, .code = "logical_slot_not_carried"), primary,
                        "a failover or switchover leaves logical slots without the failover option"
                        " behind: %s",
                        names),
            "On a subscriber, disable the subscription and run ALTER SUBSCRIPTION ... SET (failover = true)."
            " For other consumers, see docs/reference/slots.md.");
    }
}

static void judge_synchronization(struct action *action, uint32_t node)
{
    const struct slot_view *view = view_of(action, node);
    if (view->syncs_slots && view->has_feedback && view->is_logical) {
        finding_add(action, PASSED, node, "as a standby it synchronizes failover slots");
        return;
    }
    finding_set_fix(
        finding_add(action, FINDING(FINDING_WARNING, 0, .code = "slot_sync_off"), node,
                    "as a standby it does not synchronize failover slots, which its promotion would lose"),
        "Set these in postgresql.conf: wal_level = logical, hot_standby_feedback = on,"
        " sync_replication_slots = on. Then %s.",
        view->is_logical ? "reload" : "restart the server");
}

/* Would the adoption drop a slot that the primary's synchronized_standby_slots names? */
static bool lists_a_standbys_own_slot(const struct action *action)
{
    bool does = false;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct slot_view *view = view_of(action, i);
        does |= view != NULL && view->in_recovery && action->inspection->nodes[i].stamp.epoch == 0 &&
                view->primary_slot_name[0] != '\0' && !slot_is_ours(view->primary_slot_name) &&
                strstr(view_of(action, action->record.primary)->list, view->primary_slot_name) != NULL;
    }
    return does;
}

static void judge_grants(struct action *action, bool has_cdc)
{
    static const char grants[] = "GRANT ALTER SYSTEM ON PARAMETER synchronized_standby_slots TO @;"
                                 " GRANT EXECUTE ON FUNCTION pg_log_standby_snapshot() TO @;";
    const uint32_t primary = action->record.primary;
    const struct slot_view *view = view_of(action, primary);
    struct finding *finding = NULL;
    if (view->may_set_list) {
        finding_add(action, PASSED, primary, "the controllers' role can change synchronized_standby_slots");
    } else if (lists_a_standbys_own_slot(action)) {
        finding = finding_add(action, FINDING(FINDING_ERROR, 0, .code = "missing_privilege"), primary,
                              "synchronized_standby_slots names a slot that pgregent would rename, and the"
                              " controllers' role cannot change it");
    } else if (has_cdc) {
        finding =
            finding_add(action, FINDING(FINDING_WARNING, EFFECT_SHOWN, .code = "missing_privilege"), primary,
                        "the controllers' role cannot change synchronized_standby_slots, so logical consumers"
                        " may receive changes that a failover discards");
    } else {
        finding = finding_add(action, PASSED, primary, "optional: failover slots need these grants");
    }
    if (finding != NULL) {
        finding_add_script(finding, action, grants);
    }
}

static void judge_limits(struct action *action, uint32_t node, unsigned n_needed, bool has_slots)
{
    const struct slot_view *view = view_of(action, node);
    unsigned max_slots = view->n_slots + view->n_free;
    if (has_slots && max_slots < n_needed) {
        finding_set_fix(
            finding_add(action, FINDING(FINDING_WARNING, 0, .code = "too_few_slots"), node,
                        "max_replication_slots is %u, but standbys, consumers and a clone need %u", max_slots,
                        n_needed),
            "ALTER SYSTEM SET max_replication_slots = %u; -- then restart the server", n_needed + 10);
    }
    if (view->is_bounded || action->record.settings.acks >= 2) { /* That is an error, in requirements.c. */
        return;
    }
    finding_set_fix(
        has_slots ? finding_add(action, FINDING(FINDING_WARNING, 0, .code = "slot_wal_unlimited"), node,
                                "max_slot_wal_keep_size is unlimited, so a consumer that is gone could"
                                " fill the disk, as could any slot while the controllers are down")
                  : finding_add(action, PASSED, node,
                                "optional: with max_slot_wal_keep_size, standbys get replication slots"),
        "ALTER SYSTEM SET max_slot_wal_keep_size = '10GB';" RELOAD);
}

void slots_judge(struct action *action)
{
    const struct record *record = &action->record;
    const struct slot_view *primary = view_of(action, record->primary);
    char names[TEXT_SIZE];
    judge_retention(action);
    if (primary == NULL || record->settings.slots_mode == SLOTS_OFF) {
        return;
    }
    unsigned n_failover = list_outside(action, SLOT_FAILOVER, names, sizeof names);
    unsigned n_outside = n_failover + list_outside(action, SLOT_PHYSICAL, names, sizeof names);
    unsigned n_needed = n_outside + 1; /* With the nodes below: one for each but itself, and two to spare. */
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct slot_view *view = view_of(action, i);
        bool is_adopted = view != NULL && view->in_recovery && !slot_is_ours(view->primary_slot_name) &&
                          slot_view_find(primary, view->primary_slot_name) != NULL;
        n_needed += record->nodes[i].spec.name[0] != '\0' && !is_adopted;
    }
    bool has_cdc = n_failover > 0 || primary->syncs_slots;
    judge_logical_slots(action);
    if (primary->version >= 170000) {
        judge_grants(action, has_cdc);
    }
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (view_of(action, i) != NULL && view_of(action, i)->syncs_slots &&
            record->nodes[i].spec.replicate_from[0] != '\0') {
            finding_set_fix(
                finding_add(action, FINDING(FINDING_WARNING, EFFECT_SHOWN, .code = "slot_sync_on_cascade"), i,
                            "a cascading standby cannot synchronize slots, so its copies would delay"
                            " VACUUM for good"),
                "Set sync_replication_slots = off on this node and reload.");
        }
        if (view_of(action, i) == NULL || (i != record->primary && !is_candidate(action, i))) {
            continue;
        }
        if (has_cdc) {
            judge_synchronization(action, i);
        }
        judge_limits(action, i, n_needed,
                     n_outside > 0 || slot_view_serves_slots(primary, &record->settings));
    }
}
