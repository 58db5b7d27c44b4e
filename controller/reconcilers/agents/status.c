/* An agent's answer to `status`. Only known words, numbers and printable text are kept. */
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
                                         "installing", "starting", "verifying", NULL};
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

static void note_changes(struct contact *contact, const struct agent_status *next, uint64_t now_ms)
{
    const struct agent_status *last = &contact->status;
    const bool is_full = next->disk.total_bytes != 0 && next->disk.free_bytes < FULL_DISK_BYTES;
    contact->since.pooler_ms = next->pooler.state == last->pooler.state ? contact->since.pooler_ms : now_ms;
    contact->since.vip_ms = next->vip.state == last->vip.state ? contact->since.vip_ms : now_ms;
    contact->since.barrier_ms = *last->barrier.failure != '\0' ? contact->since.barrier_ms : now_ms;
    contact->since.full_ms = !is_full ? 0 : contact->since.full_ms != 0 ? contact->since.full_ms : now_ms;
}

void contact_read_status(struct contact *contact, const json_t *result, uint64_t now_ms)
{
    struct agent_status next;
    fields_read(&agent_status_schema, result, &next);
    note_changes(contact, &next, now_ms);
    expiry_read(&contact->expiry, next.certificates);
    next.version[strspn(next.version, "0123456789abcdefghijklmnopqrstuvwxyz.+-~")] = '\0';
    if (contact->since.full_ms == 0 || !next.disk.is_timed) { /* An older agent keeps no time. */
        next.disk.full_ms = contact->since.full_ms == 0 ? 0 : now_ms - contact->since.full_ms;
    }
    if (json_is_array(next.discarded)) {
        contact->watch->has_new_discards = true;
    }
    next.discarded = json_incref(json_is_array(next.discarded) ? next.discarded : contact->status.discarded);
    next.progress = read_progress(next.progress);
    next.pooler.findings = read_findings(next.pooler.findings);
    next.certificates = NULL;
    json_incref(next.settings);
    json_incref(next.backup);
    json_incref(next.host.facts);
    fields_release(&agent_status_schema, &contact->status);
    contact->status = next;
    contact->status_asked_ms = contact->asked_ms;
}
