/* The rotation of a cluster's passwords. No answer ever holds one. */
#include "controller/service/api/internal.h"

void change_passwords(struct exchange *exchange)
{
    const struct api_source *source = &exchange->api->source;
    const struct core *core = exchange_cluster(exchange), *first;
    struct error err = {0};
    int64_t generation;
    if (source->clusters(source->data, &first, 1) > 1) {
        answer_problem(exchange, ERR_REFUSED, NULL,
                       PROBLEM(.code = "rotation_blocked", .message = "cannot rotate the passwords",
                               .detail = "The controllers manage several clusters with one passfile.",
                               .hint = "Change them by hand; see docs/reference/manual.md."));
    } else if (source->rotate_passwords(source->data, core, &generation, &err) != ERR_OK) {
        answer_problem(exchange, err.code, NULL, error_problem(&err));
    } else {
        answer_json(exchange, 200, json_pack("{s:I}", "generation", (json_int_t)generation));
    }
}
