/* --vip: the step that gives this host the cluster's virtual address, another one, or none. */
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/setup/internal.h"
#include "setup/files/pooler_ini.h"
#include "setup/host/install_paths.h"
#include "setup/host/network.h"
#include "setup/pooler/pooler.h"
#include "setup/postgres/server.h"
#include "setup/survey/kernel.h"
#include "vip/filter.h"
#include "vip/neighbors.h"

#define VIP_FILE ETC_DIR "/" VIP_FILE_NAME
#define VIP_UNIT "pgregent-vip"

enum { PROBES = 5, PROBE_EVERY_US = 200000, PATIENCE_MS = 30000 };

/* --- The option */

static bool is_in_cluster(struct cli *cli, const struct setup *setup, const char *address)
{
    json_t *cluster = NULL;
    bool is_found = false;
    if (setup_has_done(setup, controller_step.name)) {
        (void)api_ask(cli, cluster_target(setup, ""), NULL, &cluster, NULL);
    }
    JSON_EACH (node, json_object_get(cluster, "nodes")) {
        is_found |=
            strcmp(text_of(json_object_get(json_object_get(node, "agent"), "vip"), "address"), address) == 0;
    }
    return is_found;
}

static int check_vacant(const struct interface *interface, const struct vip_address *address,
                        struct error *err)
{
    struct neighbors neighbors;
    char rival[VIP_RIVAL_SIZE] = "";
    if (!neighbors_open(&neighbors, interface, address)) {
        return path_error(err, "probe", address->text);
    }
    for (int i = 0; i < PROBES && *rival == '\0'; i++) {
        neighbors_probe(&neighbors);
        (void)usleep(PROBE_EVERY_US);
        (void)neighbors_find_rival(&neighbors, rival);
    }
    neighbors_close(&neighbors);
    return *rival == '\0'
               ? ERR_OK
               : error_report(
                     err, ERR_REFUSED,
                     PROBLEM(.code = "vip_conflict",
                             .message = text_printf("another machine uses %s", address->text),
                             .detail = text_printf("Its hardware address is %s.", rival),
                             .hint = "Choose an address that no host has, and that DHCP does not give out."));
}

/* A host that is set up may be outside the subnet, as in a second site. For a first host that is a typing error. */
static int check_new(struct cli *cli, const struct setup *setup, const struct vip_address *address,
                     bool is_first_run, struct error *err)
{
    struct interface interface;
    struct error why;
    int rv = interface_find(address, &interface, &why);
    if (rv == ERR_NOT_FOUND && !is_first_run) {
        return ERR_OK;
    }
    if (rv != ERR_OK) {
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.code = "vip_unavailable", .message = why.message,
                                    .hint = "Pass --vip with an unused address in the hosts' subnet."));
    }
    return setup->host.is_founder && !is_in_cluster(cli, setup, address->text)
               ? check_vacant(&interface, address, err)
               : ERR_OK;
}

int vip_choose(struct cli *cli, struct setup *setup, struct error *err)
{
    const char *given = cli->options[OPTION_VIP], *saved = setup->bundle.vip;
    struct vip_address address = {0};
    bool is_first_run = !path_exists(STATE_FILE);
    if (given != NULL && strcmp(given, "none") != 0 && !vip_address_parse(given, &address)) {
        return error_set(
            err, ERR_INVALID,
            "--vip: expected a unicast IP address without a prefix length, or none, not \"%.64s\"", given);
    }
    if (given == NULL || strcmp(address.text, saved == NULL ? "" : saved) == 0) {
        return ERR_OK;
    }
    if (is_first_run && !setup->host.is_founder) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "vip_differs",
                    .message = text_printf("the invitation has %s%s",
                                           saved == NULL ? "no virtual address" : "the virtual address ",
                                           saved == NULL ? "" : saved),
                    .hint =
                        "Leave --vip out, or pass it to \"pgregent init\" on the first host and get a new token."));
    }
    setup->bundle.vip = *address.text == '\0' ? NULL : text_printf("%s", address.text);
    return setup->bundle.vip == NULL ? ERR_OK : check_new(cli, setup, &address, is_first_run, err);
}

/* --- The step */

static bool listens_everywhere(const char *list, const char *address)
{
    bool does = false;
    for (char **item = text_split(list, ','); *item != NULL; item++) {
        does |= text_lists(strchr(address, ':') == NULL ? "*,0.0.0.0" : "*,::", text_trim(*item));
    }
    return does;
}

static bool has_usable_pooler(const struct setup *setup)
{
    return setup->host.pooler == POOLER_NEW ||
           (setup->host.pooler == POOLER_OWN && !setup->host.keeps_local_pools &&
            listens_everywhere(ini_setting(file_text(POOLER_INI), "listen_addr", ""), setup->bundle.vip));
}

static const char *configuration(const struct setup *setup)
{
    return text_printf("# Written by pgregent init or join, which replace it. See " PGREGENT_DOCDIR
                       "/docs/vip.md.\n"
                       "cluster: %s\naddress: %s\nserver_port: %d\n%s",
                       quote_yaml(setup->bundle.cluster), quote_yaml(setup->bundle.vip), setup->host.port,
                       has_usable_pooler(setup) ? text_printf("pooler_port: %d\n", pooler_port()) : "");
}

static void warn_of_host(struct setup *setup)
{
    const char *vip = setup->bundle.vip;
    const char *listens = json_string_value(json_object_get(setup->host.settings, "listen_addresses"));
    struct vip_address address;
    struct interface interface;
    struct error why;
    (void)vip_address_parse(vip, &address);
    if (interface_find(&address, &interface, &why) != ERR_OK) {
        plan_warn(
            setup,
            PROBLEM(.code = "vip_unavailable",
                    .message = text_printf("This host cannot have the virtual address: %s.", why.message),
                    .detail = "While it has the primary, another host's PgBouncer serves the address."));
        return;
    }
    if ((listens != NULL || server_ask_setting(setup, "listen_addresses", &listens, NULL) == ERR_OK) &&
        !listens_everywhere(listens, vip)) {
        plan_warn(setup, PROBLEM(.code = "vip_not_served",
                                 .message = text_printf("PostgreSQL will not listen on %s.", vip),
                                 .hint = "Set listen_addresses to '*', and restart it."));
    }
    if (setup->host.pooler == POOLER_OWN && !has_usable_pooler(setup)) {
        plan_warn(setup,
                  PROBLEM(.code = "vip_not_served",
                          .message = text_printf("This host's PgBouncer cannot be relied on at %s.", vip),
                          .hint = "It needs listen_addr = *, and entries that follow the primary."));
    }
    if (!kernel_resets_connections()) {
        plan_warn(setup,
                  PROBLEM(.code = "kernel_feature_missing",
                          .message = "The kernel does not offer CONFIG_INET_DIAG_DESTROY, so a move of the "
                                     "virtual address resets no connection.",
                          .detail = "Its clients then hang until their keepalives end.",
                          .hint = "Upgrade the kernel. RHEL has that option from 9.3."));
    }
    if (filter_find_program() == NULL) {
        plan_warn(setup, PROBLEM(.code = "vip_unfiltered", .message = "The program nft is not installed.",
                                 .detail = "New connections to the virtual address can fail in a switchover.",
                                 .hint = "Install the package nftables."));
    }
}

static void warn_of_certificate(struct setup *setup)
{
    if (!setup->bundle.verifies) {
        plan_warn(setup,
                  PROBLEM(.code = "vip_not_certified",
                          .message = "pgregent cannot add the virtual address to your own certificates.",
                          .hint = "For clients with sslmode=verify-full, have them issued for it too."));
    } else if (setup_has_done(setup, credentials_step.name) && path_exists(CA_DIR "/ca.key")) {
        plan_warn(setup, PROBLEM(.code = "vip_not_certified",
                                 .message = "The servers' certificates may not name the virtual address yet.",
                                 .hint = "Run \"pgregent rotate certificates\" here."));
    }
}

static bool plan_vip(struct setup *setup)
{
    if (setup->bundle.vip == NULL) {
        if (path_exists(VIP_FILE)) {
            plan_add(setup, "Stop and disable " VIP_UNIT
                            ". Clients of the virtual address on this host are disconnected.");
        }
        return path_exists(VIP_FILE);
    }
    bool is_written = strcmp(file_text(VIP_FILE), configuration(setup)) == 0;
    if (is_written && SYSTEMCTL(NULL, "is-enabled", VIP_UNIT) == ERR_OK &&
        SYSTEMCTL(NULL, "is-active", VIP_UNIT) == ERR_OK) {
        return false;
    }
    plan_add(setup, "Start " VIP_UNIT ", which puts the address %s on this host while it has the primary.",
             setup->bundle.vip);
    if (!is_written) {
        warn_of_host(setup);
        warn_of_certificate(setup);
    }
    return true;
}

/* The file changes only while the unit is down, so the plan sees a run that was interrupted. The agent rereads it. */
static int run_vip(struct setup *setup, struct error *err)
{
    int rv = unit_if_active("stop", VIP_UNIT, err);
    if (rv == ERR_OK && setup->bundle.vip == NULL) {
        (void)SYSTEMCTL(NULL, "disable", VIP_UNIT);
        return file_remove(VIP_FILE, err);
    }
    rv = rv == ERR_OK ? file_put(VIP_FILE, configuration(setup), 0, 0, 0644, err) : rv;
    rv = rv == ERR_OK ? SYSTEMCTL(err, "enable", PGREGENT_UNITDIR "/" VIP_UNIT ".service") : rv;
    return rv == ERR_OK ? SYSTEMCTL(err, "start", VIP_UNIT) : rv;
}

const struct step vip_step = {"vip", plan_vip, run_vip, true};

int vip_await(const struct setup *setup, const json_t *cluster, struct error *err)
{
    const char *vip = setup->bundle.vip;
    struct vip_address address;
    struct interface interface;
    struct error why;
    if (vip == NULL || strcmp(text_of(cluster, "primary"), setup->bundle.name) != 0 ||
        !vip_address_parse(vip, &address) || interface_find(&address, &interface, &why) != ERR_OK) {
        return ERR_OK;
    }
    for (uint64_t start_ms = clock_now_ms(); network_of(vip) == NULL;) {
        if (!pause_within(start_ms, PATIENCE_MS)) {
            return error_report(
                err, ERR_TIMEOUT,
                PROBLEM(.code = "vip_unheld",
                        .message =
                            text_printf("this host has the primary, but has not taken the address %s", vip),
                        .detail = "\"pgregent status\" and \"journalctl -u " VIP_UNIT "\" say why."));
        }
    }
    return ERR_OK;
}
