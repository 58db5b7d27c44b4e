#include <stdio.h>
#include <string.h>

#include "tests/sim/world.h"

/* Who uses the cluster: clients that commit, directly or through a pooler that hooks point at the primary,
 * and operators with their requests. */

/* --- Clients. */

/* A client commits a record of @pieces. Sessions on a server that was the primary once go on as long as it
 * lets them. */
bool client_commit(struct world *world, unsigned at, unsigned pieces)
{
    const struct server *server = &world->servers[at];
    if (server->disk.len > WAL_MAX / 2 || server->loaded.read_only || server->loaded.closed ||
        server->crowded || server->stopped || (world->pooler.paused && world->pooler.server == at)) {
        return false;
    }
    return postgres_commit(world, at, pieces);
}

/* PostgreSQL says that the commit which ends at @end is done. */
void client_told(struct world *world, unsigned at, unsigned end)
{
    struct ledger *ledger = &world->ledger;
    const struct server *server = &world->servers[at];
    /* An operator went on without the former primary, or without revoking its right to acknowledge (R14); or
     * emptied its list, which is in force before anybody can put it on record (R2). Or a restore has
     * replaced its files, and the ledger is still that of the old data (R17). */
    bool is_paid = check_is_free(world, at) || server->disk.identifier != SYSTEM_IDENTIFIER ||
                   check_is_by_hand(server) || postgres_is_deceived(world, server) || server->given_up ||
                   check_is_unrevoked(world, at) || server->disk.era > ledger->era;
    if (is_paid) {
        return;
    }
    trace(world, "   pg%u: acknowledged up to %u", at + 1, end);
    check_commit(world, at, end);
    site_check_commit(world, at, end);
    if (end > ledger->n) {
        (void)memcpy(ledger->wal + ledger->n, server->disk.wal + ledger->n,
                     (end - ledger->n) * sizeof server->disk.wal[0]);
        ledger->n = end;
    }
}

void client_doubt(struct world *world, const struct rule *rule, const struct walsender *sender)
{
    struct ledger *ledger = &world->ledger;
    uint32_t holders = sender->standby == NOBODY ? 0 : rule->acks;
    for (unsigned i = 0; sender->standby == NOBODY && i < world->options.servers; i++) {
        world->servers[i].given_up |= i != rule->primary; /* A former primary may yet get a report. */
    }
    while (holders < rule->acks && ledger->n > 0) {
        holders = 0;
        for (unsigned i = 0; i < rule->n_names; i++) {
            holders += check_holds(&world->servers[rule->names[i]], ledger, ledger->n);
        }
        ledger->n -= holders < rule->acks;
    }
}

/* A rule may say that the other copy of a commit was there, and nowhere else. What the record knows the
 * server to have held must not be forgotten all the same (R4). */
void client_lose(struct world *world, unsigned at)
{
    const struct record *record = &world->truth;
    struct ledger *ledger = &world->ledger;
    nodeset needed = 0;
    for (unsigned i = 0; i < SERVERS_MAX * SENDERS;
         i++) { /* Nor does it count what it reported until then. */
        struct walsender *sender = &world->servers[i / SENDERS].senders[i % SENDERS];
        sender->pid = sender->standby == at ? 0 : sender->pid;
    }
    for (unsigned i = 0; i < record->n_rules; i++) {
        needed |= rule_members(&record->rules[i]);
    }
    while ((needed & NODE_BIT(at)) != 0 && !check_holds(&world->servers[at], ledger, ledger->n) &&
           lsn_of(ledger->n) > record->nodes[at].floor.lsn) {
        ledger->n--;
        ledger->timeline = 0; /* That of the commit which is written off. */
    }
}

/* --- The pooler's hook. It keeps the epoch that it served last, and refuses a lower one. */

bool client_hook(struct world *world, enum hook_event event, uint32_t epoch, unsigned primary,
                 bool *ret_final)
{
    struct pooler *pooler = &world->pooler;
    *ret_final = false;
    bool is_for_pooler = event == HOOK_PAUSE || event == HOOK_RESUME || event == HOOK_SWITCH;
    bool is_broken = (world->broken >> (is_for_pooler ? HOOK_SWITCH : event) & 1) != 0;
    if (is_broken || !is_for_pooler) {
        return !is_broken;
    }
    if (epoch < pooler->epoch || (event == HOOK_PAUSE && epoch == pooler->moved_epoch)) {
        *ret_final = true;
        return false;
    }
    pooler->epoch = epoch;
    if (event == HOOK_SWITCH) {
        pooler->server = (uint8_t)primary;
    }
    pooler->paused = event == HOOK_PAUSE;
    pooler->moved_epoch = pooler->paused ? pooler->moved_epoch : epoch;
    return true;
}
