/* Servers that answer but do not serve, and links that fail between servers that do. */
#include "base/units.h"
#include "cluster/waits.h"
#include "controller/core/status.h"
#include "controller/diagnosis/internal.h"

/* What pgregent waits for before it replaces the primary. */
static const char *describe_wait(const struct report *report, const struct opinion *found,
                                 char ret_text[PHRASE_SIZE])
{
    const struct settings *settings = &report->record->settings;
    const bool is_storage = found->obstacle == OBSTACLE_WAL || found->obstacle == OBSTACLE_DATA;
    char limit[UNITS_TEXT_SIZE];
    if (report->input->readiness->state == READINESS_BLOCKED) {
        return "pgregent cannot fail over at present.";
    }
    if (found->is_failing) {
        return "pgregent fails over as soon as a standby does better.";
    }
    (void)duration_format(is_storage ? WAIT_LOADED_FACTOR * settings->storage_hung_after_ms
                          : found->obstacle == OBSTACLE_NETWORK ? wait_network_ms(settings)
                          : found->obstacle == OBSTACLE_ERRORS  ? settings->storage_hung_after_ms
                                                                : settings->postmaster_hung_after_ms,
                          limit, sizeof limit);
    return text_format(
        ret_text, PHRASE_SIZE,
        is_storage
            ? "pgregent waits for the disk, at most %s while it is busy, and then fails over if a standby does better."
            : "pgregent fails over if this lasts for %s and a standby does better.",
        limit);
}

static void report_obstacle_of(struct report *report, uint32_t slot, const struct opinion *found)
{
    static const char *const things[] = {[OBSTACLE_NETWORK] = "network interface, MTU and firewall",
                                         [OBSTACLE_ERRORS] =
                                             "PostgreSQL log, memory, process limits and firewall",
                                         [OBSTACLE_SERVER] = "load, postmaster and firewall",
                                         [OBSTACLE_WAL] = "disk of pg_wal",
                                         [OBSTACLE_DATA] = "disks"};
    const char *name = report_node_name(report, slot);
    const bool is_primary = slot == record_acting_primary(report->record);
    const bool is_waited_for =
        is_primary && !node_is_down(report->core, slot) && !record_is_unsettled(report->record);
    char wait[PHRASE_SIZE];
    problem_list_add(
        report->problems, is_primary && found->obstacle != OBSTACLE_DATA ? REPORT_ERROR : REPORT_WARNING,
        name,
        PROBLEM(.code = REASON_NODE_STALLED, .subject = name,
                .message = PHRASE("%s%s is stalled: %s", is_primary ? "primary " : "", name,
                                  found->obstacle == OBSTACLE_NETWORK ? "its network loses or delays packets"
                                                                      : found->message),
                .detail = is_waited_for ? describe_wait(report, found, wait) : NULL,
                .hint = PHRASE("Check the %s on %s.%s", things[found->obstacle], name,
                               is_waited_for ? PHRASE(" To replace it now, run \"pgregent failover %s\".",
                                                      report->cluster)
                                             : "")));
}

static void report_link(struct report *report, uint32_t primary, uint32_t standby)
{
    const struct node_spec *from = &report->record->nodes[primary].spec,
                           *to = &report->record->nodes[standby].spec;
    problem_list_add(report->problems, REPORT_WARNING, to->name,
                     PROBLEM(.code = REASON_LINK_BROKEN, .subject = to->name,
                             .message = PHRASE("the network between %s and %s is cut or loses packets",
                                               from->name, to->name),
                             .detail = "Both servers are running, but not every controller reaches both.",
                             .hint = PHRASE("Check the route and the firewalls between %s and %s.",
                                            from->host, to->host)));
}

void report_obstacles(struct report *report)
{
    const uint32_t primary = record_acting_primary(report->record);
    for (uint32_t slot = 0; report->record->adopted && slot < report->core->n_slots; slot++) {
        const struct opinion *found = core_node_obstacle(report->core, slot);
        if (node_is_stalled(report->core, slot)) {
            report_obstacle_of(report, slot, found);
        } else if (primary < NODES_MAX && core_are_parted(report->core, primary, slot)) {
            report_link(report, primary, slot);
        }
    }
}
