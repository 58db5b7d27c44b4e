#include "base/problem_json.h"

#include <string.h>

#include "base/fields.h"

static json_t *encode(const char *text)
{
    return text == NULL || *text == '\0' ? json_null() : fields_encode_text(text, strlen(text) + 1);
}

json_t *problem_encode(struct problem problem)
{
    return json_pack("{s:o, s:o, s:o, s:o, s:o}", "reason_code", encode(problem.code), "subject",
                     encode(problem.subject), "message", encode(problem.message), "detail",
                     encode(problem.detail), "hint", encode(problem.hint));
}

static const char *decode(const json_t *json, const char *key)
{
    const char *text = json_string_value(json_object_get(json, key));
    return text != NULL ? text : "";
}

struct problem problem_decode(const json_t *json)
{
    return PROBLEM(decode(json, "reason_code"), decode(json, "subject"), decode(json, "message"),
                   decode(json, "detail"), decode(json, "hint"));
}
