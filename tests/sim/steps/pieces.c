/* What the commands are made of: the claim, the stamp, and the settings. */
#include <stdio.h>

#include "tests/sim/steps/steps.h"

static uint32_t *session_of(struct world *world, const struct run *run)
{
    return &world->controllers[run->controller].sessions[run->server];
}

int step_refuse_diverged(const struct server *server, const char *why)
{
    command_result.diverged = true;
    command_result.position = postgres_position(server);
    command_result.position.timeline =
        server->disk.history.parts[server->disk.history.n - 1].timeline; /* As received. */
    return command_fail(ERR_REFUSED, why);
}

/* Its controller knows by now, and executor_forget() has ended the command. */
bool step_is_forgotten(const struct world *world, const struct run *run)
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

bool step_came_by_another_promotion(const struct run *run, const struct server *server)
{
    return command_is_on_another_timeline(run->record, &server->disk, run->stamp) &&
           !record_is_forced(run->record, run->server);
}

bool step_has_newer_orders(const struct run *run, const struct server *server)
{
    return server->disk.file.stamp_epoch > run->command.epoch ||
           server->disk.file.stamp_rule > run->command.rule_number;
}

/* R8: end the acting session, take the lock, read the stamp. The executor yields to the session of a newer leader; but that may
 * have been lost just before, so nothing must rest on it. */
int step_claim(struct world *world, struct run *run, struct server *server)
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
    if (step_has_newer_orders(run, server)) {
        return command_fail(ERR_DEPOSED, "it obeys a newer rule already");
    }
    run->stamp = server->disk.file.stamp_rule;
    return GO_ON;
}

int step_identify(const struct server *server)
{
    return server->disk.identifier == SYSTEM_IDENTIFIER
               ? GO_ON
               : command_fail(ERR_REFUSED, "by its system identifier it is no copy of this cluster");
}

int step_write_stamp(struct world *world, const struct run *run, struct server *server)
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
int step_identify_and_stamp(struct world *world, const struct run *run, struct server *server)
{
    if (step_identify(server) != GO_ON) {
        return ERR_REFUSED;
    }
    return server->in_recovery && step_came_by_another_promotion(run, server)
               ? step_refuse_diverged(server, "its timeline began with another promotion")
               : step_write_stamp(world, run, server);
}

/* It is verified, and gets its place by this command's rule. Who merely detaches or fences a server leaves
 * the number in its stamp as it is (R10). */
int step_write_place(struct world *world, struct run *run, struct server *server)
{
    run->stamp = run->command.rule_number;
    server->disk.unchecked = false;
    return step_write_stamp(world, run, server);
}

int step_checkpoint(struct world *world, unsigned at)
{
    if (!postgres_can_store(world, &world->servers[at])) {
        return LOOK_AGAIN;
    }
    (void)postgres_checkpoint(world, at);
    return GO_ON;
}

void step_write_list(const struct world *world, struct settings_file *file, uint16_t list)
{
    file->unread = world->lists[list].acks > 0 && (file->unread || world->lists[file->list].acks == 0);
    file->list = list;
}

/* A session that was opened after it sees what was written. Only a CHECKPOINT proves that commits wait by now, and anything may
 * happen before it. */
int step_reload(struct world *world, struct run *run, struct server *server)
{
    if (!postgres_can_store(world, server) || !postgres_reload(server)) {
        return LOOK_AGAIN;
    }
    if (run->command.kind == COMMAND_FREEZE || run->command.kind == COMMAND_FORWARD) {
        return GO_ON; /* They leave the proof to INSTALL and FOLLOW. */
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

uint16_t step_add_list(struct world *world, const struct record *record, const struct rule *rule)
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
int step_write_following(const struct world *world, const struct run *run, struct server *server,
                         uint32_t epoch, bool has_slot)
{
    struct settings_file *file = &server->disk.file;
    file->upstream = (uint8_t)run->command.upstream;
    file->name = (struct label){.server = run->server, .epoch = epoch, .text = "unlisted"};
    if (epoch > 0) { /* As standby_name_format(); it may have left the record since. */
        (void)snprintf(file->name.text, sizeof file->name.text, "pg%u_e%u", run->server + 1U, epoch);
    }
    step_write_list(world, file, LIST_NONE);
    file->has_slot = has_slot;
    file->impatient = file->read_only = file->closed = false;
    return GO_ON;
}
