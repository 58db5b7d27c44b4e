/* "poolers" in a cluster's status: its switch hooks and frontends, and how their last redirection went. */
#include <string.h>

#include "base/json_each.h"
#include "controller/act/steps/ledger.h"
#include "controller/service/api/internal.h"

json_t *hook_names(const struct api_source *source, const char *cluster, enum hook_event event)
{
    struct members members;
    json_t *names = json_array();
    for (unsigned i = 0; source->config != NULL && i < source->config->n_hooks; i++) {
        const struct hook_config *hook = &source->config->hooks[i];
        if (!hook_serves(hook, cluster, event)) {
            continue;
        }
        if (hook->run_on != RUN_ON_EVERY) {
            (void)json_array_append_new(names, json_string(hook->name));
            continue;
        }
        read_members(source, &members);
        for (unsigned m = 0; m < members.n; m++) {
            if (!members.placements[m].is_witness) {
                (void)json_array_append_new(names, json_sprintf("%s@%s", hook->name, members.list[m].name));
            }
        }
    }
    return names;
}

/* A failed run of this epoch, or else its `switch`. NULL: neither is on record. */
static const struct hook_result *find_run(const struct record *record, const char *name)
{
    const struct hook_result *found = NULL;
    for (unsigned i = 0; i < record->n_ledger; i++) {
        const struct hook_result *run = &record->ledger[i];
        if (hook_routes_clients(run) && run->epoch == record->epoch && strcmp(run->name, name) == 0) {
            if (!run->done) {
                return run;
            }
            found = run->event == HOOK_SWITCH ? run : found;
        }
    }
    return found;
}

static json_t *show_pooler(const struct api_source *source, const struct record *record, const char *kind,
                           const char *name, const char *ledger_name)
{
    const struct hook_result *run = find_run(record, ledger_name);
    const char *state = run != NULL                    ? hook_state(source, record, run)
                        : record_is_recovering(record) ? "pending"
                                                       : "none";
    return json_pack("{s:s, s:s, s:s, s:o, s:o, s:b}", "name", name, "kind", kind, "state", state, "time",
                     report_time(run == NULL ? 0 : run->time_ms), "error",
                     run == NULL || run->done ? json_null() : SHOW_TEXT(run->output), "unconfirmed",
                     run != NULL && hook_is_unconfirmed(run));
}

json_t *show_poolers(const struct api_source *source, const struct core *core)
{
    const struct record *record = &core->record;
    json_t *poolers = json_array(), *names = hook_names(source, core->cluster, HOOK_SWITCH);
    JSON_EACH (hook, names) {
        const char *name = json_string_value(hook);
        (void)json_array_append_new(poolers, show_pooler(source, record, "hook", name, name));
    }
    json_decref(names);
    for (unsigned i = 0; i < record->settings.n_frontends; i++) {
        const char *name = record->settings.frontends[i].name;
        (void)json_array_append_new(
            poolers, show_pooler(source, record, "frontend", name, PHRASE(FRONTEND_PREFIX "%s", name)));
    }
    return poolers;
}
