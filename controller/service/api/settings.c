/* The declared settings: their own routes, and the section "postgresql" of a specification. The core never sees them,
 * so an apply is two changes, of which this one comes second. */
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/json_each.h"
#include "base/memory.h"
#include "cluster/agent_protocol.h"
#include "cluster/archive_settings.h"
#include "cluster/declaration.h"
#include "cluster/reasons.h"
#include "controller/reconcilers/settings/proposal.h"
#include "controller/service/api/internal.h"
#include "yaml/tree.h"

enum { RETRY_MS = 200, RETRY_MAX_MS = 30000 };

static const json_t *find_memo(const struct api_source *source, const struct core *core)
{
    return core == NULL ? NULL : read_memo(source, core->cluster, SETTINGS_MEMO);
}

/* By @spec if there is one, or else by @core. */
static bool has_node(const struct core *core, const struct spec *spec, const char *name)
{
    if (spec == NULL) {
        uint32_t slot = record_find(&core->record, name);
        return slot != NO_NODE && !core->record.nodes[slot].leaving;
    }
    unsigned i = 0;
    while (i < spec->n_nodes && strcmp(spec->nodes[i].name, name) != 0) {
        i++;
    }
    return i < spec->n_nodes;
}

/* Removing a node must not wait for a change of settings, so its entries stay in the memo until the next one. */
static json_t *drop_other_nodes(json_t *declaration, const struct core *core, const struct spec *spec)
{
    json_t *nodes = json_object_get(declaration, "nodes"), *scope;
    const char *name;
    void *next;
    json_object_foreach_safe(nodes, next, name, scope)
    {
        if (!has_node(core, spec, name)) {
            (void)json_object_del(nodes, name);
        }
    }
    if (json_object_size(nodes) == 0) {
        (void)json_object_del(declaration, "nodes");
    }
    return declaration;
}

static json_t *copy_declared(const struct api_source *source, const struct core *core,
                             const struct spec *spec)
{
    const json_t *stored = settings_declaration(find_memo(source, core));
    return drop_other_nodes(stored == NULL ? json_object() : json_deep_copy(stored), core, spec);
}

char *section_write(const struct api_source *source, const struct core *core)
{
    json_t *declaration = copy_declared(source, core, NULL);
    json_t *section = json_pack("{s:o}", DECLARATION_KEY, declaration);
    char *text = json_object_size(declaration) == 0 ? strdup("") : tree_write(section);
    json_decref(section);
    return text;
}

/* --- Reading a request */

/* A node that is being removed may keep its entries. Any other unknown name is a typing error. */
static int check_nodes(const struct exchange *exchange, struct error *err)
{
    const struct core *core = exchange_cluster(exchange);
    const json_t *stored = settings_declaration(find_memo(&exchange->api->source, core));
    const char *name;
    json_t *scope;
    json_object_foreach(json_object_get(exchange->declaration, "nodes"), name, scope)
    {
        if (!has_node(core, exchange->spec, name) &&
            !json_equal(scope, json_object_get(json_object_get(stored, "nodes"), name))) {
            return error_report(
                err, ERR_NOT_FOUND,
                PROBLEM(.code = "unknown_node", .subject = name,
                        .message = PHRASE("settings are declared for %s, which is no node of %s", name,
                                          exchange->cluster)));
        }
    }
    (void)drop_other_nodes(exchange->declaration, core, exchange->spec);
    return ERR_OK;
}

bool section_take(struct exchange *exchange, const char *file)
{
    struct error err = {0};
    json_t *json = NULL;
    if (!take_time(exchange, &exchange->restart_at_ms)) {
        return false;
    }
    int rv = tree_read(exchange->call.body, exchange->call.length, file,
                       exchange->spec == NULL ? NULL : DECLARATION_KEY, &json, &err);
    if (rv == ERR_OK && json != NULL) {
        rv = declaration_read(json, &exchange->declaration, &err);
        rv = rv == ERR_OK ? check_nodes(exchange, &err) : rv;
    }
    /* On the other route, a parameter is missing because of `config unset`. */
    if (rv == ERR_OK && json != NULL && exchange->spec != NULL) {
        archive_settings_keep(
            settings_declaration(find_memo(&exchange->api->source, exchange_cluster(exchange))),
            exchange->declaration);
    }
    json_decref(json);
    if (rv != ERR_OK) {
        answer_problem(exchange, rv, NULL, error_problem(&err));
    }
    return rv == ERR_OK;
}

static bool asks_for_restart(const struct exchange *exchange)
{
    return exchange->restart_at_ms != 0 || argument_is_true(exchange, "restart");
}

static void propose(struct exchange *exchange, const struct core *core, bool is_dry_run, api_reply_cb done)
{
    const struct settings_proposal proposal = {.declaration = exchange->declaration,
                                               .operator_name = exchange->call.caller,
                                               .based_on = exchange->based_on,
                                               .is_dry_run = is_dry_run,
                                               .is_forced = argument_is_true(exchange, "force"),
                                               .restarts = asks_for_restart(exchange),
                                               .at_ms = exchange->restart_at_ms};
    exchange->api->source.declare(exchange->api->source.data, core, &proposal, done, exchange);
}

/* --- The routes */

void view_settings(struct exchange *exchange)
{
    const struct api_source *source = &exchange->api->source;
    const struct core *core = exchange_cluster(exchange);
    const json_t *memo = find_memo(source, core);
    answer_json(exchange, 200,
                json_pack("{s:s, s:I, s:o, s:o}", "cluster", core->cluster, "version",
                          (json_int_t)settings_version(memo), DECLARATION_KEY,
                          copy_declared(source, core, NULL), "history", settings_history(memo)));
}

void change_settings(struct exchange *exchange)
{
    char file[PATH_SIZE_MAX], version[NAME_SIZE];
    (void)argument(exchange, "file", file, sizeof file);
    const struct core *core = exchange_cluster(exchange);
    if (!section_take(exchange, *file == '\0' ? "settings" : file)) {
        return;
    }
    if (exchange->declaration == NULL) {
        answer_error(exchange, ERR_INVALID, NULL, "To declare nothing, send {}.", "the body has no settings");
        return;
    }
    (void)argument(exchange, "if_version", version, sizeof version);
    exchange->based_on = *version == '\0' ? BASED_ON_ANY : strtoll(version, NULL, 10);
    propose(exchange, core, argument_is_true(exchange, "dry_run"), answer_reply);
}

/* --- As a part of an apply */

static json_t *list_differences(const struct exchange *exchange)
{
    if (exchange->declaration == NULL) {
        return json_array();
    }
    json_t *before = copy_declared(&exchange->api->source, exchange_cluster(exchange), exchange->spec);
    json_t *differences = declaration_differences(before, exchange->declaration);
    json_decref(before);
    return differences;
}

static bool has_work(const struct exchange *exchange)
{
    json_t *differences = list_differences(exchange);
    bool differs = json_array_size(differences) > 0;
    json_decref(differences);
    return differs || (exchange->declaration != NULL && asks_for_restart(exchange));
}

static void on_section_checked(void *ctx, int code, struct problem answer)
{
    struct exchange *exchange = ctx;
    if (code != ERR_OK) {
        answer_problem(exchange, code, NULL, answer);
        return;
    }
    exchange->settings_plan = json_loads(answer.message, 0, NULL);
    exchange->after_check(exchange);
}

void section_check(struct exchange *exchange, void (*next)(struct exchange *exchange))
{
    const struct core *core = exchange_cluster(exchange);
    if (core == NULL || !core->record.adopted || !has_work(exchange)) {
        next(exchange);
        return;
    }
    exchange->after_check = next;
    exchange->based_on = BASED_ON_ANY;
    propose(exchange, core, true, on_section_checked);
}

void section_report(struct exchange *exchange, bool is_conditional)
{
    json_t *differences = list_differences(exchange), *changes = json_object_get(exchange->report, "changes");
    exchange->changes_rest = json_array_size(changes) > 0;
    JSON_EACH (it, differences) {
        const char *node = json_string_value(json_object_get(it, "node")),
                   *on = json_string_value(json_object_get(it, "on")),
                   *name = json_string_value(json_object_get(it, "name"));
        json_t *key = json_sprintf(DECLARATION_KEY "%s%s.%s%s%s",
                                   node != NULL ? ".nodes."
                                   : on != NULL ? "."
                                                : "",
                                   node != NULL ? node
                                   : on != NULL ? on
                                                : "",
                                   json_string_value(json_object_get(it, "section")), name == NULL ? "" : ".",
                                   name == NULL ? "" : name);
        (void)json_array_append_new(changes, json_pack("{s:o, s:O, s:O, s:n}", "key", key, "before",
                                                       json_object_get(it, "from"), "after",
                                                       json_object_get(it, "to"), "default"));
    }
    json_decref(differences);
    (void)json_object_set(exchange->report, "settings",
                          exchange->settings_plan == NULL ? json_null() : exchange->settings_plan);
    exchange->based_on = is_conditional
                             ? settings_version(find_memo(&exchange->api->source, exchange_cluster(exchange)))
                             : BASED_ON_ANY;
    if (!has_work(exchange)) { /* Decided now, so that nothing is done that the report does not show. */
        json_decref(exchange->declaration);
        exchange->declaration = NULL;
    }
}

/* An adoption or a new specification keeps the cluster busy for a moment. These refusals do not pass with that. */
static bool is_lasting(struct problem refusal)
{
    static const char *const codes[] = {SETTINGS_NOT_PERMITTED, SETTINGS_REJECTED,    REASON_SETTINGS_CHANGED,
                                        REASON_AGENT_TOO_OLD,   "upgrade_incomplete", "agents_needed",
                                        "setting_reserved"};
    bool is_listed = false;
    for (size_t i = 0; refusal.code != NULL && i < sizeof codes / sizeof *codes; i++) {
        is_listed |= strcmp(refusal.code, codes[i]) == 0;
    }
    return is_listed;
}

static void on_section_proposed(void *ctx, int code, struct problem answer);

static void propose_section(struct exchange *exchange)
{
    const struct core *core = exchange->api->server == NULL ? NULL : exchange_cluster(exchange);
    if (core != NULL) {
        propose(exchange, core, false, on_section_proposed);
        return;
    }
    answer_problem(
        exchange, ERR_UNKNOWN, NULL,
        PROBLEM(.message = "the specification was applied without its settings", .hint = "Apply it again."));
}

static void free_timer(uv_handle_t *timer)
{
    free(timer);
}

static void on_retry_due(uv_timer_t *timer)
{
    uv_close((uv_handle_t *)timer, free_timer);
    propose_section(timer->data);
}

static void on_section_proposed(void *ctx, int code, struct problem answer)
{
    struct exchange *exchange = ctx;
    if (code == ERR_OK) {
        (void)json_object_set_new(exchange->report, "settings", json_loads(answer.message, 0, NULL));
        answer_json(exchange, 200, json_incref(exchange->report));
    } else if (code == ERR_REFUSED && !is_lasting(answer) && exchange->api->server != NULL &&
               clock_now_ms() < exchange->retry_until_ms) {
        uv_timer_t *timer = allocate(sizeof *timer);
        (void)uv_timer_init(exchange->api->loop, timer);
        timer->data = exchange;
        (void)uv_timer_start(timer, on_retry_due, RETRY_MS, 0);
    } else if (exchange->changes_rest) { /* A refusal would promise that nothing has changed. */
        answer.message = PHRASE("the specification was applied without its settings: %s", answer.message);
        answer_problem(exchange, ERR_UNKNOWN, NULL, answer);
    } else {
        answer_problem(exchange, code, NULL, answer);
    }
}

void section_apply(struct exchange *exchange)
{
    if (exchange->declaration == NULL) {
        answer_json(exchange, 200, json_incref(exchange->report));
        return;
    }
    exchange->retry_until_ms = exchange->changes_rest ? clock_now_ms() + RETRY_MAX_MS : 0;
    propose_section(exchange);
}
