#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "base/problem_json.h"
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

static bool has_script(const struct finding *finding)
{
    return strchr(finding->mend, '\n') != NULL;
}

void finding_to_problem(const struct finding *finding, const char *cluster, struct kept_problem *ret_problem)
{
    const char *colon = finding->node[0] == '\0' ? "" : ": ";
    problem_keep(ret_problem, PROBLEM(finding->code, finding->subject,
                                      PHRASE("%s%s%s", finding->node, colon, finding->what),
                                      .hint = has_script(finding)
                                                  ? PHRASE("Run \"pgregent check %s\" for details.", cluster)
                                                  : finding->mend));
}

char *finding_format(const struct finding *finding, const char *cluster, char *ret_text, size_t size)
{
    struct kept_problem problem;
    finding_to_problem(finding, cluster, &problem);
    const char *link = problem.hint[0] == '\0' ? "" : has_script(finding) ? ". " : ". Fix: ";
    return text_format(ret_text, size, "%s%s%.440s", problem.message, link, problem.hint);
}

#define X(name, text) text,
static const char *const level_names[] = {FINDING_LEVEL_MAP(X) NULL};
#undef X
static const struct field finding_fields[] = {
    FIELD_TEXT(struct finding, node),      FIELD_ENUM(struct finding, level, level_names),
    FIELD_BOOL(struct finding, is_silent), FIELD_TEXT(struct finding, what),
    FIELD_TEXT(struct finding, mend),      FIELD_TEXT(struct finding, code),
    FIELD_TEXT(struct finding, subject),   FIELD_END,
};
const struct schema finding_schema = SCHEMA("finding", struct finding, finding_fields);

json_t *finding_encode(const struct finding *finding)
{
    json_t *json =
        problem_encode(PROBLEM(finding->code, finding->subject, finding->what, .hint = finding->mend));
    (void)json_object_update_new(
        json, json_pack("{s:s, s:o, s:O, s:O}", "level", level_names[finding->level], "node",
                        finding->node[0] == '\0' ? json_null()
                                                 : fields_encode_text(finding->node, sizeof finding->node),
                        "what", json_object_get(json, "message"), "mend", json_object_get(json, "hint")));
    return json;
}
