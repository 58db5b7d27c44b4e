/* PgBouncer's lists of users and databases, and how the agent writes them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "agent/files.h"
#include "agent/pooler/pool_files.h"
#include "agent/pooler/pool_lists.h"
#include "cluster/pool_lists.h"

#define NOTE         ", kept by pgregent-agent. Put your own lines outside.\n"
#define USERS(lines) USERS_BEGIN NOTE lines USERS_END "\n"
#define POOLS(lines) DATABASES_BEGIN NOTE lines DATABASES_END "\n"
#define BARRED       "\"" BARRED_VERIFIER "\""
#define WRITE        " = host=a port=1\n"
#define READ         " = host=b,c port=2 dbname="
#define APP          "app" WRITE "app_ro" READ "app\n"
#define SIXTY        "012345678901234567890123456789012345678901234567890123456789"

/* Each of @names with @value. */
static json_t *catalog(const char *value, const char *const *names)
{
    json_t *object = json_object();
    for (; *names != NULL; names++) {
        (void)json_object_set_new_nocheck(object, *names, json_string(value));
    }
    return object;
}
#define CATALOG(value, ...) catalog(value, (const char *const[]){__VA_ARGS__, NULL})

static void check_users(const char *text, json_t *roles, int64_t now_s, const char *wanted)
{
    char *merged = user_list_merge(text, roles, now_s), *again = user_list_merge(merged, roles, now_s);
    assert_string_equal(again, merged);
    for (char *keys = merged;
         strstr(wanted, ZERO_SALT BARRED_KEYS) != NULL && (keys = strstr(keys + 1, BARRED_KEYS));) {
        assert_memory_not_equal(keys - strlen(ZERO_SALT), ZERO_SALT, strlen(ZERO_SALT));
        (void)memset(keys - strlen(ZERO_SALT), 'A', strlen(ZERO_SALT)); /* It is random. */
    }
    assert_string_equal(merged, wanted);
    free(merged);
    free(again);
    json_decref(roles);
}

static void check_pools(const char *text, json_t *databases, const char *settings, const char *wanted)
{
    char *merged = database_list_merge(text, databases, settings);
    assert_string_equal(merged, wanted);
    char *again = database_list_merge(merged, databases, settings);
    assert_string_equal(again, wanted);
    free(merged);
    free(again);
    json_decref(databases);
}

static void test_the_operators_users_stay_and_win(void **state)
{
    (void)state;
    check_users("; mine\n\"own\" \"secret\"", CATALOG("md5x", "app", "own"), 0,
                "; mine\n\"own\" \"secret\"\n" USERS("\"app\" \"md5x\"\n"));
    check_users(USERS("\"app\" \"md5x\"\n") "\"app\" \"secret\"\n", CATALOG("md5x", "app"), 0,
                USERS("") "\"app\" \"secret\"\n");
}

static void test_a_role_that_has_left_is_barred_for_a_day(void **state)
{
    const char *barred = USERS("\"a\"\"b\" " BARRED " ; until 86405\n");
    (void)state;
    check_users(USERS("\"a\"\"b\" \"md5x\"\n"), json_object(), 5, barred);
    check_users(barred, json_object(), 86404, barred);
    check_users(barred, json_object(), 86405, USERS(""));
    check_users(barred, CATALOG("md5y", "a\"b"), 6, USERS("\"a\"\"b\" \"md5y\"\n"));
    check_users(barred, CATALOG("", "a\"b"), 86405, USERS("\"a\"\"b\" " BARRED "\n"));
}

static void test_a_barred_role_keeps_its_salt_unless_it_is_malformed(void **state)
{
    (void)state;
    check_users(USERS("\"app\" \"" BEFORE_SALT "0123456789abcdefghijkw==$x:y\"\n"), CATALOG("", "app"), 0,
                USERS("\"app\" \"" BEFORE_SALT "0123456789abcdefghijkw" BARRED_KEYS "\"\n"));
    check_users(USERS("\"app\" \"" BEFORE_SALT "0123456789abcdefghij.w==$x:y\"\n"), CATALOG("", "app"), 0,
                USERS("\"app\" " BARRED "\n"));
    json_t *own = CATALOG("", "pgregent");
    char *merged = user_list_merge("", own, 0);
    assert_string_equal(merged, USERS("\"pgregent\" " BARRED "\n"));
    free(merged);
    json_decref(own);
}

static void test_no_role_breaks_the_list(void **state)
{
    char huge[3000] = "";
    (void)state;
    check_users("", CATALOG("md5x", "a\n" USERS_END, "\" \"", "caf\xe9"), 0,
                USERS("\"\"\" \"\"\" \"md5x\"\n\"caf\xe9\" \"md5x\"\n"));
    check_users("", CATALOG(memset(huge, 'x', sizeof huge - 1), "app"), 0, USERS("\"app\" " BARRED "\n"));
}

static void test_pools_come_and_go_with_the_present_routes(void **state)
{
    (void)state;
    check_pools(POOLS(APP), CATALOG("", "shop"), "", POOLS("shop" WRITE "shop_ro" READ "shop\n"));
    check_pools("* = host=a port=1\n", CATALOG("", "app"), "",
                "* = host=a port=1\n" POOLS("app" WRITE "app_ro = host=a port=1 dbname=app\n"));
    json_t *databases = CATALOG("", "app");
    assert_null(database_list_merge(POOLS(""), databases, "old = host=z port=9\n"));
    json_decref(databases);
}

static void test_the_operators_entries_stay_and_win(void **state)
{
    (void)state;
    check_pools("far = host=z port=9\n" POOLS(APP) "[users]\napp = pool_mode=session\n", CATALOG("", "app"),
                "", "far = host=z port=9\n" POOLS(APP) "[users]\napp = pool_mode=session\n");
    check_pools(
        POOLS("app = host=a port=1 pool_size=3\napp_ro" READ "app\nalias = host=a port=1 dbname=app\n"),
        CATALOG("", "app", "alias"), "",
        POOLS("app_ro" READ "app\n") "app = host=a port=1 pool_size=3\nalias = host=a port=1 dbname=app\n");
    check_pools(POOLS(APP), CATALOG("", "app", "shop"),
                "[databases]\nshop = host=z dbname=old\n[pgbouncer]\napp = 1\n", POOLS(APP));
}

static void test_the_wildcard_lasts_while_a_name_needs_it(void **state)
{
    (void)state;
    check_pools(POOLS(APP), CATALOG("", "app", "it's", "a b", "caf\xe9", "[a]", "a\nb"), "",
                POOLS(APP "*" WRITE));
    check_pools(POOLS(APP "*" WRITE), CATALOG("", "app"), "", POOLS(APP NO_WILDCARD));
    check_pools(POOLS(APP NO_WILDCARD), CATALOG("", "app", "a b"), "", POOLS(APP "*" WRITE));
    check_pools(POOLS(APP) "*" WRITE, CATALOG("", "app", "a b"), "", POOLS(APP) "*" WRITE);
}

static void test_no_database_breaks_the_list(void **state)
{
    (void)state;
    check_pools(POOLS(APP), CATALOG("", "app", "*", "pgbouncer", "pgregent_reload_test"), "", POOLS(APP));
    check_pools(POOLS(APP), CATALOG("", "app", "app_ro", SIXTY "x"), "",
                POOLS("app" WRITE "app_ro" WRITE "app_ro_ro" READ "app_ro\n" SIXTY "x" WRITE));
}

static void test_only_the_named_user_gets_a_new_verifier(void **state)
{
#define BLOCK USERS_BEGIN "\n\"b\" \"role\"\n" USERS_END "\n"
    char *text = user_list_replace("\"a\" \"old\"\n\"ab\" \"old\"\n" BLOCK "\"a\" \"last\"", "a", "new");
    (void)state;
    assert_string_equal(text, "\"a\" \"new\"\n\"ab\" \"old\"\n" BLOCK "\"a\" \"new\"\n");
    assert_null(user_list_replace(text, "b", "new"));
    free(text);
}

static void test_only_the_admitted_roles_are_read_back(void **state)
{
    json_t *admitted = CATALOG("md5x", "app", "a\" \"b", "\xff"), *roles = CATALOG("", "barred");
    (void)state;
    (void)json_object_update(roles, admitted);
    char *text =
        user_list_merge("\"own\" \"x\"\n" USERS_BEGIN "\n\"gone\" \"md5y\"\n" USERS_END "\n", roles, 0);
    json_t *listed = user_list_read(text);
    assert_true(json_equal(listed, admitted));
    json_decref(listed);
    json_decref(admitted);
    json_decref(roles);
    free(text);
}

static void test_no_role_takes_the_pool_of_another(void **state)
{
    (void)state;
    const char *rival = POOLS("app" WRITE "app_ro" WRITE "app_ro_ro" READ "app_ro\n");
    check_pools(POOLS(APP), json_pack("{s:s, s:s}", "app", "9 1", "app_ro", "5 2"), "",
                POOLS(APP "app_ro_ro" READ "app_ro\n"));
    check_pools(POOLS("app_ro" WRITE "app_ro_ro" READ "app_ro\n"),
                json_pack("{s:s, s:s}", "app", "5 1", "app_ro", "9 2"), "", rival);
    check_pools(POOLS(APP), json_pack("{s:s, s:s}", "app", "5 1", "app_ro", "9 1"), "", rival);
}

static void write_at_time(const char *path, const char *text, time_t when)
{
    assert_true(file_replace(path, text, false));
    assert_int_equal(utimensat(AT_FDCWD, path, (struct timespec[]){{when, 0}, {when, 0}}, 0), 0);
}

static bool update(const struct agent_config *config)
{
    json_t *roles = CATALOG("md5x", "app"), *databases = CATALOG("", "app");
    struct pool_update it = {
        .config = *config, .roles = roles, .databases = databases, .primary = &(struct primary_view){0}};
    assert_int_equal(pool_files_update(&it, NULL), ERR_OK);
    json_decref(roles);
    json_decref(databases);
    return it.is_reload_due;
}

static void test_the_files_wait_for_the_hook(void **state)
{
    static struct agent_config config = {.cluster = "main", .run_dir = "/tmp/pgregent-pools-XXXXXX"};
    char text[1024];
    (void)state;
    assert_non_null(mkdtemp(config.run_dir));
    const char *routes = text_format(config.pooler_routes, PATH_SIZE_MAX, "%s/routes", config.run_dir);
    const char *users = text_format(config.pooler_users, PATH_SIZE_MAX, "%s/users", config.run_dir);
    const char *lease = TEXT("%s.main.lease", routes), *due = TEXT("%s/" RELOAD_DUE_FILE, config.run_dir);
    write_at_time(routes, POOLS(APP "dropped" WRITE), 1);
    write_at_time(users, USERS(""), 1);

    int lock = open(config.run_dir, O_RDONLY | O_CLOEXEC);
    assert_int_equal(flock(lock, LOCK_EX), 0);
    assert_false(update(&config));
    assert_int_equal(close(lock), 0);
    write_at_time(lease, "token", time(NULL));
    assert_false(update(&config));
    assert_false(path_exists(due));

    write_at_time(lease, "token", 1); /* From before a power failure. */
    assert_true(update(&config));
    assert_true(path_exists(due));
    assert_string_equal(file_head(routes, text, sizeof text), POOLS(APP));
    assert_string_equal(file_head(users, text, sizeof text), USERS("\"app\" \"md5x\"\n"));
    assert_false(update(&config));

    assert_int_equal(unlink(due), 0);
    write_at_time(users, "", 1); /* The first list is left to a restart. */
    assert_false(update(&config));
    assert_false(path_exists(due));
    assert_string_equal(file_head(users, text, sizeof text), USERS("\"app\" \"md5x\"\n"));
    assert_true(tree_remove(config.run_dir));
}

/* Until then an update does not rely on the times of the files, which can be a tick ahead of time(). */
static void await_next_second(void)
{
    struct timespec now;
    assert_int_equal(clock_gettime(CLOCK_REALTIME, &now), 0);
    while (time(NULL) <= now.tv_sec) {
        uv_sleep(10);
    }
}

static void test_an_update_merges_only_after_a_change(void **state)
{
    static struct primary_view primary;
    static struct pool_update it = {.config = {.cluster = "main", .run_dir = "/tmp/pgregent-pools-XXXXXX"},
                                    .primary = &primary};
    struct agent_config *config = &it.config;
    char text[1024];
    (void)state;
    assert_non_null(mkdtemp(config->run_dir));
    const char *routes = text_format(config->pooler_routes, PATH_SIZE_MAX, "%s/routes", config->run_dir);
    const char *users = text_format(config->pooler_users, PATH_SIZE_MAX, "%s/users", config->run_dir);
    const char *listed = USERS("\"app\" \"md5x\"\n");
    it.roles = CATALOG("md5x", "app");
    it.databases = CATALOG("", "app");
    write_at_time(routes, POOLS(APP), 1);
    write_at_time(users, listed, 1);
    await_next_second();
    assert_int_equal(pool_files_update(&it, NULL), ERR_OK);

    /* Only a merge would see this. */
    assert_int_equal(json_object_set_new(it.databases, "new", json_string("")), 0);
    assert_int_equal(pool_files_update(&it, NULL), ERR_OK);
    assert_true(it.is_written && !it.is_reload_due);
    primary.policy = json_object();
    assert_int_equal(pool_files_update(&it, NULL), ERR_OK);
    assert_true(it.is_reload_due);
    await_next_second();
    assert_int_equal(pool_files_update(&it, NULL), ERR_OK);
    assert_false(it.is_reload_due);

    write_at_time(users, USERS("\"app\" \"md5y\"\n"), 1); /* The same size and mtime. */
    assert_int_equal(pool_files_update(&it, NULL), ERR_OK);
    assert_string_equal(file_head(users, text, sizeof text), listed);

    const time_t until = time(NULL) + 2;
    write_at_time(users, TEXT(USERS("\"app\" \"md5x\"\n\"pgregent_x\" %s ; until %ld\n"), BARRED, until), 1);
    while (time(NULL) < until) {
        assert_int_equal(pool_files_update(&it, NULL), ERR_OK);
        await_next_second();
    }
    assert_int_equal(pool_files_update(&it, NULL), ERR_OK);
    assert_string_equal(file_head(users, text, sizeof text), listed);
    json_decref(it.roles);
    json_decref(it.databases);
    json_decref(primary.policy);
    assert_true(tree_remove(config->run_dir));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_operators_users_stay_and_win),
        cmocka_unit_test(test_only_the_named_user_gets_a_new_verifier),
        cmocka_unit_test(test_a_role_that_has_left_is_barred_for_a_day),
        cmocka_unit_test(test_a_barred_role_keeps_its_salt_unless_it_is_malformed),
        cmocka_unit_test(test_no_role_breaks_the_list),
        cmocka_unit_test(test_only_the_admitted_roles_are_read_back),
        cmocka_unit_test(test_pools_come_and_go_with_the_present_routes),
        cmocka_unit_test(test_the_operators_entries_stay_and_win),
        cmocka_unit_test(test_the_wildcard_lasts_while_a_name_needs_it),
        cmocka_unit_test(test_no_database_breaks_the_list),
        cmocka_unit_test(test_no_role_takes_the_pool_of_another),
        cmocka_unit_test(test_the_files_wait_for_the_hook),
        cmocka_unit_test(test_an_update_merges_only_after_a_change),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
