/* The certificates of removed hosts (base/revoked.h). */
#include <stdlib.h>

#include "base/clock.h"
#include "base/revoked.h"
#include "base/units.h"
#include "controller/service/api/internal.h"

void view_revocations(struct exchange *exchange)
{
    json_t *list = json_array(), *until;
    const char *name;
    json_object_foreach(revoked_list(), name, until)
    {
        (void)json_array_append_new(list, json_pack("{s:s, s:O}", "name", name, "issued_until", until));
    }
    answer_json(exchange, 200, json_pack("{s:o}", "revocations", list));
}

static void on_saved(void *ctx, int code, struct problem answer)
{
    struct exchange *exchange = ctx;
    if (code == ERR_OK) {
        view_revocations(exchange);
    } else {
        answer_problem(exchange, code, exchange->item, answer);
    }
}

/* true: answered that a controller or a node has the name, and so needs its certificates. */
static bool is_in_use(struct exchange *exchange)
{
    const struct api_source *source = &exchange->api->source;
    const char *name = exchange->item;
    struct members members;
    const struct core *cores[CLUSTERS_SHOWN_MAX];
    read_members(source, &members);
    if (members_find(&members, name) != NULL) {
        answer_problem(exchange, ERR_REFUSED, name,
                       PROBLEM(.code = "name_in_use", .subject = name,
                               .message = PHRASE("%s is still a controller", name),
                               .hint = "Remove it first."));
        return true;
    }
    const unsigned n = source->clusters(source->data, cores, CLUSTERS_SHOWN_MAX);
    for (unsigned i = 0; i < n && i < CLUSTERS_SHOWN_MAX; i++) {
        uint32_t slot = record_find(&cores[i]->record, name);
        if (slot != NO_NODE && !cores[i]->record.nodes[slot].leaving) {
            answer_problem(exchange, ERR_REFUSED, name,
                           PROBLEM(.code = "name_in_use", .subject = name,
                                   .message = PHRASE("%s is still a node of %s", name, cores[i]->cluster),
                                   .hint = "Remove it first."));
            return true;
        }
    }
    return false;
}

void change_revoke(struct exchange *exchange)
{
    const struct api_source *source = &exchange->api->source;
    int64_t earlier_s = revoked_until_s(exchange->item), now_s = clock_wall_ms() / 1000;
    if (!revoked_is_name(exchange->item)) {
        answer_error(exchange, ERR_INVALID, NULL, NULL, "expected a host's name of a-z, 0-9, _ and -");
    } else if (earlier_s == 0 && json_object_size(revoked_list()) >= REVOKED_NAMES_MAX) {
        answer_problem(exchange, ERR_REFUSED, NULL,
                       PROBLEM(.code = "limit_reached",
                               .message = PHRASE("the certificates of at most %d names can be revoked",
                                                 REVOKED_NAMES_MAX),
                               .hint = "Replace the CA instead."));
    } else if (!is_in_use(exchange)) {
        /* An invitation dates a certificate just after the last revocation, if its clock says otherwise. */
        source->revoke(source->data, exchange->item, now_s > earlier_s ? now_s : earlier_s + 1, on_saved,
                       exchange);
    }
}

void change_restore(struct exchange *exchange)
{
    const struct api_source *source = &exchange->api->source;
    char text[UNITS_TEXT_SIZE];
    int64_t since_s = strtoll(argument(exchange, "issued_since", text, sizeof text), NULL, 10);
    if (since_s <= 1) {
        answer_error(exchange, ERR_INVALID, NULL, NULL,
                     "issued_since: expected a time, in seconds since 1970");
    } else if (revoked_until_s(exchange->item) < since_s) {
        view_revocations(exchange);
    } else {
        source->revoke(source->data, exchange->item, since_s - 1, on_saved, exchange);
    }
}
