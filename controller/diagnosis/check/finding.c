/* One finding, as a line, as a problem and as JSON. */
#include <string.h>

#include "base/problem_json.h"
#include "controller/diagnosis/check/check.h"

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
    if (finding->hook_node[0] != '\0') {
        (void)json_object_set_new(json, "hook_node", json_string(finding->hook_node));
    }
    return json;
}
