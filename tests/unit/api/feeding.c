#include "tests/unit/api/feeding.h"

#include <stdio.h>
#include <string.h>

int feeding_open(void **state)
{
    int rv = world_open(state);
    struct world *world = *state;
    (void)strcpy(world->raft.group, "8bbf");
    world->raft.applied_index = 100;
    return rv;
}

static void tell(struct world *world, const struct entry *entry, const struct feed_mark *before)
{
    feed_add(world->feed, ++world->raft.applied_index, entry, before, &world->core.record,
             world->raft.is_leader);
}

void feed_notice(struct world *world, const char *text)
{
    static const struct entry entry = {.kind = ENTRY_PAUSE, .time_ms = 1000};
    struct record *record = &world->core.record;
    const struct feed_mark before = feed_mark(record);
    record->n_notices = 1;
    record->notices[0].version = ++record->version;
    (void)snprintf(record->notices[0].text, TEXT_SIZE, "%s", text);
    tell(world, &entry, &before);
}

void feed_step(struct world *world, enum step step, int64_t time_ms)
{
    struct record *record = &world->core.record;
    const struct feed_mark before = feed_mark(record);
    if (step == STEP_BEGUN) {
        record->recovery = (struct recovery){.id = record->recovery.id + 1,
                                             .epoch = ++record->epoch,
                                             .began_ms = time_ms,
                                             .candidate = PG2,
                                             .old_primary_name = "pg1",
                                             .candidate_name = "pg2"};
    } else if (step == STEP_COMMITTED) {
        record->primary = PG2;
        record->committed_epoch = record->epoch;
    }
    record->version++;
    record->recovery.step = step;
    record->recovery.step_time_ms[step] = time_ms;
    tell(world, &(struct entry){.time_ms = time_ms}, &before);
}

void feed_hook(struct world *world, const struct hook_result *hook)
{
    const struct feed_mark before = feed_mark(&world->core.record);
    world->core.record.version++;
    tell(world, &(struct entry){.kind = ENTRY_HOOKS, .n_hooks = 1, .hooks = {*hook}}, &before);
}
