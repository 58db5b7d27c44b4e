#include <string.h>

#include "controller/core/internal.h"

/* Adoption (R15). The history of an earlier adoption is gone, but its stamps may still be on nodes and in backups. The
 * adopted timeline therefore gets a first rule (R10) that only stamps from the present primary's time have reached. */

/* A standby gets its name only with its place, whereas a freeze or a fence raises the epoch of any stamp. */
static bool has_place_in(const struct record *record, uint32_t node, const struct survey_node *it,
                         uint32_t epoch)
{
    char cascading[sizeof it->application_name];
    (void)cascade_name_format(record, node, epoch, cascading, sizeof cascading);
    return it->stamp.epoch == epoch && (standby_name_matches(record, node, epoch, it->application_name) ||
                                        strcmp(it->application_name, cascading) == 0);
}

nodeset survey_judge(const struct record *record, const struct survey_node nodes[NODES_MAX],
                     struct survey *survey)
{
    const struct stamp *primary = &nodes[survey->node].stamp;
    uint64_t first = primary->rule_number;
    survey->epoch = 0;
    survey->rule_number = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct stamp *stamp = &nodes[i].stamp;
        survey->epoch = stamp->epoch > survey->epoch ? stamp->epoch : survey->epoch;
        survey->rule_number =
            stamp->rule_number > survey->rule_number ? stamp->rule_number : survey->rule_number;
        if (stamp->rule_number != 0 && stamp->rule_number < first &&
            has_place_in(record, i, &nodes[i], primary->epoch)) {
            first = stamp->rule_number;
        }
    }
    survey->first_rule_number = first;
    nodeset distrusted = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        uint64_t its = nodes[i].stamp.rule_number;
        distrusted |= its != 0 && (first == 0 || its < first) ? NODE_BIT(i) : 0;
    }
    return MUTANT("r15-old-stamps-count") ? 0 : distrusted;
}

bool release_trusts_stamp(const struct record *record, const struct stamp *stamp)
{
    bool is_removed = record->released && stamp->epoch == 0; /* By an earlier run. */
    return is_removed || record_trusts_stamp(record, stamp->rule_number, record->timeline) ||
           MUTANT("r15-release-hides-backup");
}

/* R15: R starts as what the primary enforces, which is nothing
 * we could rely on until our own first rule is proven. */
bool adoption_decide(struct core *core, struct commands *out)
{
    if (core->record.adopted) {
        return false;
    }
    if (core->record.settings.cluster[0] == '\0') {
        return true; /* Not specified yet. */
    }
    struct command *command;
    const struct task *task = task_run(core, out, COMMAND_SURVEY, NO_NODE, core->record.version, &command);
    if (task->state != TASK_DONE) {
        (void)reason_wait_for(
            core, task,
            PROBLEM(.code = "not_adopted", .message = "adoption has started and is inspecting the nodes"));
        return true;
    }
    const struct seen *primary = view_latest(core, core->survey.node);
    if (primary == NULL || primary->observation.in_recovery) {
        (void)wait_because(core, .code = "not_adopted",
                           .message = PHRASE("adoption is waiting for the first health check of %s",
                                             view_name(core, core->survey.node)));
        return true;
    }
    struct entry *entry;
    (void)task_propose(core, out, ENTRY_ADOPT, &entry);
    entry->node = core->survey.node;
    entry->position = primary->observation.position;
    entry->epoch = (core->survey.epoch > core->record.epoch ? core->survey.epoch : core->record.epoch) + 1;
    entry->system_identifier = core->survey.system_identifier;
    nodeset trusted = MUTANT("r15-list-trusted") ? ~(nodeset)0 >> (32 - NODES_MAX) : 0;
    rule_compose(core, entry->node, entry->epoch, trusted, trusted == 0 ? 0 : core->record.settings.acks,
                 &entry->rule);
    /* It may have been let go before, and something from then still be on its way. */
    uint64_t given_out = core->record.rule_number;
    entry->rule.number = (core->survey.rule_number > given_out ? core->survey.rule_number : given_out) + 1;
    /* A primary without a stamp was released, or never managed. No earlier stamp counts then (R10). */
    uint64_t after_all = entry->rule.number > 1 ? entry->rule.number : 0;
    entry->first_rule_number =
        core->survey.first_rule_number != 0 ? core->survey.first_rule_number : after_all;
    return true;
}
