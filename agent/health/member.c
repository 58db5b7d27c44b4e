#include "agent/health/member.h"

#include <string.h>

#include "base/json_stream.h"

const char *const sync_names[] = {"", "async", "sync", "quorum", NULL};
const char *const member_state_names[] = {"unknown", "stopped", "running", "streaming", "in archive recovery",
                                          NULL};

json_t *member_encode(const struct member *member)
{
    json_t *tags = json_array();
    for (unsigned i = 0; i < member->n_tags; i++) {
        (void)json_array_append_new(tags, json_string(member->tags[i]));
    }
    return json_pack("{s:s, s:s, s:I, s:I, s:I, s:I, s:b, s:i, s:b, s:o}", "state",
                     member_state_names[member->state], "sync", sync_names[member->sync], "timeline",
                     (json_int_t)member->timeline, "received", (json_int_t)member->received_lsn, "replayed",
                     (json_int_t)member->replayed_lsn, "primary_lsn", (json_int_t)member->primary_lsn,
                     "pending_restart", member->has_pending_restart, "port", member->health_port, "tls",
                     member->has_tls, "tags", tags);
}

/* 0 for a name of a later release. */
static unsigned find_name(const char *const *names, const char *name)
{
    unsigned i = 0;
    while (names[i] != NULL && strcmp(names[i], name) != 0) {
        i++;
    }
    return names[i] == NULL ? 0 : i;
}

void member_decode(const json_t *json, struct member *ret_member)
{
    const json_t *tags = json_object_get(json, "tags");
    *ret_member = (struct member){
        .state = (enum member_state)find_name(member_state_names, json_text_at(json, "state")),
        .sync = (enum sync_state)find_name(sync_names, json_text_at(json, "sync")),
        .timeline = (uint32_t)json_count_at(json, "timeline"),
        .received_lsn = json_count_at(json, "received"),
        .replayed_lsn = json_count_at(json, "replayed"),
        .primary_lsn = json_count_at(json, "primary_lsn"),
        .has_pending_restart = json_is_true(json_object_get(json, "pending_restart")),
        .health_port = (uint16_t)json_count_at(json, "port"),
        .has_tls = json_is_true(json_object_get(json, "tls")),
    };
    for (size_t i = 0; i < json_array_size(tags) && ret_member->n_tags < TAGS_MAX; i++) {
        const char *tag = json_string_value(json_array_get(tags, i));
        if (tag != NULL && strlen(tag) < TAG_SIZE && strchr(tag, '=') != NULL) {
            (void)memcpy(ret_member->tags[ret_member->n_tags++], tag, strlen(tag) + 1);
        }
    }
}
