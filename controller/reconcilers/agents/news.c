/* An agent's answer to `status`. Only known words, numbers and printable text are kept. */
#include <stdio.h>
#include <string.h>

#include "base/json_stream.h"
#include "base/problem_json.h"
#include "cluster/full_disk.h"
#include "controller/reconcilers/agents/watch.h"

enum { FINDINGS_MAX = 10 };

static const char *find_word(const char *text, const char *const *words)
{
    while (*words != NULL && strcmp(*words, text) != 0) {
        words++;
    }
    return *words;
}

/* Only known words and numbers reach the API. */
static json_t *read_progress(const json_t *progress)
{
    static const char *const operations[] = {"clone", "rewind", NULL};
    static const char *const phases[] = {"checkpoint", "copying",  "restoring", "rewinding",
                                         "installing", "starting", NULL};
    static const char *const reasons[] = {
        "diverged", "backup_is_faster", "clone_is_faster", "no_room", "no_backup", "backup_unusable", NULL};
    const char *operation = find_word(json_text_at(progress, "operation"), operations);
    const char *phase = find_word(json_text_at(progress, "phase"), phases);
    json_int_t bytes = (json_int_t)json_count_at(progress, "bytes");
    json_int_t total = (json_int_t)json_count_at(progress, "total_bytes");
    json_int_t rate = (json_int_t)json_count_at(progress, "bytes_per_second");
    if (operation == NULL || phase == NULL) {
        return NULL;
    }
    return json_pack("{s:s, s:s, s:I, s:o?, s:I, s:o?, s:s*}", "operation", operation, "phase", phase,
                     "bytes", bytes, "total_bytes", total > 0 ? json_integer(total) : NULL,
                     "bytes_per_second", rate, "remaining_seconds",
                     total >= bytes && rate > 0 ? json_integer((total - bytes) / rate) : NULL, "reason",
                     find_word(json_text_at(progress, "reason"), reasons));
}

/* The index of the object's "state" among @words; 0 for any other. */
static unsigned read_state(const json_t *object, const char *const *words)
{
    for (unsigned i = 1; words[i] != NULL; i++) {
        if (strcmp(words[i], json_text_at(object, "state")) == 0) {
            return i;
        }
    }
    return 0;
}

static void read_text(const json_t *object, const char *key, char *ret_text, size_t size)
{
    json_t *text = json_printable(json_text_at(object, key));
    (void)snprintf(ret_text, size, "%s", text == NULL ? "" : json_string_value(text));
    json_decref(text);
}

static json_t *read_findings(const json_t *given)
{
    static const char *const codes[] = {"pool_lists_stale", "pool_name_taken", "pooler_locked_out",
                                        "role_not_pooled",  "rule_not_pooled", NULL};
    json_t *findings = json_array();
    for (size_t i = 0; i < json_array_size(given) && i < FINDINGS_MAX; i++) {
        const struct problem it = problem_decode(json_array_get(given, i));
        if (find_word(it.code, codes) != NULL) {
            (void)json_array_append_new(findings, json_pack("{s:s, s:o*, s:o*, s:o*}", "reason_code", it.code,
                                                            "message", json_printable(it.message), "detail",
                                                            json_printable(it.detail), "hint",
                                                            json_printable(it.hint)));
        }
    }
    return findings;
}

static void read_suspects(const json_t *suspect, struct news *news)
{
    const json_t *files = json_object_get(suspect, "files");
    size_t used = 0;
    news->suspects[0] = '\0';
    for (size_t i = 0; i < json_array_size(files); i++) {
        const char *name = json_string_value(json_array_get(files, i));
        if (name != NULL && name[strspn(name, "0123456789ABCDEF.abchikloprstuy")] == '\0' &&
            used + strlen(name) + strlen(", ") < sizeof news->suspects) {
            used += (size_t)snprintf(news->suspects + used, sizeof news->suspects - used, "%s%s",
                                     used > 0 ? ", " : "", name);
        }
    }
    read_text(suspect, "directory", news->suspect_directory, sizeof news->suspect_directory);
}

static void read_vip(const json_t *json, struct vip_news *vip, uint64_t now_ms)
{
    enum vip_state state = (enum vip_state)read_state(json, vip_state_names);
    vip->since_ms = state == vip->state ? vip->since_ms : now_ms;
    vip->state = state;
    read_text(json, "address", vip->address, sizeof vip->address);
    read_text(json, "reason", vip->reason, sizeof vip->reason);
    read_text(json, "rival", vip->rival, sizeof vip->rival);
    vip->is_unfiltered = json_is_true(json_object_get(json, "unfiltered"));
}

const char *const server_state_names[] = {"", "stopping", "stopped", "crashed", "starting", "failed", NULL};
const char *const pooler_state_names[] = {"", "open", "closed", "down", NULL};

void news_read(struct contact *contact, const json_t *result, uint64_t now_ms)
{
    struct news *news = &contact->news;
    const json_t *server = json_object_get(result, "server"), *pooler = json_object_get(result, "pooler");
    const json_t *disk = json_object_get(result, "disk");
    const char *version = json_text_at(result, "version");
    (void)snprintf(contact->version, sizeof contact->version, "%.*s",
                   (int)strspn(version, "0123456789abcdefghijklmnopqrstuvwxyz.+-~"), version);
    json_decref(contact->progress);
    contact->progress = read_progress(json_object_get(result, "progress"));
    json_decref(contact->backup);
    contact->backup = json_incref(json_object_get(result, "backup"));
    json_decref(contact->settings);
    contact->settings = json_incref(json_object_get(result, "settings"));
    contact->settings_asked_ms = contact->asked_ms;
    if (json_is_array(json_object_get(result, "discarded"))) {
        json_decref(contact->discarded);
        contact->discarded = json_incref(json_object_get(result, "discarded"));
        contact->watch->has_discarded_news = true;
    }

    news->server = (enum server_state)read_state(server, server_state_names);
    news->postmaster = json_count_at(server, "postmaster");
    read_text(server, "unit", news->unit, sizeof news->unit);
    read_text(server, "reason", news->server_error, sizeof news->server_error);
    read_text(result, "vacant", news->vacant, sizeof news->vacant);
    news->port = (uint32_t)json_count_at(result, "port");
    news->has_replayed = json_object_get(result, "startup") != NULL;
    news->replay_idle_ms = json_count_at(json_object_get(result, "startup"), "idle_ms");

    enum pooler_state state = (enum pooler_state)read_state(pooler, pooler_state_names);
    news->pooler_since_ms = state == news->pooler ? news->pooler_since_ms : now_ms;
    news->pooler = state;
    read_text(pooler, "reason", news->pooler_reason, sizeof news->pooler_reason);
    json_decref(contact->findings);
    contact->findings = read_findings(json_object_get(pooler, "findings"));
    read_vip(json_object_get(result, "vip"), &news->vip, now_ms);
    news->barrier_since_ms = *news->barrier_failure != '\0' ? news->barrier_since_ms : now_ms;
    read_text(json_object_get(result, "barrier"), "failure", news->barrier_failure,
              sizeof news->barrier_failure);

    news->is_locked_out = json_is_true(json_object_get(result, "locked_out"));
    expiry_read(news, json_object_get(result, "certificates"));
    const json_t *renewal = json_object_get(json_object_get(result, "certificates"), "failure");
    read_text(renewal, "message", news->renewal_failure, sizeof news->renewal_failure);
    read_text(renewal, "hint", news->renewal_hint, sizeof news->renewal_hint);
    read_suspects(json_object_get(result, "suspect"), news);
    news->free_bytes = json_count_at(disk, "free_bytes");
    news->wal_free_bytes = json_count_at(disk, "wal_free_bytes");
    news->total_bytes = json_count_at(disk, "total_bytes");
    bool is_full = news->total_bytes != 0 && news->free_bytes < FULL_DISK_BYTES;
    news->full_since_ms = !is_full ? 0 : news->full_since_ms != 0 ? news->full_since_ms : now_ms;
    const bool is_timed = json_object_get(disk, "full_ms") != NULL; /* Not by an older agent. */
    news->full_ms = !is_full ? 0 : is_timed ? json_count_at(disk, "full_ms") : now_ms - news->full_since_ms;
}
