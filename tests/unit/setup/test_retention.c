/* The limits of retained WAL that `init` chooses for a disk. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "setup/postgres/retention.h"

static void test_limits_fit_the_disk_and_spare_consumers(void **state)
{
    (void)state;
    static const struct {
        struct wal_disk disk;
        const char *keep, *slot;
    } cases[] = {
        {{.room_mb = 500000}, "2GB", "244GB"},
        {{.room_mb = 500000, .retained_mb = 30000}, "2GB", "244GB"},
        {{.room_mb = 50000, .retained_mb = 30000}, "2GB", NULL},
        {{.room_mb = 7000}, "832MB", "3456MB"},
        {{.room_mb = -300}, "64MB", "64MB"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct retention chosen = retention_choose(&cases[i].disk);
        assert_string_equal(retention_format(chosen.keep_mb), cases[i].keep);
        if (cases[i].slot == NULL) {
            assert_int_equal(chosen.slot_mb, -1);
        } else {
            assert_string_equal(retention_format(chosen.slot_mb), cases[i].slot);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_limits_fit_the_disk_and_spare_consumers)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
