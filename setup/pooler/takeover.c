#include "setup/pooler/takeover.h"

#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/json_stream.h"
#include "setup/files/pooler_ini.h"
#include "setup/host/network.h"
#include "setup/pooler/pooler.h"
#include "setup/pooler/takeover_logins.h"

enum { POSTGRES_PORT = 5432 };

/* Where an entry leads. */
enum destination {
    TO_ELSEWHERE = 0,
    TO_LOCAL = 1 << 0,   /* This host's server, whatever its role. */
    TO_PRIMARY = 1 << 1, /* The primary's address, which on the first host is its own. */
};

static bool is_loopback(const char *address)
{
    return network_covers("127.0.0.0/8,::1/128", address);
}

/* @ret_source is where this host's server sees it come from: "" for the socket, NULL if it leads to another. */
static enum destination find_destination(const struct setup *setup, const char *entry,
                                         const char **ret_source)
{
    const char *host = entry_option(entry, "host"), *port_text = entry_option(entry, "port");
    long port = port_text == NULL ? POSTGRES_PORT : strtol(port_text, NULL, 10);
    if (host == NULL || *host == '/' || *host == '@') {
        *ret_source = port == setup->host.port ? "" : NULL;
        return port == setup->host.port ? TO_LOCAL : TO_ELSEWHERE;
    }
    struct addrinfo *all = NULL;
    enum destination found = TO_ELSEWHERE;
    *ret_source = NULL;
    (void)getaddrinfo(host, NULL, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &all);
    for (const struct addrinfo *it = all; it != NULL; it = it->ai_next) {
        char address[NI_MAXHOST] = "";
        (void)getnameinfo(it->ai_addr, it->ai_addrlen, address, sizeof address, NULL, 0, NI_NUMERICHOST);
        if ((is_loopback(address) || network_of(address) != NULL) && port == setup->host.port) {
            found = is_loopback(address) || !setup->host.is_founder ? TO_LOCAL : TO_PRIMARY;
            *ret_source =
                *ret_source == NULL || it->ai_family == AF_INET ? network_source_for(address) : *ret_source;
        } else if (strcmp(address, setup->primary_host) == 0 && port == setup->primary_port) {
            found = TO_PRIMARY;
        }
    }
    if (all != NULL) {
        freeaddrinfo(all);
    }
    return found;
}

/* The entries that lead to one of @destinations, rerouted to the primary. */
static json_t *find_entries(const struct setup *setup, const char *ini, unsigned destinations)
{
    json_t *found = keep_json(json_object()), *entries = ini_section(ini, "databases"), *value;
    const char *name, *source;
    json_object_foreach(entries, name, value)
    {
        if ((find_destination(setup, json_string_value(value), &source) & destinations) != 0) {
            const char *entry =
                entry_reroute(json_string_value(value), setup->primary_host, setup->primary_port);
            (void)json_object_set_new_nocheck(found, name, json_string_nocheck(entry));
        }
    }
    return found;
}

json_t *takeover_entries(const struct setup *setup, const char *ini)
{
    return find_entries(setup, ini, setup->host.keeps_local_pools ? TO_PRIMARY : TO_PRIMARY | TO_LOCAL);
}

/* --- A balancer may choose among PgBouncers that each lead to their own server. Those must stay as they are. */

static bool has_pooler(const char *const *addresses)
{
    int fd = -1;
    for (; fd < 0 && *addresses != NULL; addresses++) {
        fd = network_connect(*addresses, pooler_port());
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    return fd >= 0;
}

void takeover_choose(struct setup *setup, const char *const *standbys, bool had_patroni)
{
    struct host *host = &setup->host;
    const char *text;
    (void)file_get(POOLER_INI, &text, NULL);
    json_t *local = find_entries(setup, ini_restore(text), TO_LOCAL);
    json_t *addressed = find_entries(setup, ini_restore(text), TO_PRIMARY);
    if (setup->wishes.skips_pooler || json_object_size(local) + json_object_size(addressed) == 0) {
        return;
    }
    if (!host->is_founder && (!host->is_controller || *setup->bundle.client_method == '\0')) {
        if (json_object_size(addressed) > 0 || setup->wishes.pooler_follows) {
            plan_warn(setup,
                      PROBLEM(.code = "pooler_does_not_follow",
                              .message = text_printf("PgBouncer stays as it is, because %s.",
                                                     host->is_controller ? "that of the first host did"
                                                                         : "this host gets no controller"),
                              .detail = "Its entries will not follow a failover."));
        }
        return;
    }
    bool is_one_of_several = !setup->wishes.pooler_follows &&
                             (host->is_founder ? *standbys != NULL && (had_patroni || has_pooler(standbys))
                                               : host->fate == DATA_KEPT || host->fate == DATA_REPLACED);
    host->keeps_local_pools = is_one_of_several && json_object_size(local) > 0;
    setup->wishes.skips_pooler = host->keeps_local_pools && json_object_size(addressed) == 0;
    if (host->keeps_local_pools) {
        plan_warn(
            setup,
            PROBLEM(.code = "pooler_does_not_follow",
                    .message = text_printf("PgBouncer's entries %.200s keep leading to this host's "
                                           "server, as a balancer that checks port %d expects.",
                                           text_list_keys(local), HEALTH_PORT),
                    .hint =
                        "If clients write through them without such a balancer, pass --pgbouncer-follows."));
    }
    if (is_one_of_several && (host->is_founder ? !host->keeps_local_pools : host->keeps_local_pools)) {
        plan_warn(setup,
                  PROBLEM(.code = "pooler_entries_redirected",
                          .message =
                              "The first host's PgBouncer follows the primary, so reads that a balancer "
                              "sends there reach the primary even when that host is a standby.",
                          .hint = host->is_founder
                                      ? "If each PgBouncer must lead to its own server, pass --no-pgbouncer."
                                      : ""));
    }
}

/* --- Entries that move */

/* They will name a server by its address, and a read pool several. */
static int check_verification(const struct setup *setup, const char *ini, struct error *err)
{
    const char *mode = json_text_at(ini_section(ini, "pgbouncer"), "server_tls_sslmode");
    if (setup->bundle.verifies && starts_with(mode, "verify-")) {
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.code = "pooler_unsupported",
                                    .message = text_printf("PgBouncer has server_tls_sslmode = %.20s, but "
                                                           "the servers get certificates from pgregent's CA",
                                                           mode),
                                    .hint = "Set it to require until this host is set up, " SKIP_HINT));
    }
    return strcmp(mode, "verify-full") != 0
               ? ERR_OK
               : error_report(err, ERR_REFUSED,
                              PROBLEM(.code = "pooler_unsupported",
                                      .message = "PgBouncer has server_tls_sslmode = verify-full, but "
                                                 "its entries would name the servers by their addresses",
                                      .hint = "Set it to verify-ca, " SKIP_HINT));
}

/* The hook logs in with a password from auth_file, over TCP if PgBouncer listens on an address. */
static int check_console(struct setup *setup, const char *ini, struct error *err)
{
    json_t *settings = ini_section(ini, "pgbouncer");
    const char *type = json_text_at(settings, "auth_type"),
               *mode = json_text_at(settings, "client_tls_sslmode");
    bool needs_certificate = starts_with(mode, "verify-") && *json_text_at(settings, "listen_addr") != '\0';
    if (needs_certificate || text_lists("cert,pam,ldap", type)) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "pooler_unsupported",
                    .message = text_printf("PgBouncer has %s = %.20s, so pgregent could "
                                           "not log in to its console with a password",
                                           needs_certificate ? "client_tls_sslmode" : "auth_type",
                                           needs_certificate ? mode : type),
                    .hint = "Change that setting, " SKIP_HINT));
    }
    if (strcmp(type, "hba") == 0) {
        plan_warn(setup, PROBLEM(.code = "pooler_login_failed",
                                 .message = "PgBouncer's auth_hba_file must admit the console's new user to "
                                            "the database pgbouncer, from this host and by scram-sha-256.",
                                 .detail = "Otherwise this command stops there, until you add that line."));
    }
    return ERR_OK;
}

int takeover_survey(struct setup *setup, const char *ini, struct error *err)
{
    json_t *moved = takeover_entries(setup, ini), *entries = ini_section(ini, "databases"), *value;
    json_t *sources = keep_json(json_object());
    const char *name, *source;
    if (json_object_size(moved) == 0) {
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.code = "pooler_unsupported",
                                    .message = "PgBouncer is in use, but no entry in " POOLER_INI
                                               " leads to this server or to the primary",
                                    .hint = "Put one into that file, " SKIP_HINT));
    }
    if (ini_has_include(ini)) {
        plan_warn(setup, PROBLEM(.code = "pooler_does_not_follow",
                                 .message = "pgregent does not read the files that " POOLER_INI " includes.",
                                 .detail = "Entries in them will not follow a failover."));
    }
    json_object_foreach(moved, name, value)
    {
        if (entry_is_read_pool(name, json_string_value(value))) {
            plan_warn(setup, PROBLEM(.code = "pooler_entries_redirected",
                                     .message = text_printf(
                                         "PgBouncer's entry %.64s will lead to "
                                         "the standbys, because its name ends in " READ_SUFFIX ".",
                                         name),
                                     .hint = "If its clients write, rename it first."));
        }
        (void)find_destination(setup, json_text_at(entries, name), &source);
        if (source != NULL && setup->host.fate == DATA_KEPT) { /* Other data has no clients to keep. */
            (void)json_object_set_new_nocheck(sources, name, json_string(source));
        }
    }
    int rv = check_verification(setup, ini, err);
    rv = rv == ERR_OK ? check_console(setup, ini, err) : rv;
    return rv == ERR_OK && json_object_size(sources) > 0 ? takeover_check_logins(setup, ini, sources, err)
                                                         : rv;
}
