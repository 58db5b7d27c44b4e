/* After the loss of all controllers, an operator copies the specification from docs/lost-controllers.md. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "setup/files/spec_edit.h"
#include "setup/pooler/pooler.h"
#include "setup/setup.h"
#include "yaml/tree.h"

/* Without its layout, quotes and order of keys. */
static const char *normalize(const char *yaml, size_t length)
{
    json_t *tree;
    struct error err;
    assert_int_equal(tree_read(yaml, length, "main.yaml", NULL, &tree, &err), ERR_OK);
    return keep_memory(json_dumps(keep_json(tree), JSON_SORT_KEYS));
}

static const char *set_up_three_hosts(void)
{
    static struct setup setup;
    const char *spec = NULL;
    for (int number = 1; number <= 3; number++) {
        setup_init(&setup);
        setup.bundle.cluster = "main";
        setup.bundle.name = text_printf("db%d", number);
        setup.bundle.address = text_printf("10.0.0.1%d", number);
        setup.host.port = 5432;
        setup.host.pooler = POOLER_NEW;
        if (spec == NULL) {
            spec = first_specification(&setup);
        } else {
            spec = spec_add(spec, "nodes", setup.bundle.name, node_members(&setup));
            spec = spec_add(spec, "frontends", setup.bundle.name, frontend_members(&setup));
        }
    }
    return spec;
}

static void test_the_guide_has_the_specification_that_init_and_join_write(void **state)
{
    (void)state;
    if (pooler_port() != 6432) { /* Of this machine's own PgBouncer. */
        skip();
    }
    const char *shown = strstr(file_text(SOURCE_DIRECTORY "/docs/lost-controllers.md"), "```yaml\n");
    assert_non_null(shown);
    shown += strlen("```yaml\n");
    const char *written = set_up_three_hosts();
    assert_string_equal(normalize(shown, strcspn(shown, "`")), normalize(written, strlen(written)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_guide_has_the_specification_that_init_and_join_write),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
