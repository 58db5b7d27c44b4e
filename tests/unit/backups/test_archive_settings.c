/* No change of the declared settings ends or redirects the archiving of the backups. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#include "base/text.h"
#include "cluster/archive_settings.h"

#define COMMAND   "pgbackrest --config=/state/pgbackrest.conf --stanza=main archive-push %p"
#define ARCHIVING "'archive_mode': 'on', 'archive_command': '" COMMAND "'"
#define SET_UP    "{'parameters': {" ARCHIVING ", 'archive_timeout': '60s'}}"

static json_t *parse(const char *text)
{
    char *copy = TEXT("%s", text);
    for (char *at = strchr(copy, '\''); at != NULL; at = strchr(at, '\'')) {
        *at = '"';
    }
    json_t *json = json_loads(copy, 0, NULL);
    assert_non_null(json);
    return json;
}

static void test_a_file_that_is_silent_keeps_the_archiving(void **state)
{
    static const char *const cases[][3] = {
        {SET_UP, "{}", SET_UP},
        {SET_UP, "{'parameters': {'archive_timeout': '5min'}}",
         "{'parameters': {" ARCHIVING ", 'archive_timeout': '5min'}}"},
        {"{'parameters': {'archive_mode': 'on', 'archive_command': 'cp %p /a'}}", "{}", "{}"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        json_t *present = parse(cases[i][0]), *proposed = parse(cases[i][1]), *expected = parse(cases[i][2]);
        archive_settings_keep(present, proposed);
        assert_true(json_equal(proposed, expected));
        json_decref(present);
        json_decref(proposed);
        json_decref(expected);
    }
}

static void test_harm_is_found_for_the_cluster_and_for_each_node(void **state)
{
    static const char *const cases[][3] = {
        {SET_UP, "{'parameters': {'archive_mode': 'on'}}", "archive_command"},
        {SET_UP, "{'parameters': {'archive_command': '" COMMAND "'}}", "archive_mode"},
        {SET_UP, "{'parameters': {'archive_mode': 'off', 'archive_command': '" COMMAND "'}}", "archive_mode"},
        {SET_UP, "{'parameters': {'archive_mode': 'on', 'archive_command': 'true'}}", "archive_command"},
        {SET_UP, "{'parameters': {" ARCHIVING ", 'archive_library': 'basic_archive'}}", "archive_library"},
        {SET_UP, "{'parameters': {" ARCHIVING "}, 'nodes': {'db2': {'parameters': {'archive_command': ''}}}}",
         "archive_command"},
        {SET_UP, "{'parameters': {" ARCHIVING ", 'archive_library': ''}}", ""},
        {"{'nodes': {'db2': {'parameters': {'archive_mode': 'off'}}}}", "{'nodes': {'db2': {'hba': ['x']}}}",
         ""},
        {"{}", SET_UP, ""},
        {"{'parameters': {'archive_mode': 'off'}}",
         "{'parameters': {'archive_mode': 'off', 'work_mem': '1MB'}}", ""},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        json_t *present = parse(cases[i][0]), *proposed = parse(cases[i][1]);
        const char *harm = archive_settings_find_harm(present, proposed, COMMAND);
        assert_string_equal(harm != NULL ? harm : "", cases[i][2]);
        json_decref(present);
        json_decref(proposed);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_file_that_is_silent_keeps_the_archiving),
        cmocka_unit_test(test_harm_is_found_for_the_cluster_and_for_each_node),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
