/* What earlier releases have sent and stored, as recorded on hosts from `init`, and what no release sends. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>

#include "agent/routing/memory.h"
#include "base/names.h"
#include "base/text.h"
#include "controller/reconcilers/restore_state.h"

static union {
    struct leader_orders orders;
    struct agent_status status;
    struct peer_report report;
    struct cluster_memory memory;
    struct restore_state restore;
} message;

static json_t *pass_through(const char *kind, const json_t *json)
{
    struct error err = {0};
    if (strcmp(kind, "report") == 0) {
        peer_report_read(json, &message.report);
        return peer_report_encode(&message.report);
    }
    const struct schema *schema = strcmp(kind, "orders") == 0   ? &leader_orders_schema
                                  : strcmp(kind, "status") == 0 ? &agent_status_schema
                                  : strcmp(kind, "memory") == 0 ? &cluster_memory_schema
                                                                : &restore_state_schema;
    assert_int_equal(fields_decode(schema, json, &message, &err), ERR_OK);
    fields_read(schema, json, &message);
    return fields_encode(schema, &message);
}

/* Those releases read a missing member as zero, except for the first few here. No release reads the last from the memo. */
static void expect_kept(const char *path, json_t *recorded, const json_t *kept)
{
    const bool is_needed =
        strstr(" orders.settled orders.start orders.notes.max_lag report.epoch status.disk.full_ms ",
               PHRASE(" %s ", path)) != NULL;
    const bool is_unread =
        strstr(" restore.copy.id restore.copy.postmaster restore.copy.socket_dir restore.copy.port ",
               PHRASE(" %s ", path)) != NULL;
    const bool is_zero = json_is_null(recorded) || json_is_false(recorded) ||
                         (json_is_integer(recorded) && json_integer_value(recorded) == 0) ||
                         (json_is_string(recorded) && json_string_length(recorded) == 0) ||
                         (json_is_array(recorded) && json_array_size(recorded) == 0);
    const char *key;
    json_t *member;
    json_object_foreach(recorded, key, member)
    {
        expect_kept(PHRASE("%s.%s", path, key), member, json_object_get(kept, key));
    }
    if (!json_is_object(recorded) && !is_unread &&
        (kept != NULL ? !json_equal(recorded, kept) : !is_zero || is_needed)) {
        fail_msg("%s was changed", path);
    }
}

static void test_recorded_messages_keep_their_meaning(void **state)
{
    (void)state;
    for (const char *const *release = ARGUMENTS("0.3.0", "0.4.0"); *release != NULL; release++) {
        FILE *file = fopen(TEXT(SOURCE_DIRECTORY "/tests/unit/agent/recorded/%s.jsonl", *release), "re");
        unsigned n = 0;
        assert_non_null(file);
        for (json_t *line; (line = json_loadf(file, JSON_DISABLE_EOF_CHECK, NULL)) != NULL; n++) {
            const char *kind = json_object_iter_key(json_object_iter(line));
            json_t *kept = pass_through(kind, json_object_get(line, kind));
            expect_kept(kind, json_object_get(line, kind), kept);
            json_decref(kept);
            json_decref(line);
        }
        assert_true(feof(file) && n >= 8);
        (void)fclose(file);
    }
}

static void test_a_bad_member_voids_no_other(void **state)
{
    json_t *json =
        json_pack("{s:s, s:{s:s, s:s}, s:[], s:b}", "port", "text", "pooler", "state", "of a later release",
                  "reason", TEXT("a\nb%01000d", 0), "disk", "locked_out", true);
    (void)state;
    fields_read(&agent_status_schema, json, &message);
    assert_int_equal(message.status.port, 0);
    assert_int_equal(message.status.pooler.state, POOLER_UNGUARDED);
    assert_true(starts_with(message.status.pooler.reason, "a b000"));
    assert_int_equal(strlen(message.status.pooler.reason), AGENT_REASON_SIZE - 1);
    assert_true(message.status.is_locked_out);
    json_decref(json);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_recorded_messages_keep_their_meaning),
        cmocka_unit_test(test_a_bad_member_voids_no_other),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
