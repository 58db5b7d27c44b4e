/* The data directories that repairs have set aside, because they have commits that a failover has discarded. */
#include "base/json_each.h"
#include "controller/reconcilers/backups/internal.h"

static json_t *list_of_node(const struct backups *backups, const struct core *core, uint32_t node)
{
    json_t *kept = json_array();
    JSON_EACH (path, json_object_get(backups_ask_agent(backups, core, node), "set_aside")) {
        (void)json_array_append_new(
            kept, json_pack("{s:s, s:o}", "node", backups_node_name(core, node), "path",
                            json_printable(json_is_string(path) ? json_string_value(path) : "")));
    }
    return kept;
}

void discarded_data_report(const struct backups *backups, const struct core *core, json_t *kept,
                           struct reconciler_report *report)
{
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const char *name = backups_node_name(core, i);
        json_t *own = list_of_node(backups, core, i);
        JSON_EACH (item, own) {
            problem_list_add(
                report->problems, REPORT_WARNING, NULL,
                PROBLEM(.code = "discarded_data_kept", .subject = name,
                        .message = PHRASE(
                            "%s keeps its former data, which has commits that the primary lacks", name),
                        .detail = PHRASE("It is in %s.", json_text_at(item, "path")),
                        .hint = PHRASE(
                            "Start it with pg_ctl and copy the rows that you need, as docs/operations.md "
                            "describes. Then delete it with \"pgregent node release %s %s\".",
                            core->cluster, name)));
        }
        (void)json_array_extend(kept, own);
        json_decref(own);
    }
}

void order_delete(struct backups *backups, const struct core *core)
{
    struct runner *runner = &backups->order;
    const char *name = json_text_at(backups->words, "node");
    const uint32_t node = record_find(&core->record, name);
    if (runner->has_result) {
        if (order_has_succeeded(backups, core)) {
            runner_answer(runner);
        }
    } else if (node == NO_NODE) {
        runner_reply(runner, ERR_NOT_FOUND,
                     PROBLEM(.code = "unknown_node", .subject = name,
                             .message = PHRASE("%s is not a node of this cluster", name)));
    } else {
        runner->answer = json_pack("{s:o}", "released", list_of_node(backups, core, node));
        backups->asked = node;
        backups_call(backups, runner, node, NULL, "release_set_aside", NULL, CALL_MS);
    }
}
