#include <inttypes.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "tests/sim/world.h"

/* How a world begins, and the lines of --verbose. */

static void init_servers(struct world *world)
{
    static const struct list first[LISTS_FIRST] = {
        [LIST_EMPTY] = {.acks = 0, .text = ""},
        [LIST_BY_HAND] = {.acks = 0, .text = ""},
        [LIST_NONE] = {.acks = 1, .text = "ANY 1 (pgregent_none)"},
        [LIST_FENCED] = {.acks = 1, .text = "ANY 1 (pgregent_fenced)"},
    };
    (void)memcpy(world->lists, first, sizeof first);
    world->n_lists = LISTS_FIRST;
    world->last_piece = 1;
    for (unsigned i = 0; i < world->options.servers; i++) {
        struct server *server = &world->servers[i];
        (void)memset(server, 0, sizeof *server);
        files_init(server, i, SYSTEM_IDENTIFIER, 1);
        server->disk.standby_file = i > 0;
        server->disk.file.upstream = i > 0 ? 0 : NOBODY;
        (void)postgres_start(world, i);
        (void)(world->options.hands != 0 && files_back_up(world, i));
    }
}

void world_init(struct world *world, const struct options *options)
{
    world->options = world->wanted = *options;
    world->now_ms = 1000;
    world->raft.leader = NOBODY;
    world->raft.term = 0;
    world->raft.committed = world->raft.n = world->raft.n_proposed = 0;
    world->raft.late = NULL;
    (void)memset(world->raft.stored, 0, sizeof world->raft.stored);
    record_init(&world->truth);
    world->runs_end = 0;
    (void)memset(world->cut, 0, offsetof(struct world, verbose) - offsetof(struct world, cut));
    init_servers(world);
    for (unsigned c = 0; c < CONTROLLERS; c++) {
        struct controller *controller = &world->controllers[c];
        (void)memset((char *)controller + sizeof controller->core, 0,
                     sizeof *controller - sizeof controller->core);
        engine_init(world, c);
        (void)controller_start(world, c);
    }
}

void trace_state(struct world *world)
{
    const struct record *record = &world->truth;
    trace(world, "--- epoch %u, %s; settled: pg%u in epoch %u on timeline %u; acknowledged up to %u",
          record->epoch, step_names[record->recovery.step], record->primary + 1, record->committed_epoch,
          record->timeline, world->ledger.n);
    for (unsigned i = 0; i < record->n_rules + record->n_unrevoked; i++) {
        const struct rule *rule =
            i < record->n_rules ? &record->rules[i] : &record->unrevoked[i - record->n_rules];
        char text[LIST_TEXT];
        trace(world, "   %s on pg%u, epoch %u: %s", i < record->n_rules ? "in force" : "unrevoked",
              rule->primary + 1, rule->epoch, rule_format(record, rule, text, sizeof text));
        if (rule->is_sealed) {
            trace(world, "      sealed at %u/%" PRIX64, rule->seal.timeline, rule->seal.lsn);
        }
    }
    for (const struct timeline *it = record->timelines; it < record->timelines + record->n_timelines; it++) {
        trace(world, "   timeline %u of pg%u from %u/%" PRIX64 ", epoch %u, rule %" PRIu64, it->number,
              it->node + 1, it->parent, it->switch_lsn, it->epoch, it->rule_number);
    }
    for (unsigned i = 0; i < world->options.servers; i++) {
        const struct server *server = &world->servers[i];
        const struct node *node = &record->nodes[i];
        trace(world,
              "   pg%u: %s at %u/%" PRIX64 ", %s, '%s'; duty %s, frozen in %u at %u/%" PRIX64
              ", promoted in %u",
              i + 1,
              !server->up           ? "down"
              : server->in_recovery ? "standby"
                                    : "primary",
              postgres_timeline(server), postgres_position(server).lsn, server->disk.file.stamp,
              world->lists[server->disk.file.list].text, duty_names[node->duty], node->frozen_epoch,
              node->frozen.timeline, node->frozen.lsn, node->promoted_epoch);
    }
}

void trace_headline(struct world *world)
{
    if (world->headline[0] != '\0') {
        (void)puts(world->headline);
        world->headline[0] = '\0';
    }
}

void trace_line(struct world *world, const char *format, ...)
{
    trace_headline(world);
    va_list args;
    va_start(args, format);
    (void)vprintf(format, args);
    va_end(args);
    (void)putchar('\n');
}
