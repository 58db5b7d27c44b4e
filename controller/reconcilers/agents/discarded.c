/* Collects the agents' reports on what repairs have discarded (agent/discarded/kept.h) in a memo, so that they outlast the
 * leader and the node's host. Only known members are kept. controller/service/api/discarded.c shows them. */
#include <stdio.h>
#include <string.h>

#include "base/json_stream.h"
#include "cluster/reasons.h"
#include "controller/reconcilers/agents/watch.h"

enum {
    REPORTS_MAX = 2 * HISTORY_MAX,
    RELATIONS_MAX = 16,
    TEXT_MOST = 400,
    SAVE_EVERY_MS = 1000, /* Until the memo has the reports. */
};

static json_t *copy_members(const json_t *from, const char *const *keys)
{
    json_t *to = json_object();
    for (; *keys != NULL; keys++) {
        json_t *value = json_object_get(from, *keys);
        if (json_is_integer(value) || json_is_boolean(value) ||
            (json_is_string(value) && json_string_length(value) <= TEXT_MOST)) {
            (void)json_object_set(to, *keys, value);
        }
    }
    return to;
}

static json_t *read_report(const char *node, const json_t *told)
{
    static const char *const keys[] = {"epoch",         "time_ms",      "timeline",       "lsn",
                                       "next_timeline", "own_timeline", "commits",        "prepared",
                                       "first_ms",      "last_ms",      "more_relations", "unread",
                                       "wal",           "wal_bytes",    "wal_error",      NULL};
    static const char *const relation_keys[] = {"tablespace", "database",      "filenode", "commits",
                                                "name",       "database_name", NULL};
    json_t *report = copy_members(told, keys), *relations = json_array();
    const json_t *all = json_object_get(told, "relations");
    for (size_t i = 0; i < json_array_size(all) && i < RELATIONS_MAX; i++) {
        (void)json_array_append_new(relations, copy_members(json_array_get(all, i), relation_keys));
    }
    (void)json_object_update_new(report, json_pack("{s:s, s:o}", "node", node, "relations", relations));
    return report;
}

static bool is_same_fork(const json_t *a, const json_t *b)
{
    return strcmp(json_text_at(a, "node"), json_text_at(b, "node")) == 0 &&
           json_count_at(a, "timeline") == json_count_at(b, "timeline") &&
           json_count_at(a, "lsn") == json_count_at(b, "lsn");
}

/* The order depends on the reports alone. Otherwise two that compete for the last place would take turns. */
static bool is_older(const json_t *a, const json_t *b)
{
    static const char *const keys[] = {"epoch", "time_ms", "timeline", "lsn"};
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        if (json_count_at(a, keys[i]) != json_count_at(b, keys[i])) {
            return json_count_at(a, keys[i]) < json_count_at(b, keys[i]);
        }
    }
    return strcmp(json_text_at(a, "node"), json_text_at(b, "node")) < 0;
}

/* Adds what the agent of @node has @told to @reports, oldest first, and drops the oldest of too many. */
static void merge_reports(json_t *reports, const char *node, const json_t *told)
{
    for (size_t n = 0; n < json_array_size(told) && n < REPORTS_MAX; n++) {
        json_t *report = read_report(node, json_array_get(told, n));
        size_t at = 0;
        for (size_t i = json_array_size(reports); i > 0; i--) {
            if (is_same_fork(json_array_get(reports, i - 1), report)) {
                (void)json_array_remove(reports, i - 1);
            }
        }
        while (at < json_array_size(reports) && is_older(json_array_get(reports, at), report)) {
            at++;
        }
        (void)json_array_insert_new(reports, at, report);
        if (json_array_size(reports) > REPORTS_MAX) {
            (void)json_array_remove(reports, 0);
        }
    }
}

void discarded_tick(struct watch *watch, const struct core *core)
{
    const struct reconciler_host *host = watch->host;
    if (!watch->has_new_discards || uv_now(host->loop) < watch->discarded_due_ms ||
        record_is_unsettled(&core->record)) {
        return;
    }
    const json_t *memo = host->memo(host->data, core->cluster, DISCARDED_MEMO);
    json_t *reports = json_is_array(memo) ? json_deep_copy(memo) : json_array();
    for (const struct contact *contact = watch->contacts; contact < watch->contacts + NODES_MAX; contact++) {
        merge_reports(reports, contact->name, contact->status.discarded);
    }
    if (json_array_size(reports) == 0 || json_equal(reports, memo)) {
        watch->has_new_discards = false;
        json_decref(reports);
        return;
    }
    watch->discarded_due_ms = uv_now(host->loop) + SAVE_EVERY_MS;
    host->save_memo(host->data, core->cluster, DISCARDED_MEMO, reports, NULL, NULL);
}

void discarded_report(const struct watch *watch, const struct core *core, struct reconciler_report *report)
{
    char message[REASON_SIZE];
    if (core->record.settings.on_loss != ON_LOSS_HOLD || !core->leads || !core->record.adopted) {
        return;
    }
    if (!watch->is_active) {
        problem_list_add(report->problems, REPORT_WARNING, NULL,
                         PROBLEM(.code = "hold_without_agents",
                                 .message = "rejoin.on_loss: hold has no effect without agents",
                                 .detail = "Hooks rewind or re-clone a node whatever commits it has.",
                                 .hint = "Set up the agents, or remove the key from the specification."));
    }
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct contact *contact = &watch->contacts[i];
        if (contact->has_answered && contact->status.discarded == NULL) {
            (void)snprintf(message, sizeof message, "the agent of %s is too old for rejoin.on_loss: hold",
                           contact->name);
            problem_list_add(report->problems, REPORT_WARNING, contact->name,
                             PROBLEM(.code = REASON_AGENT_TOO_OLD, .subject = contact->name,
                                     .message = message,
                                     .detail = "It rewinds or re-clones the node whatever commits it has.",
                                     .hint = "Upgrade pgregent on its host, and restart pgregent-agent."));
        }
    }
}
