/* What changes something, or asks the nodes themselves. The core decides; here words become requests and its
 * replies answers. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/address.h"
#include "base/memory.h"
#include "base/units.h"
#include "base/problem_json.h"
#include "cluster/reasons.h"
#include "controller/core/sites.h"
#include "controller/service/api/internal.h"
#include "controller/service/config/specification.h"

/* --- Requests about a cluster */

/* The member "warning" after a node was drained. */
static json_t *warn_of_shortage(const struct exchange *exchange, const struct core *core)
{
    const struct settings *settings = &core->record.settings;
    const uint32_t slot = record_find(&core->record, exchange->item);
    const unsigned n_able = nodes_count_able(core);
    if (slot == NO_NODE || !core->record.nodes[slot].drained || n_able >= settings->acks) {
        return json_null();
    }
    return problem_encode(
        PROBLEM(.code = REASON_NO_SPARE_STANDBY, .subject = exchange->item,
                .message = PHRASE("without %s, %u of the %u required synchronous standbys%s are left",
                                  exchange->item, n_able, settings->acks, settings_elsewhere(settings)),
                .detail =
                    settings->on_shortage == ON_SHORTAGE_BLOCK
                        ? "It stays synchronous until another standby can take its place."
                    : settings->commit_site == COMMIT_SITE_OTHER
                        ? "Within durability.degrade_after, commits wait for local standbys, or for none."
                        : "After durability.degrade_after, commits wait for fewer standbys, or for none.",
                .hint = PHRASE("To undo this, run \"pgregent node drain %s %s --undo\".", core->cluster,
                               exchange->item)));
}

static void on_request_done(void *ctx, int code, struct problem answer)
{
    struct exchange *exchange = ctx;
    char to[NAME_SIZE];
    const struct core *core = exchange_cluster(exchange);
    bool is_move = exchange->route->what == REQUEST_SWITCHOVER || exchange->route->what == REQUEST_FAILOVER;
    if (code != ERR_OK) {
        const char *node = *exchange->item != '\0' ? exchange->item : argument(exchange, "to", to, sizeof to);
        answer_problem(exchange, code, *node == '\0' ? NULL : node, answer);
        return;
    }
    if (exchange->route->what == REQUEST_SWITCHOVER && argument_is_true(exchange, "dry_run")) {
        answer_text(exchange, 200, answer.message);
        return;
    }
    /* Whoever asked may follow it in the history. */
    json_t *recovery =
        is_move && core != NULL ? json_integer((json_int_t)core->record.recovery.id) : json_null();
    answer_json(exchange, 200,
                json_pack("{s:o, s:o, s:o}", "message",
                          fields_encode_text(answer.message, strlen(answer.message) + 1), "recovery",
                          recovery, "warning",
                          exchange->route->what == REQUEST_DRAIN && core != NULL
                              ? warn_of_shortage(exchange, core)
                              : api_show_warning(answer)));
}

/* false: answered that there is no such hook or event. */
static bool take_event(struct exchange *exchange, enum hook_event *ret_event)
{
    /* The others stop, cut off or replace a server, or hold clients back: outside a recovery nobody would put that
     * right again. */
    static const enum hook_event events[] = {HOOK_SWITCH, HOOK_RESUME, HOOK_REPLICAS, HOOK_NOTIFY};
    const struct api_source *source = &exchange->api->source;
    char word[NAME_SIZE];
    (void)argument(exchange, "event", word, sizeof word);
    for (size_t i = 0; i < sizeof events / sizeof events[0]; i++) {
        *ret_event = strcmp(hook_event_names[events[i]], word) == 0 ? events[i] : *ret_event;
    }
    if (*ret_event == HOOK_NONE) {
        answer_error(
            exchange, ERR_INVALID, NULL,
            "The other events run only as part of a failover, switchover or repair. \"pgregent check\" runs the check hooks.",
            "event: expected one of switch, resume, replicas, notify, not \"%s\"", word);
        return false;
    }
    if (!source->has_hook(source->data, exchange->cluster, exchange->item, *ret_event)) {
        answer_problem(exchange, ERR_NOT_FOUND, NULL,
                       PROBLEM(.code = "unknown_hook", .subject = exchange->item,
                               .message = PHRASE("the leader has no hook %s for %s of %s", exchange->item,
                                                 word, exchange->cluster),
                               .hint = "Name a hook with run_on: every as NAME@CONTROLLER."));
        return false;
    }
    return true;
}

static bool is_known_hook(const struct api_source *source, const struct core *core, const char *name)
{
    const struct record *record = &core->record;
    struct members members;
    char own[TEXT_SIZE + NAME_SIZE]; /* As a hook with run_on: every is called. */
    size_t length = strlen(name);
    bool is_known = false;
    unsigned first = 0;
    read_members(source, &members);
    while (first < members.n && members.placements[first].is_witness) {
        first++;
    }
    (void)snprintf(own, sizeof own, "%s@%s", name, first == members.n ? "" : members.list[first].name);
    for (int event = HOOK_NONE + 1; event < HOOK_EVENT_NR; event++) {
        is_known |= source->has_hook(source->data, core->cluster, name, (enum hook_event)event) ||
                    source->has_hook(source->data, core->cluster, own, (enum hook_event)event);
    }
    is_known |= frontend_find(&record->settings, name) != NULL;
    for (unsigned i = 0; i < record->n_ledger; i++) { /* It may be configured on other controllers only. */
        const char *run = record->ledger[i].name;
        is_known |= strncmp(run, name, length) == 0 && (run[length] == '\0' || run[length] == '@');
    }
    return is_known;
}

/* false: answered that a name is neither a hook nor a frontend. A misspelt one would skip nothing. */
static bool take_skipped_hooks(struct exchange *exchange, const struct core *core, struct request *request)
{
    char names[sizeof request->skip_hooks], *rest = names;
    (void)argument(exchange, "skip_hooks", request->skip_hooks, sizeof request->skip_hooks);
    (void)memcpy(names, request->skip_hooks, sizeof names);
    while (rest != NULL && *rest != '\0') {
        const char *name = strsep(&rest, ",");
        if (!is_known_hook(&exchange->api->source, core, name)) {
            answer_problem(
                exchange, ERR_NOT_FOUND, NULL,
                PROBLEM(.code = "unknown_hook", .subject = name,
                        .message =
                            PHRASE("cannot skip \"%s\": cluster %s has no hook or frontend of that name",
                                   name, core->cluster),
                        .hint = "Use a name from hooks in the controller's configuration, or from frontends "
                                "in the specification."));
            return false;
        }
    }
    return true;
}

void change_request(struct exchange *exchange)
{
    char text[UNITS_TEXT_SIZE];
    struct request request = {.kind = (enum request_kind)exchange->route->what};
    const struct core *core = exchange_cluster(exchange);
    if (!take_skipped_hooks(exchange, core, &request)) {
        return;
    }
    /* arguments_read() has checked both, and left a duration in milliseconds. */
    (void)argument(exchange, request.kind == REQUEST_PAUSE ? "for" : "deadline", text, sizeof text);
    request.duration_ms = strtoull(text, NULL, 10);
    request.committed_epoch =
        (uint32_t)strtoul(argument(exchange, "committed_epoch", text, sizeof text), NULL, 10);
    if (*argument(exchange, "keeps", text, sizeof text) != '\0' && !lsn_parse(text, &request.kept_lsn)) {
        answer_error(exchange, ERR_INVALID, NULL, NULL,
                     "keeps: expected an LSN such as 0/5000000, not \"%s\"", text);
        return;
    }
    (void)argument(exchange, "reason", request.text, sizeof request.text);
    (void)argument(exchange, "to", request.node, sizeof request.node);
    if (request.kind == REQUEST_PAUSE && *request.text == '\0') {
        answer_error(exchange, ERR_INVALID, NULL, NULL, "a pause needs a reason");
        return;
    }
    if (request.kind == REQUEST_RETRY_HOOK) {
        (void)snprintf(request.text, sizeof request.text, "%s", exchange->item);
        if (*exchange->route->arguments != '\0' && !take_event(exchange, &request.event)) {
            return;
        }
    } else if (*exchange->item != '\0') {
        (void)snprintf(request.node, sizeof request.node, "%.*s", NAME_SIZE - 1, exchange->item);
    }
    request.flag = request.kind == REQUEST_DRAIN ? !argument_is_true(exchange, "undo")
                                                 : argument_is_true(exchange, "dry_run") ||
                                                       argument_is_true(exchange, "accept_data_loss") ||
                                                       argument_is_true(exchange, "release");
    int64_t at_ms;
    if (!take_time(exchange, &at_ms)) {
        return;
    }
    if (at_ms != 0) {
        schedule_switchover(exchange, &request, at_ms);
    } else {
        exchange_request(exchange, &request, on_request_done);
    }
}

/* --- Specifications */

static bool is_conditional(const struct exchange *exchange)
{
    char revision[REVISION_SIZE];
    return *argument(exchange, "if_revision", revision, sizeof revision) != '\0';
}

/* false: answered that `if_revision` does not hold. An apply takes effect only after its settings were tried on the
 * servers, so a conditional one must not overlap with another. */
static bool meets_condition(struct exchange *exchange, const struct core *core)
{
    char expected[REVISION_SIZE], actual[REVISION_SIZE] = "none";
    for (const struct exchange *other = exchange->api->applying; other != NULL;
         other = other->next_applying) {
        if (strcmp(other->cluster, exchange->cluster) == 0 &&
            (is_conditional(exchange) || is_conditional(other))) {
            answer_problem(
                exchange, ERR_REFUSED, NULL,
                PROBLEM(.code = REASON_REQUEST_RUNNING,
                        .message = PHRASE("another specification of %s is being applied", exchange->cluster),
                        .hint = "Run the command again."));
            return false;
        }
    }
    if (*argument(exchange, "if_revision", expected, sizeof expected) == '\0') {
        return true;
    }
    if (core != NULL) {
        free(specification_text(&exchange->api->source, core, actual));
    }
    if (strcmp(expected, actual) != 0) {
        answer_problem(exchange, ERR_REFUSED, NULL,
                       PROBLEM(.code = REASON_SPECIFICATION_CHANGED,
                               .message = PHRASE("the specification of %s has changed since it was read",
                                                 exchange->cluster),
                               .hint = "Read it again, and repeat your change."));
        return false;
    }
    return true;
}

static void add_difference(void *data, const char *path, const char *before, const char *after,
                           const char *implied)
{
    (void)json_array_append_new(data, json_pack("{s:s, s:s?, s:s?, s:s?}", "key", path, "before", before,
                                                "after", after, "default", implied));
}

/* Against nothing, only the cluster's name is new: the rest is in the file. */
static json_t *show_differences(const struct core *core, const struct spec *spec)
{
    json_t *differences = json_array();
    if (core == NULL) {
        add_difference(differences, "cluster", NULL, spec->settings.cluster, NULL);
    } else {
        struct spec *before = specification_in_force(&core->record);
        spec_compare(before, spec, add_difference, differences);
        free(before);
    }
    return differences;
}

static json_t *show_findings(const struct finding *findings, unsigned n)
{
    json_t *list = json_array();
    for (unsigned i = 0; i < n; i++) {
        (void)json_array_append_new(list, finding_encode(&findings[i]));
    }
    return list;
}

static bool has_node(const struct record *record, const struct node_spec *node)
{
    uint32_t slot = record_find(record, node->name);
    return slot != NO_NODE && strcmp(record->nodes[slot].spec.host, node->host) == 0 &&
           record->nodes[slot].spec.port == node->port;
}

/* Does it ask something of the nodes that the specification in force does not? */
static bool demands_more(const struct record *record, const struct spec *spec)
{
    const struct settings *old = &record->settings, *new = &spec->settings;
    bool is_larger = false;
    for (unsigned i = 0; i < spec->n_nodes; i++) {
        is_larger = is_larger || !has_node(record, &spec->nodes[i]);
    }
    return is_larger || new->acks > old->acks || strcmp(new->login_user, old->login_user) != 0 ||
           strcmp(new->login_dbname, old->login_dbname) != 0 ||
           strcmp(new->replication_user, old->replication_user) != 0;
}

/* What is wrong with a node that the cluster already has does not stand in the way of other changes, unless they
 * may be the cause. Nor does a node that is down: this may be the way to remove it. */
static const struct finding *find_obstacle(const struct core *core, const struct spec *spec,
                                           const struct finding *findings, unsigned n)
{
    const struct record *record = core != NULL && core->record.adopted ? &core->record : NULL;
    bool is_cause = record == NULL || demands_more(record, spec);
    for (unsigned i = 0; i < n; i++) {
        bool is_known = false;
        for (unsigned j = 0; record != NULL && j < spec->n_nodes; j++) {
            is_known = is_known || (strcmp(spec->nodes[j].name, findings[i].node) == 0 &&
                                    has_node(record, &spec->nodes[j]));
        }
        if (findings[i].level == FINDING_ERROR && !(is_known && (findings[i].is_silent || !is_cause))) {
            return &findings[i];
        }
    }
    return NULL;
}

static void on_applied(void *ctx, int code, struct problem answer)
{
    struct exchange *exchange = ctx, **at = &exchange->api->applying;
    while (*at != exchange) {
        at = &(*at)->next_applying;
    }
    *at = exchange->next_applying;
    if (code != ERR_OK) {
        answer_problem(exchange, code, NULL, answer);
        return;
    }
    (void)json_object_set_new(exchange->report, "applied", json_true());
    section_apply(exchange);
}

/* true: answered that it is. */
static bool is_stopping(struct exchange *exchange)
{
    if (exchange->api->server != NULL) {
        return false;
    }
    answer_problem(exchange, ERR_CANCELED, NULL,
                   PROBLEM(.code = "controller_stopping",
                           .message = "this controller is stopping; nothing was changed"));
    return true;
}

static void on_spec_checked(void *ctx, const struct finding *findings, unsigned n)
{
    struct exchange *exchange = ctx;
    const struct core *core = exchange_cluster(exchange);
    if (!meets_condition(exchange, core)) {
        return;
    }
    const struct finding *obstacle = find_obstacle(core, exchange->spec, findings, n);
    exchange->report = json_pack("{s:s, s:o, s:o, s:b}", "cluster", exchange->cluster, "changes",
                                 show_differences(core, exchange->spec), "findings",
                                 show_findings(findings, n), "applied", 0);
    if (core != NULL && obstacle == NULL && n > 0) {
        (void)json_object_set_new(
            exchange->report, "causes",
            show_causes(exchange->api, core, json_object_get(exchange->report, "findings")));
    }
    section_report(exchange, is_conditional(exchange));
    if (argument_is_true(exchange, "dry_run")) {
        answer_json(exchange, 200, json_incref(exchange->report));
        return;
    }
    if (obstacle != NULL) {
        answer_problem(
            exchange, ERR_REFUSED, *obstacle->node == '\0' ? NULL : obstacle->node,
            PROBLEM(.code = REASON_CHECK_FAILED, .subject = obstacle->node, .message = obstacle->what,
                    .hint = "Run \"pgregent check -f FILE\" to see all problems and their fixes."));
        return;
    }
    if (is_stopping(exchange)) {
        return;
    }
    struct request request = {.kind = REQUEST_APPLY, .spec = *exchange->spec};
    exchange->next_applying = exchange->api->applying;
    exchange->api->applying = exchange;
    exchange_request(exchange, &request, on_applied);
}

/* A host of the lost site may return at any time, with the former group's stamp (R16). */
static void keep_former_group(const struct exchange *exchange)
{
    const struct api_source *source = &exchange->api->source;
    const struct core *core = exchange_cluster(exchange);
    char *take_over = exchange->spec->settings.take_over;
    struct raftlog_status raft;
    if (*take_over != '\0' || core == NULL || *core->record.settings.take_over == '\0') {
        return;
    }
    source->raft(source->data, &raft);
    if (group_succeeds(raft.group, core->record.settings.take_over)) {
        (void)memcpy(take_over, core->record.settings.take_over, NAME_SIZE);
    }
}

/* From the body of the call to exchange->spec; false: answered that it is wrong. */
static bool take_specification(struct exchange *exchange)
{
    char name[PATH_SIZE_MAX];
    struct error err = {0};
    (void)argument(exchange, "file", name, sizeof name);
    exchange->spec = allocate(sizeof *exchange->spec);
    if (spec_parse(exchange->call.body, exchange->call.length, *name == '\0' ? "specification" : name,
                   exchange->spec, &err) != ERR_OK) {
        answer_error(exchange, err.code, NULL, NULL, "%s", err.message);
        return false;
    }
    (void)snprintf(exchange->cluster, NAME_SIZE, "%s", exchange->spec->settings.cluster);
    (void)argument(exchange, "take_over", exchange->spec->settings.take_over, NAME_SIZE);
    keep_former_group(exchange);
    return section_take(exchange, *name == '\0' ? "specification" : name);
}

static void check_servers(struct exchange *exchange)
{
    if (is_stopping(exchange)) {
        return;
    }
    exchange->api->source.check(exchange->api->source.data, exchange->spec, on_spec_checked, exchange);
}

void change_specification(struct exchange *exchange)
{
    struct error err = {0};
    if (!take_specification(exchange)) {
        return;
    }
    if (spec_check(exchange->spec, &err) != ERR_OK) {
        if (!argument_is_true(exchange, "force")) {
            answer_problem(exchange, err.code, NULL,
                           PROBLEM(.code = "specification_unsafe", .message = err.message,
                                   .hint = "Change the specification, or apply it with --force."));
            return;
        }
        (void)snprintf(exchange->spec->settings.forced, sizeof exchange->spec->settings.forced, "%.255s",
                       err.message);
    }
    section_check(exchange, check_servers);
}

/* The reconcilers test the frontends that are in force. A file with others may be the fix for those. */
static const struct core *find_with_same_frontends(const struct exchange *exchange)
{
    const struct core *core = exchange_cluster(exchange);
    const struct settings *checked = &exchange->spec->settings;
    bool is_same = core != NULL && core->record.settings.n_frontends == checked->n_frontends;
    for (unsigned i = 0; is_same && i < checked->n_frontends; i++) {
        is_same = strcmp(core->record.settings.frontends[i].dsn, checked->frontends[i].dsn) == 0;
    }
    return is_same ? core : NULL;
}

static void on_rechecked(struct exchange *exchange)
{
    const struct core *core = find_with_same_frontends(exchange);
    if (core != NULL) {
        json_t *findings = json_object_get(exchange->report, "findings");
        reports_add_findings(&exchange->api->source, core, findings);
        (void)json_object_set_new(exchange->report, "causes", show_causes(exchange->api, core, findings));
    }
    answer_json(exchange, 200, json_incref(exchange->report));
}

static void on_checked(void *ctx, const struct finding *findings, unsigned n)
{
    struct exchange *exchange = ctx;
    const struct spec *spec = exchange->spec;
    json_t *list = show_findings(findings, n);
    struct error err = {0};
    if (spec_check(spec, &err) != ERR_OK) { /* `apply` refuses it, unless somebody insists or has done so. */
        struct finding finding = {.level = *spec->settings.forced == '\0' ? FINDING_ERROR : FINDING_WARNING,
                                  .mend = "Change the specification.",
                                  .code = "specification_unsafe"};
        (void)snprintf(finding.what, sizeof finding.what, "%.255s", err.message);
        (void)json_array_append_new(list, finding_encode(&finding));
    }
    exchange->report = json_pack("{s:s, s:o}", "cluster", exchange->cluster, "findings", list);
    enum { PATIENCE_MS = 10000 };
    if (find_with_same_frontends(exchange) != NULL) {
        refresh_then(exchange, clock_now_ms() - exchange->since_ms, PATIENCE_MS, on_rechecked);
    } else {
        on_rechecked(exchange);
    }
}

/* Of the specification in the body, or of the cluster in the path. */
void change_preflight(struct exchange *exchange)
{
    if (*exchange->cluster != '\0') {
        exchange->spec = specification_in_force(&exchange_cluster(exchange)->record);
    } else if (!take_specification(exchange)) {
        return;
    }
    exchange->since_ms = clock_now_ms();
    exchange->api->source.check(exchange->api->source.data, exchange->spec, on_checked, exchange);
}

/* --- The Raft group */

static void on_member_changed(void *ctx, int code, struct problem answer)
{
    struct exchange *exchange = ctx;
    if (code != ERR_OK) {
        answer_problem(exchange, code, *exchange->item == '\0' ? NULL : exchange->item, answer);
        return;
    }
    answer_json(
        exchange, 200,
        json_pack("{s:o}", "message", fields_encode_text(answer.message, strlen(answer.message) + 1)));
}

static bool take_address(struct exchange *exchange, const char *name, char *ret_address, size_t size)
{
    char host[HOST_SIZE];
    uint16_t port;
    if (address_parse(argument(exchange, name, ret_address, size), host, sizeof host, &port)) {
        return true;
    }
    answer_error(exchange, ERR_INVALID, exchange->item, NULL,
                 "%s: expected host:port or [address]:port, not \"%s\"", name, ret_address);
    return false;
}

void change_members(struct exchange *exchange)
{
    struct raftlog_member member = {0};
    (void)snprintf(member.name, sizeof member.name, "%.*s", NAME_SIZE - 1, exchange->item);
    if (exchange->route->what == API_MEMBER_ADD &&
        (!take_address(exchange, "peer", member.peer, sizeof member.peer) ||
         !take_address(exchange, "api", member.api, sizeof member.api))) {
        return;
    }
    exchange->api->source.member_change(exchange->api->source.data,
                                        (enum api_member_change)exchange->route->what, &member,
                                        on_member_changed, exchange);
}
