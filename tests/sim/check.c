#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "controller/core/internal.h"
#include "tests/sim/world.h"

/* The invariants of docs/internals/protocol.md. Those about an act are checked when it happens, the others after every
 * move. */

void check_failed(struct world *world, const char *format, ...)
{
    if (world->violation[0] != '\0') {
        return; /* The first one counts. */
    }
    va_list args;
    va_start(args, format);
    (void)vsnprintf(world->violation, sizeof world->violation, format, args);
    va_end(args);
}

bool check_holds(const struct server *server, const struct ledger *ledger, unsigned len)
{
    return postgres_whole(&server->disk, server->disk.len) >= len &&
           memcmp(server->disk.wal, ledger->wal, len * sizeof ledger->wal[0]) == 0;
}

/* Does the list let somebody acknowledge whom @rule does not know of? */
static bool is_weaker(const struct list *list, const struct rule *rule)
{
    if (rule->acks == 0) {
        return false;
    }
    bool is_released =
        list->n > 0 && list->names[0].epoch == 0; /* Without slots one standby may do for all (R9). */
    if ((is_released ? 1 : list->acks) < rule->acks) {
        return true;
    }
    for (unsigned i = 0; i < list->n; i++) {
        if ((rule_members(rule) & NODE_BIT(list->names[i].server)) == 0 ||
            list->names[i].epoch > rule->epoch) {
            return true;
        }
    }
    return false;
}

/* Has a standby one of the names? */
static bool is_anybody_named(const struct world *world, const struct list *list)
{
    for (unsigned n = 0; n < list->n; n++) {
        const struct label *name = &list->names[n];
        const struct server *standby = &world->servers[name->server % SERVERS_MAX];
        if (standby->name.epoch == name->epoch || standby->disk.file.name.epoch == name->epoch) {
            return true;
        }
    }
    return false;
}

static bool is_in_force(const struct world *world, unsigned at, const struct list *list)
{
    const struct record *record = &world->truth;
    if (list->acks > 0 && !is_anybody_named(world, list)) {
        return true; /* Nobody can acknowledge. */
    }
    for (unsigned i = 0; i < record->n_rules + record->n_unrevoked; i++) {
        const struct rule *rule =
            i < record->n_rules ? &record->rules[i] : &record->unrevoked[i - record->n_rules];
        if (rule->primary == at && !is_weaker(list, rule)) {
            return true;
        }
    }
    return false;
}

/* I1, I2: all commits that were ever acknowledged lie on one line. A former primary may still get a report
 * that was under way; what it acknowledges then, the new one holds. */
void check_commit(struct world *world, unsigned at, unsigned end)
{
    struct ledger *ledger = &world->ledger;
    const struct server *server = &world->servers[at];
    uint32_t timeline = postgres_timeline(server);
    if (!check_holds(server, ledger, end < ledger->n ? end : ledger->n)) {
        check_failed(world,
                     "I1: pg%u acknowledges a commit, and does not hold one that was acknowledged before",
                     at + 1);
    }
    if (timeline < ledger->timeline && end > ledger->n) {
        check_failed(world, "I2: pg%u acknowledges on timeline %u after one on %u", at + 1, timeline,
                     ledger->timeline);
    }
    ledger->timeline = timeline > ledger->timeline ? timeline : ledger->timeline;
}

/* I5: what is written on a server only grows. */
void check_stamp(struct world *world, unsigned at, uint32_t epoch, uint64_t rule_number)
{
    const struct settings_file *file = &world->servers[at].disk.file;
    if (epoch < file->stamp_epoch || (epoch == file->stamp_epoch && rule_number < file->stamp_rule)) {
        check_failed(world, "I5: pg%u obeys epoch %u, rule %llu after %s", at + 1, epoch,
                     (unsigned long long)rule_number, file->stamp);
    }
}

/* I7, R9, R10: whoever gets a name holds nothing that its upstream does not. */
void check_follow(struct world *world, const struct run *run)
{
    const unsigned at = run->server, upstream = run->command.upstream;
    const struct server *server = &world->servers[at];
    const struct server *from = &world->servers[upstream];
    if (from->disk.identifier != server->disk.identifier) {
        return; /* It is not let in there. */
    }
    if (from->replaced > run->number) {
        return; /* That has other files by now, which get no list with a name of the command's epoch. */
    }
    restore_check_follow(world, run);
    if (server->replayed > from->disk.len ||
        memcmp(server->disk.wal, from->disk.wal, server->replayed * sizeof server->disk.wal[0]) != 0) {
        check_failed(world, "I7: pg%u has diverged from pg%u and is given a name there", at + 1,
                     upstream + 1);
    }
}

/* L3: nobody is replaced for being down whom a standby has just heard from, or a majority still reaches
 * (R12).
 */
void check_proposal(struct world *world, unsigned by, const struct entry *entry)
{
    const struct controller *controller = &world->controllers[by];
    uint32_t primary = controller->core.record.primary;
    bool is_down = entry->kind == ENTRY_BEGIN &&
                   world->servers[primary % SERVERS_MAX].disk.identifier == SYSTEM_IDENTIFIER &&
                   strstr(entry->recovery.cause, " is down") != NULL;
    unsigned votes = 0;
    for (unsigned c = 0; is_down && c < CONTROLLERS; c++) {
        votes += controller->verdicts[c][controller->core.record.primary] == VERDICT_UP;
    }
    if (votes > CONTROLLERS / 2) {
        check_failed(world, "L3: c%u replaces the primary, although %u controllers reach it", by + 1, votes);
    }
    for (unsigned i = 0; is_down && i < world->options.servers; i++) {
        /* It may still follow the one before, or one that this controller does not know of yet. */
        uint32_t epoch = controller->hearing[i].epoch;
        const struct node *node = &controller->core.record.nodes[i];
        bool is_left_alone = controller->hearing[i].is_unnamed && (node->duty != DUTY_NONE || node->fenced ||
                                                                   core_keeps_delay(&controller->core, i));
        if (i != primary && controller->core.seen[i].at_ms != 0 && !is_left_alone &&
            (epoch == 0 || epoch == controller->core.record.committed_epoch) &&
            world->now_ms < controller->hearing[i].heard_ms + world->truth.settings.down_after_ms) {
            check_failed(world, "L3: c%u replaces the primary, although pg%u hears from it", by + 1, i + 1);
        }
    }
}

/* I1, without waiting for the failover that would break it: under some rule in force so many standbys hold what was
 * acknowledged that whoever blocks that rule has one of them. Files that people replace are found out later (R4). */
static void check_copies(struct world *world)
{
    const struct record *record = &world->truth;
    bool is_safe = !record->adopted || record_is_unsettled(record) || world->options.hands != 0 ||
                   world->lacks_copy || world->ledger.n == 0;
    for (const struct rule *rule = record->rules; !is_safe && rule < record->rules + record->n_rules;
         rule++) {
        unsigned holders = 0;
        for (unsigned i = 0; i < rule->n_names; i++) {
            holders += check_holds(&world->servers[rule->names[i]], &world->ledger, world->ledger.n);
        }
        is_safe = holders >= rule->acks;
    }
    if (!is_safe) {
        check_failed(world, "I1: an acknowledged commit is on fewer standbys than any rule in force says");
    }
}

/* Have these files diverged from the primary, and would get a name there all the same: were they started as a standby's, or after
 * a `rejoin` hook has given them a new stamp? @is_copy: an old one, of which nobody makes a standby by hand. */
static bool would_pass(const struct record *record, const struct server *primary, const struct files *files,
                       bool is_copy)
{
    if (files->identifier != primary->disk.identifier || !files_have_diverged(files, &primary->disk)) {
        return false;
    }
    unsigned end;
    /* Only `follow` looks for that. Once the primary is settled, the next freeze has to tell, too. */
    bool is_unknown =
        record_is_unsettled(record) && command_is_on_unknown_timeline(record, files, files->file.stamp_rule);
    bool would_follow = (files->standby_file || !is_copy) && postgres_leads_on(primary, files, &end) &&
                        postgres_whole(files, files->len) <= end &&
                        !command_is_on_another_timeline(record, files, files->file.stamp_rule) && !is_unknown;
    return would_follow ||
           (files_stay_diverged(files, primary) && !command_is_refused_by_hook(record, files));
}

/* A quarantine ends with a clone. That anybody has made a backup just before it began is too rare to be left to chance. */
static void keep_suspects(struct world *world)
{
    for (unsigned i = 0; i < world->options.servers; i++) {
        struct server *server = &world->servers[i];
        bool is_quarantined = world->truth.nodes[i].duty == DUTY_RECLONE;
        if (is_quarantined && !server->is_quarantined) {
            server->suspect = server->disk;
        }
        server->is_quarantined = is_quarantined;
    }
}

/* I7, without waiting for the server that comes back, or the backup that is restored. */
static void check_strangers(struct world *world)
{
    const struct record *record = &world->truth;
    const struct server *primary = &world->servers[record_acting_primary(record) % SERVERS_MAX];
    /* A restore that has replaced the primary's files cannot be cancelled, and quarantines every node (R17). */
    bool gives_names = record->adopted && !primary->disk.standby_file &&
                       !restore_is_unrecorded(world, record_acting_primary(record) % SERVERS_MAX) &&
                       (!record_is_unsettled(record) || record->recovery.step == STEP_PROMOTED);
    if (gives_names) {
        restore_discard_namesakes(world);
    }
    for (unsigned i = 0; gives_names && i < world->options.servers; i++) {
        const struct server *server = &world->servers[i];
        if (record->nodes[i].duty != DUTY_RECLONE && !held_keeps_out(primary, i) &&
            would_pass(record, primary, &server->disk, server->disk.old_copy)) {
            check_failed(world, "I7: pg%u has diverged, and nothing tells", i + 1);
        }
        /* After such a restore, the guide has all earlier backups retired. */
        if (!world->were_hosts_restored && (would_pass(record, primary, &server->backup, true) ||
                                            would_pass(record, primary, &server->suspect, true))) {
            check_failed(world, "I7: a backup of pg%u has diverged, and nothing tells", i + 1);
        }
    }
}

/* The entry may come after the server has got other files. */
static void note_freeze(struct server *server, struct position position)
{
    const unsigned end = server->replays_slowly ? postgres_whole(&server->disk, server->disk.len) : server->replayed;
    const struct position now = {postgres_timeline(server), lsn_of(end)};
    bool is_there = now.timeline == position.timeline && now.lsn == position.lsn && server->in_recovery &&
                    server->disk.identifier == SYSTEM_IDENTIFIER;
    server->frozen = is_there ? server->disk.wal[end - 1] : 0;
}

/* Do @files hold all that server @at did when it was frozen? No two pieces are the same, so the last one tells. */
static bool holds_frozen(const struct world *world, const struct files *files, unsigned at)
{
    unsigned len = len_of(world->truth.nodes[at].frozen.lsn);
    return len <= files->len && files->wal[len - 1] == world->servers[at].frozen;
}

/* Would a leader ask what it holds, were it up: as a standby that is frozen, or as a way back (R6)? */
static bool may_be_chosen(const struct world *world, unsigned at)
{
    const struct record *record = &world->truth;
    const struct node *node = &record->nodes[at];
    const struct server *server = &world->servers[at];
    if (server->disk.standby_file) {
        return node->frozen_epoch == record->epoch && node->duty != DUTY_RECLONE && server->frozen != 0 &&
               holds_frozen(world, &server->disk, at);
    }
    return server->disk.identifier == SYSTEM_IDENTIFIER &&
           (node->promoted_epoch > record->committed_epoch ||
            (at == record->primary && node->duty != DUTY_RECLONE &&
             postgres_timeline(server) == record->timeline));
}

/* Where the recorded history says that server @at holds what another one did, it does (R10). */
static void check_comparisons(struct world *world, unsigned at, const struct observation *serving)
{
    const struct record *record = &world->truth;
    const struct position known = choice_known_position(record, at, serving);
    for (unsigned i = 0; i < world->options.servers; i++) {
        const struct node *other = &record->nodes[i];
        if (i != at && other->frozen_epoch > record->committed_epoch && world->servers[i].frozen != 0 &&
            !holds_frozen(world, &world->servers[at].disk, i) &&
            record_compare(record, other->frozen, known) <= 0) {
            check_failed(world, "R10: pg%u passes for holding what pg%u held when it was frozen", at + 1,
                         i + 1);
        }
    }
}

/* I6, without waiting for the server to come back, for better ones to be lost, or for a commit that rests on a wrong comparison. */
static void check_choices(struct world *world)
{
    static struct observation shown;
    const struct record *record = &world->truth;
    bool is_choosing = record_is_unsettled(record) && record->recovery.step < STEP_CHOSEN;
    for (unsigned at = 0; is_choosing && at < world->options.servers; at++) {
        if (!may_be_chosen(world, at) || restore_is_unrecorded(world, at)) { /* Paused until then (R17). */
            continue;
        }
        const struct server *server = &world->servers[at];
        const struct observation *serving = server->disk.standby_file ? NULL : &shown;
        shown.position = postgres_position(server);
        check_comparisons(world, at, serving);
        if (!record->recovery.accept_loss && !check_holds(server, &world->ledger, world->ledger.n) &&
            choice_holds_acknowledged(record, at, serving)) {
            check_failed(world, "I6: pg%u could be chosen, and does not hold all acknowledged commits",
                         at + 1);
        }
    }
}

/* R14: the ledger has lost something, and that lies within what the operator was told. What a candidate wrote has no stated
 * place; nor does anybody answer for files that people replace meanwhile. */
static void check_price(struct world *world)
{
    const char *loss = world->truth.recovery.loss,
               *range = strstr(loss, "0/"); /* The first LSN is what is kept. */
    if (range != NULL && strstr(loss, "promotion") == NULL && world->options.hands == 0 &&
        lsn_of(world->ledger.n) < strtoull(range + strlen("0/"), NULL, 16)) {
        check_failed(world, "R14: more is lost than was stated: %.200s", loss);
    }
}

/* R10: the record holds one history. */
static void check_history(struct world *world)
{
    const struct record *record = &world->truth;
    for (unsigned i = 1; i < record->n_timelines; i++) {
        const struct timeline *before = &record->timelines[i - 1], *it = &record->timelines[i];
        if (it->number <= before->number || it->rule_number < before->rule_number) {
            check_failed(world, "R10: the history has timeline %u after %u", it->number, before->number);
        }
    }
}

/* An entry took effect. */
void check_entry(struct world *world, const struct entry *entry)
{
    const struct record *record = &world->truth;
    const struct recovery *recovery = &record->recovery;
    struct ledger *ledger = &world->ledger;
    if (!record_is_unsettled(record)) {
        world->settled_rule_number = record->chosen_rule_number;
    }
    check_history(world);
    site_check_entry(world, entry);
    restore_check_entry(world, entry);
    if (entry->kind == ENTRY_ADOPT || entry->kind == ENTRY_PROMOTING) {
        ledger->era = world->servers[record_acting_primary(record)].disk.era;
    }
    if (entry->kind == ENTRY_ADOPT) {
        world->pooler.server = (uint8_t)entry->node;
        world->pooler.paused = false;
    }
    /* R13: what a change by hand left behind is put on record, and says so. */
    if (entry->kind == ENTRY_RULE && record->settings.on_shortage == ON_SHORTAGE_BLOCK &&
        entry->rule.acks < record->settings.acks && entry->text[0] == '\0') {
        check_failed(world, "R13: commits wait for %u standbys, although they are to wait for %u",
                     entry->rule.acks, record->settings.acks);
    }
    /* I8: whoever takes its place does so after it was cut off, where that is required. */
    bool is_planned = recovery->kind == RECOVERY_SWITCHOVER && recovery->attempts == 1;
    if (entry->kind == ENTRY_REVOKED && world->options.fence != 0 && !is_planned &&
        !(record_is_restoring(record) && recovery->wanted == recovery->old_primary) &&
        world->served[HOOK_FENCE] != recovery->epoch) {
        check_failed(world, "I8: no fence hook has ended well in epoch %u", recovery->epoch);
    }
    bool is_paid = entry->kind == ENTRY_PROMOTING && recovery->accept_loss;
    if (record->settings.acks == 0) {
        world->was_free = true;
        ledger->n = ledger->timeline = 0;
    }
    check_copies(world);
    keep_suspects(world);
    check_strangers(world);
    if (entry->kind == ENTRY_FROZEN) {
        note_freeze(&world->servers[entry->node], entry->position);
    }
    check_choices(world);
    for (unsigned i = 0; (entry->kind == ENTRY_CHOSEN || is_paid) && i < world->options.servers; i++) {
        struct server *server = &world->servers[i];
        if (i != recovery->candidate) {
            server->given_up |= is_paid; /* Reports may be under way to it that nobody can recall. */
            server->was_left_free |= record->settings.acks == 0;
        } else if (is_paid || !recovery->accept_loss) { /* Who is forced counts from its promotion on. */
            server->given_up = server->was_left_free = false;
        }
    }
    if (entry->kind != ENTRY_PROMOTING && entry->kind != ENTRY_PROVEN && !is_paid) {
        return;
    }
    const struct server *server = &world->servers[record_acting_primary(record)];
    if (server->disk.identifier !=
        SYSTEM_IDENTIFIER) { /* Somebody has created it anew in this very moment. */
        return;
    }
    const struct node *node = &record->nodes[record_acting_primary(record)];
    bool is_frozen = node->frozen_epoch == recovery->epoch;
    /* R14: the operator has accepted it. What the new primary is known to hold is all that is promised. It may be a former
     * one, on an older timeline. */
    ledger->timeline = is_paid ? 0 : ledger->timeline;
    const unsigned acknowledged = ledger->n;
    while (is_paid && (!check_holds(server, ledger, ledger->n) ||
                       (is_frozen && ledger->n > 0 && lsn_of(ledger->n) > node->frozen.lsn))) {
        ledger->n--;
    }
    if (ledger->n < acknowledged) {
        check_price(world);
    }
    /* I6: nobody may be promoted who has missed one of them. */
    if (!check_holds(server, ledger, ledger->n)) {
        check_failed(world, "%s: pg%u does not hold all acknowledged commits",
                     entry->kind == ENTRY_PROMOTING ? "I6" : "I1", record_acting_primary(record) + 1);
    }
}

/* Could @server have a commit acknowledged, as things stand? */
static bool can_acknowledge(const struct world *world, unsigned at)
{
    const struct server *server = &world->servers[at];
    if (!server->up || server->in_recovery) {
        return false;
    }
    if (world->lists[server->list].acks == 0) {
        return true;
    }
    for (unsigned i = 0; i < SENDERS; i++) {
        const struct list *list = &world->lists[server->senders[i].list];
        unsigned count = 0;
        for (unsigned n = 0; server->senders[i].priority > 0 && n < SENDERS; n++) {
            const struct walsender *sender = &server->senders[n];
            const struct server *standby = &world->servers[sender->standby % SERVERS_MAX];
            count += sender->pid != 0 && sender->standby != NOBODY && sender->priority > 0 &&
                     standby->receiver == sender->pid && standby->receives_from == at &&
                     (!standby->waits || standby->upstream != NOBODY);
        }
        if (server->senders[i].pid != 0 && server->senders[i].priority > 0 && count >= list->acks) {
            return true;
        }
    }
    return false;
}

bool check_is_forced(const struct world *world)
{
    return record_is_recovering(&world->truth) && world->truth.recovery.loss[0] != '\0';
}

bool check_is_unrevoked(const struct world *world, unsigned at)
{
    bool is_left_behind = false;
    for (unsigned i = 0; i < world->truth.n_unrevoked; i++) {
        is_left_behind |= world->truth.unrevoked[i].primary == at;
    }
    return is_left_behind && (record_is_unsettled(&world->truth) || at != world->truth.primary);
}

bool check_is_free(const struct world *world, unsigned at)
{
    return world->truth.settings.acks == 0 || world->servers[at].was_left_free ||
           (world->was_free && world->lists[world->servers[at].list].acks == 0 &&
            at != record_acting_primary(&world->truth));
}

bool check_is_by_hand(const struct server *server)
{
    bool is_by_hand = server->disk.file.list == LIST_BY_HAND || server->loaded.list == LIST_BY_HAND ||
                      server->list == LIST_BY_HAND;
    for (unsigned i = 0; i < SENDERS; i++) {
        is_by_hand |= server->senders[i].pid != 0 && server->senders[i].list == LIST_BY_HAND;
    }
    return is_by_hand;
}

static bool is_from_before(uint32_t name_epoch, uint32_t epoch)
{
    return name_epoch != 0 && name_epoch < epoch;
}

/* I7: who was frozen uses no name from before, and a primary that was fenced lets no client in, whatever restarts.
 * Files that people put back are their affair. */
static void check_restraint(struct world *world, unsigned at)
{
    struct server *server = &world->servers[at];
    const struct settings_file *file = &server->disk.file;
    const struct node *node = &world->truth.nodes[at];
    bool goes_on = (file->upstream < SERVERS_MAX && is_from_before(file->name.epoch, node->frozen_epoch)) ||
                   (server->receiver != 0 && is_from_before(server->name.epoch, node->frozen_epoch));
    server->disk.put_back =
        server->disk.put_back && (goes_on || server->upstream != file->upstream); /* Until it is detached. */
    if (goes_on && !server->disk.put_back) {
        check_failed(world, "I7: pg%u was frozen in epoch %u, and goes on as %s", at + 1, node->frozen_epoch,
                     file->name.text);
    }
    if (server->fenced == 0) {
        return;
    }
    /* Until another one is chosen, the old primary may be the way back, but is not there yet. */
    bool is_primary = at == record_acting_primary(&world->truth) &&
                      (!record_is_unsettled(&world->truth) || world->truth.recovery.step >= STEP_CHOSEN);
    server->fenced = is_primary || server->in_recovery ? 0 : server->fenced;
    if (server->fenced != 0 && server->up && !server->loaded.closed) {
        check_failed(world, "I7: pg%u was fenced, and lets clients in", at + 1);
    }
}

/* After every move. */
void check_world(struct world *world)
{
    unsigned able = 0, n = 0;
    for (unsigned i = 0; i < world->options.servers; i++) {
        const struct server *server = &world->servers[i];
        check_restraint(world, i);
        if (!server->up || server->in_recovery || check_is_by_hand(server) ||
            server->disk.identifier != SYSTEM_IDENTIFIER) {
            continue;
        }
        /* Outside the promise, as in client_told(): with a standby's backup of that time it is a cluster of its own. */
        bool is_old_backup = server->disk.old_copy && server->given_up;
        if (!check_is_free(world, i) && !check_is_unrevoked(world, i) && !is_old_backup &&
            can_acknowledge(world, i)) {
            able = able * 10 + i + 1;
            n++;
        }
        /* A former primary goes on with its last rule, which is blocked, or was given up by an operator; that
         * is I3's affair. It may be forced to go on as the primary, and is told its new rule first. */
        if (!world->truth.adopted || i != record_acting_primary(&world->truth) ||
            (check_is_forced(world) && world->truth.recovery.step < STEP_PROMOTING)) {
            continue;
        }
        uint16_t list = server->disk.file.list; /* The others are mostly the same. */
        bool covered =
            is_in_force(world, i, &world->lists[list]) &&
            (server->loaded.list == list || is_in_force(world, i, &world->lists[server->loaded.list]));
        for (unsigned s = 0; covered && s < SENDERS; s++) {
            const struct walsender *sender = &server->senders[s];
            covered = sender->pid == 0 || sender->list == list ||
                      is_in_force(world, i, &world->lists[sender->list]);
        }
        bool may_be_alone = false; /* The checkpointer's copy only says whether commits wait at all. */
        for (unsigned r = 0; r < world->truth.n_rules; r++) {
            may_be_alone |= world->truth.rules[r].primary == i && world->truth.rules[r].acks == 0;
        }
        if (world->lists[server->list].acks == 0 && !may_be_alone) {
            check_failed(world, "I4: commits on pg%u wait for nobody, which no rule in force says", i + 1);
        }
        if (!covered) {
            check_failed(world, "I4: pg%u enforces \"%s\", which no rule in force covers", i + 1,
                         world->lists[server->disk.file.list].text);
        }
    }
    if (n > 1) {
        check_failed(world, "I3: more than one server can have commits acknowledged: %u", able);
    }
}
