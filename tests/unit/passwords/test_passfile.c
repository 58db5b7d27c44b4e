/* Passfiles with spares, and what a controller does to its own. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/passfile_json.h"
#include "base/text.h"
#include "controller/reconcilers/passwords/files.h"

static void test_the_operators_lines_stay(void **state)
{
    static const char text[] = "# mine\nh:1:*:alice:stale:exception\n*:*:*:bob:b\n*:*:db:alice:o\\:ld";
    struct passfile passfile;
    (void)state;
    passfile_parse(text, "alice", &passfile);
    assert_string_equal(passfile.password, "o:ld");
    passfile_add(&passfile, 10, "new", "mate");
    assert_string_equal(passfile.password, "o:ld");
    passfile_activate(&passfile, 10);
    char *written = passfile_format(text, &passfile, &(struct passfile_exception){"::1", "5432", "o:ld"}, 1);
    assert_string_equal(written,
                        "\\:\\:1:5432:*:alice:o\\:ld:exception\n# mine\n*:*:*:bob:b\n*:*:db:alice:new\n"
                        "# pgregent generation 10\n# pgregent spare 10 mate new\n"
                        "# pgregent spare 0 - o:ld\n");
    free(written);
}

static void test_a_password_written_by_hand_holds_until_the_next_rotation(void **state)
{
    struct passfile passfile, news = {0};
    (void)state;
    passfile_parse("*:*:*:a:mine\n# pgregent generation 10\n# pgregent spare 10 m ten\n", "a", &passfile);
    passfile_add(&news, 10, "ten", "m");
    passfile_activate(&news, 10);
    passfile_merge(&passfile, &news);
    assert_string_equal(passfile.password, "mine");
    passfile_add(&news, 20, "twenty", "n");
    passfile_activate(&news, 20);
    passfile_merge(&passfile, &news);
    assert_string_equal(passfile.password, "twenty");
    assert_string_equal(passfile_find(&passfile, 9)->password, "mine");
}

static void test_copies_agree_and_never_go_back(void **state)
{
    struct passfile stale, current = {0}, received;
    (void)state;
    passfile_parse("*:*:*:a:p50\n", "a", &stale); /* As from a bundle. */
    passfile_add(&stale, 45, "orphan", "m");
    for (int generation = 10; generation <= 100; generation += 10) {
        passfile_add(&current, generation, TEXT("p%d", generation), "m");
        passfile_activate(&current, generation);
    }
    passfile_merge(&current, &stale);
    json_t *json = passfile_encode(&current);
    passfile_decode(json, &received);
    json_decref(json);
    passfile_merge(&stale, &received);
    passfile_activate(&stale, 90);
    assert_string_equal(stale.password, "p100");
    assert_int_equal(stale.n_spares, SPARES_MAX);
    assert_memory_equal(stale.spares, current.spares, sizeof stale.spares);
    assert_int_equal(stale.spares[SPARES_MAX - 1].generation, 40);
}

static void test_no_password_adds_a_line(void **state)
{
    struct passfile passfile = {0};
    (void)state;
    passfile_add(&passfile, 10, "a\n*:*:*:b:c", "");
    passfile_add(&passfile, 10, "a", "b c");
    passfile_add(&passfile, -1, "a", "");
    assert_int_equal(passfile.n_spares, 0);
}

static void test_a_misfit_is_reported_only_if_it_is_certain(void **state)
{
    static const struct {
        const char *text;
        enum fit fit;
    } cases[] = {{"*:*:*:a:right\n", FIT_YES},
                 {"*:*:*:a:wrong\n# pgregent spare 1 - right\n", FIT_NO},
                 {"h:*:*:a:wrong\n*:*:*:a:right\n", FIT_UNKNOWN},
                 {"*:*:*:a:r\xc2\xadight\n", FIT_UNKNOWN},
                 {"", FIT_UNKNOWN}};
    char verifier[SCRAM_TEXT_SIZE];
    struct passfile passfile;
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        passfile_parse(cases[i].text, "a", &passfile);
        assert_int_equal(passfile_fit(&passfile, scram_format("right", "salt", verifier)), cases[i].fit);
    }
    assert_true(scram_is_verifier(verifier));
    assert_false(scram_is_verifier(SCRAM_PREFIX "1:a' SUPERUSER --"));
}

static struct passfile load(const char *directory, const char *name, const char *user)
{
    struct passfile passfile;
    assert_int_equal(passfile_load(TEXT("%s/%s", directory, name), user, &passfile, NULL), ERR_OK);
    return passfile;
}

static void test_the_console_changes_only_after_pgbouncer_has_loaded_it(void **state)
{
    static const char *const names[][2] = {{"pgpass", "pgregent"},
                                           {"probe-main.pgpass", "pgregent_probe"},
                                           {"console.pgpass", "pgregent_console"}};
    static struct own_files files = {.cluster = "main"};
    char directory[] = "/tmp/pgregent-passwords-XXXXXX", due[SCRAM_TEXT_SIZE];
    (void)state;
    assert_non_null(mkdtemp(directory));
    (void)text_format(files.path, sizeof files.path, "%s/pgpass", directory);
    for (size_t i = 0; i < 3; i++) {
        FILE *file = fopen(TEXT("%s/%s", directory, names[i][0]), "w");
        assert_true(file != NULL && fprintf(file, "*:*:*:%s:old\n", names[i][1]) > 0 && fclose(file) == 0);
    }
    passfile_add(&files.news, 10, "new", "mate");
    own_files_update(&files);
    assert_int_equal(load(directory, names[1][0], names[1][1]).n_spares, 2);
    assert_string_equal(load(directory, names[0][0], names[0][1]).password, "old");
    assert_int_equal(files.verifiers.generation + files.due_console.generation, 0);

    passfile_activate(&files.news, 10);
    own_files_update(&files);
    assert_true(
        scram_accepts(files.verifiers.controller, load(directory, names[0][0], names[0][1]).password));
    assert_true(scram_accepts(files.verifiers.probe, load(directory, names[1][0], names[1][1]).password));
    assert_true(scram_accepts(files.verifiers.replication, "mate"));
    memcpy(due, files.due_console.verifier, sizeof due);
    own_files_update(&files);
    assert_string_equal(files.due_console.verifier, due);
    assert_string_equal(load(directory, names[2][0], names[2][1]).password, "old");

    files.loaded_console = 10;
    own_files_update(&files);
    assert_int_equal(files.due_console.generation, 0);
    assert_true(scram_accepts(due, load(directory, names[2][0], names[2][1]).password));
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(unlink(TEXT("%s/%s", directory, names[i][0])), 0);
    }
    own_files_update(&files);
    assert_int_equal(files.err.code, ERR_NOT_FOUND);
    assert_int_equal(rmdir(directory), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_operators_lines_stay),
        cmocka_unit_test(test_a_password_written_by_hand_holds_until_the_next_rotation),
        cmocka_unit_test(test_copies_agree_and_never_go_back),
        cmocka_unit_test(test_no_password_adds_a_line),
        cmocka_unit_test(test_a_misfit_is_reported_only_if_it_is_certain),
        cmocka_unit_test(test_the_console_changes_only_after_pgbouncer_has_loaded_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
