/* A problem as the members reason_code, subject, message, detail and hint of a JSON object. */
#ifndef BASE_PROBLEM_JSON_H
#define BASE_PROBLEM_JSON_H

#include <jansson.h>

#include "base/problem.h"

/* A new object. A part that is missing is null. The texts need not be valid UTF-8. */
json_t *problem_encode(struct problem problem);
/* Borrows from @json, which may be anything. A part that is missing is "", as the code is from an earlier release. */
struct problem problem_decode(const json_t *json);

#endif
