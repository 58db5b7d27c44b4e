#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "controller/act/steps/settings.h"
#include "controller/diagnosis/check/inspection.h"

struct finding *finding_add(struct action *action, struct finding_kind kind, uint32_t node,
                            const char *format, ...)
{
    struct inspection *it = action->inspection;
    if (it->n_findings == it->n_allocated) {
        it->n_allocated += 64;
        it->findings = realloc(it->findings, it->n_allocated * sizeof *it->findings);
        assert(it->findings != NULL);
    }
    struct finding *finding = &it->findings[it->n_findings++];
    *finding = (struct finding){.level = kind.level, .effects = kind.effects};
    (void)snprintf(finding->code, sizeof finding->code, "%s", kind.code);
    if (node != NO_NODE) {
        (void)snprintf(finding->node, sizeof finding->node, "%s", action->record.nodes[node].spec.name);
        (void)snprintf(finding->subject, sizeof finding->subject, "%s", finding->node);
    }
    va_list args;
    va_start(args, format);
    (void)vsnprintf(finding->what, sizeof finding->what, format, args);
    va_end(args);
    return finding;
}

void finding_set_fix(struct finding *finding, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)vsnprintf(finding->mend, sizeof finding->mend, format, args);
    va_end(args);
}

static void write_identifier(FILE *out, const char *name)
{
    const char *quote = name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_")] == '\0' ? "" : "\"";
    (void)fputs(quote, out);
    for (const char *c = name; *c != '\0'; c++) {
        (void)fprintf(out, "%s%c", *c == '"' ? "\"" : "", *c);
    }
    (void)fputs(quote, out);
}

void finding_add_script(struct finding *finding, const struct action *action, const char *script)
{
    FILE *out = fmemopen(finding->mend, sizeof finding->mend - 1, "a");
    assert(out != NULL);
    for (const char *c = script; *c != '\0'; c++) {
        if (*c == '@') {
            write_identifier(out, action->record.settings.login_user);
        } else if (*c == '#') {
            for (unsigned i = 0; i < SETTING_RESTORE_COMMAND; i++) {
                (void)fprintf(out, "%s%s", i > 0 ? ", " : "", setting_names[i]);
            }
        } else {
            (void)fputc(*c, out);
        }
    }
    (void)fclose(out);
}

void findings_sort(struct action *action)
{
    struct inspection *it = action->inspection;
    struct finding *sorted = allocate((it->n_findings + 1) * sizeof *sorted);
    unsigned n = 0;
    for (uint32_t i = 0; i <= NODES_MAX; i++) {
        for (unsigned f = 0; f < it->n_findings; f++) {
            const struct finding *finding = &it->findings[f];
            if ((finding->level != FINDING_OK || !it->is_recheck) &&
                record_find(&action->record, finding->node) == (i < NODES_MAX ? i : NO_NODE)) {
                sorted[n++] = *finding;
            }
        }
    }
    free(it->findings);
    it->findings = sorted;
    it->n_findings = it->n_allocated = n;
}
