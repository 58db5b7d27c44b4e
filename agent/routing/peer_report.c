#include "agent/routing/peer_report.h"

#include <string.h>

#include "base/text.h"

/* An object, with the names as its keys. */
#define STANDBYS_KEY "standbys"

const char *const sync_names[] = {"", "async", "sync", "quorum", NULL};
const char *const member_state_names[] = {"unknown", "stopped", "running", "streaming", "in archive recovery",
                                          NULL};

static const struct field member_fields[] = {
    FIELD_ENUM(struct member, state, member_state_names),
    FIELD_ENUM(struct member, sync, sync_names),
    FIELD_U32(struct member, timeline),
    FIELD_U64(struct member, received_lsn, .key = "received"),
    FIELD_U64(struct member, replayed_lsn, .key = "replayed"),
    FIELD_U64(struct member, primary_lsn),
    FIELD_BOOL(struct member, has_pending_restart, .key = "pending_restart"),
    FIELD_U32(struct member, health_port, .key = "port", .limit = UINT16_MAX + 1),
    FIELD_BOOL(struct member, has_tls, .key = "tls"),
    FIELD_ARRAY(struct member, tags, n_tags, TEXT),
    FIELD_END};
static const struct schema member_schema = SCHEMA("member", struct member, member_fields);

static const struct field vip_fields[] = {FIELD_BOOL(struct vip_standing, claims),
                                          FIELD_BOOL(struct vip_standing, holds),
                                          FIELD_BOOL(struct vip_standing, can_stand_in), FIELD_END};
static const struct schema vip_schema = SCHEMA("vip", struct vip_standing, vip_fields);

static const struct field report_fields[] = {
    FIELD_U32(struct peer_report, epoch, FIELD_IF(struct peer_report, is_report)),
    FIELD_BOOL(struct peer_report, is_promoted, .key = "promoted"),
    FIELD_BOOL(struct peer_report, is_writable, .key = "writable"),
    FIELD_BOOL(struct peer_report, is_primary, .key = "primary"),
    FIELD_BOOL(struct peer_report, lacks_standbys),
    FIELD_U64(struct peer_report, lsn),
    FIELD_STRUCT(struct peer_report, member, member_schema),
    FIELD_STRUCT(struct peer_report, vip, vip_schema),
    FIELD_BOOL(struct peer_report, is_lookup_unused, .key = "lookup_unused"),
    FIELD_BOOL(struct peer_report, has_opened_slots, .key = "opened_slots"),
    FIELD_JSON(struct peer_report, pools),
    FIELD_END};
static const struct schema report_schema = SCHEMA("report", struct peer_report, report_fields);

enum sync_state sync_state_parse(const char *name)
{
    return strcmp(name, "sync") == 0 ? SYNC_SYNC : strcmp(name, "quorum") == 0 ? SYNC_QUORUM : SYNC_ASYNC;
}

json_t *peer_report_encode(const struct peer_report *report)
{
    json_t *json = fields_encode(&report_schema, report), *standbys = json_object();
    for (unsigned i = 0; i < report->n_standbys; i++) {
        (void)json_object_set_new(standbys, report->standbys[i].name,
                                  json_string(sync_names[report->standbys[i].sync]));
    }
    (void)json_object_set_new(json, STANDBYS_KEY, standbys);
    return json;
}

void peer_report_read(const json_t *json, struct peer_report *ret_report)
{
    const char *name;
    json_t *sync;
    fields_read(&report_schema, json, ret_report);
    json_object_foreach(json_object_get(json, STANDBYS_KEY), name, sync)
    {
        if (json_is_string(sync) && ret_report->n_standbys < STANDBYS_MAX) {
            struct reported_standby *standby = &ret_report->standbys[ret_report->n_standbys++];
            (void)text_format(standby->name, sizeof standby->name, "%s", name);
            standby->sync = sync_state_parse(json_string_value(sync));
        }
    }
    struct member *member = &ret_report->member;
    for (unsigned i = member->n_tags; i-- > 0;) {
        if (strchr(member->tags[i], '=') == NULL) {
            (void)memmove(member->tags[i], member->tags[--member->n_tags], TAG_SIZE);
        }
    }
    /* Release 0.2.0 sends neither of these. */
    ret_report->is_promoted |= ret_report->is_writable;
    if (member->state == MEMBER_UNKNOWN) {
        member->state = ret_report->lsn != 0 ? MEMBER_RUNNING : MEMBER_STOPPED;
    }
}
