#include "controller/service/daemon/revocations.h"

#include <stdlib.h>
#include <string.h>

#include "base/json_stream.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/revoked.h"
#include "controller/service/daemon/formats.h"

#define ENTRY_KIND "certificates"

enum { FORMAT_NEEDED = 3 };

struct saving {
    struct raftlog_submit submit;
    void (*done)(void *ctx, int code, struct problem answer);
    void *ctx;
};

static void on_saved(struct raftlog_submit *submit, int err)
{
    struct saving *saving = submit->data;
    saving->done(saving->ctx, err, PROBLEM(.message = error_text(err)));
    free(saving);
}

void revocations_save(struct clusters *clusters, const char *name, int64_t until_s,
                      void (*done)(void *ctx, int code, struct problem answer), void *ctx)
{
    const struct membership *membership = clusters->membership;
    if (!membership->is_leader || membership->is_stopping) {
        done(ctx, ERR_NOT_LEADER, PROBLEM(.code = "not_leader", .message = error_text(ERR_NOT_LEADER)));
        return;
    }
    if (clusters->format < FORMAT_NEEDED) {
        struct raftlog_status status;
        struct error why;
        raftlog_status(membership->raftlog, &status);
        formats_explain(&status, "revocation", FORMAT_NEEDED, &why);
        done(ctx, formats_agreed(&status) >= FORMAT_NEEDED ? ERR_UNREACHABLE : why.code, error_problem(&why));
        return;
    }
    json_t *json =
        json_pack("{s:s, s:s, s:I}", "kind", ENTRY_KIND, "name", name, "until", (json_int_t)until_s);
    char *text = json_dumps(json, JSON_COMPACT);
    json_decref(json);
    struct saving *saving = allocate(sizeof *saving);
    *saving = (struct saving){.submit.data = saving, .done = done, .ctx = ctx};
    int rv = text == NULL
                 ? ERR_NOMEM
                 : raftlog_submit(membership->raftlog, &saving->submit, text, strlen(text), on_saved);
    free(text);
    if (rv != ERR_OK) {
        on_saved(&saving->submit, rv);
    }
}

bool revocations_is_entry(const json_t *json)
{
    return json_text_is(json, "kind", ENTRY_KIND);
}

int revocations_apply(struct clusters *clusters, const json_t *json, struct error *err)
{
    const char *name = json_string_value(json_object_get(json, "name"));
    json_t *list = json_copy(revoked_list());
    bool is_known = name != NULL && json_object_size(json) == 3 &&
                    json_object_set(list, name, json_object_get(json, "until")) == 0 && revoked_is_list(list);
    if (is_known && revoked_replace(list)) {
        log_info(
            "certificates.revoked",
            "name=%s issued_until=%lld msg=\"refusing the certificates of %s that were issued until then\"",
            name, (long long)revoked_until_s(name), name);
        raftlog_keep(
            clusters->membership->raftlog); /* So that it holds from the start, before there is a leader. */
    }
    json_decref(list);
    return is_known ? ERR_OK
                    : error_set(err, ERR_REFUSED, "this release does not know the form of a revocation");
}
