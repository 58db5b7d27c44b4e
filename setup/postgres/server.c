/* Inspects, starts and stops the server. */
#include "setup/postgres/server.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/container.h"
#include "base/failpoint.h"
#include "cluster/postgres_releases.h"
#include "cluster/reasons.h"

enum { POLL_US = 50000, APPEAR_MS = 5000 };

/* The lines of postmaster.pid. */
enum { LOCK_PID, LOCK_PORT = 3, LOCK_SOCKET_DIR };

const char *server_program(const struct setup *setup, const char *name)
{
    return text_printf("%s/%s", setup->host.bin_dir, name);
}

static const char *read_lock(const struct setup *setup, unsigned index)
{
    const char *text = file_text_as(&setup->postgres, text_printf("%s/postmaster.pid", setup->host.data_dir));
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
    const char *groups = file_text(server_process_file(setup, "cgroup"));
    return *setup->host.service != '\0' &&
           strstr(groups, text_printf("/%s.service", setup->host.service)) != NULL;
}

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

/* --- Running it */

static const char *local_conninfo(const struct setup *setup)
{
    const char *user = getenv("PGUSER"), *directory = read_lock(setup, LOCK_SOCKET_DIR);
    /* A commit must not wait for a standby that has yet to join.
     * A database's owner may have set a search_path or a role for everyone who logs in to it. */
    return text_printf(
        "host=%s hostaddr='' port=%s user=%s passfile=%s connect_timeout=30 client_encoding=UTF8"
        " application_name=pgregent_setup target_session_attrs=any"
        " options='-c search_path=pg_catalog -c role=none -c synchronous_commit=local -c statement_timeout=0"
        " -c default_transaction_read_only=off -c client_min_messages=error'",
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

/* The last error among the last lines of the log; empty: none. */
static const char *find_start_error(const struct setup *setup)
{
    const char *lines = "", *error = "";
    (void)account_run(&setup->postgres, ARGUMENTS("tail", "--lines=6", "--", find_log(setup)), &lines, NULL);
    for (char **line = text_split(lines, '\n'); *line != NULL; line++) {
        const char *found = strstr(*line, "FATAL:  ");
        error = found != NULL ? text_printf("%.300s. ", found) : error;
    }
    return error;
}

static int report_no_start(const struct setup *setup, struct error *err)
{
    return error_report(
        err, ERR_IO,
        PROBLEM(.code = REASON_SERVER_DOES_NOT_START, .message = "PostgreSQL did not start",
                .detail = text_printf("%sIts log is in %s.", find_start_error(setup), find_log(setup))));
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
    return report_no_start(setup, err);
}

/* Debian starts a cluster at boot only if its start.conf says so, and Patroni's says "manual". */
int server_enable(const struct setup *setup, struct error *err)
{
    const struct host *host = &setup->host;
    const char *start_conf =
        file_text_as(&setup->postgres, text_printf("%s/start.conf", path_parent(host->config_file)));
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
        rv = rv != ERR_OK && *find_start_error(setup) != '\0' ? report_no_start(setup, err) : rv;
    } else if (!server_is_running(setup)) {
        rv = PG_CTL(setup, err, "start", "--no-wait", "-D", path_parent(host->config_file), "-l",
                    find_log(setup));
    }
    return rv == ERR_OK ? wait_until_ready(setup, err) : rv;
}

int server_stop(const struct setup *setup, struct error *err)
{
    int rv = *setup->host.service == '\0' ? ERR_OK : SYSTEMCTL(err, "stop", setup->host.service);
    if (rv == ERR_OK && server_is_running(setup)) {
        rv = PG_CTL(setup, err, "stop", "--mode=fast", "--timeout=31536000", "-D", setup->host.data_dir);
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

int server_reread(const struct setup *setup, struct error *err)
{
    return server_is_running(setup) ? PG_CTL(setup, err, "reload", "-D", setup->host.data_dir) : ERR_OK;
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
    bool is_needed = setup->host.fate == DATA_KEPT && setup_has_done(setup, STEP_ACCESS) &&
                     !setup_has_done(setup, STEP_RESTART) && !server_is_running(setup);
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

void server_warn_of_release(struct setup *setup)
{
    if (setup->bundle.version > strtol(POSTGRES_NEWEST_TESTED, NULL, 10)) {
        plan_warn(setup, PROBLEM(.code = "release_untested", .message = UNTESTED_RELEASE ".",
                                 .hint = UNTESTED_RELEASE_HINT));
    }
}
