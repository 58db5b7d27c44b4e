#include "tests/sim/situation.h"

#include <stdlib.h>

#include "controller/core/internal.h"
#include "tests/sim/schedule.h"

enum { RIVALS = 8 }; /* Of so many situations the rarest is chosen. */

/* One more trait, which has @n values; greater ones count as the last. */
static void add_trait(uint64_t *traits, unsigned value, unsigned n)
{
    *traits = *traits * n + (value < n ? value : n - 1);
}

static void add_order(uint64_t *traits, uint32_t a, uint32_t b)
{
    add_trait(traits, a < b ? 0 : a == b ? 1 : 2, 3);
}

static uint64_t describe_cluster(const struct world *world)
{
    const struct record *record = &world->truth;
    const bool is_unsettled = record_is_unsettled(record);
    uint64_t traits = 0;
    add_trait(&traits, is_unsettled ? record->recovery.step : STEP_NONE, STEP_NR);
    add_trait(&traits, is_unsettled && record->recovery.accept_loss, 2);
    add_trait(&traits, record->timeline == 0, 2);
    add_trait(&traits, world->was_converted_unsettled, 2);
    return traits;
}

/* What they hold, and whether numbers and stamp tell that (R9, R10). */
static void describe_files(const struct world *world, const struct files *files, uint64_t *traits)
{
    const struct record *record = &world->truth;
    const struct server *primary = &world->servers[record_acting_primary(record)];
    const uint32_t timeline = files->history.parts[files->history.n - 1].timeline;
    add_trait(traits, files->standby_file, 2);
    add_trait(traits, files_have_diverged(files, &primary->disk), 2);
    add_trait(traits, command_is_on_another_timeline(record, files, files->file.stamp_rule), 2);
    add_trait(traits, files_stay_diverged(files, primary), 2);
    const struct timeline *recorded = record_timeline(record, timeline);
    add_trait(traits, recorded == NULL ? 0 : recorded->epoch <= record->committed_epoch ? 1 : 2, 3);
    add_order(traits, timeline, record->timeline);
    add_order(traits, timeline, postgres_timeline(primary));
}

/* Would the leader's arithmetic take it for one that holds all acknowledged commits, which it does not? Something else has to keep
 * it from being chosen then. */
static bool is_overrated(const struct world *world, unsigned at)
{
    static struct observation serving;
    const struct core *leader = &world->controllers[world->raft.leader % CONTROLLERS].core;
    const struct record *record = &leader->record;
    const struct server *server = &world->servers[at];
    serving.position = postgres_position(server);
    bool is_asked = server->in_recovery
                        ? record->nodes[at].frozen_epoch > record->committed_epoch &&
                              record->nodes[at].duty != DUTY_RECLONE
                        : record->nodes[at].promoted_epoch > record->committed_epoch || at == record->primary;
    return is_asked && record_is_unsettled(record) && record->recovery.step < STEP_CHOSEN &&
           !record->recovery.accept_loss && server->disk.identifier == SYSTEM_IDENTIFIER &&
           !check_holds(server, &world->ledger, world->ledger.n) &&
           choice_holds_acknowledged(record, at, server->in_recovery ? NULL : &serving);
}

static uint64_t describe_server(const struct world *world, unsigned at)
{
    const struct record *record = &world->truth;
    const struct node *node = &record->nodes[at];
    const struct server *server = &world->servers[at];
    uint64_t traits = describe_cluster(world);
    describe_files(world, &server->disk, &traits);
    add_trait(&traits, check_holds(server, &world->ledger, world->ledger.n), 2);
    add_trait(&traits, record_is_its_own(record, at, postgres_timeline(server)), 2);
    add_trait(&traits, at == record->primary, 2);
    add_trait(&traits, at == record_acting_primary(record), 2);
    add_trait(&traits, (rule_members(&record->rules[0]) & NODE_BIT(at)) != 0, 2);
    add_trait(&traits, node->duty, DUTY_NR);
    add_trait(&traits, node->promoted_epoch != 0, 2);
    add_trait(&traits, node->chosen_epoch > record->committed_epoch, 2);
    add_trait(&traits, node->frozen_epoch > record->committed_epoch, 2);
    return traits;
}

/* NULL: it is new, and there is no room. */
static struct situation *find_or_add(struct situation_set *set, uint64_t traits)
{
    uint32_t at = (uint32_t)(traits * 0x9E3779B97F4A7C15ULL >> 32) % (2 * SITUATIONS_MAX);
    while (set->places[at] != 0 && set->list[set->places[at] - 1].traits != traits) {
        at = (at + 1) % (2 * SITUATIONS_MAX);
    }
    if (set->places[at] == 0 && set->n < SITUATIONS_MAX) {
        set->list[set->n].traits = traits;
        set->places[at] = ++set->n;
    }
    return set->places[at] == 0 ? NULL : &set->list[set->places[at] - 1];
}

void situations_visit(struct situations *situations, const struct world *world,
                      const struct schedule *schedule)
{
    for (unsigned i = 0; world->truth.adopted && i < world->options.servers; i++) {
        struct situation_set *set = is_overrated(world, i) ? &situations->near_misses : &situations->others;
        struct situation *situation = find_or_add(set, describe_server(world, i));
        if (situation != NULL && (situation->visits++ == 0 || world->events < situation->events)) {
            free(situation->way);
            situation->way = schedule_copy(schedule);
            situation->events = world->events;
        }
    }
}

const struct schedule *situations_choose(struct situations *situations, uint64_t *random)
{
    bool is_near = situations->near_misses.n > 0 && random_below(random, 8) == 0;
    struct situation_set *set = is_near ? &situations->near_misses : &situations->others;
    if (set->n == 0) {
        return NULL;
    }
    struct situation *rarest = NULL;
    for (unsigned i = 0; i < RIVALS; i++) {
        struct situation *rival = &set->list[random_below(random, set->n)];
        rarest = rarest == NULL || rival->visits < rarest->visits ? rival : rarest;
    }
    rarest->visits++; /* Even if a variation of its way leads elsewhere. */
    return rarest->way;
}
