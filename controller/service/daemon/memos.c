#include "controller/service/daemon/memos.h"

#include <stdlib.h>
#include <string.h>

#include "base/json_stream.h"
#include "base/memory.h"

#define ENTRY_KIND "memo"

struct saving {
    struct raftlog_submit submit;
    void (*done)(void *ctx, int code, struct problem answer);
    void *ctx;
};

const json_t *memos_get(const struct clusters *clusters, const char *cluster, const char *name)
{
    return json_object_get(json_object_get(clusters->memos, cluster), name);
}

static void on_saved(struct raftlog_submit *submit, int err)
{
    struct saving *saving = submit->data;
    if (saving->done != NULL) {
        saving->done(saving->ctx, err, PROBLEM(.message = error_text(err)));
    }
    free(saving);
}

void memos_save(struct clusters *clusters, const char *cluster, const char *name, json_t *value,
                void (*done)(void *ctx, int code, struct problem answer), void *ctx)
{
    json_t *json = json_pack("{s:s, s:s, s:s, s:o}", "kind", ENTRY_KIND, "cluster", cluster, "name", name,
                             "value", value);
    char *text = json_dumps(json, JSON_COMPACT);
    json_decref(json);
    struct saving *saving = allocate(sizeof *saving);
    *saving = (struct saving){.submit.data = saving, .done = done, .ctx = ctx};
    const struct membership *membership = clusters->membership;
    int rv = ERR_DEPOSED;
    if (text == NULL) {
        rv = ERR_NOMEM;
    } else if (membership->is_leader && !membership->is_stopping) { /* No controller leads at format 1. */
        rv = raftlog_submit(membership->raftlog, &saving->submit, text, strlen(text), on_saved);
    }
    free(text);
    if (rv != ERR_OK) {
        on_saved(&saving->submit, rv);
    }
}

bool memos_is_entry(const json_t *json)
{
    return json_text_is(json, "kind", ENTRY_KIND);
}

int memos_apply(struct clusters *clusters, const json_t *json, struct error *err)
{
    const char *cluster = json_string_value(json_object_get(json, "cluster"));
    const char *name = json_string_value(json_object_get(json, "name"));
    json_t *value = json_object_get(json, "value");
    if (cluster == NULL || name == NULL || value == NULL || json_object_size(json) != 4) {
        return error_set(err, ERR_REFUSED, "this release does not know the form of a memo entry");
    }
    const struct core *core = clusters_find(clusters, cluster);
    if (core == NULL || core->record.version == 0) {
        return ERR_OK; /* The cluster was forgotten meanwhile. */
    }
    if (clusters->memos == NULL) {
        clusters->memos = json_object();
    }
    if (json_object_get(clusters->memos, cluster) == NULL) {
        (void)json_object_set_new(clusters->memos, cluster, json_object());
    }
    json_t *memos = json_object_get(clusters->memos, cluster);
    (void)(json_is_null(value) ? json_object_del(memos, name) : json_object_set(memos, name, value));
    return ERR_OK;
}
