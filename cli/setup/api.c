/* The API as the set-up commands use it: errors are returned instead of printed, and elections are waited for. */
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/failpoint.h"
#include "cli/setup/internal.h"
#include "cluster/reasons.h"
#include "cluster/spec.h"
#include "setup/files/spec_edit.h"

enum { POLL_MS = 200, PATIENCE_MS = 30000, CHANGE_PATIENCE_MS = 60000, DOUBT_MS = 5000, REMOVAL_MS = 120000 };

int require_ca(struct error *err)
{
    if (path_exists(CA_DIR "/ca.key")) {
        return ERR_OK;
    }
    return error_report(
        err, ERR_REFUSED,
        PROBLEM(.code = "ca_missing", .message = "this host does not have the CA",
                .hint =
                    "Run the command where you ran \"pgregent init\" or, since then, "
                    "\"pgregent site takeover\". Or restore " CA_DIR
                    " here from your backup. Without one, see docs/reference/security.md#replace-a-lost-ca."));
}

int setup_complain(const struct error *err)
{
    return complain_of(err->code == ERR_REFUSED || err->code == ERR_NOT_FOUND ? EXIT_REFUSED
                       : err->code == ERR_UNKNOWN                             ? EXIT_UNKNOWN
                       : err->code == ERR_INVALID                             ? EXIT_USAGE
                                                                              : EXIT_FAILED,
                       error_problem(err));
}

int setup_complain_midway(const struct error *err, const char *command)
{
    struct problem problem = error_problem(err);
    problem.hint = text_printf("%s%sWhen that is fixed, run \"pgregent %s\" again to continue.", err->hint,
                               *err->hint == '\0' ? "" : " ", command);
    return complain_of(EXIT_FAILED, problem);
}

int require_root(void)
{
    if (container_is_here()) {
        return complain_of(
            EXIT_REFUSED,
            PROBLEM(.code = "host_unsupported", .message = "this command does not work in a container",
                    .detail =
                        "A container sets itself up from its variables. With an empty volume it joins as a "
                        "new member, and gets new certificates.",
                    .hint = "To take one out, stop it and run \"pgregent node remove\" in another."));
    }
    return geteuid() == 0 ? EXIT_DONE
                          : complain_of(EXIT_REFUSED,
                                        PROBLEM(.code = "root_needed", .message = "this command needs root",
                                                .hint = "Run it with sudo."));
}

void api_use(struct cli *cli, const char *endpoints, const char *ca, const char *cert, const char *key)
{
    client_close(cli);
    cli->n_endpoints = cli->endpoint = 0;
    cli->learns_endpoints = false;
    for (char **it = text_split(endpoints, ','); *it != NULL && cli->n_endpoints < ENDPOINTS_MAX; it++) {
        (void)snprintf(cli->endpoints[cli->n_endpoints++], sizeof cli->endpoints[0], "%s", *it);
    }
    (void)snprintf(cli->ca, sizeof cli->ca, "%s", ca);
    (void)snprintf(cli->cert, sizeof cli->cert, "%s", cert);
    (void)snprintf(cli->key, sizeof cli->key, "%s", key);
}

void api_use_installed(struct cli *cli, const struct setup *setup)
{
    api_use(cli, setup->bundle.endpoints, TLS_DIR "/ca.crt", TLS_DIR "/operator.crt",
            TLS_DIR "/operator.key");
}

int api_ask(struct cli *cli, const char *target, const char *body, json_t **ret_json, struct error *err)
{
    struct reply reply;
    client_call(cli, target, body, &reply);
    (void)keep_json(reply.json);
    if (ret_json != NULL) {
        *ret_json = reply.json;
    }
    int code = reply.exit_code == EXIT_UNKNOWN                             ? ERR_UNKNOWN
               : reply.exit_code == EXIT_USAGE                             ? ERR_INVALID
               : strcasecmp(text_of(reply.json, "code"), "not_found") == 0 ? ERR_NOT_FOUND
                                                                           : ERR_REFUSED;
    return reply.exit_code == EXIT_DONE ? ERR_OK : error_report(err, code, reply_problem(&reply));
}

bool pause_within(uint64_t start_ms, uint64_t limit_ms)
{
    (void)usleep(POLL_MS * 1000);
    return clock_now_ms() - start_ms < limit_ms;
}

uv_loop_t *current_loop(void)
{
    uv_update_time(uv_default_loop());
    return uv_default_loop();
}

int api_read(struct cli *cli, const char *target, json_t **ret_json, struct error *err)
{
    uint64_t start_ms = clock_now_ms();
    int rv;
    do {
        rv = api_ask(cli, target, NULL, ret_json, err);
        if (rv == ERR_OK && json_is_null(json_object_get(*ret_json, "leader"))) {
            rv = error_report(err, ERR_UNKNOWN,
                              PROBLEM(.code = REASON_NO_LEADER, .message = "the controllers have no leader",
                                      .hint = "Start a majority of them."));
        }
    } while (rv == ERR_UNKNOWN && pause_within(start_ms, PATIENCE_MS));
    return rv;
}

void api_relieve(struct cli *cli, const char *name)
{
    json_t *group;
    struct error err; /* The removal reports what stands in its way. */
    if (api_read(cli, "/v1/controllers", &group, &err) == ERR_OK &&
        strcmp(text_of(group, "leader"), name) == 0) {
        (void)api_ask(cli, "/v1/controllers/transfer", "", NULL, &err);
    }
}

const char *cluster_target(const struct setup *setup, const char *rest)
{
    return text_printf("/v1/clusters/%s%s", setup->bundle.cluster, rest);
}

int find_primary(struct cli *cli, struct setup *setup, json_t **ret_cluster, struct error *err)
{
    int rv = api_read(cli, cluster_target(setup, ""), ret_cluster, err);
    setup->primary_host = setup->bundle.origin_address;
    setup->primary_port = setup->bundle.origin_port;
    if (rv != ERR_OK) {
        *ret_cluster = NULL;
        return rv == ERR_NOT_FOUND ? ERR_OK : rv;
    }
    const json_t *primary = find_named(*ret_cluster, "nodes", text_of(*ret_cluster, "primary"));
    if (primary != NULL) {
        setup->primary_host = text_of(primary, "host");
        setup->primary_port = (int)number_of(primary, "port");
    }
    return ERR_OK;
}

const char *endpoints_of(const json_t *group)
{
    const char *list = "";
    const json_t *item;
    size_t i;
    json_array_foreach(json_object_get(group, "controllers"), i, item)
    {
        list = text_printf("%s%s%s", list, i == 0 ? "" : ",", text_of(item, "api"));
    }
    return list;
}

const char *known_endpoints(const struct cli *cli, const struct setup *setup)
{
    const char *list = "";
    for (unsigned i = 0; i < cli->n_endpoints; i++) {
        list = text_printf("%s%s,", list, cli->endpoints[i]);
    }
    for (char **it = text_split(setup->bundle.endpoints, ','); *it != NULL; it++) {
        list = text_lists(list, *it) ? list : text_printf("%s%s,", list, *it);
    }
    return list;
}

/* A host whose PgBouncer cannot be listed still joins: its hook does not need the frontend. */
static bool has_room_for_frontend(struct cli *cli, const char *spec)
{
    const unsigned count = spec_count(spec, "frontends");
    json_t *group;
    return count < FRONTENDS_MAX_FORMAT_2 ||
           (count < FRONTENDS_MAX && api_ask(cli, "/v1/controllers", NULL, &group, NULL) == ERR_OK &&
            number_of(group, "format") > 2);
}

static void warn_of_frontend(const char *spec, const char *name)
{
    const char *message =
        PHRASE("the PgBouncer of %s is not added to the frontends, so it is not tested", name);
    say_problem(
        stderr, "warning",
        spec_count(spec, "frontends") < FRONTENDS_MAX
            ? PROBLEM(.code = "upgrade_incomplete", .message = message,
                      .detail = PHRASE("More than %d frontends need format 3.", FRONTENDS_MAX_FORMAT_2),
                      .hint = "Upgrade all controllers, then add it to the specification.")
            : PROBLEM(.code = "limit_reached", .message = message,
                      .detail = PHRASE("A cluster has at most %d.", FRONTENDS_MAX)));
}

/* NULL: it is already so. */
static const char *edit(struct cli *cli, const char *spec, const struct spec_change *change)
{
    bool has_node = spec_has(spec, "nodes", change->node);
    if (change->site != NULL) {
        return has_node ? spec_set_site(spec, change->node, change->site) : NULL;
    }
    const bool adds_frontend = change->frontend != NULL && !spec_has(spec, "frontends", change->node) &&
                               has_room_for_frontend(cli, spec);
    if (has_node && adds_frontend) {
        return spec_add(spec, "frontends", change->node, change->frontend);
    }
    if (has_node == (change->members != NULL)) {
        return NULL;
    }
    if (has_node) {
        spec = spec_remove(spec, "nodes", change->node);
        return change->keeps_frontend ? spec : spec_remove(spec, "frontends", change->node);
    }
    spec = spec_raise_acks(spec_add(spec, "nodes", change->node, change->members), change->acks);
    return adds_frontend ? spec_add(spec, "frontends", change->node, change->frontend) : spec;
}

/* @ret_spec is the text that was sent. */
static int try_change(struct cli *cli, const struct spec_change *change, const char **ret_spec,
                      json_t **ret_answer, struct error *err)
{
    char target[256] = "/v1/apply";
    json_t *current;
    int rv = api_read(cli, text_printf("/v1/clusters/%s/spec", change->cluster), &current, err);
    const char *revision = text_of(current, "revision");
    *ret_answer = NULL;
    if (rv == ERR_NOT_FOUND && change->first != NULL) {
        revision = "none";
        *ret_spec =
            spec_has(change->first, "nodes", change->node) ? change->first : edit(cli, change->first, change);
    } else if (rv != ERR_OK) {
        return rv;
    } else if (*revision == '\0') {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "controller_too_old",
                    .message =
                        "the controllers run an older release, which cannot detect a concurrent change",
                    .hint = "Upgrade them, or edit the specification and run \"pgregent apply -f FILE\"."));
    } else {
        *ret_spec = edit(cli, spec_without_settings(text_of(current, "specification")), change);
    }
    if (*ret_spec == NULL) {
        return ERR_OK;
    }
    (void)FAILPOINT("setup.spec.read");
    target_add(target, sizeof target, "if_revision", revision);
    target_add(target, sizeof target, "force", change->is_forced ? "true" : NULL);
    target_add(target, sizeof target, "dry_run", change->is_trial ? "true" : NULL);
    return api_ask(cli, target, *ret_spec, ret_answer, err);
}

/* For how long the change is tried after this error. Release 0.2.0 does not say whether a refusal will pass. */
static uint64_t find_patience(const struct spec_change *change, const struct error *err, const json_t *answer)
{
    if (err->code == ERR_UNKNOWN || strcmp(err->reason_code, REASON_SPECIFICATION_CHANGED) == 0 ||
        strcmp(err->reason_code, REASON_REQUEST_RUNNING) == 0) {
        return CHANGE_PATIENCE_MS;
    }
    if (strcmp(err->reason_code, REASON_CHECK_FAILED) == 0) {
        return change->is_patient ? CHANGE_PATIENCE_MS : 0;
    }
    if (err->code == ERR_REFUSED && lacks_reason_code(answer)) {
        return change->is_patient ? CHANGE_PATIENCE_MS : DOUBT_MS;
    }
    return 0;
}

int api_change_spec(struct cli *cli, const struct spec_change *change, json_t **ret_answer, struct error *err)
{
    uint64_t start_ms = clock_now_ms();
    const char *spec = NULL;
    json_t *checked;
    int rv;
    do {
        rv = try_change(cli, change, &spec, ret_answer, err);
    } while (rv != ERR_OK && pause_within(start_ms, find_patience(change, err, *ret_answer)));
    if (rv == ERR_OK && spec != NULL && change->frontend != NULL &&
        !spec_has(spec, "frontends", change->node)) {
        warn_of_frontend(spec, change->node);
    }
    if (rv == ERR_REFUSED &&
        (strcmp(err->reason_code, REASON_CHECK_FAILED) == 0 || lacks_reason_code(*ret_answer)) &&
        api_ask(cli, "/v1/check", spec, &checked, NULL) == ERR_OK &&
        has_errors(json_object_get(checked, "findings"))) {
        *err->hint = '\0'; /* It names a file, which the operator does not have. */
        if (cli->output == OUTPUT_TEXT) {
            show_findings(cli, checked);
        }
    }
    return rv;
}

/* Until then the status lists it. */
int api_remove_node(struct cli *cli, const struct bundle *bundle, struct error *err)
{
    const struct spec_change change = {.cluster = bundle->cluster, .node = bundle->name, .is_forced = true};
    json_t *answer;
    int rv = api_change_spec(cli, &change, &answer, err);
    for (uint64_t start_ms = clock_now_ms(); rv == ERR_OK;) {
        rv = api_read(cli, text_printf("/v1/clusters/%s", bundle->cluster), &answer, err);
        if (rv == ERR_OK && find_named(answer, "nodes", bundle->name) == NULL) {
            break;
        }
        if (rv == ERR_OK && !pause_within(start_ms, REMOVAL_MS)) {
            rv =
                error_report(err, ERR_TIMEOUT,
                             PROBLEM(.code = "node_needed", .subject = bundle->name,
                                     .message = PHRASE("commits still need %s", bundle->name),
                                     .detail = PHRASE("\"pgregent explain %s\" says why.", bundle->cluster)));
        }
    }
    return rv;
}
