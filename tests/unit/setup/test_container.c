/* A container's variables, and what it does with an empty volume. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "setup/container/container.h"
#include "setup/host/network.h"

#define PEERS  "db1,db2,db3"
#define SECRET "0123456789abcdef0123456789abcdef"

static struct container make(const char *name, const char *peers)
{
    struct container container = {.cluster = "main"};
    assert_int_equal(container_parse_peers(peers, name, &container, NULL), ERR_OK);
    return container;
}

/* One letter for each peer: (e)mpty, (s)ilent, a (m)ember, of a (f)oreign cluster, or empty with another (o)rder of the
 * peers. */
static json_t *answers_of(const char *letters)
{
    const struct container usual = make("db1", PEERS), other = make("db1", "db2,db1,db3");
    json_t *answers = keep_json(json_object());
    for (const char *it = letters; *it != '\0'; it++) {
        const char *identifier = *it == 'm' ? "1" : *it == 'f' ? "2" : "";
        json_t *answer = *it == 's' ? keep_json(json_string("silent"))
                                    : container_describe(*it == 'o' ? &other : &usual, identifier);
        (void)json_object_set(answers, text_printf("db%d", (int)(it - letters) + 1), answer);
    }
    return answers;
}

/* "wait", "found", or the members to join. */
static const char *choose(const char *name, const char *letters)
{
    const struct container container = make(name, PEERS);
    json_t *members;
    return container_choose(&container, answers_of(letters), &members, NULL) != ERR_OK ? "wait"
           : json_array_size(members) == 0                                             ? "found"
                                           : keep_memory(json_dumps(members, JSON_COMPACT));
}

static void test_only_the_first_founds_and_only_if_all_are_empty(void **state)
{
    static const char kinds[] = "esmfo";
    (void)state;
    for (int n = 0; n < 3 * 5 * 5 * 5; n++) {
        const char letters[] = {kinds[n % 5], kinds[n / 5 % 5], kinds[n / 25 % 5], '\0'};
        const char *name = text_printf("db%d", n / 125 + 1);
        assert_int_equal(strcmp(choose(name, letters), "found") == 0,
                         strcmp(name, "db1") == 0 && strcmp(letters, "eee") == 0);
    }
}

static void test_one_member_is_enough_to_join(void **state)
{
    (void)state;
    assert_string_equal(choose("db1", "esm"), "[\"db3\"]");
    assert_string_equal(choose("db2", "mem"), "[\"db1\",\"db3\"]");
    assert_string_equal(choose("db2", "mef"), "wait");
    assert_string_equal(choose("db2", "mmm"), "wait"); /* Another container has its name. */
    assert_string_equal(choose("db2", "msm"), "wait");
}

static void test_a_wait_names_the_missing_peers(void **state)
{
    const struct container container = make("db1", PEERS);
    struct error err;
    json_t *members;
    (void)state;
    assert_int_equal(container_choose(&container, answers_of("eos"), &members, &err), ERR_REFUSED);
    assert_non_null(strstr(err.message, "db2 (it has another PGREGENT_PEERS), db3 (silent)"));
}

static void test_a_volume_is_foreign_only_to_a_majority(void **state)
{
    const struct container container = make("db1", PEERS);
    (void)state;
    assert_int_equal(container_check_origin(&container, "1", answers_of("mff"), NULL), ERR_INVALID);
    for (char **letters = text_split("mmf,msf,mef,mee,mss", ','); *letters != NULL; letters++) {
        assert_int_equal(container_check_origin(&container, "1", answers_of(*letters), NULL), ERR_OK);
    }
}

static void test_peers_are_names_of_different_nodes(void **state)
{
    struct container container = make("db2", "db1.example.com, db2.example.com, db3.example.com");
    (void)state;
    assert_string_equal(container.address, "db2.example.com");
    assert_string_equal(container.peers, "db1.example.com,db2.example.com,db3.example.com");
    assert_true(network_covers(CONTAINER_NETWORKS, container.address));
    assert_false(network_covers("10.0.0.0/8", container.address));
    const char *bad =
        ";db1,db2;db1,db2,db2;db1,db2.a,db2.b;db1,db2,10.0.0.3;db1,db2,ca;db1,,db2,db3;db1,db2,DB3;"
        "db1,db2,db3:7434;db2,db3,db4;db1,b,c,d,e,f,g,h";
    for (char **peers = text_split(bad, ';'); *peers != NULL; peers++) {
        assert_int_equal(container_parse_peers(*peers, "db1", &container, NULL), ERR_INVALID);
    }
}

static int read_with_secret(const char *text, struct container *ret_container)
{
    assert_int_equal(setenv("PGREGENT_SECRET_FILE", file_in_memory(text), 1), 0);
    return container_read(ret_container, NULL);
}

static void test_variables_are_checked(void **state)
{
    struct container container;
    (void)state;
    assert_int_equal(clearenv() | setenv("PGREGENT_PEERS", PEERS, 1) | setenv("PGREGENT_NAME", "db3", 1), 0);
    assert_int_equal(read_with_secret(SECRET "\r\n", &container), ERR_OK);
    assert_string_equal(container.secret, SECRET);
    assert_string_equal(container.cluster, "main");
    assert_int_equal(read_with_secret(text_printf("%.31s\n", SECRET), &container), ERR_INVALID);
    assert_int_equal(setenv("PGREGENT_APP_NAME", "app", 1), 0);
    assert_int_equal(read_with_secret(SECRET, &container), ERR_INVALID);
    assert_int_equal(setenv("PGREGENT_APP_PASSWORD_FILE", "/run/secrets/app", 1), 0);
    assert_int_equal(read_with_secret(SECRET, &container), ERR_OK);
    for (char **name = text_split("postgres,pgregent,pg_app,a\"b,a'b", ','); *name != NULL; name++) {
        assert_int_equal(setenv("PGREGENT_APP_NAME", *name, 1), 0);
        assert_int_equal(read_with_secret(SECRET, &container), ERR_INVALID);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_the_first_founds_and_only_if_all_are_empty),
        cmocka_unit_test(test_one_member_is_enough_to_join),
        cmocka_unit_test(test_a_wait_names_the_missing_peers),
        cmocka_unit_test(test_a_volume_is_foreign_only_to_a_majority),
        cmocka_unit_test(test_peers_are_names_of_different_nodes),
        cmocka_unit_test(test_variables_are_checked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
