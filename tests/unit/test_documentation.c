/* The reference pages say what the tables say: a key or a route that is new, gone or changed shows here. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "api_world.h"
#include "base/file.h"
#include "controller/service/api/internal.h"
#include "controller/service/config/config.h"
#include "controller/service/config/specification.h"
#include "controller/service/daemon/clusters.h"
#include "yaml/document.h"
#include "yaml/keys.h"

struct page {
    const char *name;
    char *text;
    unsigned n_rows; /* Expected and found. */
    unsigned n_missing;
};

static void open_page(const char *name, struct page *ret_page)
{
    char path[PATH_SIZE_MAX];
    size_t length;
    struct error err;
    (void)snprintf(path, sizeof path, "%s/docs/%s", SOURCE_DIRECTORY, name);
    *ret_page = (struct page){.name = name};
    if (file_read(path, &ret_page->text, &length, &err) != ERR_OK) {
        fail_msg("%s", err.message);
    }
}

/* --- docs/reference/api.md: an example of each answer, under the route it belongs to */

/* A failover that is over, so that no member is null. */
static void fill_history(struct record *record)
{
    struct recovery *recovery = &record->recovery;
    recovery->id = 3;
    recovery->kind = RECOVERY_FAILOVER;
    recovery->step = STEP_CLOSED;
    recovery->epoch = 7;
    recovery->attempts = 1;
    recovery->step_time_ms[STEP_BEGUN] = 1;
    recovery->n_witnesses = 1;
    recovery->n_frozen = 1;
    record->history[record->n_history++] = *recovery;
    record->ledger[record->n_ledger++] =
        (struct hook_result){.name = "pgbouncer", .event = HOOK_SWITCH, .epoch = 7};
    record->notices[record->n_notices++] = (struct notice){.version = 1};
}

static bool has_members_of(const json_t *object, const json_t *other, const char *path, const char *complaint)
{
    bool has_all = true;
    const char *name;
    json_t *value;
    json_object_foreach((json_t *)(uintptr_t)other, name, value)
    {
        if (json_object_get(object, name) == NULL) {
            print_error("%s.%s %s\n", path, name, complaint);
            has_all = false;
        }
    }
    return has_all;
}

static bool is_alike(const json_t *example, const json_t *answer, const char *path)
{
    if (json_is_array(example) && json_array_size(answer) > 0) {
        return is_alike(json_array_get(example, 0), json_array_get(answer, 0), path);
    }
    bool alike = has_members_of(answer, example, path, "is documented, but not answered") &
                 has_members_of(example, answer, path, "is answered, but not documented");
    const char *name;
    json_t *value;
    json_object_foreach((json_t *)(uintptr_t)example, name, value)
    {
        char inner[256];
        (void)snprintf(inner, sizeof inner, "%s.%s", path, name);
        alike &= is_alike(value, json_object_get(answer, name), inner);
    }
    return alike;
}

static void on_answer(void *ctx, int status, const char *body)
{
    assert_int_equal(status, 200);
    *(json_t **)ctx = json_loads(body, 0, NULL);
}

static void test_answers_are_documented_by_examples(void **state)
{
    struct world *world = *state;
    static const struct {
        const char *heading, *path;
    } examples[] = {{"GET /v1/clusters/{cluster}", "/v1/clusters/main"},
                    {"GET /v1/clusters/{cluster}/history/{recovery}", "/v1/clusters/main/history/3"},
                    {"GET /v1/clusters/{cluster}/explain", "/v1/clusters/main/explain"},
                    {"POST /v1/clusters/{cluster}/check", "/v1/clusters/main/check"},
                    {"GET /v1/clusters/{cluster}/events", "/v1/clusters/main/events"},
                    {"GET /v1/controllers", "/v1/controllers"}};
    struct page page;
    open_page("reference/api.md", &page);
    /* Some members are named after the nodes, which are pg1 to pg3 in this world. */
    for (char *name = strstr(page.text, "\"db"); name != NULL; name = strstr(name, "\"db")) {
        (void)memcpy(name, "\"pg", strlen("\"pg"));
    }
    fill_history(&world->core.record);
    world->n_findings = 1;
    for (unsigned i = 0; i < sizeof examples / sizeof examples[0]; i++) {
        struct api_call call = {.role = "operator"};
        char heading[80];
        json_t *answer = NULL;
        (void)snprintf(call.method, sizeof call.method, "%.*s", (int)strcspn(examples[i].heading, " "),
                       examples[i].heading);
        (void)snprintf(call.path, sizeof call.path, "%s", examples[i].path);
        (void)snprintf(heading, sizeof heading, "\n### `%s`\n", examples[i].heading);
        api_handle(world->api, &call, on_answer, &answer);
        const char *section = strstr(page.text, heading);
        const char *block = section == NULL ? NULL : strstr(section, "```json\n");
        json_t *example =
            block == NULL ? NULL : json_loads(block + strlen("```json\n"), JSON_DISABLE_EOF_CHECK, NULL);
        if (example == NULL || !is_alike(example, answer, examples[i].heading)) {
            print_error("docs/reference/api.md needs an example that is like the answer under%s", heading);
            page.n_missing++;
        }
        json_decref(example);
        json_decref(answer);
    }
    free(page.text);
    assert_int_equal(page.n_missing, 0);
}

/* --- packaging/main.yaml */

static void test_example_specification_could_fail_over(void **state)
{
    (void)state;
    char *text;
    size_t length;
    struct spec spec;
    struct error err;
    if (file_read(SOURCE_DIRECTORY "/packaging/main.yaml", &text, &length, &err) != ERR_OK ||
        spec_parse(text, length, "main.yaml", &spec, &err) != ERR_OK || spec_check(&spec, &err) != ERR_OK) {
        fail_msg("%s", err.message);
    }
    free(text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_example_specification_could_fail_over),
        cmocka_unit_test_setup_teardown(test_answers_are_documented_by_examples, world_open, world_close),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
