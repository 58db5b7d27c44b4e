#include "base/log.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>
#include <jansson.h>

/* Standard error is a pipe for as long as the test runs. */
struct reader {
    int fd, standard_error;
    char text[1 << 17];
};

static int open_reader(void **state)
{
    static struct reader reader;
    int ends[2];
    reader.standard_error = dup(STDERR_FILENO);
    if (pipe(ends) != 0 || dup2(ends[1], STDERR_FILENO) < 0) {
        return -1;
    }
    (void)close(ends[1]);
    reader.fd = ends[0];
    *state = &reader;
    return fcntl(reader.fd, F_SETFL, O_NONBLOCK);
}

static int close_reader(void **state)
{
    const struct reader *reader = *state;
    (void)dup2(reader->standard_error, STDERR_FILENO);
    (void)close(reader->standard_error);
    return close(reader->fd);
}

/* All that is there. */
static const char *read_text(struct reader *reader)
{
    size_t used = 0;
    for (ssize_t n; (n = read(reader->fd, reader->text + used, sizeof reader->text - 1 - used)) > 0;) {
        used += (size_t)n;
    }
    reader->text[used] = '\0';
    return reader->text;
}

/* A controller whose log is full still has to lead. */
static void test_a_reader_that_stalls_costs_lines_and_no_time(void **state)
{
    struct reader *reader = *state;
    unsigned lines = 0, fitted = 0;
    for (; lines < 10000; lines++) { /* A pipe takes 64 KiB. */
        log_info("test.line", "number=%u", lines);
    }
    for (const char *at = read_text(reader); (at = strchr(at, '\n')) != NULL; at++) {
        fitted++;
    }
    assert_in_range(fitted, 1, lines - 1);
    log_info("test.last", "number=%u", lines);
    char expected[64];
    (void)snprintf(expected, sizeof expected, "warning log.dropped lines=%u", lines - fitted);
    assert_non_null(strstr(read_text(reader), expected));
    assert_non_null(strstr(reader->text, "info test.last number=10000\n"));
    log_info("test.last", "number=%u", lines);
    assert_null(strstr(read_text(reader), "log.dropped"));
}

/* The line without its time. */
static const char *read_line(struct reader *reader)
{
    return strchr(read_text(reader), ' ') + 1;
}

static json_t *read_object(struct reader *reader)
{
    const char *text = read_text(reader);
    assert_ptr_equal(strchr(text, '\n'), text + strlen(text) - 1);
    json_t *json = json_loads(text, JSON_REJECT_DUPLICATES, NULL);
    assert_non_null(json);
    return json;
}

static void test_no_argument_can_forge_a_json_member(void **state)
{
    const char *const texts[] = {"say \"hi\" level=error x=\"",
                                 "\" ",
                                 "\\",
                                 "a\nb\r\t\x1b[2J\x7f",
                                 "",
                                 "%s%n",
                                 "Z\xc3\xbcrich \xf0\x9f\x90\x98",
                                 "\xc2\x9b \xe2\x80\xa8"};
    log_configure(LOG_LEVEL_INFO, true);
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        log_info("test.line", "bare=%s quoted=\"%s\" cut=%.*s n=%u", texts[i], texts[i], 2, "abc", 7U);
        json_t *json = read_object(*state);
        assert_int_equal(json_object_size(json), 7);
        assert_string_equal(json_string_value(json_object_get(json, "level")), "info");
        assert_string_equal(json_string_value(json_object_get(json, "bare")), texts[i]);
        assert_string_equal(json_string_value(json_object_get(json, "quoted")), texts[i]);
        assert_string_equal(json_string_value(json_object_get(json, "cut")), "ab");
        assert_string_equal(json_string_value(json_object_get(json, "n")), "7");
        json_decref(json);
    }
}

static void test_text_format_quotes_and_escapes(void **state)
{
    log_configure(LOG_LEVEL_INFO, false);
    log_info("test.line", "a=%s b=%s c=\"%s\"", "pg1", "x level=error", "\" d=\"\x1b[2J\n\xc2\x9b\xff");
    assert_string_equal(
        read_line(*state),
        "info test.line a=pg1 b=\"x level=error\" c=\"\\\" d=\\\"\\u001b[2J\\n\\u009b\\ufffd\"\n");
    log_info("test.line", "msg=\"run \"%s\" now\" n=%d", "it", 1);
    assert_string_equal(read_line(*state), "info test.line msg=\"run \\\"it\\\" now\" n=1\n");
    log_info("test.line", "%s", "a=b");
    assert_string_equal(read_line(*state), "info test.line text=\"a=b\"\n");
}

static void test_long_and_invalid_values_leave_valid_json(void **state)
{
    static char text[3000];
    log_configure(LOG_LEVEL_INFO, true);
    for (unsigned byte = 1; byte <= 0xFF; byte++) {
        (void)memset(text, (int)byte, sizeof text - 1);
        log_info("test.line", "a=%s last=%s", text, "kept");
        json_t *json = read_object(*state);
        assert_string_equal(json_string_value(json_object_get(json, "last")), "kept");
        json_decref(json);
        log_info("test.line", "a=%s b=%s c=%s d=%s e=%s f=%s g=%s", text, text, text, text, text, text, text);
        json_decref(read_object(*state));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_reader_that_stalls_costs_lines_and_no_time, open_reader,
                                        close_reader),
        cmocka_unit_test_setup_teardown(test_no_argument_can_forge_a_json_member, open_reader, close_reader),
        cmocka_unit_test_setup_teardown(test_text_format_quotes_and_escapes, open_reader, close_reader),
        cmocka_unit_test_setup_teardown(test_long_and_invalid_values_leave_valid_json, open_reader,
                                        close_reader),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
