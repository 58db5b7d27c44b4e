#include "tests/sim/commands.h"

#include <stdio.h>
#include <string.h>

#include "cluster/agent_protocol.h"
#include "controller/core/hold.h"

/* What controller/steps does for each command, statement by statement. */

/* Looks at a copy under way, before it takes the place of the server's files. */
enum { COPY_TAKES = 8 };

struct result command_result;

int command_fail(int code, const char *why)
{
    (void)snprintf(command_result.text, sizeof command_result.text, "%s", why);
    return code;
}

bool command_is_in_line(const struct run *run)
{
    switch (run->command.kind) {
    case COMMAND_FREEZE:
    case COMMAND_FENCE:
    case COMMAND_HALT:
    case COMMAND_LIFT:
    case COMMAND_INSTALL:
    case COMMAND_PROMOTE:
    case COMMAND_FOLLOW:
    case COMMAND_FORWARD:
    case COMMAND_CASCADE:
    case COMMAND_RELEASE:
    case COMMAND_HOOKS: return true;
    case COMMAND_NONE:
    case COMMAND_PROPOSE:
    case COMMAND_PROVE:
    case COMMAND_REJOIN:
    case COMMAND_CHECKPOINT:
    case COMMAND_SURVEY:
    case COMMAND_REPLY:
    case COMMAND_TRANSFER:
    case COMMAND_KIND_NR: break;
    }
    return false;
}

/* --- The pieces that commands are made of. */

static uint32_t *session_of(struct world *world, const struct run *run)
{
    return &world->controllers[run->controller].sessions[run->server];
}

static int refuse_diverged(const struct server *server, const char *why)
{
    command_result.diverged = true;
    command_result.position = postgres_position(server);
    command_result.position.timeline =
        server->disk.history.parts[server->disk.history.n - 1].timeline; /* As received. */
    return command_fail(ERR_REFUSED, why);
}

/* Its controller knows by now, and executor_forget() has ended the command. */
static bool is_forgotten(const struct world *world, const struct run *run)
{
    return record_newest_rule(&world->controllers[run->controller].core.record) == NULL;
}

/* R10: two promotions may have led to one number. Who is on it with a stamp from before it began took the
 * other one. */
bool command_is_on_another_timeline(const struct record *record, const struct files *files, uint64_t stamp)
{
    return !record_trusts_stamp(record, stamp, files->history.parts[files->history.n - 1].timeline);
}

bool command_is_on_unknown_timeline(const struct record *record, const struct files *files, uint64_t stamp)
{
    return !record_knows(record, files->history.parts[files->history.n - 1].timeline) &&
           stamp < record->recovery.rule_number;
}

static bool came_by_another_promotion(const struct run *run, const struct server *server)
{
    return command_is_on_another_timeline(run->record, &server->disk, run->stamp) &&
           !record_is_forced(run->record, run->server);
}

static bool has_newer_orders(const struct run *run, const struct server *server)
{
    return server->disk.file.stamp_epoch > run->command.epoch ||
           server->disk.file.stamp_rule > run->command.rule_number;
}

/* R8: end the acting session, take the lock, read the stamp. The executor yields to the session of a newer leader; but that may
 * have been lost just before, so nothing must rest on it. */
static int claim(struct world *world, struct run *run, struct server *server)
{
    uint32_t *mine = session_of(world, run);
    if (!run->is_late && (server->session == 0 || server->session != *mine)) { /* A delegate never logs in. */
        if (server->deaf) {
            return LOOK_AGAIN; /* No login is answered. */
        }
        server->session = ++world->last_pid;
        if (run->code == ERR_OK && !run->orphan) {
            *mine = server->session;
        }
    }
    run->session = server->session;
    if (has_newer_orders(run, server)) {
        return command_fail(ERR_DEPOSED, "it obeys a newer rule already");
    }
    run->stamp = server->disk.file.stamp_rule;
    return GO_ON;
}

static int identify(const struct server *server)
{
    return server->disk.identifier == SYSTEM_IDENTIFIER
               ? GO_ON
               : command_fail(ERR_REFUSED, "by its system identifier it is no copy of this cluster");
}

static int write_stamp(struct world *world, const struct run *run, struct server *server)
{
    if (run->command.kind != COMMAND_REJOIN) { /* A rebuilt server begins anew. */
        check_stamp(world, run->server, run->command.epoch, run->stamp);
        rules_check_stamp(world, run);
    }
    server->disk.file.stamp_epoch = run->command.epoch;
    server->disk.file.stamp_rule = run->stamp;
    (void)stamp_format("sim", run->record, run->server, run->command.epoch, run->stamp,
                       server->disk.file.stamp, sizeof server->disk.file.stamp);
    return GO_ON;
}

/* How a freeze and a fence begin. No other command looks whose copy a server is. */
static int identify_and_stamp(struct world *world, const struct run *run, struct server *server)
{
    if (identify(server) != GO_ON) {
        return ERR_REFUSED;
    }
    return server->in_recovery && came_by_another_promotion(run, server)
               ? refuse_diverged(server, "its timeline began with another promotion")
               : write_stamp(world, run, server);
}

/* It is verified, and gets its place by this command's rule. Who merely detaches or fences a server leaves
 * the number in its stamp as it is (R10). */
static int write_place(struct world *world, struct run *run, struct server *server)
{
    run->stamp = run->command.rule_number;
    server->disk.unchecked = false;
    return write_stamp(world, run, server);
}

static int checkpoint(struct world *world, unsigned at)
{
    if (!postgres_can_store(world, &world->servers[at])) {
        return LOOK_AGAIN;
    }
    (void)postgres_checkpoint(world, at);
    return GO_ON;
}

static void write_list(const struct world *world, struct settings_file *file, uint16_t list)
{
    file->unread = world->lists[list].acks > 0 && (file->unread || world->lists[file->list].acks == 0);
    file->list = list;
}

/* A session that was opened after it sees what was written. Only a CHECKPOINT proves that commits wait by now, and anything may
 * happen before it. */
static int reload(struct world *world, struct run *run, struct server *server)
{
    if (!postgres_can_store(world, server) || !postgres_reload(server)) {
        return LOOK_AGAIN;
    }
    if (server->disk.file.unread && !run->reloaded) {
        run->reloaded = true;
        return LOOK_AGAIN;
    }
    if (server->disk.file.unread) {
        (void)postgres_checkpoint(world, run->server);
        server->disk.file.unread = server->loaded.unread = run->reloaded = false;
    }
    return GO_ON;
}

static uint16_t add_list(struct world *world, const struct record *record, const struct rule *rule)
{
    if (world->n_lists == LISTS_MAX) {
        return LIST_FENCED; /* Too long a schedule: nobody acknowledges any more. */
    }
    struct list *list = &world->lists[world->n_lists];
    *list = (struct list){.method = rule->method, .acks = rule->acks};
    for (unsigned i = 0; rule->acks > 0 && i < rule->n_names; i++) {
        list->names[list->n++] = (struct label){.server = (uint8_t)rule->names[i], .epoch = rule->epoch};
    }
    rule_format(record, rule, list->text, sizeof list->text);
    return (uint16_t)world->n_lists++;
}

/* What a standby needs to follow. With epoch 0 its name counts for nothing. */
static int write_following(const struct world *world, const struct run *run, struct server *server,
                           uint32_t epoch, bool has_slot)
{
    struct settings_file *file = &server->disk.file;
    file->upstream = (uint8_t)run->command.upstream;
    file->name = (struct label){.server = run->server, .epoch = epoch, .text = "unlisted"};
    if (epoch > 0) { /* As standby_name_format(); it may have left the record since. */
        (void)snprintf(file->name.text, sizeof file->name.text, "pg%u_e%u", run->server + 1U, epoch);
    }
    write_list(world, file, LIST_NONE);
    file->has_slot = has_slot;
    file->impatient = file->read_only = file->closed = false;
    return GO_ON;
}

static bool is_idle(const struct server *server)
{
    return server->replayed == postgres_whole(&server->disk, server->disk.len);
}

/* --- Commands. Each function takes one step of it, the first being the claim. */

/* A receiver that waits for another timeline ends only after replay, which is sent nowhere, has asked it for
 * that. Returns false: it does not wait. */
static bool wake_receiver(struct server *server)
{
    uint8_t *upstream = &server->disk.file.upstream;
    if (*upstream == NOBODY && server->receiver != 0 && server->waits) {
        *upstream = NOWHERE;
    } else if (*upstream == NOWHERE && !(server->receiver != 0 && server->waits)) {
        *upstream = NOBODY;
    } else {
        return *upstream == NOWHERE;
    }
    (void)postgres_reload(server);
    return true;
}

enum { FREEZE_STEPS = 4 };

/* R3, R4, from its second step on. What a paused replay ignores is enforced by the second lever. */
static int freeze(struct world *world, struct run *run, struct server *server, unsigned step)
{
    switch (step) {
    case 1: return identify_and_stamp(world, run, server);
    case 2:
        server->disk.file.upstream = NOBODY;
        write_list(world, &server->disk.file, LIST_NONE); /* Should it be restarted as a primary. */
        server->disk.file.closed = server->disk.file.closed && !server->in_recovery;
        return GO_ON;
    case 3: return reload(world, run, server);
    default: break;
    }
    if (!server->in_recovery) {
        return command_fail(ERR_REFUSED, "it is out of recovery");
    }
    if (is_idle(server) && !server->replay_paused && wake_receiver(server)) {
        run->polls = 0;
        return LOOK_AGAIN;
    }
    if (server->receiver == 0 && is_idle(server) && !server->replay_paused) {
        /* The startup process waits for WAL. Whatever it does next, it begins with reading its configuration.
         */
        (void)postgres_reread_upstream(world, run->server);
        command_result.position = postgres_position(server);
        if (came_by_another_promotion(run, server)) { /* It got there while it was being detached. */
            return refuse_diverged(server, "its timeline began with another promotion");
        }
        return ++run->polls < 2 ? LOOK_AGAIN : GO_ON;
    }
    run->polls = 0;
    server->disk.file.impatient = true;
    (void)postgres_reload(server);
    server->replay_paused = server->replay_paused && server->receiver != 0;
    return LOOK_AGAIN;
}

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

/* R9, R10. */
/* A FOLLOW that overtakes a rewind ends the former walsenders in its place. */
static void relieve_rewind(struct world *world, const struct run *follow)
{
    for (unsigned i = 0; i < world->runs_end; i++) {
        struct run *it = &world->runs[i];
        if (it->used && it->command.kind == COMMAND_REJOIN && it->command.hook == HOOK_REJOIN &&
            it->controller == follow->controller && it->server == follow->server) {
            postgres_dismiss(&world->servers[follow->command.upstream], follow->server,
                             follow->command.epoch);
            it->admitted = true;
        }
    }
}

static int follow(struct world *world, struct run *run, struct server *server)
{
    struct server *upstream = &world->servers[run->command.upstream];
    const struct record *record = run->record;
    bool needs_slot = record_needs_slots(record);
    unsigned end;
    if (run->step == 1) {
        if (!server->in_recovery) {
            return refuse_diverged(server, "it is out of recovery");
        }
        for (unsigned i = 0; i < SENDERS; i++) { /* All its own slots go, and who streams through them. */
            server->senders[i].pid = server->senders[i].has_slot ? 0 : server->senders[i].pid;
        }
        server->slots = server->used_slots = server->cascade_slots = 0;
        if (postgres_receives(server, run->command.upstream) &&
            server->disk.file.upstream == run->command.upstream && server->disk.file.name.server != NOWHERE &&
            server->disk.file.name.epoch == run->command.epoch && server->disk.file.has_slot == needs_slot) {
            run->step = 7; /* Its settings are written again, no more. */
        }
        return GO_ON;
    }
    if (run->step < 6) {
        return freeze(world, run, server, run->step - 1);
    }
    switch (run->step) {
    case 6:
        if (!upstream->up || upstream->paused) {
            return command_fail(ERR_UNREACHABLE, "its upstream does not answer");
        }
        if (!postgres_leads_on(upstream, &server->disk, &end) || server->replayed > end) {
            bool has_lost_some =
                !record_is_unsettled(record) && postgres_timeline(upstream) != record->timeline &&
                server->disk.history.parts[server->disk.history.n - 1].timeline == record->timeline;
            return has_lost_some
                       ? command_fail(ERR_DAMAGED, "its primary lacks that: restored from a backup?")
                       : refuse_diverged(server, "its new primary never had that");
        }
        command_result.needs_clone = command_is_on_unknown_timeline(record, &server->disk, run->stamp);
        if (command_result.needs_clone) {
            return refuse_diverged(server, "it is on a timeline that began with an unknown promotion");
        }
        command_result.needs_clone = postgres_waits_for_another(upstream, server);
        if (command_result.needs_clone) {
            return refuse_diverged(server, "its new primary never had the last timeline that it knows of");
        }
        relieve_rewind(world, run);
        return GO_ON;
    case 7:
        if (needs_slot) {
            postgres_admit(upstream, run->server, run->command.epoch);
        }
        return GO_ON;
    case 8:
        check_follow(world, run);
        (void)write_place(world, run, server);
        return write_following(world, run, server, run->command.epoch, needs_slot);
    case 9: return postgres_can_store(world, server) && postgres_reload(server) ? GO_ON : LOOK_AGAIN;
    default: return postgres_receives(server, run->command.upstream) ? ERR_OK : LOOK_AGAIN;
    }
}

/* R9: from the primary, where it was verified, to a standby that was verified too. Other files there would lack the slot. */
static int cascade(struct world *world, const struct run *run, struct server *server)
{
    struct server *upstream = &world->servers[run->command.upstream];
    const struct record *record = run->record;
    struct settings_file *file = &server->disk.file;
    struct stamp stamp;
    switch (run->step) {
    case 1:
        return postgres_receives(server, record->primary) && file->upstream == record->primary &&
                       file->name.epoch == run->command.epoch
                   ? GO_ON
                   : command_fail(ERR_REFUSED, "it does not stream from the primary");
    case 2:
        if (!upstream->up || upstream->paused || upstream->deaf) {
            return command_fail(ERR_UNREACHABLE, "its upstream does not answer");
        }
        (void)stamp_parse(upstream->loaded.stamp, &stamp);
        if (!upstream->in_recovery || identify(upstream) != GO_ON || stamp.epoch != run->command.epoch ||
            record_find(record, stamp.node) != run->command.upstream ||
            !record_trusts_stamp(record, stamp.rule_number, record->timeline)) {
            return command_fail(ERR_REFUSED, "its upstream is not a verified standby");
        }
        upstream->cascade_slots |= (uint8_t)NODE_BIT(run->server);
        return GO_ON;
    case 3:
        file->upstream = (uint8_t)run->command.upstream;
        file->has_slot = true;
        file->name = (struct label){.server = NOWHERE, .epoch = run->command.epoch};
        (void)cascade_name_format(record, run->server, run->command.epoch, file->name.text,
                                  sizeof file->name.text);
        return GO_ON;
    case 4: return postgres_can_store(world, server) && postgres_reload(server) ? GO_ON : LOOK_AGAIN;
    default: return postgres_receives(server, run->command.upstream) ? ERR_OK : LOOK_AGAIN;
    }
}

/* In its first steps. GO_ON: it holds what the record says, and no more. */
static int freeze_again(struct world *world, struct run *run, struct server *server)
{
    int next = freeze(world, run, server, run->step);
    bool is_as_frozen = lsn_of(server->replayed) == run->record->nodes[run->server].frozen.lsn;
    return next == GO_ON && run->step == FREEZE_STEPS && !is_as_frozen ? ERR_OK : next;
}

/* R5: it fetches what the most advanced standby has more, from where it was frozen. If it has fetched something since,
 * it only says how far it is. */
static int forward(struct world *world, struct run *run, struct server *server)
{
    if (run->step <= FREEZE_STEPS) {
        return freeze_again(world, run, server);
    }
    const uint64_t first_rule = record_first_rule(run->record, run->command.position.timeline);
    switch (run->step - FREEZE_STEPS) {
    case 1:
        run->stamp = first_rule > run->stamp ? first_rule : run->stamp;
        return write_stamp(world, run, server);
    case 2: rules_check_forward(world, run); return write_following(world, run, server, 0, false);
    case 3: return reload(world, run, server);
    case 4: return lsn_of(server->replayed) < run->command.position.lsn ? LOOK_AGAIN : GO_ON;
    default: return freeze(world, run, server, run->step - FREEZE_STEPS - 4);
    }
}

/* R2, step 2; R13. */
static int install(struct world *world, struct run *run, struct server *server)
{
    const struct record *record = run->record;
    const struct node *node = &record->nodes[run->server];
    bool is_candidate = node->frozen_epoch == run->command.epoch;
    bool was_primary = !is_candidate && record->recovery.step == STEP_CHOSEN;
    if (run->step == 1 && was_primary && server->in_recovery) {
        return refuse_diverged(server, "it was out of recovery, and is a standby by now");
    }
    if (run->step == 1 && (!is_candidate || !server->in_recovery)) {
        run->step = FREEZE_STEPS;
        return GO_ON;
    }
    if (run->step <= FREEZE_STEPS) {
        int next = freeze_again(world, run, server);
        return next == ERR_OK ? refuse_diverged(server, "its WAL no longer ends where it was frozen") : next;
    }
    switch (run->step - FREEZE_STEPS) {
    case 1: return write_place(world, run, server);
    case 2:
        if (was_primary) { /* Its standbys could not log in either. */
            server->disk.file.closed = false;
            server->fenced = 0;
        } else if (is_candidate || server->disk.file.list == LIST_FENCED) {
            server->disk.file.closed = server->disk.file.read_only = false;
            server->fenced = 0;
        }
        write_list(world, &server->disk.file, add_list(world, record, &run->command.rule));
        return GO_ON;
    case 3: return reload(world, run, server);
    case 4: return run->command.was_empty ? checkpoint(world, run->server) : GO_ON;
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
static int promote(const struct run *run, struct server *server)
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
static int prove(struct world *world, struct run *run, struct server *server)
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

/* R11: first nobody new comes in, then those who are in are sent away. */
static int fence(struct world *world, struct run *run, struct server *server)
{
    if (server->in_recovery && !run->record->nodes[run->server].fenced) {
        return ERR_REFUSED;
    }
    switch (run->step) {
    case 1: return identify_and_stamp(world, run, server);
    case 2:
        write_list(world, &server->disk.file, LIST_FENCED);
        server->disk.file.closed = server->disk.file.read_only = true;
        return GO_ON;
    case 3: return reload(world, run, server);
    default:
        server->n_waiters = 0;
        server->fenced = ++world->last_pid;
        return ERR_OK;
    }
}

static bool is_drained(const struct server *server)
{
    for (unsigned i = 0; i < SENDERS; i++) {
        const struct walsender *sender = &server->senders[i];
        if (sender->pid != 0 && sender->flush < server->disk.flushed &&
            (sender->priority > 0 || server->loaded.list == 0)) {
            return false;
        }
    }
    return server->n_waiters == 0;
}

/* A hook that need not be tried again. */
static int give_up(const char *why)
{
    command_result.hooks[0].final = true;
    return command_fail(ERR_REJECTED, why);
}

static int serve_epoch(const struct world *world, const struct run *run, enum hook_event event,
                       struct server *server)
{
    if (world_is_gone(world, run->server)) {
        return command_fail(ERR_REJECTED, "its host does not answer");
    }
    if ((world->broken >> event & 1) != 0) {
        return command_fail(ERR_REJECTED, "the hook fails");
    }
    if (run->command.epoch < server->host_epoch) {
        return give_up("the host has served a newer epoch");
    }
    server->host_epoch = run->command.epoch;
    return GO_ON;
}

static int prepare_switchover(struct world *world, struct run *run)
{
    if (run->step == 0 && run->command.may_skip && world->options.dirty != 0 &&
        world->options.stop_hook != 0) {
        command_result.unwritten_bytes = 1 << 30;
        return ERR_OK;
    }
    return run->step == 0 ? checkpoint(world, run->server) : ERR_OK;
}

/* A stop without a checkpoint does not wait long for the other standbys. */
static bool has_sent_enough(const struct run *run, const struct server *server)
{
    for (unsigned i = 0; run->record->recovery.skips_checkpoint && i < SENDERS; i++) {
        const struct walsender *sender = &server->senders[i];
        if (sender->pid != 0 && sender->priority > 0 && sender->flush >= server->disk.flushed) {
            return true;
        }
    }
    return is_drained(server);
}

static int halt(struct world *world, struct run *run, struct server *server)
{
    if (world->options.stop_hook != 0) { /* A clean stop sends all there is to whoever is attached. */
        int next = has_newer_orders(run, server) ? give_up("it was given its place meanwhile")
                                                 : serve_epoch(world, run, HOOK_DEMOTE, server);
        if (next == GO_ON) {
            server->n_waiters = 0;
            server->stopped = true;
            next = has_sent_enough(run, server) && !server->deaf && postgres_stop(world, run->server)
                       ? ERR_OK
                       : LOOK_AGAIN;
            world->marks.skipped_checkpoints += next == ERR_OK && run->record->recovery.skips_checkpoint;
        }
        if (next == ERR_OK) {
            server->demoted_epoch = run->command.epoch;
            server->demoted_life = server->life;
        }
        return next;
    }
    switch (run->step) {
    case 1: return write_stamp(world, run, server);
    case 2: server->disk.file.read_only = true; return GO_ON;
    case 3: return reload(world, run, server);
    default: return is_drained(server) ? ERR_OK : LOOK_AGAIN;
    }
}

static int lift(struct world *world, struct run *run, struct server *server)
{
    if (run->step == 1 && record_is_unsettled(run->record)) {
        return ERR_OK; /* It only has to be there. */
    }
    switch (run->step) {
    case 1: return write_stamp(world, run, server);
    case 2:
        server->disk.file.closed = server->disk.file.read_only = false;
        /* Asked for before the fence, or started since: it may be the way back (R6). */
        server->fenced = run->number < server->fenced || server->life > server->fenced ? 0 : server->fenced;
        return GO_ON;
    case 3: return reload(world, run, server);
    default: return ERR_OK;
    }
}

/* One run at a time works on a host: ssh-node has a lock there. */
bool command_is_on_host(const struct world *world, unsigned at, const struct run *run)
{
    for (unsigned i = 0; i < world->runs_end; i++) {
        const struct run *other = &world->runs[i];
        if (other != run && other->used && other->command.kind == COMMAND_REJOIN && other->server == at &&
            other->step > 1) {
            return true;
        }
    }
    return false;
}

/* As is_own_timeline() of the shipped one. */
bool command_is_refused_by_hook(const struct record *record, const struct files *files)
{
    struct timeline told[FIRST_RULES_MAX], nearest = {.number = 0};
    const uint32_t timeline = files->history.parts[files->history.n - 1].timeline;
    for (unsigned i = 0, n = record_list_first_rules(record, told); i < n; i++) {
        nearest = told[i].number <= timeline && told[i].number >= nearest.number ? told[i] : nearest;
    }
    return files->file.stamp_rule < nearest.rule_number;
}

/* pg_rewind, where the server cannot just follow. What the hook finds on the host decides whether it can do
 * it. */
static int rewind_files(struct world *world, struct run *run, struct server *server)
{
    bool was_standby = server->up && server->in_recovery;
    bool is_untouched = command_is_refused_by_hook(run->record, &server->disk);
    server->stopped = true;
    (void)postgres_stop(world, run->server);
    int code = is_untouched ? ERR_REFUSED : files_rewind(world, run->server, run->command.upstream);
    if (code == ERR_OK) {
        return GO_ON;
    }
    if (was_standby && (is_untouched || code == ERR_REJECTED)) {
        /* Whoever asked may be deposed, and nobody else knows that it was stopped. */
        server->stopped = false;
        (void)postgres_start(world, run->server);
    }
    return code == ERR_REFUSED
               ? give_up("it needs a clone")
               : command_fail(ERR_REJECTED, "the new primary has not completed a checkpoint yet");
}

/* Whoever sent it may be deposed, and the server may be the primary by now. A clone takes long, and may be wanted in later
 * epochs, too: it looks at its end whether the server was given its place meanwhile. */
static int check_target(const struct run *run, const struct server *server)
{
    const struct settings_file *file = &server->disk.file;
    bool clones = run->command.hook == HOOK_RECLONE;
    return server->disk.identifier != SYSTEM_IDENTIFIER ? give_up("it belongs to another cluster")
           : !clones && has_newer_orders(run, server)   ? give_up("it has newer orders already")
           : clones && run->step == 3 && file->stamp_rule > run->command.rule_number
               ? give_up("it was given its place meanwhile")
               : GO_ON;
}

/* As agent/worker/discard.c: the server stays, fenced, if it has commits that may have been acknowledged. */
static bool is_held(struct world *world, const struct run *run, struct server *server)
{
    const struct server *upstream = &world->servers[run->command.upstream];
    if (!record_may_hold(run->record, run->command.node) || !files_have_diverged(&server->disk, &upstream->disk) ||
        record_began_without_loss(run->record, postgres_timeline(upstream))) {
        return false;
    }
    if (!server->up) {
        write_list(world, &server->disk.file, LIST_FENCED);
        server->disk.file.read_only = true;
        server->stopped = false;
        (void)postgres_start(world, run->server);
    }
    command_result.hooks[0].exit_code = AGENT_HELD;
    return true;
}

/* R11. The hook works on the host. */
static int rejoin(struct world *world, struct run *run, struct server *server)
{
    struct server *upstream = &world->servers[run->command.upstream];
    bool clones = run->command.hook == HOOK_RECLONE;
    switch (run->step) {
    case 0:
        if (!upstream->up || upstream->paused) {
            return command_fail(ERR_UNREACHABLE, "its upstream does not answer");
        }
        if (upstream->in_recovery) {
            return command_fail(ERR_REJECTED, "recovery is in progress");
        }
        if (upstream->loaded.stamp_epoch != 0 && upstream->loaded.stamp_epoch != run->command.epoch &&
            !record_is_taken_over(run->record, upstream->loaded.stamp_epoch)) {
            return command_fail(ERR_REFUSED, "its upstream is not the primary of this epoch");
        }
        return checkpoint(world, run->command.upstream);
    case 1:
        return command_is_on_host(world, run->server, run)
                   ? LOOK_AGAIN
                   : serve_epoch(world, run, run->command.hook, server);
    case 2:
        if (!upstream->up || upstream->paused) {
            return command_fail(ERR_REJECTED, "the new primary does not answer");
        }
        if (upstream->disk.identifier != server->disk.identifier) {
            return give_up("they belong to different clusters");
        }
        if (check_target(run, server) != GO_ON) {
            return ERR_REJECTED;
        }
        if (is_held(world, run, server)) {
            return give_up("it is held");
        }
        if (!clones) {
            return rewind_files(world, run, server);
        }
        files_clone(world, run->server, run->command.upstream);
        return GO_ON;
    case 3:
        if (clones && ++run->polls < COPY_TAKES) {
            return LOOK_AGAIN;
        }
        if (check_target(run, server) != GO_ON) {
            return ERR_REJECTED;
        }
        if (clones) {
            world->cloned |= NODE_BIT(run->server);
            rules_check_clone(world, run->server);
            files_replace(world, run->server);
        }
        (void)write_following(world, run, server, 0, false);
        return write_place(world, run, server);
    case 4:
        server->stopped = false;
        (void)postgres_start(world, run->server);
        return GO_ON;
    default:
        if (is_forgotten(world, run)) {
            return give_up("the cluster has been forgotten");
        }
        if (!run->admitted && (!upstream->up || upstream->paused || upstream->deaf)) {
            return LOOK_AGAIN;
        }
        if (!run->admitted) { /* Its former walsender may not have noticed yet. */
            postgres_dismiss(upstream, run->server, record_newest_rule(run->record)->epoch);
        }
        command_result.hooks[0].done = true;
        return ERR_OK;
    }
}

/* What `ssh-node fence` does to the old primary, if it gets there. A server that runs as a standby is spared. */
static void cut_off(struct world *world, const struct run *run, unsigned at)
{
    struct server *server = &world->servers[at];
    bool is_standby = server->up && server->in_recovery;
    if (world_is_gone(world, at) || server->paused || run->command.epoch < server->host_epoch ||
        has_newer_orders(run, server)) {
        return;
    }
    server->host_epoch = run->command.epoch;
    if (!is_standby) {
        server->disk.file.list = LIST_FENCED;
        server->disk.file.read_only = true;
        server->stopped |= server->up; /* Nobody else starts it then. */
        (void)postgres_stop(world, at);
    }
}

static int hooks(struct world *world, struct run *run)
{
    if (run->command.hook == HOOK_FENCE && world->options.stop_hook != 0) {
        cut_off(world, run, run->server);
    }
    struct hook_result *hook = &command_result.hooks[0];
    hook->done = client_hook(world, run->command.hook, run->command.epoch, run->server, &hook->final);
    bool may_fail = run->command.hook == HOOK_SWITCH || run->command.hook == HOOK_RESUME;
    uint32_t *served = &world->served[run->command.hook];
    *served = hook->done && run->command.epoch > *served ? run->command.epoch : *served;
    return hook->done || (hook->final && may_fail) ? ERR_OK
                                                   : command_fail(ERR_REJECTED, "the pooler's hook failed");
}

/* Standbys keep their primary, and commits wait for them, under plain names. */
static int release(struct world *world, struct run *run, struct server *server)
{
    struct settings_file *file = &server->disk.file;
    const struct record *record = run->record;
    if (is_forgotten(world, run)) {
        return give_up("the cluster has been forgotten");
    }
    struct rule rule = run->command.rule;
    const struct stamp stamp = {.epoch = file->stamp_epoch, .rule_number = file->stamp_rule};
    switch (run->step) {
    case 1:
        if (!release_trusts_stamp(record, &stamp)) {
            return command_fail(ERR_REFUSED, "its stamp is from before the primary's timeline");
        }
        rule.epoch = 0;
        write_list(world, file,
                   run->server == run->command.upstream ? add_list(world, record, &rule)
                                                        : (uint16_t)LIST_NONE);
        file->upstream =
            run->server == run->command.upstream ? (uint8_t)NOBODY : (uint8_t)run->command.upstream;
        file->name = (struct label){.server = run->server};
        (void)snprintf(file->name.text, sizeof file->name.text, "pg%u", run->server + 1U);
        file->has_slot = file->closed = file->read_only = file->impatient = false;
        server->fenced = 0;
        server->cascade_slots = 0;
        if (record->released) {
            file->stamp_epoch = 0;
            file->stamp_rule = 0;
            (void)snprintf(file->stamp, sizeof file->stamp, "none");
            server->release_term = run->term;
        }
        return GO_ON;
    case 2: return reload(world, run, server);
    default: return ERR_OK;
    }
}

static int survey(struct world *world, const struct run *run)
{
    static struct survey_node nodes[NODES_MAX];
    (void)memset(nodes, 0, SERVERS_MAX * sizeof nodes[0]);
    command_result.survey = (struct survey){.node = NO_NODE, .system_identifier = SYSTEM_IDENTIFIER};
    for (unsigned i = 0; i < world->options.servers; i++) {
        const struct server *server = &world->servers[i];
        if (!server->up || server->paused) {
            return command_fail(ERR_UNREACHABLE, "not all nodes answer");
        }
        if (identify(server) != GO_ON) {
            return ERR_REFUSED;
        }
        const struct settings_file *file = &server->disk.file;
        struct survey *survey = &command_result.survey;
        nodes[i].stamp = (struct stamp){.epoch = file->stamp_epoch, .rule_number = file->stamp_rule};
        (void)snprintf(nodes[i].application_name, sizeof nodes[i].application_name, "%s",
                       file->upstream < SERVERS_MAX ? file->name.text : "");
        if (!server->in_recovery && survey->node != NO_NODE) {
            return command_fail(ERR_REFUSED, "there are two primaries");
        }
        command_result.survey.node = server->in_recovery ? command_result.survey.node : i;
    }
    if (command_result.survey.node == NO_NODE) {
        return command_fail(ERR_REFUSED, "there is no primary");
    }
    world->distrusted = survey_judge(run->record, nodes, &command_result.survey);
    return world->distrusted != 0 ? command_fail(ERR_REFUSED, "a standby has a stamp from before") : ERR_OK;
}

/* The server is down: some commands have means for that. */
static int act_on_dead(struct world *world, struct run *run, struct server *server)
{
    if (run->command.kind == COMMAND_HALT && world->options.agents != 0 &&
        !world_is_gone(world, run->server) && server->demoted_epoch == run->command.epoch &&
        server->demoted_life == server->life) {
        world->marks.confirmed_demotes++;
        return ERR_OK;
    }
    if (run->command.kind == COMMAND_LIFT && world->options.stop_hook != 0) {
        int next = serve_epoch(world, run, HOOK_START, server);
        if (next == GO_ON) {
            server->stopped = false;
            run->step = 0;
            return postgres_start(world, run->server) ? LOOK_AGAIN
                                                      : command_fail(ERR_REJECTED, "it does not start");
        }
        return next;
    }
    return command_fail(ERR_UNREACHABLE, "connection refused");
}

int command_step(struct world *world, struct run *run)
{
    struct server *server = run->server == NOBODY ? NULL : &world->servers[run->server];
    bool claims = command_is_in_line(run) && run->command.kind != COMMAND_HOOKS;
    if (server != NULL && server->stopped && !server->deaf && run->command.kind != COMMAND_HALT) {
        (void)postgres_stop(world, run->server); /* A shutdown goes on when nobody waits for it any more. */
    }
    if (server != NULL && !server->up && run->command.kind != COMMAND_HOOKS &&
        run->command.kind != COMMAND_REJOIN) {
        return act_on_dead(world, run, server);
    }
    if (claims && run->step == 0) {
        return claim(world, run, server);
    }
    /* Each begins with what it writes into files. */
    if (server != NULL && server->storage == STORAGE_FULL && run->step <= 2 &&
        (claims || run->command.kind == COMMAND_REJOIN)) {
        return command_fail(ERR_REJECTED, "no space left on device");
    }
    switch (run->command.kind) {
    case COMMAND_FREEZE: {
        int next = freeze(world, run, server, run->step);
        return next == GO_ON && run->step == FREEZE_STEPS ? ERR_OK : next;
    }
    case COMMAND_FORWARD: {
        int next = forward(world, run, server);
        return next == GO_ON && run->step == 2 * FREEZE_STEPS + 4 ? ERR_OK : next;
    }
    case COMMAND_FENCE: return fence(world, run, server);
    case COMMAND_HALT: return halt(world, run, server);
    case COMMAND_LIFT: return lift(world, run, server);
    case COMMAND_INSTALL: return install(world, run, server);
    case COMMAND_PROMOTE: return promote(run, server);
    case COMMAND_FOLLOW: return follow(world, run, server);
    case COMMAND_CASCADE: return cascade(world, run, server);
    case COMMAND_PROVE: return prove(world, run, server);
    case COMMAND_REJOIN: return rejoin(world, run, server);
    case COMMAND_HOOKS: return hooks(world, run);
    case COMMAND_SURVEY: return survey(world, run);
    case COMMAND_CHECKPOINT: return prepare_switchover(world, run);
    case COMMAND_RELEASE: return release(world, run, server);
    case COMMAND_PROPOSE:
    case COMMAND_REPLY:
    case COMMAND_TRANSFER:
    case COMMAND_NONE:
    case COMMAND_KIND_NR: break;
    }
    return ERR_INVALID;
}

void command_begin(const struct run *run)
{
    command_result.text[0] = '\0';
    command_result.n_frozen = 0;
    command_result.diverged = command_result.needs_clone = false;
    command_result.position = (struct position){0, 0};
    command_result.parent = 0;
    command_result.unwritten_bytes = 0;
    command_result.n_hooks = run->command.kind == COMMAND_HOOKS || run->command.kind == COMMAND_REJOIN;
    command_result.hooks[0] = (struct hook_result){
        .event = run->command.hook, .epoch = run->command.epoch, .name = "hook", .exit_code = 1};
    if (command_result.n_hooks > 0 && run->command.node != NO_NODE) {
        (void)snprintf(command_result.hooks[0].node, NAME_SIZE, "pg%u", run->command.node + 1);
    }
}
