/* Values that several answers contain. */
#include "base/problem_json.h"
#include "controller/service/api/internal.h"

json_t *show_text(const char *text, size_t size)
{
    return *text == '\0' ? json_null() : fields_encode_text(text, size);
}

json_t *show_lsn(uint64_t lsn)
{
    char text[LSN_TEXT_SIZE];
    return lsn == 0 ? json_null() : json_string(lsn_format(lsn, text, sizeof text));
}

const json_t *read_memo(const struct api_source *source, const char *cluster, const char *name)
{
    return source->memo == NULL ? NULL : source->memo(source->data, cluster, name);
}

void read_members(const struct api_source *source, struct members *ret_members)
{
    unsigned n = source->members(source->data, ret_members->list, RAFTLOG_MEMBERS_MAX);
    ret_members->n = n < RAFTLOG_MEMBERS_MAX ? n : RAFTLOG_MEMBERS_MAX;
    for (unsigned i = 0; i < ret_members->n; i++) {
        ret_members->placements[i] = (struct placement){0};
        if (source->placement != NULL) {
            source->placement(source->data, &ret_members->list[i], &ret_members->placements[i]);
        }
    }
}

const char *hook_state(const struct api_source *source, const struct record *record,
                       const struct hook_result *hook)
{
    struct members members;
    if (hook->done) {
        return "done";
    }
    read_members(source, &members);
    /* A check is run again only for the next request. */
    return hook->final || hook->event == HOOK_CHECK || !hook_is_current(record, &members, hook) ? "failed"
                                                                                                : "retrying";
}

json_t *show_last_recovery(const struct record *record)
{
    const struct recovery *recovery = &record->recovery;
    return recovery->id == 0 ? json_null()
                             : json_pack("{s:I, s:s, s:s, s:b}", "id", (json_int_t)recovery->id, "kind",
                                         recovery_kind_names[recovery->kind], "step",
                                         step_names[recovery->step], "restart", recovery->restarts);
}

json_t *show_error(int code, const char *node, struct problem problem)
{
    json_t *json = json_pack("{s:s, s:s, s:s?}", "code", error_name(code), "message", "", "node", node);
    json_t *parts = problem_encode(problem);
    if (json_is_null(json_object_get(parts, "message"))) { /* It is always a string. */
        (void)json_object_del(parts, "message");
    }
    (void)json_object_update(json, parts);
    json_decref(parts);
    return json;
}

json_t *api_show_warning(struct problem answer)
{
    if (answer.code == NULL || *answer.code == '\0') {
        return json_null();
    }
    return problem_encode(PROBLEM(.code = answer.code, .subject = answer.subject, .message = answer.detail));
}
