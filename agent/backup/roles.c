/* Roles go back in time with the data. Controllers and standbys could not log in with the passwords of the past, and a
 * backup from before `pgregent init` has no such roles. */
#include <inttypes.h>
#include <libpq-fe.h>

#include "agent/backup/scratch.h"
#include "base/json_stream.h"
#include "base/passfile.h"
#include "base/pg_audit.h"
#include "base/pg_blocking.h"
#include "base/pg_options.h"
#include "base/scram.h"
#include "cluster/grants.h"
#include "cluster/policy.h"

static void run(struct job *job, PGconn *connection, const char *sql)
{
    struct error err;
    PGresult *result = pg_blocking_run(connection, sql, NULL, NULL, &err);
    if (result == NULL) {
        job_refuse(job, PROBLEM(.code = "restore_failed",
                                .message = "could not set up pgregent's roles in the restored data",
                                .detail = err.message));
    }
    PQclear(result);
}

static void put_role(struct job *job, PGconn *connection, const char *name, const char *options,
                     const char *verifier)
{
    run(job, connection,
        TEXT("DO $$BEGIN IF to_regrole('%1$s') IS NULL THEN CREATE ROLE %1$s; END IF; END$$", name));
    run(job, connection, TEXT(PG_HIDE_STATEMENTS_SQL PG_LOG_PASSWORD_FORMAT, "ALTER", name));
    run(job, connection,
        TEXT("ALTER ROLE %s LOGIN %s PASSWORD '%s' VALID UNTIL 'infinity'", name, options, verifier));
    run(job, connection, "RESET ALL");
}

void roles_renew(struct job *job, const json_t *server)
{
    const char *verifier = json_text_at(job->arguments, "verifier");
    char text[SCRAM_TEXT_SIZE], probe[SCRAM_TEXT_SIZE];
    struct passfile passfile;
    if (!scram_is_verifier(verifier) ||
        passfile_load(INIT_REPLICATION_PASSFILE, INIT_REPLICATION_ROLE, &passfile, NULL) != ERR_OK) {
        return; /* The cluster was set up by hand. */
    }
    PGconn *connection = PQconnectdbParams(
        ARGUMENTS("host", "port", "dbname", "options"),
        ARGUMENTS(
            json_text_at(server, "socket_dir"), TEXT("%" PRIu64, json_count_at(server, "port")), "postgres",
            "-c default_transaction_read_only=off"
            " -c client_min_messages=warning -c session_preload_libraries= -c session_replication_role=replica " PG_OWN_OPTIONS),
        0);
    run(job, connection, "BEGIN");
    put_role(job, connection, INIT_CONTROLLER_ROLE,
             job->version < 15 ? "REPLICATION SUPERUSER" : "REPLICATION", verifier);
    put_role(job, connection, INIT_REPLICATION_ROLE, "REPLICATION",
             scram_format(passfile.password, passfile.password, text));
    put_role(job, connection, PROBE_ROLE, "",
             scram_format(scram_derive(passfile.password, PROBE_ROLE, probe), job->config->cluster, text));
    run(job, connection,
        GRANTS_SQL ";" POLICY_GRANTS_SQL "; GRANT CONNECT ON DATABASE " PROBE_DATABASE " TO " PROBE_ROLE);
    run(job, connection,
        TEXT("COMMENT ON ROLE " INIT_REPLICATION_ROLE " IS %s",
             passfile.generation > 0 ? TEXT("'" PASSWORDS_COMMENT "%" PRId64 "'", passfile.generation)
                                     : "NULL"));
    run(job, connection, TEXT("%s; COMMIT", GRANTS_FOR_VERSION(job->version, true)));
    PQfinish(connection);
}
