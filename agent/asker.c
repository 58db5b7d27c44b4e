#include "agent/asker.h"

#include <string.h>

#include "agent/postmaster.h"

void asker_hang_up(struct asker *asker)
{
    if (asker->session != NULL) {
        pg_session_close(asker->session);
        asker->session = NULL;
    }
}

static void fail(struct asker *asker, const struct error *err)
{
    asker_hang_up(asker);
    asker->cb(NULL, err);
}

static void on_answer(struct pg_query *query, const struct error *err)
{
    struct asker *asker = query->data;
    if (err != NULL) {
        fail(asker, err);
    } else {
        asker->cb(query->result, NULL);
    }
}

static void send_statement(struct asker *asker, const char *sql, pg_query_cb cb)
{
    asker->query.data = asker;
    asker->query.is_probe = asker->is_probe;
    if (asker->session == NULL ||
        pg_session_query(asker->session, &asker->query, sql, asker->timeout_ms, cb) != ERR_OK) {
        fail(asker, &(struct error){.code = ERR_CLOSED, .message = "the session has ended"});
    }
}

static void on_greeted(struct pg_query *query, const struct error *err)
{
    struct asker *asker = query->data;
    if (err != NULL) {
        fail(asker, err);
    } else {
        send_statement(asker, asker->sql, on_answer);
    }
}

static void on_end(struct pg_session *session, void *data, const struct error *err)
{
    (void)session;
    (void)err;
    asker_hang_up(data);
}

static void on_open(struct pg_session *session, void *data, const struct error *err)
{
    struct asker *asker = data;
    if (err != NULL) {
        fail(asker, err);
        return;
    }
    pg_session_on_end(session, on_end, asker);
    if (asker->greeting != NULL) {
        send_statement(asker, asker->greeting, on_greeted);
    } else {
        send_statement(asker, asker->sql, on_answer);
    }
}

void asker_ask(struct asker *asker, const struct pg_target *target, const char *sql, asker_cb cb)
{
    asker->sql = sql;
    asker->cb = cb;
    if (asker->session != NULL) {
        send_statement(asker, sql, on_answer);
    } else if (pg_session_open(asker->loop, target, asker->timeout_ms, on_open, asker, &asker->session) !=
               ERR_OK) {
        asker->session = NULL;
        cb(NULL, &(struct error){.code = ERR_INVALID, .message = "the connection string is invalid"});
    }
}

void asker_ask_more(struct asker *asker, const char *sql, asker_cb cb)
{
    asker->cb = cb;
    send_statement(asker, sql, on_answer);
}

void asker_ask_local(struct asker *asker, const struct agent_config *config, const char *database,
                     const char *sql, asker_cb cb)
{
    struct postmaster postmaster;
    char host[PATH_MAX];
    struct pg_target target = {.dbname = database != NULL ? database : "postgres",
                               .application_name = ASKER_SESSION_NAME,
                               .loads_no_library = asker->loads_no_library,
                               .dsn = database == NULL && *config->health_dsn != '\0' ? config->health_dsn
                                                                                      : NULL};
    if (asker->session == NULL) {
        if (!postmaster_read(config->data_dir, &postmaster) || strcmp(postmaster.status, "ready") != 0) {
            cb(NULL, &(struct error){.code = ERR_NOT_LISTENING, .message = "the server is not running"});
            return;
        }
        target.host = postmaster_host(&postmaster, config->data_dir, host);
        target.port = postmaster.port;
    }
    asker_ask(asker, &target, sql, cb);
}
