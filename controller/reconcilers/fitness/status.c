#include "controller/reconcilers/fitness/status.h"

#include <stdio.h>

#include "base/text.h"
#include "cluster/reasons.h"
#include "cluster/unverified.h"
#include "controller/core/sites.h"
#include "controller/core/status.h"

enum { LINE_SIZE = 2 * TEXT_SIZE };

static void report_missing_data(const struct core *core, uint32_t slot, const struct observation *seen,
                                struct reconciler_report *report)
{
    const char *name = core->record.nodes[slot].spec.name;
    char message[LINE_SIZE], hint[LINE_SIZE];
    (void)snprintf(message, sizeof message, "%s lacks data: %s", name, seen->missing_data);
    (void)snprintf(
        hint, sizeof hint,
        "Check its mounts and disks. If files are lost there, run \"pgregent node reclone %s %s\"%s.",
        core->cluster, name, seen->in_recovery ? "" : " once it is no longer the primary");
    const char *detail = core_lacks_data(core, slot) ? "It gets no readers, and is not promoted."
                         : slot == core->record.primary
                             ? "It is replaced if a standby has the data. No node is repaired from it."
                             : NULL;
    problem_list_add(report->problems, REPORT_ERROR, name,
                     PROBLEM(.code = REASON_DATA_MISSING, .subject = name, .message = message,
                             .detail = detail, .hint = hint));
}

/* The check normally takes a moment. */
static void report_unverified(const char *name, const char *mark, struct reconciler_report *report)
{
    const char *obstacle = text_after(mark, ": ");
    problem_list_add(
        report->problems, *obstacle != '\0' ? REPORT_WARNING : REPORT_NOTICE, name,
        PROBLEM(.code = REASON_NODE_UNVERIFIED, .subject = name,
                .message = PHRASE("the new files of %s are being compared with the primary's", name),
                .detail = PHRASE("Until then it gets no readers, and is not promoted.%s%s",
                                 *obstacle != '\0' ? " The last attempt failed: " : "", obstacle),
                .hint = *obstacle != '\0' ? "Remove the cause. Its agent tries again by itself." : NULL));
}

static void report_impaired(const struct fitness *fitness, const char *name, const char *consequence,
                            struct reconciler_report *report)
{
    char message[LINE_SIZE];
    if (fitness->obstacle[0] == '\0') {
        (void)snprintf(message, sizeof message,
                       "%s has recovered, and returns to the synchronous set if it stays sound", name);
        problem_list_add(report->problems, REPORT_NOTICE, name,
                         PROBLEM(.code = "standby_on_probation", .subject = name, .message = message));
        return;
    }
    (void)snprintf(message, sizeof message, "%s would delay a failover: %s", name, fitness->obstacle);
    problem_list_add(report->problems, REPORT_WARNING, name,
                     PROBLEM(.code = REASON_STANDBY_IMPAIRED, .subject = name, .message = message,
                             .detail = consequence,
                             .hint = fitness->cannot_freeze
                                         ? "Fix that. Its PostgreSQL log or \"pgregent check\" may say more."
                                         : "End what blocks its replay, or let it catch up."));
}

static void report_node(const struct core *core, uint32_t slot, struct reconciler_report *report)
{
    const struct node_spec *spec = &core->record.nodes[slot].spec;
    const struct fitness *fitness = &core->fitness[slot];
    struct node_status status;
    core_node_status(core, slot, &status);
    const char *missing = status.latest != NULL ? status.latest->observation.missing_data : "";
    const bool is_unverified = starts_with(missing, UNVERIFIED_PENDING);
    const bool is_impaired = fitness->is_impaired || (core_lacks_data(core, slot) && !is_unverified);
    const bool is_awaited =
        !status.synchronous && (record_sync_pool(&core->record, core->record.primary) & NODE_BIT(slot)) != 0;
    report_node_member(report, spec->name, "impaired", json_boolean(is_impaired));
    report_gauge(report, "pgregent_node_impaired", "1 if the standby lacks data or would delay a failover.",
                 json_pack("{s:s}", "node", spec->name), is_impaired);
    report_node_member(report, spec->name, "unverified", json_boolean(is_unverified));
    if (status.verdict == VERDICT_UP && is_unverified) {
        report_unverified(spec->name, missing, report);
    } else if (status.verdict == VERDICT_UP && *missing != '\0') {
        report_missing_data(core, slot, &status.latest->observation, report);
    } else if (fitness->is_impaired && spec->sync && (fitness->obstacle[0] != '\0' || is_awaited)) {
        report_impaired(fitness, spec->name,
                        status.synchronous
                            ? "It is still synchronous, because too few other standbys are sound."
                        : is_awaited ? "It is out of the synchronous set until it recovers."
                                     : "A failover prefers other standbys until it recovers.",
                        report);
    }
}

void fitness_report(const struct core *core, struct reconciler_report *report)
{
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (core->record.nodes[i].spec.name[0] != '\0') {
            report_node(core, i, report);
        }
    }
}
