#include <arpa/inet.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "base/lobby.h"

/* The "socket" of a guest is the number of its host (--wrap). */
int __wrap_getpeername(int fd, struct sockaddr *ret_address, socklen_t *size);
int __wrap_getpeername(int fd, struct sockaddr *ret_address, socklen_t *size)
{
    (void)size;
    *(struct sockaddr_in *)(void *)ret_address =
        (struct sockaddr_in){.sin_family = AF_INET, .sin_addr.s_addr = htonl((uint32_t)fd)};
    return 0;
}

enum { CAPACITY = 4, GUESTS_NR = 32 };

static struct guest guests[GUESTS_NR];
static const struct guest *dismissed;

static void dismiss(void *data)
{
    dismissed = data;
}

static struct lobby lobby = {.capacity = CAPACITY, .dismiss = dismiss};

/* Returns the guest that has given way, or -1. */
static ptrdiff_t enter(int guest, int host)
{
    dismissed = NULL;
    lobby_enter(&lobby, &guests[guest], host, &guests[guest]);
    return dismissed == NULL ? -1 : dismissed - guests;
}

static int tear_down(void **state)
{
    (void)state;
    for (int i = 0; i < GUESTS_NR; i++) {
        lobby_leave(&guests[i]);
    }
    return (int)lobby.n_guests;
}

static void test_the_oldest_gives_way_among_equals(void **state)
{
    (void)state;
    for (int i = 0; i < GUESTS_NR; i++) {
        assert_int_equal(enter(i, i), i < CAPACITY ? -1 : i - CAPACITY);
    }
}

static void test_a_flood_displaces_only_itself(void **state)
{
    (void)state;
    (void)enter(0, 1);
    for (int i = 1; i < GUESTS_NR - 1; i++) {
        assert_int_equal(enter(i, 2), i < CAPACITY ? -1 : i - CAPACITY + 1);
    }
    assert_int_equal(enter(GUESTS_NR - 1, 3), GUESTS_NR - CAPACITY);
}

static void test_only_those_that_wait_count(void **state)
{
    (void)state;
    (void)enter(0, 1);
    for (int i = 1; i < CAPACITY; i++) {
        (void)enter(i, 2);
    }
    lobby_leave(&guests[2]);
    lobby_leave(&guests[3]);
    assert_int_equal(enter(4, 4), -1);
    assert_int_equal(enter(5, 5), -1);
    assert_int_equal(enter(0, 1), -1); /* It is the newest now. */
    assert_int_equal(enter(6, 6), 1);
}

static void test_the_deadline_runs_from_the_entry(void **state)
{
    (void)state;
    (void)enter(0, 1);
    (void)enter(1, 1);
    guests[0].entered_ms -= 60001;
    lobby_expire(&lobby, 60000);
    assert_ptr_equal(dismissed, &guests[0]);
    assert_non_null(guests[1].lobby);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_the_oldest_gives_way_among_equals, tear_down),
        cmocka_unit_test_teardown(test_a_flood_displaces_only_itself, tear_down),
        cmocka_unit_test_teardown(test_only_those_that_wait_count, tear_down),
        cmocka_unit_test_teardown(test_the_deadline_runs_from_the_entry, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
