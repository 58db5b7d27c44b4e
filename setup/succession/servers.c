/* A takeover's own sessions on the servers. They only read, and replace the group in the stamp. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/json_stream.h"
#include "cluster/own_sessions.h"
#include "cluster/reasons.h"
#include "cluster/stamp.h"
#include "setup/postgres/server.h"
#include "setup/succession/succession.h"

enum { LOCK_WAIT_MS = 10000, POLL_US = 10000 };

/* As a controller's claim reads it (R8): ALTER SYSTEM shows there at once. */
#define STAMP_SQL                                                                                            \
    "SELECT setting FROM pg_file_settings WHERE lower(name) = 'pgregent.stamp' ORDER BY seqno DESC LIMIT 1"

static struct session log_in(const struct setup *setup, const json_t *node, struct error *err)
{
    const char *password = setup->bundle.controller_password;
    credentials_reread(CONTROLLER_PASSFILE, CONTROLLER_ROLE, &password);
    const char *conninfo = text_printf(
        "host=%s port=%" PRIu64 " user=" CONTROLLER_ROLE " password=%s dbname=postgres sslmode=%s"
        " channel_binding=require connect_timeout=3 tcp_user_timeout=10000 application_name=pgregent-takeover"
        " replication=database" /* Gets in when max_connections are taken. */
        " options='-c search_path=pg_catalog -c statement_timeout=10s'",
        quote_setting(json_text_at(node, "host")), json_count_at(node, "port"), quote_setting(password),
        setup->bundle.verifies ? "verify-full sslrootcert=" SERVER_CA_FILE : "require");
    struct session session = {.conn = PQconnectdb(conninfo), .err = err};
    if (PQstatus(session.conn) != CONNECTION_OK) {
        session.code = error_set(err, ERR_UNREACHABLE, "%.300s", text_trim(PQerrorMessage(session.conn)));
    }
    return session;
}

int succession_inspect(const struct setup *setup, const json_t *node, json_t **ret_server, struct error *err)
{
    struct session session = log_in(setup, node, err);
    struct stamp stamp;
    (void)stamp_parse(session_run(&session, STAMP_SQL), &stamp);
    bool is_primary = session_holds(&session, "NOT pg_is_in_recovery()");
    /* The newest that it has received, as a freeze would find it. */
    const char *timeline =
        session_run(&session, "SELECT left(max(name), 8) FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'");
    const char *lsn =
        session_run(&session, "SELECT %s",
                    is_primary ? "pg_current_wal_flush_lsn()"
                               : "greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())");
    *ret_server = keep_json(
        json_pack("{s:s, s:s, s:I, s:b, s:I, s:s, s:o*, s:I}", "name", json_text_at(node, "name"), "host",
                  json_text_at(node, "host"), "port", (json_int_t)json_count_at(node, "port"), "is_primary",
                  is_primary, "timeline", (json_int_t)strtoul(timeline, NULL, 16), "lsn", lsn, "group",
                  json_printable(stamp.group), "epoch", (json_int_t)stamp.epoch));
    return session_close(&session);
}

static int check_group(const char *name, const char *its, const char *former, const char *group,
                       struct error *err)
{
    if (strcmp(its, former) == 0 || (*its != '\0' && strcmp(its, group) == 0)) {
        return ERR_OK;
    }
    if (group_succeeds(its, former)) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = REASON_TAKEN_OVER, .subject = name,
                    .message = PHRASE("another host has already taken %s over", name),
                    .hint = "Let \"pgregent site takeover\" finish there. Then run \"pgregent join\" here, "
                            "with the token that it prints."));
    }
    return error_report(
        err, ERR_REFUSED,
        PROBLEM(.code = "foreign_stamp", .subject = name,
                .message = PHRASE("%s does not have the stamp of this group of controllers", name),
                .hint = "Check pgregent.stamp there. To go on without that server, stop it."));
}

int succession_check_stamp(const json_t *server, const char *former, const char *group, struct error *err)
{
    return check_group(json_text_at(server, "name"), json_text_at(server, "group"), former, group, err);
}

/* The lock of controller/act/steps/claim.c. Whoever gets it next reads the new stamp. */
static void take_lock(struct session *session, const char *former)
{
    const char *sessions = session_literal(session, text_printf("pgregent/%s/", former));
    for (uint64_t start_ms = clock_now_ms(); session->code == ERR_OK; (void)usleep(POLL_US)) {
        (void)session_run(session,
                          "SELECT pg_terminate_backend(pid) FROM pg_stat_activity"
                          " WHERE starts_with(application_name, %s) AND usename = current_user",
                          sessions);
        if (session_holds(session, CLAIM_LOCK_SQL)) {
            return;
        }
        if (session->code == ERR_OK && clock_now_ms() - start_ms > LOCK_WAIT_MS) {
            session->code =
                error_set(session->err, ERR_TIMEOUT, "another controller's session on it has not ended");
        }
    }
}

int succession_claim(const struct setup *setup, const json_t *server, const char *former, const char *group,
                     struct error *err)
{
    const char *name = json_text_at(server, "name");
    struct session session = log_in(setup, server, err);
    struct stamp stamp;
    take_lock(&session, former);
    const char *text = session_run(&session, STAMP_SQL);
    bool is_valid = stamp_parse(text, &stamp);
    if (session.code == ERR_OK &&
        check_group(name, is_valid ? stamp.group : "", former, group, err) != ERR_OK) {
        (void)session_close(&session);
        return ERR_REFUSED;
    }
    (void)session_run(&session, "ALTER SYSTEM SET pgregent.stamp = %s",
                      session_literal(&session, text_printf("%s%s", group, text + strlen(stamp.group))));
    (void)session_run(&session, "SELECT pg_reload_conf()");
    return session_close(&session) == ERR_OK ? ERR_OK : error_wrap(err, "%s", name);
}
