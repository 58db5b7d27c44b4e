/* The example specification of the package is valid. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <cmocka.h>

#include "base/file.h"
#include "controller/service/config/specification.h"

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
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
