/* How the CA's host takes one host through a rotation of certificates. */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/address.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/revoked.h"
#include "base/validity.h"
#include "cli/setup/rotation.h"
#include "cluster/reasons.h"
#include "hooks/agent_call.h"
#include "setup/credentials/renewal.h"
#include "setup/files/spec_edit.h"

enum { LOAD_MS = 20000, RECOVERY_MS = 60000 };

/* --- The controllers */

/* From here on this process refuses revoked certificates too. Release 0.2.0 has no list. */
static int read_revocations(struct cli *cli, struct error *err)
{
    json_t *answer, *list = keep_json(json_object());
    int rv = api_read(cli, "/v1/revocations", &answer, err);
    if (rv != ERR_OK) {
        return rv == ERR_NOT_FOUND ? ERR_OK : rv;
    }
    JSON_EACH (item, json_object_get(answer, "revocations")) {
        (void)json_object_set_new(list, text_of(item, "name"), json_integer(number_of(item, "issued_until")));
    }
    if (!revoked_is_list(list)) {
        return error_set(err, ERR_REJECTED, "the list of revoked certificates is malformed");
    }
    (void)revoked_replace(list);
    return ERR_OK;
}

int rotation_connect(struct rotation *rotation, const struct setup *setup, struct error *err)
{
    static const char *const no_protocols[] = {NULL};
    static const char *const names[] = {"operator.crt", "operator.key", "controller.crt", "controller.key"};
    const char *paths[sizeof names / sizeof names[0]];
    struct bundle own = setup->bundle;
    rotation->name = setup->bundle.name;
    rotation->vip = setup->bundle.vip;
    int rv = credentials_issue(&own, err);
    for (size_t i = 0; rv == ERR_OK && i < sizeof names / sizeof names[0]; i++) {
        paths[i] = file_in_memory(bundle_file(&own, names[i]));
        rv = paths[i] == NULL ? path_error(err, "keep", names[i]) : ERR_OK;
    }
    if (rv != ERR_OK) {
        return rv;
    }
    api_use(rotation->cli, known_endpoints(rotation->cli, setup), CA_DIR "/ca.crt", paths[0], paths[1]);
    validity_admit_expired_peers(); /* Not in the API's answers, which come through libcurl. */
    rv = agent_call_load_certificates(CA_DIR "/ca.crt", paths[2], paths[3], err);
    return rv == ERR_OK
               ? tls_context_new(CA_DIR "/ca.crt", paths[2], paths[3], no_protocols, &rotation->tls, err)
               : rv;
}

static int read_cluster(const struct rotation *rotation, const char *part, json_t **ret_json,
                        struct error *err)
{
    return api_read(rotation->cli, text_printf("/v1/clusters/%s%s", rotation->cluster, part), ret_json, err);
}

int rotation_list_hosts(const struct rotation *rotation, json_t **ret_hosts, struct error *err)
{
    static const char port_key[] = " agent_port: ";
    json_t *cluster, *spec, *hosts = keep_json(json_object());
    int rv = read_cluster(rotation, "", &cluster, err);
    rv = rv == ERR_OK ? read_cluster(rotation, "/spec", &spec, err) : rv;
    if (rv != ERR_OK) {
        return rv;
    }
    JSON_EACH (item, json_object_get(cluster, "nodes")) {
        const char *name = text_of(item, "name");
        const char *line = spec_line(text_of(spec, "specification"), "nodes", name);
        const char *port = strstr(line, port_key);
        if (*line != '\0') { /* The status still shows a node that is being removed. */
            (void)json_object_set_new(
                hosts, name,
                rotation_describe_host(text_of(item, "host"),
                                       port == NULL ? AGENT_PORT
                                                    : strtol(port + strlen(port_key), NULL, 10)));
        }
    }
    JSON_EACH (item, json_object_get(cluster, "controllers")) {
        const char *name = text_of(item, "name");
        char address[HOST_SIZE];
        uint16_t port;
        if (json_object_get(hosts, name) == NULL &&
            address_parse(text_of(item, "api"), address, sizeof address, &port)) {
            (void)json_object_set_new(hosts, name, rotation_describe_host(address, AGENT_PORT));
        }
        (void)json_object_set(json_object_get(hosts, name), "api", json_object_get(item, "api"));
        (void)json_object_set(json_object_get(hosts, name), "witness", json_object_get(item, "witness"));
    }
    const char *primary = text_of(cluster, "primary");
    *ret_hosts = keep_json(json_pack("{s:O*}", primary, json_object_get(hosts, primary)));
    (void)json_object_update(*ret_hosts, hosts);
    return ERR_OK;
}

/* A reload makes an agent close its connections, which would delay a failover or a switchover. But that may be waiting
 * for a host whose certificates have expired. */
static int await_calm(const struct rotation *rotation, bool has_expired, struct error *err)
{
    uint64_t start_ms = clock_now_ms();
    json_t *cluster;
    do {
        int rv = read_cluster(rotation, "", &cluster, err);
        if (rv != ERR_OK || has_expired ||
            !text_lists("failover,switchover,restart", text_of(cluster, "phase"))) {
            return rv;
        }
    } while (pause_within(start_ms, RECOVERY_MS));
    return error_report(err, ERR_REFUSED,
                        PROBLEM(.code = REASON_RECOVERY_RUNNING,
                                .message = PHRASE("a %s is under way", text_of(cluster, "phase"))));
}

/* --- The host */

int rotation_inquire(const struct rotation *rotation, const char *name, const json_t *host,
                     struct host_ends *ret_ends, struct error *err)
{
    struct tls_identity shown;
    json_t *answer;
    int rv =
        rotation_call(rotation, name, host, keep_json(json_pack("{s:b}", "inquiry", true)), &answer, err);
    json_t *certificates = json_object_get(answer, "certificates");
    *ret_ends = (struct host_ends){.group_s = renewal_find_end(CA_DIR, certificates),
                                   .server_s = renewal_find_end(CA_DIR "/server", certificates)};
    /* Release 0.3.0 can be renewed, but refuses this message. */
    if (json_object_get(answer, "problem") != NULL &&
        rotation_look(rotation, host, is_set(host, "witness"), &shown)) {
        ret_ends->group_s = shown.expiry_ms / 1000;
        return ERR_OK;
    }
    return rv;
}

/* A host refuses certificates that start in its future, but this one shares a wrong clock with the CA. The others
 * would have refused the certificate of this process too. */
static int check_clock(const struct rotation *rotation, json_t *hosts, struct error *err)
{
    const char *name, *objector = NULL;
    json_t *host;
    json_object_foreach(hosts, name, host)
    {
        struct host_ends ends;
        int rv = strcmp(name, rotation->name) == 0 ? ERR_UNREACHABLE
                                                   : rotation_inquire(rotation, name, host, &ends, NULL);
        if (rv != ERR_REJECTED && rv != ERR_UNREACHABLE) {
            return ERR_OK;
        }
        objector = rv == ERR_REJECTED ? name : objector;
    }
    return objector == NULL
               ? ERR_OK
               : error_report(
                     err, ERR_REFUSED,
                     PROBLEM(.code = "renewal_refused",
                             .message = "no other host accepts a certificate that is issued now",
                             .hint = PHRASE("Compare the clocks of %s and %s.", rotation->name, objector)));
}

/* @grant may be NULL. */
static int call_host(const struct rotation *rotation, const char *name, const json_t *host, json_t *grant,
                     json_t **ret_answer, struct error *err)
{
    json_t *message = keep_json(json_pack("{s:s, s:O*}", "rotation", rotation->id, "grant", grant));
    return rotation_call(rotation, name, host, message, ret_answer, err);
}

/* A certificate that is issued after its host's revocation would be valid, so the list is read again afterwards. */
static int sign_request(const struct rotation *rotation, const char *name, const json_t *request,
                        json_t **ret_grant, struct error *err)
{
    int64_t until_s = revoked_until_s(name);
    int rv = renewal_grant(CA_DIR, name, rotation->id, request, RENEWAL_FULL, ret_grant, err);
    rv = rv == ERR_OK ? renewal_add_names(CA_DIR, *ret_grant, rotation->vip, renewal_find_names(CA_DIR), err)
                      : rv;
    rv = rv == ERR_OK ? read_revocations(rotation->cli, err) : rv;
    return rv != ERR_OK || revoked_until_s(name) == until_s
               ? rv
               : error_report(err, ERR_REFUSED,
                              PROBLEM(.code = "renewal_refused",
                                      .message = "the host's certificates were revoked meanwhile"));
}

/* A program keeps its old certificate if it refuses the rest of its configuration. One that is down has none. */
static int check_loaded(const struct rotation *rotation, const json_t *host, bool is_controller,
                        const json_t *issued, struct error *err)
{
    const char *program = is_controller ? "pgregentd" : "pgregent-agent";
    struct tls_identity shown;
    return !rotation_look(rotation, host, is_controller, &shown) ||
                   (shown.issued_s >= number_of(issued, is_controller ? "controller" : "agent") &&
                    shown.expiry_ms > clock_wall_ms())
               ? ERR_OK
               : error_report(
                     err, ERR_TIMEOUT,
                     PROBLEM(.code = "certificate_not_loaded",
                             .message = PHRASE("%s still uses its old certificate", program),
                             .hint = PHRASE("\"journalctl -u %s\" on that host says why it refused to "
                                            "reload. Correct that, and reload or restart it.",
                                            program)));
}

static int check_programs(const struct rotation *rotation, const json_t *host, const json_t *answer,
                          struct error *err)
{
    const json_t *issued = json_object_get(answer, "issued");
    if (issued == NULL) {
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.code = "renewal_unavailable",
                                    .message = "the host has not installed its new certificates",
                                    .hint = "See \"journalctl -u 'pgregent-certificates@*'\" on that host."));
    }
    int rv = is_set(host, "witness") ? ERR_OK : check_loaded(rotation, host, false, issued, err);
    return rv == ERR_OK && *text_of(host, "api") != '\0' ? check_loaded(rotation, host, true, issued, err)
                                                         : rv;
}

/* Without a @grant, the host has installed one already, and @answer is its word for that. */
static int deliver(const struct rotation *rotation, const char *name, const json_t *host, json_t *grant,
                   json_t *answer, struct error *err)
{
    uint64_t start_ms = clock_now_ms();
    int rv;
    do { /* The agent's reload usually cuts off the answer, in whichever way. */
        rv = grant == NULL ? ERR_OK : call_host(rotation, name, host, grant, &answer, err);
        rv = rv == ERR_OK ? check_programs(rotation, host, answer, err) : rv;
    } while (rv != ERR_OK && rv != ERR_REFUSED && pause_within(start_ms, LOAD_MS));
    return rv;
}

int rotation_renew_host(const struct rotation *rotation, const char *name, json_t *hosts, struct error *err)
{
    const json_t *host = json_object_get(hosts, name);
    json_t *answer = NULL, *grant = NULL;
    struct host_ends ends;
    int rv = rotation_inquire(rotation, name, host, &ends, err);
    rv = rv == ERR_OK && strcmp(name, rotation->name) == 0 ? check_clock(rotation, hosts, err) : rv;
    rv = rv == ERR_OK ? await_calm(rotation, ends.group_s <= time(NULL) || ends.server_s <= time(NULL), err)
                      : rv;
    rv = rv == ERR_OK ? read_revocations(rotation->cli, err) : rv;
    rv = rv == ERR_OK ? call_host(rotation, name, host, NULL, &answer, err) : rv;
    if (rv == ERR_OK && json_object_get(answer, "request") != NULL) {
        rv = sign_request(rotation, name, json_object_get(answer, "request"), &grant, err);
    }
    if (rv != ERR_OK) {
        return rv;
    }
    (void)FAILPOINT(text_printf("rotation.signed.%s", name));
    return deliver(rotation, name, host, grant, answer, err);
}

int rotation_renew_provisionally(const struct rotation *rotation, const char *name, const json_t *host,
                                 struct error *err)
{
    json_t *answer, *grant;
    /* As far as they are known. This host's controller cannot be asked before it is renewed. */
    int rv = strcmp(name, rotation->name) == 0 ? ERR_OK : read_revocations(rotation->cli, err);
    rv = rv == ERR_OK ? call_host(rotation, name, host, NULL, &answer, err) : rv;
    rv = rv == ERR_OK ? renewal_grant(CA_DIR, name, rotation->id, json_object_get(answer, "request"),
                                      RENEWAL_PROVISIONAL, &grant, err)
                      : rv;
    return rv == ERR_OK ? deliver(rotation, name, host, grant, NULL, err) : rv;
}
