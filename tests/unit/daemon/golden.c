#include "tests/unit/daemon/golden.h"

#include <limits.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static FILE *open_golden(const char *name, const char *mode)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/%s", GOLDEN_DIRECTORY, name);
    FILE *file = fopen(path, mode);
    assert_non_null(file);
    return file;
}

void golden_expect(const char *name, const char *text)
{
    static char expected[1 << 16];
    FILE *file = open_golden(name, "re");
    expected[fread(expected, 1, sizeof expected - 1, file)] = '\0';
    (void)fclose(file);
    size_t line = 0;
    for (size_t i = 0; expected[i] == text[i]; i++) {
        if (text[i] == '\0') {
            return;
        }
        line = text[i] == '\n' ? i + 1 : line;
    }
    fail_msg("%s differs\nexpected: %.*s\n  actual: %.*s", name, (int)strcspn(expected + line, "\n"),
             expected + line, (int)strcspn(text + line, "\n"), text + line);
}

void golden_expect_or_update(const char *name, const char *text)
{
    if (getenv("PGREGENT_UPDATE_GOLDEN") != NULL) {
        FILE *file = open_golden(name, "we");
        assert_int_not_equal(fputs(text, file), EOF);
        assert_int_equal(fclose(file), 0);
    }
    golden_expect(name, text);
}
