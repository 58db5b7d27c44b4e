/* What the repairs after a recovery have discarded, from the memo of controller/reconcilers/agents/discarded.c. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/json_each.h"
#include "base/json_stream.h"
#include "controller/core/hold.h"
#include "controller/service/api/internal.h"

static uint32_t next_timeline(const json_t *report)
{
    return (uint32_t)json_count_at(report, "next_timeline");
}

static bool began_by(const struct recovery *recovery, uint64_t epoch)
{
    return recovery->epoch + 1 - recovery->attempts <= epoch;
}

/* The one that left the node behind, or else the last one before its repair. 0: the report is older than the
 * history, which `forget` also begins anew. */
static uint64_t find_recovery(const struct record *record, const json_t *report)
{
    const struct recovery *origin = record_find_origin(record, next_timeline(report));
    const uint64_t epoch = json_count_at(report, "epoch");
    if (origin != NULL && began_by(origin, epoch)) {
        return origin->id;
    }
    uint64_t id = 0;
    for (unsigned i = 0; i < record->n_history; i++) {
        id = began_by(&record->history[i], epoch) ? record->history[i].id : id;
    }
    return began_by(&record->recovery, epoch) ? record->recovery.id : id;
}

static json_t *show_optional(const json_t *object, const char *key)
{
    return *json_text_at(object, key) == '\0' ? json_null() : json_string(json_text_at(object, key));
}

static json_t *show_relations(const json_t *relations)
{
    json_t *shown = json_array();
    JSON_EACH (it, relations) {
        (void)json_array_append_new(
            shown, json_pack("{s:o, s:o, s:I, s:I, s:I, s:I}", "database", show_optional(it, "database_name"),
                             "name", show_optional(it, "name"), "tablespace_oid",
                             (json_int_t)json_count_at(it, "tablespace"), "database_oid",
                             (json_int_t)json_count_at(it, "database"), "filenode",
                             (json_int_t)json_count_at(it, "filenode"), "commits",
                             (json_int_t)json_count_at(it, "commits")));
    }
    return shown;
}

static bool may_have_any(const json_t *report)
{
    return json_count_at(report, "commits") > 0 || json_count_at(report, "prepared") > 0 ||
           *json_text_at(report, "unread") != '\0';
}

static json_t *summarize(const json_t *report, bool may_be_acknowledged, bool may_be_cancelled, bool is_held)
{
    const uint64_t commits = json_count_at(report, "commits"), prepared = json_count_at(report, "prepared");
    const bool is_complete = *json_text_at(report, "unread") == '\0';
    const char *node = json_text_at(report, "node");
    char count[64] = "an unknown number of commits", also[64] = "";
    if (!may_have_any(report)) {
        return json_sprintf("%s had no commits beyond the fork.", node);
    }
    if (is_complete || commits > 0) {
        (void)snprintf(count, sizeof count, "%s%" PRIu64 " commit%s", is_complete ? "" : "at least ", commits,
                       commits == 1 ? "" : "s");
    }
    if (prepared > 0) {
        (void)snprintf(also, sizeof also, " and %" PRIu64 " prepared transaction%s", prepared,
                       prepared == 1 ? "" : "s");
    }
    return json_sprintf(
        "%s %s %s%s beyond the fork. %s", node, is_held ? "is held with" : "had", count, also,
        may_be_acknowledged ? "Any of them may have been acknowledged."
        : !may_be_cancelled
            ? "They were never acknowledged to sessions with synchronous_commit = on."
            : "They were never acknowledged to sessions with synchronous_commit = on, unless a client cancelled its wait, as a driver's query timeout does.");
}

static json_t *show_report(const struct record *record, const json_t *report, bool is_newest)
{
    const uint32_t slot = record_find(record, json_text_at(report, "node"));
    const bool is_held = is_newest && slot != NO_NODE && record_find_hold(record, slot) != NULL;
    const struct recovery *origin = record_find_origin(record, next_timeline(report));
    const bool may_be_acknowledged =
        may_have_any(report) && (json_is_true(json_object_get(report, "own_timeline")) ||
                                 !record_began_without_loss(record, next_timeline(report)));
    return json_pack(
        "{s:s, s:o, s:o, s:I, s:o, s:I, s:I, s:o, s:o, s:o, s:b, s:b, s:o, s:I, s:o, s:I, s:o}", "node",
        json_text_at(report, "node"), "summary",
        summarize(report, may_be_acknowledged, origin != NULL && origin->doubt == DOUBT_CANCELS, is_held),
        "time", report_time((int64_t)json_count_at(report, "time_ms")), "timeline",
        (json_int_t)json_count_at(report, "timeline"), "fork_lsn", show_lsn(json_count_at(report, "lsn")),
        "commits", (json_int_t)json_count_at(report, "commits"), "prepared",
        (json_int_t)json_count_at(report, "prepared"), "incomplete", show_optional(report, "unread"),
        "first_commit", report_time((int64_t)json_count_at(report, "first_ms")), "last_commit",
        report_time((int64_t)json_count_at(report, "last_ms")), "may_be_acknowledged", may_be_acknowledged,
        "held", is_held, "relations", show_relations(json_object_get(report, "relations")), "more_relations",
        (json_int_t)json_count_at(report, "more_relations"), "wal_directory", show_optional(report, "wal"),
        "wal_bytes", (json_int_t)json_count_at(report, "wal_bytes"), "wal_error",
        show_optional(report, "wal_error"));
}

static bool is_newest_of_node(const json_t *reports, size_t at)
{
    const char *node = json_text_at(json_array_get(reports, at), "node");
    while (++at < json_array_size(reports) &&
           strcmp(json_text_at(json_array_get(reports, at), "node"), node) != 0) {
    }
    return at == json_array_size(reports);
}

json_t *show_discarded(const struct api_source *source, const struct core *core, uint64_t recovery_id)
{
    const json_t *reports = read_memo(source, core->cluster, DISCARDED_MEMO);
    json_t *shown = json_array();
    for (size_t i = 0; i < json_array_size(reports); i++) {
        const json_t *report = json_array_get(reports, i);
        if (find_recovery(&core->record, report) == recovery_id) {
            (void)json_array_append_new(shown,
                                        show_report(&core->record, report, is_newest_of_node(reports, i)));
        }
    }
    return shown;
}
