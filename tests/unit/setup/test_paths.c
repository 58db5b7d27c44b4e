/* Root opens a path that another user has chosen only as far as that user could. These tests need root. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "setup/host/system.h"
#include "setup/host/text.h"

static struct account user;
static char base[] = "/run/pgregent-test.XXXXXX"; /* Unlike /tmp, only root can change its parent. */
static bool has_base;

static const char *at(const char *name)
{
    return text_printf("%s/%s", base, name);
}

static const char *content(const char *name)
{
    const char *text;
    (void)file_get_as(&root_account, at(name), &text, NULL);
    return text;
}

static int prepare(void **state)
{
    (void)state;
    has_base = getuid() == 0 && account_find("nobody", &user) && mkdtemp(base) != NULL;
    return has_base && (chmod(base, 0755) != 0 || directory_make(at("roots"), 0, 0, 0755, NULL) != ERR_OK ||
                        directory_make_for(&user, at("users"), NULL) != ERR_OK ||
                        file_put(at("roots/secret"), "secret", 0, 0, 0600, NULL) != ERR_OK ||
                        file_put(at("roots/public"), "public", 0, 0, 0644, NULL) != ERR_OK ||
                        file_put(at("roots/own"), "first", user.uid, user.gid, 0640, NULL) != ERR_OK ||
                        symlink(at("roots"), at("users/directory")) != 0 ||
                        symlink(at("roots/secret"), at("users/file")) != 0 ||
                        symlink("users/directory", at("detour")) != 0);
}

static int clean_up(void **state)
{
    (void)state;
    return has_base ? account_run(&root_account, ARGUMENTS("rm", "-r", base), NULL, NULL) : 0;
}

static void require_root(void)
{
    if (!has_base) {
        skip();
    }
}

static void test_chosen_path_gives_no_file_of_roots(void **state)
{
    static const char *const names[] = {"roots/secret", "users/file", "users/directory/secret",
                                        "detour/secret"};
    const char *text;
    (void)state;
    require_root();
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        assert_int_equal(file_get_as(&user, at(names[i]), &text, NULL), ERR_IO);
        assert_int_equal(file_check_as(&user, at(names[i]), false, NULL), ERR_REFUSED);
        assert_int_equal(file_edit_as(&user, at(names[i]), "changed", NULL), ERR_IO);
    }
    assert_int_equal(file_check_as(&user, at("roots/public"), false, NULL), ERR_OK);
    assert_int_equal(file_check_as(&user, at("roots/public"), true, NULL), ERR_REFUSED);
    assert_int_equal(file_edit_as(&user, at("roots/public"), "changed", NULL), ERR_IO);
    assert_int_equal(file_check_as(&user, at("roots/new"), true, NULL), ERR_REFUSED);
    assert_int_equal(file_edit_as(&user, at("roots/new"), "changed", NULL), ERR_IO);
    assert_string_equal(content("roots/secret"), "secret");
    assert_string_equal(content("roots/public"), "public");
    assert_false(path_exists(at("roots/new")) || path_exists(at("roots/public.before-pgregent")));
}

static void test_link_of_the_user_leads_root_nowhere(void **state)
{
    const char *text;
    struct account owner;
    (void)state;
    require_root();
    assert_int_equal(file_get(at("users/directory/secret"), &text, NULL), ERR_IO);
    assert_int_equal(file_get(at("detour/secret"), &text, NULL), ERR_IO);
    assert_int_equal(file_put(at("detour/new"), "", 0, 0, 0600, NULL), ERR_IO);
    assert_int_equal(directory_make_for(&user, at("detour"), NULL), ERR_IO);
    assert_true(account_owning(at("roots"), &owner) && owner.uid == 0);
}

/* As Debian installs userlist.txt. */
static void test_own_file_is_replaced_in_a_directory_of_roots(void **state)
{
    struct stat status;
    (void)state;
    require_root();
    assert_int_equal(file_check_as(&user, at("roots/own"), true, NULL), ERR_OK);
    assert_int_equal(file_edit_as(&user, at("roots/own"), "second", NULL), ERR_OK);
    assert_string_equal(content("roots/own"), "second");
    assert_string_equal(content("roots/own.before-pgregent"), "first");
    assert_true(stat(at("roots/own"), &status) == 0 && status.st_uid == user.uid &&
                (status.st_mode & 0777) == 0640);
}

static void test_whoever_can_change_a_file_chooses_its_paths(void **state)
{
    (void)state;
    require_root();
    assert_int_equal(account_choosing(at("roots/public"), &user).uid, 0);
    assert_int_equal(account_choosing(at("roots/own"), &root_account).uid, user.uid);
    assert_int_equal(account_choosing(at("detour/public"), &root_account).uid, user.uid);
}

static void test_pipe_is_not_waited_for(void **state)
{
    const char *text;
    (void)state;
    require_root();
    assert_int_equal(mkfifo(at("users/pipe"), 0644), 0);
    assert_int_equal(file_get_as(&user, at("users/pipe"), &text, NULL), ERR_IO);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_chosen_path_gives_no_file_of_roots),
        cmocka_unit_test(test_link_of_the_user_leads_root_nowhere),
        cmocka_unit_test(test_own_file_is_replaced_in_a_directory_of_roots),
        cmocka_unit_test(test_whoever_can_change_a_file_chooses_its_paths),
        cmocka_unit_test(test_pipe_is_not_waited_for),
    };
    return cmocka_run_group_tests(tests, prepare, clean_up);
}
