/* record_convert() must never change: controllers of different releases have to compute the same state from the same
 * log. If this fails, fix the code, including what it calls. Never edit convert.golden.
 *
 * The records are filled in by hand, so that later changes to the entries leave this test alone. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "controller/core/convert.h"
#include "controller/core/schema.h"
#include "tests/unit/daemon/golden.h"

enum { PG1, PG2, PG3, PG4, PG5, NODES };
enum { SETTLED_RULE = 5, CHOSEN_RULE = 9 };

enum variant { PLAIN, VOIDED, FORCED, BEHIND, DOUBTED, SAME_NUMBER, FAR_NUMBER, VARIANTS };
static const char *const variant_names[] = {"plain",   "voided",      "forced",    "behind",
                                            "doubted", "same number", "far number"};

static struct record record;

/* pg1 was settled on timeline 2. In epoch 4 pg2 is the candidate, if there is one. pg3 is frozen on the settled timeline, pg4 on
 * that of a lost candidate, and pg5 only in an earlier recovery. */
static void fill(enum step step, bool has_chosen, enum variant variant)
{
    static const struct position frozen[NODES] = {{0, 0}, {2, 0x200}, {2, 0x180}, {3, 0x300}, {1, 0x100}};
    static const uint32_t frozen_epochs[NODES] = {0, 4, 4, 4, 2};
    (void)memset(&record, 0, sizeof record);
    record.version = 40;
    record.adopted = true;
    record.epoch = 4;
    record.committed_epoch = 2;
    record.rule_number = CHOSEN_RULE;
    record.timeline = 2;
    for (uint32_t i = 0; i < NODES; i++) {
        struct node *node = &record.nodes[i];
        (void)snprintf(node->spec.name, NAME_SIZE, "pg%u", i + 1);
        node->frozen = node->floor = frozen[i];
        node->frozen_epoch = frozen_epochs[i];
    }
    record.n_ledger = 2;
    record.ledger[0] =
        (struct hook_result){.name = "ssh", .event = HOOK_RECLONE, .node = "pg4", .done = true};
    record.ledger[1] = (struct hook_result){.name = "pooler", .event = HOOK_SWITCH, .done = true};
    record.recovery = (struct recovery){.id = 2,
                                        .step = step,
                                        .epoch = 4,
                                        .wanted = NO_NODE,
                                        .candidate = step >= STEP_CHOSEN ? PG2 : NO_NODE,
                                        .rule_number = has_chosen ? CHOSEN_RULE : 0,
                                        .timeline = variant == SAME_NUMBER ? 2 : 3U + (variant == FAR_NUMBER),
                                        .switch_lsn = 0x200};
    record.recovery.loss[0] = variant == FORCED ? 'x' : '\0';
    record.nodes[PG2].frozen.timeline = variant == BEHIND ? 1 : 2;
    record.nodes[PG1].duty = variant == DOUBTED ? DUTY_RECLONE : DUTY_NONE;
}

/* Prints the values that differ, with their paths. What is zero is not encoded, and shows as "-". */
static void print_changes(FILE *out, const char *path, json_t *before, json_t *after)
{
    char inner[128];
    if (before == after || json_equal(before, after) != 0) {
        return;
    }
    if (json_is_array(before) && json_array_size(before) == json_array_size(after)) {
        for (size_t i = 0; i < json_array_size(before); i++) {
            (void)snprintf(inner, sizeof inner, "%s[%zu]", path, i);
            print_changes(out, inner, json_array_get(before, i), json_array_get(after, i));
        }
    } else if (json_is_object(before) && json_is_object(after) && json_object_get(before, "lsn") == NULL) {
        json_t *both = json_copy(before);
        assert_int_equal(json_object_update(both, after), 0);
        for (void *at = json_object_iter(both); at != NULL; at = json_object_iter_next(both, at)) {
            const char *key = json_object_iter_key(at);
            (void)snprintf(inner, sizeof inner, "%s.%s", path, key);
            print_changes(out, inner, json_object_get(before, key), json_object_get(after, key));
        }
        json_decref(both);
    } else {
        char *text =
            after == NULL ? NULL : json_dumps(after, JSON_ENCODE_ANY | JSON_COMPACT | JSON_SORT_KEYS);
        (void)fprintf(out, "    %s %s\n", path + 1, text == NULL ? "-" : text);
        free(text);
    }
}

static void convert(FILE *out, uint64_t settled, uint64_t trusted)
{
    json_t *before = fields_encode(&record_schema, &record);
    record_convert(&record, settled, trusted);
    json_t *after = fields_encode(&record_schema, &record);
    print_changes(out, "", before, after);
    json_decref(before);
    json_decref(after);
}

static void test_record_convert_is_as_released(void **state)
{
    (void)state;
    static const struct {
        const char *name;
        enum step step;
        bool has_chosen;
        enum variant last;
    } states[] = {
        {"closed", STEP_CLOSED, true, VOIDED},      {"committed", STEP_COMMITTED, true, PLAIN},
        {"begun", STEP_BEGUN, false, DOUBTED},      {"begun again", STEP_BEGUN, true, DOUBTED},
        {"revoked", STEP_REVOKED, true, PLAIN},     {"chosen", STEP_CHOSEN, true, DOUBTED},
        {"promoting", STEP_PROMOTING, true, PLAIN}, {"promoted", STEP_PROMOTED, true, FAR_NUMBER},
    };
    char *text = NULL;
    size_t length = 0;
    FILE *out = open_memstream(&text, &length);
    (void)fputs("not adopted\n", out);
    record.primary = NO_NODE;
    convert(out, 0, 0);
    (void)fputs("adopted\n", out);
    fill(STEP_NONE, false, PLAIN);
    convert(out, 0, 0);
    for (size_t i = 0; i < sizeof states / sizeof states[0]; i++) {
        for (enum variant variant = PLAIN; variant <= states[i].last; variant++) {
            (void)fprintf(out, "%s, %s\n", states[i].name, variant_names[variant]);
            fill(states[i].step, states[i].has_chosen, variant);
            convert(out, SETTLED_RULE, SETTLED_RULE + (variant == VOIDED));
        }
    }
    assert_int_equal(fclose(out), 0);
    golden_expect("convert.golden", text);
    free(text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_record_convert_is_as_released)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
