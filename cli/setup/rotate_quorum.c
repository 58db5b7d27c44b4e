/* Only a leader knows for certain which hosts belong to the cluster and which are revoked, and controllers with expired
 * certificates elect none. So they first get provisional ones, which every revocation still covers.
 *
 * No controller is believed while its certificate has expired. This host's own is therefore first. It then names the
 * other members, and passes on the leader's answers. */
#include <string.h>
#include <time.h>

#include "base/address.h"
#include "base/clock.h"
#include "cli/setup/rotation.h"
#include "hooks/agent_call.h"
#include "setup/credentials/renewal.h"

enum { RELOAD_MS = 10000 };

/* A failure is only a warning, because a majority of the others may suffice. */
static bool renew_if_expired(const struct rotation *rotation, const char *name, const char *api)
{
    struct host_ends ends;
    struct error err = {0};
    char address[HOST_SIZE];
    uint16_t port;
    if (!address_parse(api, address, sizeof address, &port)) {
        return false;
    }
    json_t *host = keep_json(rotation_describe_host(address, AGENT_PORT));
    (void)json_object_set_new(host, "api", json_string(api));
    int rv = rotation_inquire(rotation, name, host, &ends, &err);
    if (rv == ERR_UNREACHABLE) { /* Without a leader, a controller may not know who is a witness. */
        (void)json_object_set_new(host, "witness", json_true());
        rv = rotation_inquire(rotation, name, host, &ends, NULL);
    }
    if (rv == ERR_OK && ends.group_s > time(NULL)) {
        return false;
    }
    rv = rv == ERR_OK ? rotation_renew_provisionally(rotation, name, host, &err) : rv;
    if (rotation->cli->output == OUTPUT_TEXT && rv == ERR_OK) {
        say("the certificates of %s have expired; its controller has provisional ones\n", name);
        (void)fflush(stdout);
    } else if (rotation->cli->output == OUTPUT_TEXT) {
        say_problem(stderr, "warning", error_problem(&err));
    }
    return rv == ERR_OK;
}

/* A connection outlasts the certificates that opened it. So there may be a leader now, and none after the first reload. */
static bool has_lasting_leader(const struct rotation *rotation, const json_t *group)
{
    JSON_EACH (member, json_object_get(group, "controllers")) {
        struct tls_identity shown;
        if (is_set(member, "up") && rotation_look(rotation, member, true, &shown) &&
            shown.expiry_ms <= clock_wall_ms()) {
            return false;
        }
    }
    return *text_of(group, "leader") != '\0';
}

void rotation_restore_quorum(const struct rotation *rotation, const struct setup *setup)
{
    struct cli *cli = rotation->cli;
    const char *own = host_and_port(setup->bundle.address, API_PORT);
    json_t *group;
    int rv = api_ask(cli, "/v1/controllers", NULL, &group, NULL);
    if (!setup->host.is_controller || (rv == ERR_OK && has_lasting_leader(rotation, group))) {
        return;
    }
    struct rotation provisional = *rotation;
    provisional.id = random_hex(ROTATION_ID_BYTES);
    if (renew_if_expired(&provisional, rotation->name, own)) {
        api_use(cli, own, text_printf("%s", cli->ca), text_printf("%s", cli->cert),
                text_printf("%s", cli->key));
        uint64_t start_ms = clock_now_ms();
        do {
            rv = api_ask(cli, "/v1/controllers", NULL, &group, NULL);
        } while (rv != ERR_OK && pause_within(start_ms, RELOAD_MS));
    }
    JSON_EACH (member, rv == ERR_OK ? json_object_get(group, "controllers") : NULL) {
        if (strcmp(text_of(member, "name"), rotation->name) != 0) {
            (void)renew_if_expired(&provisional, text_of(member, "name"), text_of(member, "api"));
        }
    }
}
