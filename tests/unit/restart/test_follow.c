#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "cli/follow.h"

#define EVENT(id, type, what)                                                                                \
    "id: " id "\nevent: " type "\ndata: {\"type\":\"" type                                                   \
    "\",\"time\":\"T\",\"cluster\":\"main\",\"what\":\"" what "\"}\n\n"

static const struct cli cli = {0};
static struct follower follower;

/* One connection that sends @stream, a byte at a time. */
static void expect(const char *stream, const char *expected, const char *last_id)
{
    char *text;
    size_t length;
    FILE *out = stdout;
    stdout = open_memstream(&text, &length);
    follower_restart(&follower);
    for (; *stream != '\0'; stream++) {
        (void)follower_read(&follower, stream, 1);
    }
    (void)fclose(stdout);
    stdout = out;
    assert_string_equal(text, expected);
    assert_string_equal(follower.last_id, last_id);
    free(text);
}

static void test_resumes_after_the_last_whole_event_and_says_what_was_missed(void **state)
{
    (void)state;
    follower.cli = &cli;
    expect(EVENT("a-1", "state", "pg1 is the primary") "id: a-2\ndata: {\"type\":\"notice\"}\n",
           "T  main  pg1 is the primary\n", "a-1");
    expect(EVENT("a-2", "notice", "\\u001b[2J")
               EVENT("a-2", "state", "pg1 is the primary") ": heartbeat\nid: a-9\n\n",
           "T  main  \\x1b[2J\n", "a-9");
    expect(EVENT("a-70", "missed", "") EVENT("a-70", "state", "pg2 is the primary"),
           "T  warning: some events were missed; the present state follows\n"
           "  HINT: \"pgregent events\" lists those that the controllers still have.\n"
           "T  main  pg2 is the primary\n",
           "a-70");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_resumes_after_the_last_whole_event_and_says_what_was_missed)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
