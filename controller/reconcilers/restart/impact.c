#include "controller/reconcilers/restart/impact.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "cluster/full_disk.h"
#include "cluster/reasons.h"
#include "controller/diagnosis/problem_list.h"

enum { LINE_SIZE = 1024, HOOK_LINES_MAX = 16 };

#define WARNING_PREFIX "warning: "
#define MUST_START     "A switchover stops the primary, and has to start it again: as a standby, or to roll back."

struct impact {
    const char *kind, *node, *detail, *hint;
    bool is_notice;
    const char *code, *subject; /* No subject: the node. */
};

__attribute__((format(printf, 3, 4))) static void add(json_t *problems, struct impact impact,
                                                      const char *format, ...)
{
    char message[LINE_SIZE];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(message, sizeof message, format, args);
    va_end(args);
    problem_list_add(problems, impact.is_notice ? REPORT_NOTICE : REPORT_WARNING, impact.node,
                     PROBLEM(impact.code, impact.subject != NULL ? impact.subject : impact.node, message,
                             impact.detail, impact.hint));
    json_t *added = json_array_get(problems, json_array_size(problems) - 1);
    (void)json_object_set_new(added, "kind", json_string(impact.kind));
    (void)json_object_del(added, "cause"); /* A forecast is not grouped. */
}

/* --- Sessions */

#define BACKUP_HINT "Let it finish first, or repeat it afterwards."

static const char *plural(unsigned count)
{
    return count == 1 ? "" : "s";
}

static char *describe(const struct activity *activity, char ret_text[LINE_SIZE])
{
    if (activity->count == 1) {
        (void)snprintf(ret_text, LINE_SIZE, "It began %" PRIu64 " s ago: %s.", activity->age_s,
                       activity->oldest);
    } else {
        (void)snprintf(ret_text, LINE_SIZE, "The oldest of %u began %" PRIu64 " s ago: %s.", activity->count,
                       activity->age_s, activity->oldest);
    }
    return ret_text;
}

/* PostgreSQL fails a backup whose standby is promoted. A freeze leaves it alone. */
static void add_backup(json_t *problems, const char *node, enum fate fate, const struct activity *backup,
                       const char *noun)
{
    char detail[LINE_SIZE];
    if (backup->count > 0 && fate != FATE_FROZEN) {
        add(problems,
            (struct impact){"backup", node, describe(backup, detail), BACKUP_HINT, false,
                            .code = REASON_BACKUP_RUNNING},
            "%s of %s would be aborted by its %s", noun, node,
            fate == FATE_PROMOTED ? "promotion" : "shutdown");
    }
}

static void add_dump(json_t *problems, const char *node, enum fate fate, const struct activity *dump)
{
    static const char *const causes[] = {
        [FATE_DEMOTED] = "by its shutdown",
        [FATE_PROMOTED] = "if it blocks WAL replay, or runs through the read endpoint",
        [FATE_FROZEN] = "if it blocks WAL replay",
        [FATE_RESTARTED] = "by its shutdown, or would keep it from being restarted",
    };
    char detail[LINE_SIZE];
    if (dump->count > 0) {
        add(problems,
            (struct impact){"dump", node, describe(dump, detail), BACKUP_HINT, false,
                            .code = REASON_DUMP_RUNNING},
            "a pg_dump on %s would be aborted %s", node, causes[fate]);
    }
}

void impact_of_activities(json_t *problems, const char *node, enum fate fate,
                          const struct activity activities[ACTIVITY_NR])
{
    const struct activity *open = &activities[ACTIVITY_TRANSACTION],
                          *prepared = &activities[ACTIVITY_PREPARED];
    char detail[LINE_SIZE];
    add_backup(problems, node, fate, &activities[ACTIVITY_BASE_BACKUP], "a base backup");
    add_backup(problems, node, fate, &activities[ACTIVITY_BACKUP], "a backup");
    add_dump(problems, node, fate, &activities[ACTIVITY_DUMP]);
    if (open->count > 0 && (fate == FATE_DEMOTED || fate == FATE_RESTARTED)) {
        add(problems,
            (struct impact){
                "transaction", node, describe(open, detail),
                "Let it finish first. Otherwise it is aborted or, if it runs through PgBouncer, the "
                "switchover is rolled back.",
                false, .code = REASON_TRANSACTION_OPEN},
            "%s has %u transaction%s open for longer than switchover.pause_deadline", node, open->count,
            plural(open->count));
    }
    if (prepared->count > 0 && fate == FATE_DEMOTED) {
        add(problems,
            (struct impact){"prepared_transaction", node, describe(prepared, detail),
                            "Run COMMIT PREPARED or ROLLBACK PREPARED, now or on the new primary.", true,
                            .code = "transaction_prepared"},
            "%u prepared transaction%s on %s would stay open on the new primary, with all locks",
            prepared->count, plural(prepared->count), node);
    }
}

/* --- Settings */

void impact_of_settings(json_t *problems, const char *node, enum fate fate, const struct restart_facts *facts)
{
    if (fate == FATE_DEMOTED && facts->fault[0] != '\0') {
        add(problems,
            (struct impact){"start", node, MUST_START, "Correct its configuration files.", false,
                            .code = REASON_SERVER_WOULD_NOT_START},
            "%s would not come back: %s", node, facts->fault);
    }
    if (facts->pending[0] != '\0') {
        const char *hint = fate == FATE_DEMOTED
                               ? "Check that they are meant to take effect now."
                               : "To have them in effect on the new primary, restart it first.";
        add(problems,
            (struct impact){"pending_restart", node, .hint = hint, .is_notice = true,
                            .code = "restart_pending"},
            fate == FATE_DEMOTED ? "%s would start with changed settings: %s"
                                 : "%s would be promoted with settings that wait for a restart: %s",
            node, facts->pending);
    }
}

/* --- What is not replicated */

void impact_of_slots(json_t *problems, const char *primary, const struct slot_view *originals,
                     const char *target, const struct slot_view *copies)
{
    for (unsigned i = 0; i < originals->n_slots; i++) {
        const struct slot *slot = &originals->slots[i], *copy = slot_view_find(copies, slot->name);
        bool is_physical = slot->kind == SLOT_PHYSICAL;
        bool has_copy = copy != NULL && !copy->is_temporary && !copy->is_invalid &&
                        (copy->kind == SLOT_PHYSICAL) == is_physical;
        if (has_copy || slot->is_temporary || slot->is_invalid || slot_is_ours(slot->name)) {
            continue;
        }
        add(problems,
            (struct impact){"slot", primary,
                            TEXT("%s has no usable copy, so the consumer%s could not continue there.", target,
                                 slot->is_active ? ", which is connected," : ""),
                            is_physical ? "See docs/reference/slots.md for the slots that pgregent copies."
                                        : "See docs/reference/slots.md for how to move a logical slot.",
                            false, .code = REASON_SLOT_LEFT_BEHIND, .subject = slot->name},
            "%s replication slot \"%s\" would be left behind on %s", is_physical ? "physical" : "logical",
            slot->name, primary);
    }
}

void impact_of_unlogged(json_t *problems, const char *primary, const char *database, unsigned count,
                        const char *names)
{
    if (count > 0) {
        add(problems,
            (struct impact){"unlogged_table", primary, "Unlogged tables are not replicated.",
                            "To keep the rows, run ALTER TABLE ... SET LOGGED first.", false,
                            .code = "unlogged_tables"},
            "%u unlogged table%s of database \"%s\" would be empty on the new primary: %s", count,
            plural(count), database, names);
    }
}

/* --- What the checks say */

void impact_of_hook(json_t *problems, const char *primary, const char *hook, const char *output)
{
    const size_t prefix = strlen(WARNING_PREFIX), name = strlen(primary);
    unsigned n_lines = 0;
    for (const char *line = output; *line != '\0' && n_lines < HOOK_LINES_MAX; line += strspn(line, "\n")) {
        size_t length = strcspn(line, "\n");
        if (strncmp(line, WARNING_PREFIX, prefix) == 0) {
            const char *text = line + prefix;
            bool is_about_primary = strncmp(text, primary, name) == 0 && text[name] == ':';
            add(problems,
                (struct impact){"hook", is_about_primary ? primary : NULL,
                                is_about_primary ? MUST_START : NULL, "Fix what the hook reports first.",
                                false, .code = REASON_HOOK_CHECK_WARNING, .subject = hook},
                "hook %s: %.*s", hook, (int)(length - prefix), text);
            n_lines++;
        }
        line += length;
    }
}

void impact_of_findings(json_t *problems, const char *cluster, const char *node,
                        const struct finding *findings, unsigned n_findings)
{
    for (const struct finding *it = findings; it < findings + n_findings; it++) {
        if (strcmp(it->node, node) == 0 &&
            (it->level == FINDING_ERROR || (it->effects & EFFECT_SHOWN) != 0)) {
            add(problems,
                (struct impact){"check", node,
                                .hint = TEXT("Run \"pgregent check %s\" for the fix.", cluster),
                                .code = it->code},
                "%s: %s", node, it->what);
        }
    }
}

void impact_of_impairment(json_t *problems, const char *node, const char *obstacle)
{
    add(problems,
        (struct impact){
            "impaired", node,
            "A switchover ends the queries that block replay. The standby follows the new primary only "
            "when it has replayed its WAL and its settings can be changed.",
            "For a shorter switchover, remove the cause first.", false, .code = REASON_STANDBY_IMPAIRED},
        "standby %s is impaired: %s", node, obstacle);
}

void impact_of_capacity(json_t *problems, const char *node, const struct agent_status *status)
{
    if (status->disk.total_bytes != 0 && status->disk.free_bytes < FULL_DISK_BYTES) {
        add(problems,
            (struct impact){"capacity", node,
                            "The promotion may fail, and so would statements that need space.",
                            "Free some space there, or choose another standby.", .code = REASON_DISK_FULL},
            "the disk of %s is full", node);
    }
    if (status->is_full) {
        add(problems,
            (struct impact){"capacity", node, "New clients could not connect to the new primary.",
                            "End some sessions there, or choose another standby.", .code = "standby_full"},
            "%s has no free connections", node);
    }
}

void impact_of_host(json_t *problems, const char *node, const char *fault)
{
    add(problems, (struct impact){"check", node, .hint = "See docs/os-upgrade.md.", .code = "host_unfit"},
        "%s", fault);
}

void impact_unknown(json_t *problems, const char *node, const char *what, const char *why)
{
    add(problems,
        (struct impact){"unknown", node, why, "Check that by hand.", true, .code = "impact_unknown"},
        "could not look for %s", what);
}
