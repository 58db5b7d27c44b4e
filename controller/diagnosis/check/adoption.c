/* The checks as part of an adoption (R15). */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/pg_conninfo.h"
#include "controller/act/steps/configure.h"
#include "controller/act/steps/conninfo.h"
#include "controller/act/steps/notes.h"
#include "controller/act/steps/upstream.h"
#include "controller/diagnosis/check/inspection.h"

nodeset adoption_judge_stamps(const struct action *action, struct survey *survey)
{
    struct survey_node nodes[NODES_MAX] = {0};
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct facts *facts = &action->inspection->nodes[i];
        if (facts->is_known) {
            nodes[i].stamp = facts->stamp;
            (void)pg_conninfo_application_name(facts->settings[SETTING_PRIMARY_CONNINFO].value,
                                               nodes[i].application_name, sizeof nodes[i].application_name);
        }
    }
    return survey_judge(&action->record, nodes, survey);
}

void adoption_refuse_old_stamps(struct action *action)
{
    struct survey survey = {.node = action->record.primary};
    nodeset outdated = adoption_judge_stamps(action, &survey);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if ((outdated & NODE_BIT(i)) != 0) {
            finding_set_fix(
                finding_add(action, FINDING(FINDING_ERROR, 0, .code = "stamp_outdated"), i,
                            "its pgregent.stamp is older than the primary's, so it may be a restored"
                            " backup of an abandoned timeline"),
                "Re-clone it with pg_basebackup. If it has only ever followed this primary, run"
                " ALTER SYSTEM RESET pgregent.stamp on it and reload.");
        }
    }
}

static bool inherits_login(const struct action *action, uint32_t primary)
{
    const struct facts *nodes = action->inspection->nodes;
    bool has_own = false;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        has_own |= nodes[i].in_recovery &&
                   conninfo_has_own_login(&action->record, nodes[i].settings[SETTING_PRIMARY_CONNINFO].value);
    }
    return has_own && nodes[primary].settings[SETTING_PRIMARY_CONNINFO].value[0] == '\0';
}

static void warn_of_login(struct action *action, uint32_t node)
{
    const struct facts *facts = &action->inspection->nodes[node];
    const struct node_spec *primary = &action->record.nodes[action->record.primary].spec;
    const char *host = node_replication_host(primary);
    if (conninfo_has_password(facts->settings[SETTING_PRIMARY_CONNINFO].value)) {
        finding_set_fix(
            finding_add(action, FINDING(FINDING_WARNING, 0, .code = "conninfo_has_password"), node,
                        "primary_conninfo contains a password, which PostgreSQL logs at each change"),
            "Move the password to a password file.");
    }
    bool is_same_host =
        strcmp(facts->sender_host, host) == 0 ||
        (primary->replication_host[0] == '\0' &&
         strcmp(facts->sender_host, action->inspection->nodes[action->record.primary].server_address) == 0);
    bool cascades = action->record.nodes[node].spec.replicate_from[0] != '\0';
    if (facts->sender_host[0] != '\0' && !cascades &&
        (!is_same_host || facts->sender_port != node_replication_port(primary))) {
        finding_set_fix(
            finding_add(
                action, FINDING(FINDING_WARNING, 0, .code = "replication_address_differs"), node,
                "it streams from %.70s:%u; apply will point it at %.70s:%u, and fail if it does not stream from there",
                facts->sender_host, facts->sender_port, host, node_replication_port(primary)),
            "If replication has its own network, set nodes.replication_host in the specification.");
    }
}

/* Will the standbys stream through slots? */
static bool serves_slots(const struct action *action)
{
    const struct record *record = &action->record;
    return record_needs_slots(record) ||
           slot_view_serves_slots(&action->inspection->nodes[record->primary].slots, &record->settings);
}

/* The changes are found by the functions that make them. */
void adoption_announce(struct action *action, uint32_t node)
{
    const struct record *record = &action->record;
    const struct facts *facts = &action->inspection->nodes[node];
    char slot[64] = "", standby[64], lost[TEXT_SIZE / 2];
    struct finding *finding = finding_add(action, PASSED, node, "adopting the cluster changes settings");
    FILE *out = fmemopen(finding->mend, sizeof finding->mend - 1, "w");
    assert(out != NULL);
    (void)fprintf(out, "pgregent.stamp from 'none' to a value that identifies these controllers\n");
    if (!facts->in_recovery) {
        if (inherits_login(action, node)) {
            (void)fprintf(out,
                          "primary_conninfo to the login options of its standbys, for when it becomes one\n");
        }
        (void)fprintf(out, "synchronous_standby_names from '%s' to a list that pgregent keeps up to date\n%s",
                      facts->settings[SETTING_SYNCHRONOUS_STANDBY_NAMES].value,
                      serves_slots(action) ? "a replication slot for each standby: pgregent_NAME" : "");
        (void)fclose(out);
        return;
    }
    const char *own = facts->slots.primary_slot_name;
    bool has_own = slot_view_find(&action->inspection->nodes[record->primary].slots, own) != NULL;
    bool keeps_own = !record_needs_slots(record) && record->settings.slots_mode == SLOTS_OFF;
    if (has_own && (keeps_own || (facts->slots.is_delayed && record_is_bystander(record, node)))) {
        (void)snprintf(slot, sizeof slot, "%s", own);
    } else if (has_own || serves_slots(action)) {
        (void)slot_format(record, node, slot, sizeof slot);
    }
    action->notes->syncs_slots = facts->slots.syncs_slots;
    (void)memcpy(action->notes->settings, facts->settings, sizeof action->notes->settings);
    want_following(action, record->primary, standby_name_format(record, node, 1, standby, sizeof standby),
                   slot);
    settings_show_changes(action, out);
    (void)fclose(out);
    if (conninfo_lost(facts->settings[SETTING_PRIMARY_CONNINFO].value,
                      action->notes->settings[SETTING_PRIMARY_CONNINFO].wanted, lost,
                      sizeof lost)[0] != '\0') {
        finding_set_fix(finding_add(action, FINDING(FINDING_WARNING, 0, .code = "conninfo_loses_options"),
                                    node, "its primary_conninfo will be without %s", lost),
                        "Put the password into the file replication.passfile, and certificates into"
                        " ~postgres/.postgresql, on every node.");
    }
    warn_of_login(action, node);
}
