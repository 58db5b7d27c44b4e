#include "controller/reconcilers/runner/conflicts.h"

#include <inttypes.h>

#include "base/json_stream.h"
#include "cluster/reasons.h"
#include "cluster/upgrade.h"
#include "controller/core/status.h"
#include "controller/diagnosis/nodes.h"
#include "controller/diagnosis/phase.h"
#include "controller/reconcilers/restore_state.h"
#include "controller/reconcilers/upgrade_state.h"

enum obstacle {
    NO_MORE,
    BELOW_FORMAT_2,
    BELOW_FORMAT_3,
    BELOW_FORMAT_4,
    BELOW_FORMAT_5,
    NOT_ADOPTED,
    PAUSED,
    USURPED,
    NO_PRIMARY, /* A failover or switchover has not committed. */
    RECOVERY,   /* It has not closed. */
    RESTART,
    STOP,
    SETTINGS,     /* On trial or being rolled back, and not merely waiting for a restart. */
    RESTORE,      /* Of the whole cluster, from its first step. */
    REPLACEMENT,  /* It has begun to replace the data. */
    UPGRADE,      /* A major one, from its first step until clients are served again. */
    OUTAGE,       /* It has begun to stop the servers. */
    TWO_RELEASES, /* It runs, or the hosts still have the data of both. */
    SCHEDULED_SWITCHOVER,
    REPAIR,
    FIRST_REPAIR, /* Without retries, which may go on for ever. */
};

/* The first one that holds gives the reason code. */
static const enum obstacle table[INTENT_NR][10] = {
    [INTENT_RESTART] = {BELOW_FORMAT_2, RESTART, RESTORE, UPGRADE, NOT_ADOPTED, PAUSED, RECOVERY},
    [INTENT_RESTART_NODE] = {NOT_ADOPTED, PAUSED, RECOVERY},
    [INTENT_STOP] = {NOT_ADOPTED, REPLACEMENT, UPGRADE, NO_PRIMARY, RESTART, FIRST_REPAIR},
    [INTENT_START] = {NOT_ADOPTED, REPLACEMENT, UPGRADE, NO_PRIMARY, RESTART},
    [INTENT_PAUSE] = {STOP},
    [INTENT_CHECK_SETTINGS] = {BELOW_FORMAT_3, NOT_ADOPTED},
    /* The new server has a copy of the files. */
    [INTENT_CHANGE_SETTINGS] = {SETTINGS, RESTART, REPLACEMENT, UPGRADE, NOT_ADOPTED, PAUSED, NO_PRIMARY},
    [INTENT_REPLACE_ROLLBACK] = {RESTART, NOT_ADOPTED, PAUSED, NO_PRIMARY},
    /* The restored data has been given the present passwords, and the standby that an upgrade keeps has them too. */
    [INTENT_ROTATE_PASSWORDS] = {BELOW_FORMAT_3, RESTORE, TWO_RELEASES},
    [INTENT_AWAIT_RETURN] = {PAUSED, USURPED, RESTART, RESTORE, UPGRADE, RECOVERY},
    /* A new primary would drop the schedule, and a repair would lose its source. */
    [INTENT_RETURN] = {SCHEDULED_SWITCHOVER, REPAIR},
    /* Its timeline would take the number of the restored one. */
    [INTENT_SWITCHOVER] = {RESTORE},
    [INTENT_SET_UP_BACKUPS] = {BELOW_FORMAT_4, NOT_ADOPTED, RESTORE, UPGRADE, PAUSED, NO_PRIMARY},
    [INTENT_BACKUP] = {RESTORE, OUTAGE, STOP, NO_PRIMARY},
    [INTENT_RESTORE_BESIDE] = {BELOW_FORMAT_4, NOT_ADOPTED},
    [INTENT_RESTORE] = {BELOW_FORMAT_4, NOT_ADOPTED, TWO_RELEASES, RESTART, STOP, SETTINGS},
    [INTENT_UPGRADE] = {BELOW_FORMAT_5, NOT_ADOPTED, TWO_RELEASES, RESTORE, RESTART, STOP, SETTINGS, PAUSED,
                        RECOVERY},
    [INTENT_REVERT] = {RESTART, STOP, SETTINGS},
    [INTENT_DISTURB_UPGRADE] = {UPGRADE},
    [INTENT_FORGET] = {TWO_RELEASES},
    [INTENT_USE_FORMAT_5] = {BELOW_FORMAT_5},
};

/* Returns true. */
static bool keep(struct kept_problem *ret_why, struct problem problem)
{
    problem_keep(ret_why, problem);
    return true;
}

#define because(...) keep(ret_why, PROBLEM(__VA_ARGS__))

static bool holds(const struct reconciler_host *host, const struct core *core, enum obstacle obstacle,
                  struct kept_problem *ret_why)
{
    const struct record *record = &core->record;
    const char *cluster = core->cluster, *failure;
    const json_t *memo;
    struct restore_state restore;
    struct upgrade_state upgrade;
    switch (obstacle) {
    case NO_MORE: return false;
    case BELOW_FORMAT_2:
    case BELOW_FORMAT_3:
    case BELOW_FORMAT_4:
    case BELOW_FORMAT_5:
        return core->format < 2U + obstacle - BELOW_FORMAT_2 &&
               because(.code = "upgrade_incomplete", .message = "not every controller supports this request",
                       .hint = "Upgrade the older ones; \"pgregent controller list\" shows their versions.");
    case NOT_ADOPTED:
        return (!record->adopted || record->released) &&
               because(.code = "not_adopted", .message = "the cluster is not adopted",
                       .hint = PHRASE("Run \"pgregent explain %s\".", cluster));
    case PAUSED:
        return record->paused && because(.code = REASON_CLUSTER_PAUSED, .message = "the cluster is paused",
                                         .hint = PHRASE("Run \"pgregent resume %s\".", cluster));
    case USURPED:
        return !record->paused && core_is_left_to_operator(core) &&
               because(.message = "a node was promoted outside pgregent");
    case NO_PRIMARY:
    case RECOVERY:
        return (obstacle == RECOVERY ? record_is_recovering(record) : record_is_unsettled(record)) &&
               because(.code = REASON_RECOVERY_RUNNING,
                       .message = record->recovery.restarts
                                      ? "the restart of the primary has not finished"
                                      : PHRASE("%s %" PRIu64 " has not finished",
                                               recovery_title(&record->recovery), record->recovery.id),
                       .hint = PHRASE("Follow it with \"pgregent status %s --wait\".", cluster));
    case RESTART:
        return record->restart.phase != RESTART_NONE &&
               because(.code = REASON_RESTART_RUNNING,
                       .message =
                           PHRASE("a rolling restart by %s is in progress", record->restart.operator_name),
                       .hint = PHRASE(
                           "Follow it with \"pgregent status %s --wait\", or run \"pgregent restart %s "
                           "--cancel\".",
                           cluster, cluster));
    case STOP:
        memo = host->memo(host->data, cluster, SHUTDOWN_MEMO);
        return json_text_is(memo, "phase", "stopping") && json_text_is(memo, "failure", "") &&
               because(.code = "shutdown_running", .message = "the cluster is being stopped",
                       .hint = "To go back, run \"pgregent start\".");
    case SETTINGS:
        memo = json_object_get(host->memo(host->data, cluster, SETTINGS_MEMO), "trial");
        return memo != NULL && !json_text_is(memo, "state", "restart_pending") &&
               !json_text_is(memo, "state", "scheduled") &&
               because(.code = REASON_REQUEST_RUNNING,
                       .message = PHRASE("version %" PRIu64 " of the settings, by %s, is under way",
                                         json_count_at(memo, "version"), json_text_at(memo, "operator")),
                       .hint = PHRASE("Follow it with \"pgregent status %s\", then run the command again.",
                                      cluster));
    case RESTORE:
    case REPLACEMENT:
        restore = restore_state_read(host->memo(host->data, cluster, RESTORE_MEMO));
        return (obstacle == RESTORE ? restore.is_under_way : restore.is_replacing) &&
               because(.code = "restore_running",
                       .message = restore.step == RESTORING_READY && !restore.confirmed
                                      ? "a restore of the cluster waits for confirmation"
                                      : "a restore of the cluster is in progress",
                       .hint = PHRASE(
                           "Follow it with \"pgregent restore %s\", or run \"pgregent restore %s --cancel\".",
                           cluster, cluster));
    case UPGRADE:
    case OUTAGE:
    case TWO_RELEASES:
        upgrade = upgrade_state_read(host->memo(host->data, cluster, UPGRADE_MEMO));
        if (obstacle == TWO_RELEASES &&
            (upgrade.step == UPGRADE_UPGRADED || upgrade.step == UPGRADE_REVERTED)) {
            return because(.code = REASON_UPGRADE_KEPT, .message = "the last major upgrade is not finished",
                           .hint = PHRASE("Run \"pgregent upgrade %s --finish\".", cluster));
        }
        return upgrade_is_running(&upgrade) && (obstacle != OUTAGE || upgrade.step >= UPGRADE_CONVERTING) &&
               because(.code = "major_upgrade_running", .message = "a major upgrade is in progress",
                       .hint = PHRASE(
                           "Follow it with \"pgregent upgrade %s\", or run \"pgregent upgrade %s --cancel\".",
                           cluster, cluster));
    case SCHEDULED_SWITCHOVER:
        return schedule_is_pending(&record->schedule) &&
               because(.code = "switchover_scheduled",
                       .message = PHRASE("%s has scheduled a switchover", record->schedule.operator_name));
    case REPAIR:
    case FIRST_REPAIR:
        for (uint32_t i = 0; i < NODES_MAX; i++) {
            const struct task *task = &core->tasks[COMMAND_REJOIN][i];
            if (obstacle == REPAIR
                    ? record->nodes[i].duty != DUTY_NONE && node_repair(core, i, &failure) == REPAIR_RUNNING
                    : task->state == TASK_RUNNING && task->failures == 0 && !core_host_is_silent(core, i)) {
                return because(.code = REASON_REPAIR_RUNNING, .subject = record->nodes[i].spec.name,
                               .message = PHRASE("%s is being repaired", record->nodes[i].spec.name),
                               .hint = PHRASE("Follow that with \"pgregent status %s --wait\".", cluster));
            }
        }
    }
    return false;
}

bool conflicts_find(const struct reconciler_host *host, const struct core *core, enum intent intent,
                    struct kept_problem *ret_why)
{
    bool found = false;
    for (size_t i = 0; !found && i < sizeof table[0] / sizeof table[0][0]; i++) {
        found = holds(host, core, table[intent][i], ret_why);
    }
    return found;
}
