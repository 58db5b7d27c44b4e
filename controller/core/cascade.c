#include <string.h>

#include "controller/core/internal.h"

/* Standbys that stream from another standby (R9). Such a node first follows the primary and is verified there like any
 * other. Only a settled cluster then moves it to its replicate_from. Whenever it is not seen streaming from there, it
 * counts as not streaming, and row 610 takes it back to the primary. Recoveries know nothing of cascading. */

enum {
    /* For so long it gets no WAL if it cannot log in to its upstream. */
    CASCADE_DEADLINE_MS = 5000,
    /* The pause before another attempt doubles so often: to about four minutes by default. */
    CASCADE_DOUBLINGS = 6,
};

uint32_t cascade_upstream(const struct core *core, uint32_t node)
{
    return record_find(&core->record, core->record.nodes[node].spec.replicate_from);
}

/* Can it take part in a cascade, at either end? */
static bool is_sound(const struct core *core, uint32_t node)
{
    const struct node *it = &core->record.nodes[node];
    return it->duty == DUTY_NONE && !it->fenced && view_is_standby(core, node) && view_is_heard(core, node) &&
           !core_keeps_delay(core, node);
}

/* The standby that @node should stream from now; NO_NODE: the primary. No rule in force may name @node. */
static uint32_t find_source(const struct core *core, uint32_t node)
{
    uint32_t upstream = cascade_upstream(core, node);
    bool is_usable = upstream != NO_NODE && (core->attached & NODE_BIT(upstream)) != 0 &&
                     (record_is_bystander(&core->record, node) || MUTANT("r9-cascade-while-listed")) &&
                     is_sound(core, upstream) && is_sound(core, node);
    return is_usable ? upstream : NO_NODE;
}

/* Both ends have to agree, because a walsender outlives a broken connection by wal_sender_timeout. NULL: they do not. */
static const struct sender *find_sender(const struct core *core, uint32_t node, uint32_t upstream)
{
    const struct observation *own = &core->seen[node].observation, *its = &core->seen[upstream].observation;
    char name[sizeof own->receiver_name];
    (void)cascade_name_format(&core->record, node, record_newest_rule(&core->record)->epoch, name,
                              sizeof name);
    if (!own->receiver_streaming || strcmp(own->receiver_name, name) != 0) {
        return NULL;
    }
    for (const struct sender *sender = its->senders; sender < its->senders + its->n_senders; sender++) {
        if (sender->streaming && strcmp(sender->name, name) == 0) {
            return sender;
        }
    }
    return NULL;
}

void cascade_note_senders(struct core *core)
{
    nodeset before;
    do { /* Once for each level. */
        before = core->cascaded;
        for (nodeset left = core->cascading & ~before; left != 0; left &= left - 1) {
            uint32_t i = (uint32_t)__builtin_ctz(left), upstream = find_source(core, i);
            const struct sender *sender = upstream == NO_NODE ? NULL : find_sender(core, i, upstream);
            if (sender != NULL) {
                core->attached |= NODE_BIT(i);
                core->cascaded |= NODE_BIT(i);
                readable_note_replay(core, i, sender->replay_lsn);
            }
        }
    } while (core->cascaded != before);
}

bool cascade_is_moving(const struct core *core, uint32_t node)
{
    const struct task *task = &core->tasks[COMMAND_CASCADE][node];
    return task->state == TASK_RUNNING ||
           (task->state == TASK_DONE && core->now_ms - task->ended_ms < view_stale_after_ms(core));
}

/* Have the probes had time to show what the last change did? */
static bool is_due(const struct core *core, uint32_t node)
{
    const struct task *cascade = &core->tasks[COMMAND_CASCADE][node];
    const struct task *follow = &core->tasks[COMMAND_FOLLOW][node];
    uint64_t since_ms = cascade->ended_ms > follow->ended_ms ? cascade->ended_ms : follow->ended_ms;
    unsigned doublings = cascade->failures < CASCADE_DOUBLINGS ? cascade->failures : CASCADE_DOUBLINGS;
    return follow->state != TASK_RUNNING && core->now_ms - since_ms >= view_stale_after_ms(core) << doublings;
}

bool cascade_attach(struct core *core, struct commands *out)
{
    for (nodeset left = core->cascading & core->streaming & ~core->cascaded; left != 0; left &= left - 1) {
        uint32_t i = (uint32_t)__builtin_ctz(left), upstream = find_source(core, i);
        struct task *last = &core->tasks[COMMAND_CASCADE][i];
        /* Between two that have caught up, the upstream has the WAL that the other needs next. */
        if (upstream == NO_NODE || core->byte_lags[i].is_late || core->byte_lags[upstream].is_late) {
            continue;
        }
        if (last->failures > 0) {
            (void)reason_wait_for(
                core, last,
                PROBLEM(.code = "cascade_failed", .subject = view_name(core, i),
                        .message = PHRASE("%s streams from the primary because it cannot stream from %s",
                                          view_name(core, i), view_name(core, upstream))));
        }
        if (!is_due(core, i)) {
            continue;
        }
        if (last->state == TASK_DONE) {
            task_reset(last); /* It has fallen back since. */
        }
        struct command *command;
        (void)task_run(core, out, COMMAND_CASCADE, i, upstream, &command);
        if (command != NULL) {
            command->upstream = upstream;
            command->deadline_ms = CASCADE_DEADLINE_MS;
        }
    }
    return false;
}
