#include "base/problem_json.h"

#include "base/fields.h"

json_t *problem_encode(struct problem problem)
{
    return json_pack("{s:o, s:o, s:o, s:o, s:o}", "reason_code", fields_encode_optional(problem.code),
                     "subject", fields_encode_optional(problem.subject), "message",
                     fields_encode_optional(problem.message), "detail",
                     fields_encode_optional(problem.detail), "hint", fields_encode_optional(problem.hint));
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
