/* Finds the server of this host: a cluster of Debian's, an RPM's server, or a plain data directory. */
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "setup/postgres/rpm_servers.h"
#include "setup/postgres/server.h"
#include "setup/postgres/server_unit.h"

#define DEBIAN_CONFIG "/etc/postgresql"

enum { DEFAULT_PORT = 5432 };

static int read_configuration(struct setup *setup, struct error *err)
{
    const char *port = "";
    int rv = server_ask_setting(setup, "hba_file", &setup->host.hba_file, err);
    rv = rv == ERR_OK ? server_ask_setting(setup, "ident_file", &setup->host.ident_file, err) : rv;
    rv = rv == ERR_OK ? server_ask_setting(setup, "port", &port, err) : rv;
    setup->host.port = (int)strtol(port, NULL, 10);
    return rv;
}

static bool is_wanted(const struct setup *setup)
{
    const char *wanted = setup->wishes.data_dir;
    return wanted == NULL || strcmp(wanted, setup->host.data_dir) == 0 ||
           path_is_same(wanted, setup->host.data_dir);
}

/* Whether this cluster of Debian's is the one to use. */
static bool consider_cluster(struct setup *setup, const char *version, const char *name)
{
    struct host *host = &setup->host;
    host->config_file = text_printf(DEBIAN_CONFIG "/%s/%s/postgresql.conf", version, name);
    host->bin_dir = text_printf("/usr/lib/postgresql/%s/bin", version);
    host->service = text_printf("postgresql@%s-%s", version, name);
    return path_exists(host->config_file) &&
           account_owning(path_parent(host->config_file), &setup->postgres) &&
           (setup->postgres.uid != 0 || account_find("postgres", &setup->postgres)) &&
           server_ask_setting(setup, "data_directory", &host->data_dir, NULL) == ERR_OK && is_wanted(setup);
}

static unsigned find_debian_clusters(struct setup *setup, int version)
{
    struct setup candidate = *setup;
    unsigned n = 0;
    for (char **major = list_directory(DEBIAN_CONFIG); major != NULL && *major != NULL; major++) {
        char **name = list_directory(text_printf(DEBIAN_CONFIG "/%s", *major));
        for (; name != NULL && *name != NULL; name++) {
            if ((version == 0 || strtol(*major, NULL, 10) == version) &&
                consider_cluster(&candidate, *major, *name)) {
                *setup = candidate;
                n++;
            }
        }
    }
    return n;
}

/* As initdb arranges it, with the configuration inside. */
static void assume_defaults(struct setup *setup, const char *data_dir)
{
    struct host *host = &setup->host;
    host->data_dir = data_dir;
    host->config_file = text_printf("%s/postgresql.conf", data_dir);
    host->hba_file = text_printf("%s/pg_hba.conf", data_dir);
    host->ident_file = text_printf("%s/pg_ident.conf", data_dir);
    host->port = setup->primary_port != 0 ? setup->primary_port : DEFAULT_PORT;
}

/* Whether this server of an RPM's is the one to use. Its directory may be empty. */
static bool consider_rpm_server(struct setup *setup, const struct rpm_server *server)
{
    assume_defaults(setup, server->directory);
    setup->host.bin_dir = server->bin_dir;
    setup->host.service = server->unit;
    if ((!account_owning(server->directory, &setup->postgres) || setup->postgres.uid == 0) &&
        !account_find("postgres", &setup->postgres)) {
        return false;
    }
    struct setup configured = *setup;
    if (server_ask_setting(&configured, "data_directory", &configured.host.data_dir, NULL) == ERR_OK &&
        read_configuration(&configured, NULL) == ERR_OK) {
        *setup = configured;
    }
    return is_wanted(setup);
}

/* Each installed release has a directory, so the empty ones count only if none has data. */
static unsigned find_rpm_servers(struct setup *setup, int version)
{
    struct setup candidate = *setup;
    unsigned n_empty = 0, n_with_data = 0;
    for (const struct rpm_server *server = rpm_servers_list(setup->wishes.service); server->unit != NULL;
         server++) {
        if ((version == 0 || server->version == version) && consider_rpm_server(&candidate, server)) {
            bool has_data = server_has_data(&candidate);
            *setup = has_data || n_with_data == 0 ? candidate : *setup;
            n_with_data += has_data;
            n_empty += !has_data;
        }
    }
    return n_with_data > 0 ? n_with_data : n_empty;
}

/* A data directory that no package has arranged. */
static int use_plain_directory(struct setup *setup, int version, struct error *err)
{
    struct host *host = &setup->host;
    char program[PATH_MAX] = "";
    assume_defaults(setup, setup->wishes.data_dir);
    host->service = "";
    host->bin_dir = text_printf("/usr/lib/postgresql/%d/bin", version);
    setup->postgres = root_account;
    bool has_owner = server_has_data(setup) ? account_owning(host->data_dir, &setup->postgres)
                                            : account_find("postgres", &setup->postgres);
    if (!has_owner || setup->postgres.uid == 0) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "wrong_owner",
                    .message = text_printf("%s does not belong to a PostgreSQL user", host->data_dir)));
    }
    host->service = server_unit_choose(setup);
    if (server_is_running(setup) &&
        readlink(server_process_file(setup, "exe"), program, sizeof program - 1) > 0) {
        host->bin_dir = path_parent(program);
    } else if (!path_exists(host->bin_dir)) {
        host->bin_dir = text_printf("/usr/pgsql-%d/bin", version);
    }
    if (version != 0 && program_find(server_program(setup, "pg_basebackup")) == NULL) {
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.code = "program_missing",
                                    .message = text_printf(
                                        "PostgreSQL %d, which the primary runs, is not installed", version)));
    }
    return ERR_OK;
}

/* Root will create or rename the data directory, which must not give postgres a directory of root's. */
static int check_data_directory(const struct setup *setup, struct error *err)
{
    const char *path = setup->host.data_dir;
    struct account owner;
    if (setup->wishes.data_dir != NULL || !path_is_fixed_by_root(path) ||
        (account_owning(path, &owner) && owner.uid == setup->postgres.uid)) {
        return ERR_OK;
    }
    const char *remedy = path_exists(setup->host.config_file)
                             ? text_printf("Correct %s", setup->host.config_file)
                             : text_printf("Create it for %s", setup->postgres.name);
    return error_report(
        err, ERR_REFUSED,
        PROBLEM(.code = "wrong_owner",
                .message = text_printf("data_directory is %s, which does not belong to %s", path,
                                       setup->postgres.name),
                .hint = text_printf("%s, or confirm that directory with --data-dir.", remedy)));
}

int server_check_files(const struct setup *setup, struct error *err)
{
    const struct host *host = &setup->host;
    const char *const paths[] = {host->config_file, host->hba_file, host->ident_file};
    int rv = ERR_OK;
    for (size_t i = 0; i < sizeof paths / sizeof paths[0] && rv == ERR_OK; i++) {
        bool is_copied = host->fate != DATA_KEPT && starts_with(paths[i], text_printf("%s/", host->data_dir));
        bool edits = host->fate != DATA_KEPT || paths[i] != host->ident_file;
        rv = is_copied ? ERR_OK : file_check_as(&setup->postgres, paths[i], edits, err);
    }
    return rv;
}

static int report_no_server(int version, struct error *err)
{
    const char *major = version == 0 ? "VERSION" : text_printf("%d", version);
    const char *remedy =
        host_has_dnf()
            ? text_printf("Install postgresql%s-server", major)
            : text_printf("Install postgresql-%s, run \"pg_createcluster --start %s main\"", major, major);
    return error_report(
        err, ERR_REFUSED,
        PROBLEM(.code = "server_not_found",
                .message = text_printf("found no PostgreSQL%s%s %s", version == 0 ? "" : " ",
                                       version == 0 ? "" : major,
                                       host_has_dnf() ? "server" : "cluster in " DEBIAN_CONFIG),
                .hint = text_printf("%s, or name a data directory with --data-dir.", remedy)));
}

int server_locate(struct setup *setup, int version, struct error *err)
{
    unsigned n_debian = find_debian_clusters(setup, version);
    unsigned n = n_debian > 0 ? n_debian : find_rpm_servers(setup, version);
    int rv;
    if (n == 1) {
        rv = check_data_directory(setup, err);
        rv = rv == ERR_OK && n_debian > 0 ? read_configuration(setup, err) : rv;
    } else if (n > 1) {
        rv =
            error_report(err, ERR_REFUSED,
                         PROBLEM(.code = "server_ambiguous",
                                 .message = text_printf("this host has %u PostgreSQL clusters", n),
                                 .hint = n_debian > 0 ? "Choose one from \"pg_lsclusters\" with --data-dir."
                                                      : "Choose one with --service, such as postgresql-18."));
    } else if (setup->wishes.data_dir != NULL) {
        rv = use_plain_directory(setup, version, err);
    } else {
        rv = report_no_server(version, err);
    }
    setup->host.owner = setup->postgres.name;
    setup->host.service = setup->wishes.service != NULL ? setup->wishes.service : setup->host.service;
    return rv;
}

static bool is_successor(const struct setup *setup, struct setup *other)
{
    return (strcmp(other->host.config_file, setup->host.config_file) != 0 ||
            strcmp(other->host.data_dir, setup->host.data_dir) != 0) &&
           other->postgres.uid == setup->postgres.uid && server_is_in_service(other) &&
           check_data_directory(other, NULL) == ERR_OK && read_configuration(other, NULL) == ERR_OK &&
           other->host.port == setup->host.port;
}

static bool find_debian_successor(const struct setup *setup, struct setup *ret_setup)
{
    const char *name = strrchr(path_parent(setup->host.config_file), '/') + 1;
    for (char **major = list_directory(DEBIAN_CONFIG); major != NULL && *major != NULL; major++) {
        *ret_setup = *setup;
        ret_setup->wishes.data_dir = NULL;
        if (consider_cluster(ret_setup, *major, name) && is_successor(setup, ret_setup)) {
            return true;
        }
    }
    return false;
}

/* @unit NULL: among those of the packages. */
static bool find_rpm_successor(const struct setup *setup, const char *unit, struct setup *ret_setup)
{
    for (const struct rpm_server *server = rpm_servers_list(unit); server->unit != NULL; server++) {
        *ret_setup = *setup;
        ret_setup->wishes.data_dir = NULL;
        if (consider_rpm_server(ret_setup, server) && is_successor(setup, ret_setup)) {
            return true;
        }
    }
    return false;
}

bool server_find_successor(const struct setup *setup, struct setup *ret_setup)
{
    if (server_is_running(setup) || *setup->host.service == '\0') {
        return false;
    }
    return starts_with(setup->host.config_file, DEBIAN_CONFIG "/")
               ? find_debian_successor(setup, ret_setup)
               : find_rpm_successor(setup, setup->host.service, ret_setup) ||
                     find_rpm_successor(setup, NULL, ret_setup);
}
