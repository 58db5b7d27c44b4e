/* From an operator's options file and --repo to the definition of a repository. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "base/file.h"
#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/names.h"
#include "base/text.h"
#include "cluster/repository.h"
#include "cluster/repository_file.h"
#include "cluster/repository_options.h"

#define SECRET  "hunter2hunter2"
#define S3_KEYS "repo1-s3-region=eu-west-1\nrepo1-s3-key=AKIAEXAMPLE\nrepo1-s3-key-secret=" SECRET "\n"

static struct error err;
static struct repository_remarks remarks;
static json_t *definition;

static int read_options(const char *file, const char *stanza, json_t *options)
{
    json_decref(remarks.left_out);
    remarks.left_out = json_array();
    return repository_read_options(file, stanza, options, &remarks, &err);
}

/* @expected is like "2 delta, 3 link-all", with the numbers of the lines. */
static void expect_left_out(const char *expected)
{
    char text[PHRASE_SIZE] = "";
    JSON_EACH (it, remarks.left_out) {
        text_join(text, sizeof text, ", ",
                  PHRASE("%d %s", (int)json_count_at(it, "line"), json_text_at(it, "option")));
        assert_string_not_equal(json_text_at(it, "reason"), "");
    }
    assert_string_equal(text, expected);
}

/* Returns the options of the definition, or NULL. */
static const json_t *define_stanza(const char *location, const char *stanza, const char *file)
{
    json_t *options = json_object();
    json_decref(definition);
    definition = NULL;
    err = (struct error){0};
    if (read_options(file, stanza, options) == ERR_OK) {
        definition = repository_define(location, stanza, options, &err);
    } else {
        json_decref(options);
    }
    return json_object_get(definition, "options");
}

static const json_t *define(const char *location, const char *file)
{
    const json_t *options = define_stanza(location, "main", file);
    assert_string_equal(err.message, "");
    assert_non_null(options);
    return options;
}

static void expect_refusal(const char *location, const char *file, const char *part)
{
    assert_null(define_stanza(location, "main", file));
    assert_int_equal(err.code, ERR_INVALID);
    if (strstr(err.message, part) == NULL || strstr(err.message, SECRET) != NULL) {
        fail_msg("expected \"%s\" and no secret in: %s", part, err.message);
    }
}

/* @expected has a line for each option, in the order of the file. */
static void expect_read(const char *file, const char *expected)
{
    char lines[PHRASE_SIZE] = "";
    const char *name;
    json_t *options = json_object(), *value;
    assert_int_equal(read_options(file, "main", options), ERR_OK);
    json_object_foreach(options, name, value)
    {
        (void)snprintf(lines + strlen(lines), sizeof lines - strlen(lines), "%s=%s\n", name,
                       json_string_value(value));
    }
    json_decref(options);
    assert_string_equal(lines, expected);
}

static int tear_down(void **state)
{
    (void)state;
    json_decref(remarks.left_out);
    remarks.left_out = NULL;
    json_decref(definition);
    definition = NULL;
    return 0;
}

static void test_a_file_from_any_editor(void **state)
{
    (void)state;
    expect_read("", "");
    expect_read("[global]\r\n# a=b\r\n\r\n\t process-max = 4 \r\nbuffer-size=1MiB",
                "process-max=4\nbuffer-size=1MiB\n");
    expect_read("[global]\r# all\rprocess-max=4\r\rdelta=y\r", "process-max=4\n");
    expect_left_out("5 delta");
    expect_read("# f" FILE_BAD_BYTE "r alle\n\u00A0process-max\u00A0=\u00A04\u200B\n\u00A0\n",
                "process-max=4\n");
    expect_read("repo1-cipher-pass=a=b #c [d]==\n", "repo1-cipher-pass=a=b #c [d]==\n");
}

static void test_ordinary_spellings(void **state)
{
    static const char *const cases[][2] = {
        {"process-max=\"2\"", "process-max=2\n"},
        {"repo1-s3-key-secret = 'Ab#c ;d' # the new one", "repo1-s3-key-secret=Ab#c ;d\n"},
        {"repo1-s3-key-secret=Ab#c;d==\t; the new one", "repo1-s3-key-secret=Ab#c;d==\n"},
        {"repo1-path=/Bob's # NFS", "repo1-path=/Bob's\n"},
        {"; a=b\n[ Global ] # all\nCompress_Type=ZST", "compress-type=zst\n"},
        {"repo1-s3-uri-style=\"Path\"", "repo1-s3-uri-style=path\n"},
        {"start-fast=Yes\nrepo1-storage-verify-tls=false\nresume=N",
         "start-fast=y\nrepo1-storage-verify-tls=n\nresume=n\n"},
        {"repo1-s3-bucket=Yes", "repo1-s3-bucket=Yes\n"},
        {"repo1-s3-key=\u201CAKIA\u201D\nrepo1-s3-key-secret=\u2018a#b\u2019 # new",
         "repo1-s3-key=AKIA\nrepo1-s3-key-secret=a#b\n"},
        {"retention-full=90", "repo1-retention-full=90\n"},
        {"process-max=2\nprocess-max=2", "process-max=2\n"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        expect_read(cases[i][0], cases[i][1]);
        assert_string_equal(remarks.doubt, "");
        expect_left_out("");
    }
}

static void test_a_passphrase_is_taken_as_it_stands(void **state)
{
    (void)state;
    for (const char *const *odd = ARGUMENTS("\"a b\"", "'a'", "a # b", "\"a\" ; b", "\u201Ca\u201D",
                                            "a\u00A0", "a\u00A0b", "${SECRET}", "gr\uFFFD\uFFFDe");
         *odd != NULL; odd++) {
        const json_t *options = define("/repo", PHRASE("repo1-cipher-pass=%s\n", *odd));
        assert_string_equal(json_text_at(options, "repo1-cipher-pass"), *odd);
        assert_non_null(repository_find_odd_passphrase(options));
        assert_string_equal(remarks.doubt, "");
    }
    assert_null(repository_find_odd_passphrase(define("/repo", "repo1-cipher-pass=\"A#b\"c d;\n")));
    assert_null(repository_find_odd_passphrase(define("/repo", "")));
}

static void test_a_file_that_contradicts_itself_is_doubted(void **state)
{
    (void)state;
    expect_read("repo1-cipher-pass=" SECRET "\n\nrepo1-cipher-pass=two", "repo1-cipher-pass=two\n");
    assert_string_equal(remarks.doubt, "line 3: repo1-cipher-pass is set a second time, to another value");
    expect_read("[shop]\npg1-path=/data\nrepo1-cipher-pass=" SECRET, "");
    assert_string_equal(remarks.doubt,
                        "line 3: repo1-cipher-pass is only in the section of another stanza than \"main\"");
    expect_read("[other]\nrepo1-cipher-pass=one\npg1-path=/data\n[main]\nrepo1-cipher-pass=two",
                "repo1-cipher-pass=two\n");
    assert_string_equal(remarks.doubt, "");
    (void)define("/repo", "repo1-cipher-type=none\nrepo1-cipher-pass=" SECRET);
    assert_non_null(strstr(remarks.doubt, "repo1-cipher-type=none"));
}

static void test_sections_rank_as_in_pgbackrest(void **state)
{
    (void)state;
    expect_read("[main:backup]\nprocess-max=4\n[global]\npriority=1\nprocess-max=1\n[other]\npriority=3\n"
                "no option\n[global:archive-push]\nprocess-max=3\nio-timeout=3\n[main2]\ndb-timeout=3\n"
                "[main]\nprocess-max=2\n",
                "priority=1\nprocess-max=2\narchive-push:io-timeout=3\nbackup:process-max=4\n");
    expect_left_out("7 priority, 8 text, 13 db-timeout");
    assert_string_equal(remarks.doubt, "");
    expect_read("[global:backup]\nrepo1-retention-full=2\n", "repo1-retention-full=2\n");
    expect_refusal("/repo", "[global:backup]\nrepo1-cipher-pass=" SECRET,
                   "repo1-cipher-pass must be the same");
    expect_refusal("/repo", "[global:backup]\ncmd=x", "backup:cmd is not supported");
    expect_refusal("/repo", "resume=n\n[global\n", "line 2:");
}

static void test_what_an_older_agent_would_refuse_is_kept_apart(void **state)
{
    json_t *more = json_pack("{s:s, s:s}", "exclude", "log\npg_log", "archive-push:process-max", "3");
    const json_t *options =
        define("/repo", "exclude=log\nexclude=pg_log\n[global:archive-push]\nprocess-max=3\n");
    (void)state;
    assert_string_equal(json_text_at(options, "exclude"), "pg_log");
    assert_null(json_object_get(options, "archive-push:process-max"));
    assert_true(json_equal(json_object_get(definition, "more"), more));
    json_decref(more);
}

static void test_the_stanza_overrides_the_global_section_in_any_order(void **state)
{
    (void)state;
    expect_read("[main]\nrepo1-path=/main\n[global]\nrepo1-path=/all\n", "repo1-path=/main\n");
}

static void test_options_of_one_host_are_left_out(void **state)
{
    (void)state;
    expect_read(
        "pg1-path=/data\npg2-host=db2\nlog-level-file=debug\nlock-path=/tmp\nspool-path=/tmp\ndelta=y\n"
        "backup-standby=y\nrecovery-option=a=b\ntls-server-port=1\nlink-all=y\nprocess-max=4\n",
        "process-max=4\n");
    expect_left_out("1 pg1-path, 2 pg2-host, 3 log-level-file, 4 lock-path, 5 spool-path, 6 delta, "
                    "7 backup-standby, 8 recovery-option, 9 tls-server-port, 10 link-all");
}

static void test_a_section_that_was_meant_for_this_cluster_is_doubted(void **state)
{
    static const char *const cases[][2] = {
        {"[default]\nrepo1-s3-key=new", "line 2: repo1-s3-key is under [default]"},
        {"[main]\nrepo1-s3-key=old\n[s3]\nrepo1-s3-key=new", "line 4: repo1-s3-key is under [s3]"},
        {"[globals]\nrepo1-retention-full=90", "line 2: repo1-retention-full is under [globals]"},
        {"[Main]\npg1-path=/data\nrepo1-retention-full=90", "line 3: the stanza is \"main\", so [Main]"},
        {"repo1-path=/gr" FILE_BAD_BYTE "n", "line 1: repo1-path has bytes that are not UTF-8"},
        {"[shop:backup]\nresume=n\n[shop]\npg1-path=/data\nrepo1-s3-key=its", ""},
        {"[main]\n[Main]\npg1-path=/data", ""},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        (void)define("/repo", cases[i][0]);
        assert_string_equal(*cases[i][1] == '\0' ? remarks.doubt
                                                 : PHRASE("%.*s", (int)strlen(cases[i][1]), remarks.doubt),
                            cases[i][1]);
    }
}

static void test_nothing_that_thins_a_backup_or_a_restore_is_passed_on(void **state)
{
    (void)state;
    for (const char *const *line = ARGUMENTS(
             "db-exclude=reports", "db-include=app", "exclude=base/16384", "exclude=pg_tblspc/", "exclude=.",
             "archive-push-queue-max=1GiB", "archive-queue-max=1GiB", "archive-check=no", "archive-mode=off",
             "archive-header-check=n", "archive-missing-retry=n", "checksum-page=n", "page-header-check=n",
             "checksum-page-error=n", "repo1-retention-archive=1", "repo1-retention-archive-type=incr",
             "repo-target-time=2027-01-01 00:00:00+00", "link-map=pg_wal=/wal", "tablespace-map-all=/x",
             "online=n", "target-action=promote", "set=latest", "type=immediate", "force=y", "dry-run=y",
             "db1-path=/data");
         *line != NULL; line++) {
        for (const char *const *section = ARGUMENTS("global", "global:restore", "main", "main:backup");
             *section != NULL; section++) {
            expect_read(PHRASE("[%s]\n%s\n", *section, *line), "");
            expect_left_out(PHRASE("2 %.*s", (int)strcspn(*line, "="), *line));
        }
    }
    expect_read("archive-check=y\nchecksum-page=on\nexclude=base\nexclude=lost+found/\narchive-copy=y",
                "archive-check=y\nchecksum-page=y\nexclude=lost+found/\narchive-copy=y\n");
    expect_left_out("3 exclude");
    expect_refusal("/repo", "\ntable-exclude=" SECRET,
                   "line 2: pgregent does not know the option table-exclude");
}

static void test_a_stored_definition_keeps_its_id_and_loses_its_unsafe_options(void **state)
{
    char before[REPOSITORY_ID_SIZE], after[REPOSITORY_ID_SIZE];
    (void)state;
    definition = json_pack("{s:s, s:{s:s, s:s, s:s, s:s}, s:{s:s, s:s}}", "stanza", "main", "options",
                           "repo1-path", "/repo", "db-exclude", "reports", "exclude", "log", "future", "y",
                           "more", "exclude", "base/5\nlog", "restore:db-include", "app");
    (void)repository_id(definition, before);
    assert_int_equal(repository_check(definition, &err), ERR_OK);
    json_t *options = repository_list_options(definition),
           *expected = json_pack("{s:s, s:s}", "repo1-path", "/repo", "exclude", "log");
    remarks.left_out = json_array();
    options_keep_safe(options, remarks.left_out);
    assert_true(json_equal(options, expected));
    expect_left_out("0 db-exclude, 0 exclude, 0 future, 0 db-include");
    assert_string_equal(repository_id(definition, after), before);
    json_decref(options);
    json_decref(expected);
}

static void test_variables_get_around_no_rule(void **state)
{
    const char *const *unsafe =
        ARGUMENTS("PGBACKREST_DB_EXCLUDE", "PGBACKREST_ARCHIVE_CHECK", "PGBACKREST_REPO1_RETENTION_FULL",
                  "PGBACKREST_CONFIG_INCLUDE_PATH", "PGBACKREST_DRY_RUN");
    (void)state;
    for (const char *const *name = unsafe; *name != NULL; name++) {
        assert_int_equal(setenv(*name, "n", 1), 0);
    }
    assert_int_equal(setenv("PGBACKREST_REPO1_CIPHER_PASS", SECRET, 1), 0);
    options_clean_environment();
    for (const char *const *name = unsafe; *name != NULL; name++) {
        assert_null(getenv(*name));
    }
    assert_non_null(getenv("PGBACKREST_REPO1_CIPHER_PASS"));
}

static void test_only_a_chosen_retention_lets_backups_expire(void **state)
{
    (void)state;
    assert_true(options_have_retention(define("/repo", "repo1-retention-full=2")));
    assert_false(options_have_retention(define("/repo", "repo1-retention-full=36500")));
    assert_true(
        options_have_retention(define("/repo", "repo1-retention-full=36500\nrepo1-retention-diff=2")));
    /* It would turn two full backups, of the present definition, into two days. */
    expect_read("repo1-retention-full-type=time", "");
    expect_left_out("1 repo1-retention-full-type");
}

static void test_a_bad_line_is_named_by_its_number_alone(void **state)
{
    char file[5000] = "resume=n\nrepo1-cipher-pass=" SECRET;
    (void)state;
    expect_refusal("/repo", "resume=n\r\n\r\n" SECRET "\r\n", "line 3:");
    expect_refusal("/repo", "repo1-s3-key-secret: " SECRET "==\n", "line 1:");
    expect_refusal("/repo", "Ab" SECRET "==\n", "line 1:");
    expect_refusal("/repo", "=" SECRET "\n", "line 1:");
    expect_refusal("/repo", "repo1-cipher-pass=" SECRET "\xFF\n", "line 1:");
    (void)memset(file + strlen(file), 'x', sizeof file - 1 - strlen(file));
    expect_refusal("/repo", file, "line 2 is too long");
}

static void test_programs_and_further_repositories_are_refused(void **state)
{
    (void)state;
    for (const char *const *name =
             ARGUMENTS("cmd", "cmd-ssh", "repo1-host-cmd", "config", "config-include-path", "repo-path",
                       "repo1-host", "repo2-path", "repo10-path");
         *name != NULL; name++) {
        expect_refusal("/repo", PHRASE("%s=" SECRET "\n", *name),
                       PHRASE("option %s is not supported", *name));
    }
    expect_refusal(NULL, "repo1-host=backup\n", "option repo1-host is not supported");
    expect_refusal("/repo", "repo1-cipher-pass=\n", "repo1-cipher-pass needs a value");
    expect_refusal("/repo", "repo1-cipher-pass=" SECRET "\bcmd=x\n", "on one line");
    expect_refusal("/repo\ncmd=x", "", "on one line");
}

static void test_a_path_and_the_defaults(void **state)
{
    json_t *expected = json_pack("{s:s, s:s, s:{s:s, s:s, s:s, s:s}}", "location", "/mnt/repo", "stanza",
                                 "main", "options", "repo1-path", "/mnt/repo", "repo1-retention-full-type",
                                 "time", "repo1-retention-full", "14", "compress-type", "zst");
    (void)state;
    (void)define(" /mnt/repo// ", "");
    assert_true(json_equal(definition, expected));
    (void)define(NULL, "repo1-path=/mnt/repo\n");
    assert_true(json_equal(definition, expected));
    json_decref(expected);
}

static void test_the_file_overrides_the_defaults(void **state)
{
    const json_t *options =
        define("/repo", "repo1-retention-full=2\ncompress-type=lz4\nrepo1-cipher-pass=" SECRET);
    (void)state;
    assert_string_equal(json_text_at(options, "repo1-retention-full"), "2");
    assert_null(json_object_get(options, "repo1-retention-full-type")); /* pgBackRest then counts backups. */
    assert_string_equal(json_text_at(options, "compress-type"), "lz4");
    assert_string_equal(json_text_at(options, "repo1-cipher-type"), "aes-256-cbc");
}

static void test_s3(void **state)
{
    const json_t *options = define("s3://bucket/a/b/", S3_KEYS);
    (void)state;
    assert_string_equal(json_text_at(definition, "location"), "s3://bucket/a/b");
    assert_string_equal(json_text_at(options, "repo1-type"), "s3");
    assert_string_equal(json_text_at(options, "repo1-s3-bucket"), "bucket");
    assert_string_equal(json_text_at(options, "repo1-path"), "/a/b");
    assert_string_equal(json_text_at(options, "repo1-s3-endpoint"), "s3.eu-west-1.amazonaws.com");

    options =
        define("s3://bucket", "repo1-s3-region=x\nrepo1-s3-key-type=web-id\nrepo1-s3-endpoint=s3.example\n");
    assert_string_equal(json_text_at(options, "repo1-path"), "/");
    assert_string_equal(json_text_at(options, "repo1-s3-endpoint"), "s3.example");

    expect_refusal("s3://bucket", "repo1-s3-key=a\nrepo1-s3-key-secret=" SECRET, "repo1-s3-region=");
    expect_refusal("s3://bucket", "repo1-s3-region=x\nrepo1-s3-key-secret=" SECRET, "repo1-s3-key=");
    expect_refusal("s3://bucket", "repo1-s3-region=x\nrepo1-s3-key=" SECRET, "repo1-s3-key-secret=");
}

static void test_the_location_overrides_the_file(void **state)
{
    const char *file = S3_KEYS "repo1-type=s3\nrepo1-s3-bucket=old\nrepo1-path=/old\n";
    (void)state;
    (void)define(NULL, file);
    assert_string_equal(json_text_at(definition, "location"), "s3://old/old");
    (void)define("s3://new/path", file);
    assert_string_equal(json_text_at(definition, "location"), "s3://new/path");
    assert_string_equal(json_text_at(define("/mnt/repo", file), "repo1-type"), "posix");
    assert_string_equal(json_text_at(definition, "location"), "/mnt/repo");
    (void)define(NULL, "repo1-type=azure\nrepo1-azure-container=box\nrepo1-path=/main\n");
    assert_string_equal(json_text_at(definition, "location"), "azure://box/main");
}

static void test_bad_locations_and_stanzas(void **state)
{
    (void)state;
    for (const char *const *location =
             ARGUMENTS("", "repo", "s3://", "s3:///path", "gs://bucket", PHRASE("/%0200d", 0));
         *location != NULL; location++) {
        expect_refusal(*location, S3_KEYS, "--repo: expected");
    }
    expect_refusal("/\xFF", "", "UTF-8");
    expect_refusal("s3://\xFF/path", S3_KEYS, "UTF-8");
    expect_refusal(NULL, S3_KEYS, "pass --repo");
    for (const char *const *stanza = ARGUMENTS("", "a b", "a;b", "../a", "\xFF", PHRASE("%064d", 0));
         *stanza != NULL; stanza++) {
        assert_null(define_stanza("/repo", *stanza, ""));
        assert_non_null(strstr(err.message, "stanza"));
    }
    assert_non_null(define_stanza("/repo", PHRASE("Main_1-%056d", 0), ""));
}

/* It may come from another agent, and not from a file. */
static void test_a_definition_is_checked_again(void **state)
{
    (void)state;
    for (const char *const *options =
             ARGUMENTS("{\"cmd\": \"/x\"}", "{\"a\": 1}", "{\"a\": \"b\\nc=d\"}", "{\"[a]\": \"b\"}");
         *options != NULL; options++) {
        json_t *other = json_loads(PHRASE("{\"stanza\": \"main\", \"options\": %s}", *options), 0, NULL);
        assert_int_equal(repository_check(other, &err), ERR_INVALID);
        assert_non_null(strstr(err.message, "the option"));
        json_decref(other);
    }
    assert_int_equal(repository_check(NULL, &err), ERR_INVALID);
}

static void test_the_id_depends_on_the_values_and_not_on_their_order(void **state)
{
    char first[REPOSITORY_ID_SIZE], id[REPOSITORY_ID_SIZE];
    (void)state;
    (void)define("/repo", "resume=n\nrepo1-cipher-pass=one\n");
    assert_true(repository_is_id(repository_id(definition, first)));
    (void)define("/repo", "repo1-cipher-pass=one\nresume=n\n");
    assert_string_equal(repository_id(definition, id), first);
    (void)define("/repo", "repo1-cipher-pass=two\nresume=n\n");
    assert_string_not_equal(repository_id(definition, id), first);

    assert_false(repository_is_id(first + 1));
    assert_false(repository_is_id(PHRASE("%s0", first)));
    assert_false(repository_is_id(PHRASE("../%s", first + 3)));
}

static void test_keys_are_hidden_in_messages(void **state)
{
    char text[] = "eu-west-1: AKIAEXAMPLE/" SECRET SECRET " token1 phrase the end";
    (void)state;
    (void)define("s3://bucket",
                 S3_KEYS "repo1-s3-token=token1\nrepo1-cipher-pass=phrase\nrepo1-azure-key=the\n");
    repository_hide_secrets(definition, text);
    assert_string_equal(text, "eu-west-1: ***********/**************************** ****** ****** the end");
}

static void test_only_the_exact_archive_command_is_owned(void **state)
{
    char own[PHRASE_SIZE];
    (void)state;
    assert_string_equal(repository_archive_command("/var/lib/a", "main", own),
                        "pgbackrest --config=/var/lib/a/pgbackrest.conf --stanza=main archive-push %p");
    assert_true(repository_owns_command("/var/lib/a", own));
    assert_false(repository_owns_command("/var/lib/b", own));
    for (const char *const *other = ARGUMENTS("", "pgbackrest --stanza=main archive-push %p",
                                              PHRASE("%s && true", own), PHRASE("true; %s", own));
         *other != NULL; other++) {
        assert_false(repository_owns_command("/var/lib/a", *other));
    }
    assert_true(repository_owns_command("/a", repository_archive_command("/a", "Other_2", own)));
    assert_false(repository_owns_command("/a", repository_archive_command("/a", "main;true", own)));
    assert_false(repository_owns_command("/a b", repository_archive_command("/a b", "main", own)));
}

#define TEST(name) cmocka_unit_test_teardown(name, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_file_from_any_editor),
        TEST(test_ordinary_spellings),
        TEST(test_a_passphrase_is_taken_as_it_stands),
        TEST(test_a_file_that_contradicts_itself_is_doubted),
        TEST(test_sections_rank_as_in_pgbackrest),
        TEST(test_what_an_older_agent_would_refuse_is_kept_apart),
        TEST(test_the_stanza_overrides_the_global_section_in_any_order),
        TEST(test_options_of_one_host_are_left_out),
        TEST(test_a_section_that_was_meant_for_this_cluster_is_doubted),
        TEST(test_nothing_that_thins_a_backup_or_a_restore_is_passed_on),
        TEST(test_a_stored_definition_keeps_its_id_and_loses_its_unsafe_options),
        TEST(test_variables_get_around_no_rule),
        TEST(test_only_a_chosen_retention_lets_backups_expire),
        TEST(test_a_bad_line_is_named_by_its_number_alone),
        TEST(test_programs_and_further_repositories_are_refused),
        TEST(test_a_path_and_the_defaults),
        TEST(test_the_file_overrides_the_defaults),
        TEST(test_s3),
        TEST(test_the_location_overrides_the_file),
        TEST(test_bad_locations_and_stanzas),
        TEST(test_a_definition_is_checked_again),
        TEST(test_the_id_depends_on_the_values_and_not_on_their_order),
        TEST(test_keys_are_hidden_in_messages),
        TEST(test_only_the_exact_archive_command_is_owned),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
