/* Making a server the primary, and proving its rule. */
#include <stdio.h>
#include <string.h>

#include "tests/sim/steps/steps.h"

/* Of those that were ever used it keeps the ones in @kept. */
static void drop_slots(struct server *server, nodeset kept)
{
    for (unsigned i = 0; i < SENDERS; i++) {
        const struct walsender *sender = &server->senders[i];
        kept |= sender->pid != 0 && sender->has_slot ? NODE_BIT(sender->standby) : 0;
    }
    server->slots &= (uint8_t)(kept | ~server->used_slots);
    server->used_slots &= (uint8_t)kept;
}

/* R2, step 2; R13. */
int step_install(struct world *world, struct run *run, struct server *server)
{
    const struct record *record = run->record;
    const struct node *node = &record->nodes[run->server];
    bool is_candidate = node->frozen_epoch == run->command.epoch;
    bool was_primary = !is_candidate && record->recovery.step == STEP_CHOSEN;
    if (run->step == 1 && was_primary && server->in_recovery) {
        return step_refuse_diverged(server, "it was out of recovery, and is a standby by now");
    }
    if (run->step == 1 && (!is_candidate || !server->in_recovery)) {
        run->step = FREEZE_STEPS;
        return GO_ON;
    }
    if (run->step <= FREEZE_STEPS) {
        int next = step_freeze_again(world, run, server);
        return next == ERR_OK ? step_refuse_diverged(server, "its WAL no longer ends where it was frozen")
                              : next;
    }
    switch (run->step - FREEZE_STEPS) {
    case 1: return step_write_place(world, run, server);
    case 2:
        if (was_primary) { /* Its standbys could not log in either. */
            server->disk.file.closed = false;
            server->fenced = 0;
        } else if (is_candidate || server->disk.file.list == LIST_FENCED) {
            server->disk.file.closed = server->disk.file.read_only = false;
            server->fenced = 0;
        }
        step_write_list(world, &server->disk.file, step_add_list(world, record, &run->command.rule));
        return GO_ON;
    case 3: return step_reload(world, run, server);
    case 4: return run->command.was_empty ? step_checkpoint(world, run->server) : GO_ON;
    default: break;
    }
    nodeset listed = rule_members(&run->command.rule);
    for (unsigned i = 0; i < record->n_rules; i++) {
        listed |= rule_members(&record->rules[i]);
    }
    for (unsigned i = 0; i < NODES_MAX && record_needs_slots(record); i++) { /* Who is away needs it later. */
        listed |= record->nodes[i].spec.name[0] != '\0' && !record->nodes[i].leaving ? NODE_BIT(i) : 0;
    }
    drop_slots(server, listed);
    for (unsigned i = 0; !server->in_recovery && i < SENDERS; i++) {
        struct walsender *sender = &server->senders[i];
        if (sender->pid != 0 && sender->list != server->loaded.list) {
            const struct list *was = &world->lists[sender->list], *is = &world->lists[server->loaded.list];
            if (is->acks > 1 && was->acks < is->acks) { /* Does not show in sync_priority. */
                sender->pid = 0;
            }
            return LOOK_AGAIN;
        }
    }
    return ERR_OK;
}

/* R9: nobody may be attached, before and after. */
int step_promote(const struct run *run, struct server *server)
{
    const struct timeline_history *history = &server->disk.history;
    switch (run->step) {
    case 1:
    case 4:
        for (unsigned i = 0; i < SENDERS; i++) {
            server->senders[i].pid = 0;
        }
        return GO_ON;
    case 2: server->promoting = server->in_recovery && history->n < PARTS_MAX; return GO_ON;
    case 3: return server->in_recovery ? LOOK_AGAIN : GO_ON;
    default: break;
    }
    command_result.position.timeline = postgres_timeline(server);
    if (history->n > 1) {
        command_result.position.lsn = lsn_of(history->parts[history->n - 1].begin);
        command_result.parent = history->parts[history->n - 2].timeline;
    }
    return ERR_OK;
}

/* R7. It claims nothing, and its marker waits for nobody. */
int step_prove(struct world *world, struct run *run, struct server *server)
{
    const struct record *record = run->record;
    const struct rule *rule = &run->command.rule;
    if (run->step == 0) {
        char text[LIST_TEXT];
        rule_format(record, rule, text, sizeof text);
        if (server->in_recovery || !postgres_mark(world, run->server, &run->marker)) {
            return command_fail(ERR_REJECTED, "it takes no marker");
        }
        return strcmp(world->lists[server->loaded.list].text, text) == 0
                   ? GO_ON
                   : command_fail(ERR_REFUSED, "synchronous_standby_names is not what the rule says");
    }
    command_result.n_frozen = 0;
    command_result.position = (struct position){postgres_timeline(server), lsn_of(run->marker)};
    for (unsigned n = 0; n < rule->n_names; n++) {
        const struct walsender *sender =
            postgres_find_sender(server, rule->names[n], rule->epoch, rule->acks > 1);
        if (sender != NULL && sender->flush > server->disk.flushed) {
            return command_fail(ERR_REFUSED, "a standby reports more than was ever written: it diverged");
        }
        if (sender != NULL && sender->flush >= run->marker) {
            client_doubt(world, rule, sender);
            struct frozen *frozen = &command_result.frozen[command_result.n_frozen++];
            (void)snprintf(frozen->node, sizeof frozen->node, "pg%u", rule->names[n] + 1);
            frozen->epoch = rule->epoch;
            frozen->position = command_result.position;
        }
    }
    return command_result.n_frozen >= record_proof_size(record, rule) ? ERR_OK : LOOK_AGAIN;
}
