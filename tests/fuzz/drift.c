#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "controller/diagnosis/snapshot/rules.h"
#include "controller/diagnosis/snapshot/value.h"
#include "tests/fuzz/fuzz.h"

static void read_rules(enum rule_file file, const char *text)
{
    struct access_rules rules = {0};
    rules_read(&rules, file, text);
    for (size_t i = 0; i < rules.n; i++) {
        assert(rules_find(&rules, &rules.list[i]) == &rules.list[i]);
        assert(strchr(rules.list[i].text, '\n') == NULL); /* An adoption declares it as one line. */
        assert(file != FILE_HBA || !rules_compete(&rules.list[i], &rules.list[i]));
    }
    rules_release(&rules);
}

void fuzz_drift(const uint8_t *bytes, size_t length)
{
    static const char *const kinds[][2] = {{"integer", ""}, {"integer", "8kB"}, {"real", "ms"}, {"enum", ""}};
    char *text = allocate(length + 1);
    if (length > 0) {
        (void)memcpy(text, bytes, length);
    }
    read_rules(FILE_HBA, text);
    read_rules(FILE_IDENT, text);
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        free(value_normalize(kinds[i][0], kinds[i][1], text));
    }
    free(text);
}
