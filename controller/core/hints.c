#include <stdio.h>

#include "controller/core/internal.h"
#include "controller/core/status.h"

/* The hints of a blocked failover. They offer a forced one only after naming the nodes whose return would lose
 * nothing. */

static nodeset find_down(const struct core *core, nodeset nodes)
{
    nodeset down = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        down |= view_name(core, i)[0] != '\0' && !view_is_up(core, i) ? NODE_BIT(i) : 0;
    }
    return down & nodes;
}

/* "Start pg1, or else pg2, pg3" */
static char *describe_start(const struct core *core, nodeset primary, nodeset standbys, char *ret_text,
                            size_t size)
{
    char first[NAME_SIZE], others[TEXT_SIZE / 2];
    (void)snprintf(ret_text, size, "Start %s%s%s",
                   primary != 0 ? view_names(core, primary, first, sizeof first) : "",
                   primary != 0 && standbys != 0 ? ", or else " : "",
                   standbys != 0 ? view_names(core, standbys, others, sizeof others) : "");
    return ret_text;
}

/* Would it be taken back if it returned (R6)? Not if it has lost WAL. */
static nodeset find_returnable(const struct core *core, uint32_t primary)
{
    const struct node *it = &core->record.nodes[primary];
    bool may_return = it->duty != DUTY_RECLONE || it->promoted_epoch > core->record.committed_epoch;
    return may_return ? find_down(core, NODE_BIT(primary)) : 0;
}

char *hint_before_loss(const struct core *core, uint32_t primary, nodeset standbys, const char *otherwise,
                       char *ret_text, size_t size)
{
    const nodeset first = find_returnable(core, primary);
    const nodeset others = find_down(core, standbys & ~NODE_BIT(primary));
    char remedy[TEXT_SIZE], lost[TEXT_SIZE / 2];
    if ((first | others) == 0) {
        (void)snprintf(remedy, sizeof remedy, "%s", otherwise);
    } else {
        (void)describe_start(core, first, others, remedy, sizeof remedy);
    }
    if (first == 0 && !record_is_unsettled(&core->record)) {
        (void)snprintf(lost, sizeof lost, "%s is lost for good", view_name(core, primary));
    } else {
        (void)snprintf(lost, sizeof lost, "that is impossible");
    }
    (void)snprintf(ret_text, size, "%s. If %s, run \"pgregent failover %s --accept-data-loss\".", remedy,
                   lost, core->cluster);
    return ret_text;
}

bool hint_without_candidate(const struct core *core, struct kept_problem *ret_why)
{
    static const char message[] = "no reachable standby may be promoted";
    const uint32_t primary = record_newest_rule(&core->record)->primary;
    const bool is_down = find_returnable(core, primary) != 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        if (view_is_standby(core, i) && core_lacks_data(core, i)) {
            return because(ret_why, .code = REASON_NO_CANDIDATE, .message = message,
                           .detail = PHRASE("On %s, %.100s.", view_name(core, i),
                                            view_latest(core, i)->observation.missing_data),
                           .hint = PHRASE("Restore that data%s%s.", is_down ? ", or start " : "",
                                          is_down ? view_name(core, primary) : ""));
        }
    }
    return because(ret_why, .code = REASON_NO_CANDIDATE, .message = message,
                   .hint =
                       PHRASE("Start%s%s%s undrain or unfence a standby; \"pgregent status %s\" lists them.",
                              is_down ? " " : "", is_down ? view_name(core, primary) : "",
                              is_down ? ". Or start," : ",", core->cluster));
}
