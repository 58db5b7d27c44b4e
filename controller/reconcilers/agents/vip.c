/* Says where the virtual address is. The agents move it by themselves, so this only reports. */
#include <string.h>

#include "cluster/reasons.h"
#include "controller/reconcilers/agents/watch.h"

enum { MOVE_MS = 5000 }; /* A move, or a restart of pgregent-vip, is over sooner. */

static bool is_holder(const struct contact *contact)
{
    return contact->has_answered && contact->status.vip.state == VIP_HELD;
}

/* That of the primary, or else of a holder, or else of any node; NULL if none has one. A silent agent's last word
 * counts. */
static const char *find_address(const struct watch *watch)
{
    const struct contact *found = NULL;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct contact *contact = &watch->contacts[i];
        if (*contact->name == '\0' || contact->status.vip.state == VIP_NONE) {
            continue;
        }
        if (i == watch->vip_primary) {
            return contact->status.vip.address;
        }
        found = found == NULL || is_holder(contact) ? contact : found;
    }
    return found == NULL ? NULL : found->status.vip.address;
}

void vip_tick(struct watch *watch, const struct core *core, uint64_t now_ms)
{
    nodeset holders = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        holders |= is_holder(&watch->contacts[i]) ? NODE_BIT(i) : 0;
    }
    if (holders != watch->vip_holders || core->record.primary != watch->vip_primary ||
        find_address(watch) == NULL) {
        watch->vip_since_ms = now_ms;
    }
    watch->vip_holders = holders;
    watch->vip_primary = core->record.primary;
}

static void report_node(const struct contact *contact, const char *address, bool is_lasting,
                        struct reconciler_report *report)
{
    const struct vip_status *vip = &contact->status.vip;
    const char *name = contact->name;
    const char *setup =
        PHRASE("Run \"pgregent init\" or \"pgregent join\" again on each host, with the same --vip. "
               "After an upgrade, also restart the agent of %s.",
               name);
    if (strcmp(vip->address, address) != 0) {
        problem_list_add(
            report->problems, REPORT_WARNING, name,
            PROBLEM(.code = "vip_differs", .subject = name,
                    .message = PHRASE("%s is not set up for the virtual address %s", name, address),
                    .detail = vip->state == VIP_NONE ? NULL : PHRASE("It has %s.", vip->address),
                    .hint = setup));
    } else if (vip->state == VIP_UNAVAILABLE && is_lasting) {
        problem_list_add(
            report->problems, REPORT_WARNING, name,
            PROBLEM(.code = REASON_VIP_UNAVAILABLE, .subject = name,
                    .message = PHRASE("%s cannot have the virtual address: %s", name, vip->reason),
                    .hint = "Run \"systemctl status pgregent-vip\" on its host."));
    }
    if (*vip->rival != '\0') {
        problem_list_add(
            report->problems, REPORT_ERROR, name,
            PROBLEM(.code = "vip_conflict", .subject = name,
                    .message = PHRASE("another machine than %s also uses the virtual address %s", name,
                                      vip->address),
                    .detail = PHRASE("Its hardware address is %s. Clients may reach either one.", vip->rival),
                    .hint = "Remove the address from that machine."));
    }
    if (vip->is_unfiltered && vip->state != VIP_OUTSIDE) {
        problem_list_add(
            report->problems, REPORT_WARNING, name,
            PROBLEM(.code = "vip_unfiltered", .subject = name,
                    .message = PHRASE("%s cannot delay new connections to the virtual address", name),
                    .detail = "Some fail in a switchover, and PostgreSQL's port can lead to a standby.",
                    .hint = "Install nftables on its host, or see \"journalctl -u pgregent-vip\"."));
    }
}

static const char *explain(const struct contact *primary)
{
    return !primary->has_answered                         ? "its agent is unreachable"
           : primary->status.vip.state == VIP_NONE        ? "it is not set up for that"
           : primary->status.vip.state == VIP_OUTSIDE     ? "it is in another subnet"
           : primary->status.vip.state == VIP_UNAVAILABLE ? primary->status.vip.reason
           : primary->status.pooler.state != POOLER_OPEN  ? "it has no open PgBouncer, or cannot commit"
                                                          : "it cannot commit";
}

static void report_place(const struct watch *watch, const char *address, struct reconciler_report *report)
{
    const struct contact *primary = &watch->contacts[watch->vip_primary];
    const char *why = PHRASE("The primary %s does not have it, because %s.", primary->name, explain(primary));
    if (watch->vip_holders == 0) {
        problem_list_add(report->problems, REPORT_ERROR, NULL,
                         PROBLEM(.code = REASON_VIP_UNHELD, .subject = primary->name,
                                 .message = PHRASE("no host reports having the virtual address %s", address),
                                 .detail = why,
                                 .hint = "Correct that, or switch over to a host in the address's subnet."));
    }
    for (const struct contact *contact = watch->contacts; contact < watch->contacts + NODES_MAX; contact++) {
        if (contact != primary && is_holder(contact) && strcmp(contact->status.vip.address, address) == 0) {
            problem_list_add(
                report->problems, REPORT_WARNING, contact->name,
                PROBLEM(.code = "vip_misplaced", .subject = contact->name,
                        .message =
                            PHRASE("the virtual address %s is on the standby %s", address, contact->name),
                        .detail = PHRASE(
                            "%s Clients of PgBouncer can write, but PostgreSQL's port does not answer.",
                            is_holder(primary) ? "The primary has it too." : why),
                        .hint =
                            PHRASE("Correct that, or run \"pgregent switchover --to %s\".", contact->name)));
        }
    }
}

void vip_report(const struct watch *watch, uint64_t now_ms, struct reconciler_report *report)
{
    const char *address = find_address(watch);
    if (address == NULL) {
        return;
    }
    for (const struct contact *contact = watch->contacts; contact < watch->contacts + NODES_MAX; contact++) {
        if (*contact->name != '\0' && contact->has_answered) {
            report_gauge(report, "pgregent_vip_held", "1 if the node's host has the virtual address.",
                         json_pack("{s:s}", "node", contact->name), is_holder(contact));
            report_node(contact, address, now_ms - contact->since.vip_ms >= MOVE_MS, report);
        }
    }
    if (watch->vip_primary < NODES_MAX && now_ms - watch->vip_since_ms >= MOVE_MS) {
        report_place(watch, address, report);
    }
}
