/* Finds, starts and stops the server. */
#include "setup/server.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/container.h"
#include "base/failpoint.h"
#include "cluster/reasons.h"
#include "setup/rpm_servers.h"
#include "setup/server_unit.h"

#define DEBIAN_CONFIG "/etc/postgresql"

enum { DEFAULT_PORT = 5432, POLL_US = 50000, APPEAR_MS = 5000 };

/* The lines of postmaster.pid. */
enum { LOCK_PID, LOCK_PORT = 3, LOCK_SOCKET_DIR };

const char *server_program(const struct setup *setup, const char *name)
{
    return text_printf("%s/%s", setup->host.bin_dir, name);
}

static const char *read_lock(const struct setup *setup, unsigned index)
{
    const char *text;
    (void)file_get_as(&setup->postgres, text_printf("%s/postmaster.pid", setup->host.data_dir), &text, NULL);
    char **line = text_split(text, '\n');
    for (unsigned i = 0; i < index && *line != NULL; i++) {
        line++;
    }
    return *line == NULL ? "" : *line;
}

long server_pid(const struct setup *setup)
{
    return strtol(read_lock(setup, LOCK_PID), NULL, 10);
}

const char *server_process_file(const struct setup *setup, const char *name)
{
    return text_printf("/proc/%ld/%s", server_pid(setup), name);
}

bool server_has_data(const struct setup *setup)
{
    act_as(path_is_fixed_by_root(setup->host.data_dir) ? &root_account : &setup->postgres);
    char **name = list_directory(setup->host.data_dir);
    act_as(&root_account);
    return name != NULL && name[0] != NULL && (name[1] != NULL || strcmp(name[0], "lost+found") != 0);
}

/* After a reboot, another process may have the pid. */
bool server_is_running(const struct setup *setup)
{
    return path_is_same(server_process_file(setup, "cwd"), setup->host.data_dir);
}

bool server_is_in_service(const struct setup *setup)
{
    const char *groups;
    (void)file_get(server_process_file(setup, "cgroup"), &groups, NULL);
    return *setup->host.service != '\0' &&
           strstr(groups, text_printf("/%s.service", setup->host.service)) != NULL;
}

/* --- Finding it */

int server_ask_setting(const struct setup *setup, const char *name, const char **ret_value, struct error *err)
{
    int rv = account_run(
        &setup->postgres,
        ARGUMENTS(server_program(setup, "postgres"), "-D", path_parent(setup->host.config_file), "-C", name),
        ret_value, err);
    if (rv == ERR_OK && strrchr(*ret_value, '\n') != NULL) { /* After warnings. */
        *ret_value = strrchr(*ret_value, '\n') + 1;
    }
    return rv;
}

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
    return strcmp(other->host.config_file, setup->host.config_file) != 0 &&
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

/* --- Running it */

static const char *local_conninfo(const struct setup *setup)
{
    const char *user = getenv("PGUSER"), *directory = read_lock(setup, LOCK_SOCKET_DIR);
    /* A commit must not wait for a standby that has yet to join, and a failed statement must not log a verifier.
     * A database's owner may have set a search_path or a role for everyone who logs in to it. */
    return text_printf(
        "host=%s hostaddr='' port=%s user=%s passfile=%s connect_timeout=30 client_encoding=UTF8"
        " application_name=pgregent_setup target_session_attrs=any"
        " options='-c search_path=pg_catalog -c role=none -c synchronous_commit=local -c statement_timeout=0"
        " -c default_transaction_read_only=off -c client_min_messages=error -c log_statement=none"
        " -c log_min_duration_statement=-1 -c log_min_error_statement=panic'",
        quote_setting(*directory == '\0' ? "localhost" : directory),
        quote_setting(read_lock(setup, LOCK_PORT)), quote_setting(user != NULL ? user : setup->postgres.name),
        quote_setting(text_printf("%s/.pgpass", setup->postgres.home)));
}

struct session session_open(const struct setup *setup, const char *database, struct error *err)
{
    const char *conninfo = text_printf("%s dbname=%s", local_conninfo(setup), quote_setting(database));
    act_as(&setup->postgres); /* For peer authentication. */
    struct session session = {.conn = PQconnectdb(conninfo), .err = err};
    act_as(&root_account);
    if (PQstatus(session.conn) != CONNECTION_OK) {
        session.code =
            error_report(err, ERR_REFUSED,
                         PROBLEM(.code = "local_query_failed",
                                 .message = text_printf("could not log in to PostgreSQL: %.300s",
                                                        text_trim(PQerrorMessage(session.conn))),
                                 .hint = text_printf("pgregent logs in over the Unix socket as %s. "
                                                     "Set PGUSER or PGPASSWORD if it needs them.",
                                                     setup->postgres.name)));
    }
    return session;
}

static const char *find_log(const struct setup *setup)
{
    const char *service = setup->host.service;
    if (container_is_here()) {
        return CONTAINER_SERVER_LOG;
    }
    return *service == '\0' ? text_printf("%s/server.log", setup->host.data_dir)
           : starts_with(service, "postgresql@")
               ? text_printf("/var/log/postgresql/postgresql-%s.log", strchr(service, '@') + 1)
               : text_printf("\"journalctl -u %s\", or in its log_directory", service);
}

/* Recovery takes as long as it takes, so this waits while the postmaster lives. */
static int wait_until_ready(const struct setup *setup, struct error *err)
{
    for (uint64_t seen_ms = clock_now_ms(); clock_now_ms() - seen_ms < APPEAR_MS; (void)usleep(POLL_US)) {
        if (server_is_running(setup)) {
            seen_ms = clock_now_ms();
            const char *conninfo = text_printf("%s dbname=postgres", local_conninfo(setup));
            act_as(&setup->postgres);
            PGPing answer = PQping(conninfo);
            act_as(&root_account);
            if (answer == PQPING_OK) {
                return ERR_OK;
            }
        }
    }
    return error_report(err, ERR_IO,
                        PROBLEM(.code = REASON_SERVER_DOES_NOT_START, .message = "PostgreSQL did not start",
                                .detail = text_printf("The reason is in %s.", find_log(setup))));
}

/* Debian starts a cluster at boot only if its start.conf says so, and Patroni's says "manual". */
int server_enable(const struct setup *setup, struct error *err)
{
    const struct host *host = &setup->host;
    const char *start_conf;
    (void)file_get_as(&setup->postgres, text_printf("%s/start.conf", path_parent(host->config_file)),
                      &start_conf, NULL);
    bool is_automatic = strstr(text_printf("\n%s", start_conf), "\nauto") != NULL;
    return *host->service == '\0' || is_automatic ? ERR_OK : SYSTEMCTL(err, "enable", host->service);
}

int server_launch(const struct setup *setup, struct error *err)
{
    const struct host *host = &setup->host;
    int rv = ERR_OK;
    if (!server_is_running(setup) && *host->service != '\0') {
        /* Unlike "start", this also works if systemd has not noticed that the server ended. */
        rv = SYSTEMCTL(err, "restart", host->service);
    } else if (!server_is_running(setup)) {
        rv = account_run(&setup->postgres,
                         ARGUMENTS(server_program(setup, "pg_ctl"), "start", "--no-wait", "-D",
                                   path_parent(host->config_file), "-l", find_log(setup)),
                         NULL, err);
    }
    return rv == ERR_OK ? wait_until_ready(setup, err) : rv;
}

int server_stop(const struct setup *setup, struct error *err)
{
    int rv = *setup->host.service == '\0' ? ERR_OK : SYSTEMCTL(err, "stop", setup->host.service);
    if (rv == ERR_OK && server_is_running(setup)) {
        rv = account_run(&setup->postgres,
                         ARGUMENTS(server_program(setup, "pg_ctl"), "stop", "--mode=fast", "--timeout=3600",
                                   "-D", setup->host.data_dir),
                         NULL, err);
    }
    return rv;
}

int server_restart(const struct setup *setup, struct error *err)
{
    /* systemd finishes a restart even if this process dies. */
    int rv = server_is_in_service(setup) ? SYSTEMCTL(err, "restart", setup->host.service)
                                         : server_stop(setup, err);
    (void)FAILPOINT("setup.restart.stopped");
    return rv == ERR_OK ? server_launch(setup, err) : rv;
}

const char *replication_conninfo(const struct setup *setup, const char *host, int port, const char *ca_file)
{
    return text_printf("host=%s port=%d user=" REPLICATION_ROLE " passfile=" REPLICATION_PASSFILE
                       " channel_binding=require sslmode=%s%s",
                       quote_setting(host), port,
                       setup->bundle.verifies ? "verify-full sslrootcert=" : "require",
                       setup->bundle.verifies ? ca_file : "");
}

/* A run that was killed between the stop and the start of a restart has left the server down. */
static bool plan_start(struct setup *setup)
{
    bool is_needed = setup->host.fate == DATA_KEPT && setup_has_done(setup, access_step.name) &&
                     !setup_has_done(setup, restart_step.name) && !server_is_running(setup);
    if (is_needed) {
        plan_add(setup, "Start PostgreSQL, which an interrupted run has stopped.");
    }
    return is_needed;
}

static int run_start(struct setup *setup, struct error *err)
{
    return server_launch(setup, err);
}

const struct step start_step = {"start", plan_start, run_start, true};
