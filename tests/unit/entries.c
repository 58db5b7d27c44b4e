#include "tests/unit/entries.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "controller/core/internal.h"

static struct record *record;

void commit(struct entry entry)
{
    entry.version = record->version;
    assert_true(record_apply(record, &entry));
}

void expect_passed_over(struct entry entry)
{
    static struct record before;
    (void)memcpy(&before, record, sizeof before);
    entry.version = record->version;
    assert_false(record_apply(record, &entry));
    assert_memory_equal(&before, record, sizeof before);
}

nodeset quarantined(void)
{
    nodeset set = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        set |= record->nodes[i].duty == DUTY_RECLONE ? NODE_BIT(i) : 0;
    }
    return set;
}

void specify(nodeset nodes, uint32_t acks)
{
    struct spec spec = {.settings = {.cluster = "main", .acks = acks}};
    for (unsigned i = 0; nodes >> i != 0; i++) {
        if ((nodes & NODE_BIT(i)) != 0) {
            struct node_spec *node = &spec.nodes[spec.n_nodes++];
            node->sync = true;
            (void)snprintf(node->name, NAME_SIZE, "pg%u", i + 1);
        }
    }
    COMMIT(.kind = ENTRY_SPEC, .spec = spec);
}

struct rule next_rule(uint32_t primary, uint32_t acks, nodeset names)
{
    struct rule rule = {
        .number = record->rule_number + 1, .epoch = record->epoch, .primary = primary, .acks = acks};
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if ((names & NODE_BIT(i)) != 0) {
            rule.names[rule.n_names++] = i;
        }
    }
    return rule;
}

void prove(void)
{
    COMMIT(.kind = ENTRY_PROVEN, .rule = *record_newest_rule(record));
}

void entries_adopt(struct record *it, unsigned n_nodes, uint32_t acks)
{
    const nodeset all = NODE_BIT(n_nodes) - 1;
    record = it;
    record_init(record);
    specify(all, acks);
    COMMIT(.kind = ENTRY_ADOPT, .node = PG1, .epoch = 1, .position = {1, 0}, .rule = next_rule(PG1, 0, 0));
    COMMIT(.kind = ENTRY_RULE, .rule = next_rule(PG1, acks, acks == 0 ? 0 : all & ~NODE_BIT(PG1)));
    prove();
}

void begin_failover(void)
{
    COMMIT(.kind = ENTRY_BEGIN, .recovery = {.kind = RECOVERY_FAILOVER, .wanted = NO_NODE});
}

void again(void)
{
    COMMIT(.kind = ENTRY_AGAIN, .node = NO_NODE);
}

void force(uint32_t wanted, uint64_t kept_lsn)
{
    COMMIT(.kind = ENTRY_AGAIN, .node = wanted, .recovery = {.accept_loss = true, .kept_lsn = kept_lsn});
}

void freeze(uint32_t node, uint32_t timeline, uint64_t lsn)
{
    COMMIT(.kind = ENTRY_FROZEN, .node = node, .position = {timeline, lsn});
}

void freeze_all(uint32_t timeline, uint64_t lsn)
{
    for (uint32_t i = 0; record->nodes[i].spec.name[0] != '\0'; i++) {
        if (i != record->primary) {
            freeze(i, timeline, lsn);
        }
    }
}

void choose(uint32_t node)
{
    nodeset names = record_frozen_since(record, record->epoch - 1) & ~NODE_BIT(node);
    /* A node that is not frozen is taken to write the last timeline that it began. */
    struct observation serving = {.position = {0, 0}};
    for (const struct timeline *it = record->timelines; it < record->timelines + record->n_timelines; it++) {
        serving.position.timeline = it->node == node ? it->number : serving.position.timeline;
    }
    bool is_frozen = record->nodes[node].frozen_epoch == record->epoch;
    COMMIT(.kind = ENTRY_CHOSEN, .node = node, .rule = next_rule(node, record->settings.acks, names),
           .position = choice_known_position(record, node, is_frozen ? NULL : &serving));
}

void promote(uint32_t node, uint32_t parent, uint32_t timeline, uint64_t lsn)
{
    choose(node);
    COMMIT(.kind = ENTRY_PROMOTING);
    COMMIT(.kind = ENTRY_PROMOTED, .position = {timeline, lsn}, .parent = parent);
}
