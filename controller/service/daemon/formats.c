#include "controller/service/daemon/formats.h"

#include <stdlib.h>

#include "base/json_stream.h"
#include "base/memory.h"

#define ENTRY_KIND "format"

uint32_t formats_agreed(const struct raftlog_status *status)
{
    uint32_t lowest = status->release.format;
    for (unsigned i = 0; i < status->n_peers; i++) {
        /* A member that is down may be in the middle of a downgrade, whatever it announced before. */
        uint32_t format = status->peers[i].connected ? status->peers[i].release.format : 0;
        lowest = format < lowest ? format : lowest;
    }
    return lowest > status->group_format ? lowest : status->group_format;
}

char *formats_entry(uint32_t format)
{
    json_t *json = json_pack("{s:s, s:I}", "kind", ENTRY_KIND, "format", (json_int_t)format);
    char *text = json_dumps(json, JSON_COMPACT);
    json_decref(json);
    if (text == NULL) {
        abort(); /* Out of memory. */
    }
    return text;
}

bool formats_is_entry(const json_t *json)
{
    return json_text_is(json, "kind", ENTRY_KIND);
}

int formats_read_mark(const json_t *mark, uint32_t *ret_format, struct error *err)
{
    json_int_t format = json_integer_value(mark);
    if (format < 1 || format > FORMAT_NEWEST) {
        return error_set(err, ERR_REFUSED,
                         "the group uses format %lld, but this release supports formats 1 to %d",
                         (long long)format, FORMAT_NEWEST);
    }
    *ret_format = (uint32_t)format;
    return ERR_OK;
}

int formats_read_entry(const json_t *json, uint32_t *ret_format, struct error *err)
{
    int rv = formats_read_mark(json_object_get(json, "format"), ret_format, err);
    if (rv == ERR_OK && json_object_size(json) != 2) {
        return error_set(err, ERR_REFUSED, "the format entry has a field that this release does not know");
    }
    return rv;
}

int formats_decode(const struct schema *schema, const json_t *json, void *ret_object, struct error *err)
{
    const char *unknown = fields_find_unknown(schema, json);
    if (unknown != NULL) {
        return error_set(err, ERR_REFUSED, "this release does not know \"%s\"", unknown);
    }
    return fields_decode(schema, json, ret_object, err);
}

int formats_check(const struct schema *schema, const json_t *json, struct error *err)
{
    void *object = allocate(schema->size);
    int rv = formats_decode(schema, json, object, err);
    free(object);
    return rv;
}

void formats_explain(const struct raftlog_status *status, const char *name, uint32_t needed,
                     struct error *ret_error)
{
    char behind[sizeof ret_error->message / 2] = "";
    for (unsigned i = 0; i < status->n_peers; i++) {
        const struct raftlog_peer_status *peer = &status->peers[i];
        if (!peer->connected || peer->release.format < needed) {
            text_append(behind, sizeof behind, "%s%s %s%s", *behind == '\0' ? "" : ", ", peer->member.name,
                        peer->connected ? "runs " : "is unreachable",
                        peer->connected ? peer->release.version : "");
        }
    }
    if (behind[0] == '\0') {
        (void)error_report(
            ret_error, ERR_REFUSED,
            PROBLEM(.code = "upgrade_incomplete",
                    .message =
                        PHRASE("%s needs format %u, which the controllers are switching to", name, needed),
                    .hint = "Try again."));
        return;
    }
    (void)error_report(
        ret_error, ERR_REFUSED,
        PROBLEM(.code = "upgrade_incomplete",
                .message =
                    PHRASE("%s cannot be used until all controllers run pgregent %s or later (format %u): %s",
                           name, status->release.version, needed, behind),
                .hint = "Upgrade or start them, then check \"pgregent controller list\"."));
}
