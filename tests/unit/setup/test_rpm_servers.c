/* What `systemctl show` says about the units of PostgreSQL's RPMs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "setup/host/text.h"
#include "setup/postgres/rpm_servers.h"

static bool parse(const char *program, const char *arguments, const char *rest, struct rpm_server *ret_server)
{
    return rpm_server_parse(text_printf("ExecStart={ path=%s ; argv[]=%s %s ; ignore_errors=no ; pid=0 }\n%s",
                                        program, program, arguments, rest),
                            ret_server);
}

static void test_units_of_the_packages(void **state)
{
    struct rpm_server server;
    (void)state;
    assert_true(parse("/usr/pgsql-18/bin/postgres", "-D ${PGDATA}",
                      "Environment=PGDATA=/var/lib/pgsql/18/data/ PG_OOM_ADJUST_VALUE=0", &server));
    assert_string_equal(server.directory, "/var/lib/pgsql/18/data");
    assert_string_equal(server.bin_dir, "/usr/pgsql-18/bin");

    assert_true(parse("/usr/bin/postmaster", "-D ${PGDATA}",
                      "Environment=PG_OOM_ADJUST_VALUE=0 PGDATA=/var/lib/pgsql/data", &server));
    assert_string_equal(server.directory, "/var/lib/pgsql/data");
    assert_string_equal(server.bin_dir, "/usr/bin");
}

static void test_units_that_may_run_another_directory(void **state)
{
    struct rpm_server server;
    (void)state;
    assert_false(rpm_server_parse("", &server));
    assert_false(parse("/usr/bin/postgres", "-D /other", "Environment=PGDATA=/data", &server));
    assert_false(parse("/usr/bin/wrapper", "-D ${PGDATA}", "Environment=PGDATA=/data", &server));
    assert_false(parse("/usr/bin/postgres", "-D ${PGDATA}", "Environment=OLD_PGDATA=/data", &server));
    assert_false(parse("/usr/bin/postgres", "-D ${PGDATA}", "Environment=\"PGDATA=/my data\"", &server));
    assert_false(parse("/usr/bin/postgres", "-D ${PGDATA}", "Environment=PGDATA=/", &server));
    assert_false(parse(
        "/usr/bin/postgres", "-D ${PGDATA}",
        "Environment=PGDATA=/data\nEnvironmentFiles=/etc/sysconfig/pgsql/main (ignore_errors=no)", &server));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_units_of_the_packages),
        cmocka_unit_test(test_units_that_may_run_another_directory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
