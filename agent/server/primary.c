#include "agent/server/primary.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "agent/server/node.h"
#include "agent/settings.h"
#include "agent/wal/wal.h"
#include "base/clock.h"
#include "base/json_stream.h"
#include "base/memory.h"
#include "base/pg_blocking.h"
#include "base/pg_limits.h"
#include "base/pg_options.h"
#include "cluster/reasons.h"

/* What follows this in a primary_conninfo was never proven to work. */
#define TRIAL_MARK " fallback_application_name='pgregent_trial'"

/* Both ends of a copy wait for five minutes. A stall, as of a saturated disk, ends nothing. */
#define PATIENT_OPTIONS                                                                                      \
    " -c wal_sender_timeout=0 -c tcp_user_timeout=0 -c tcp_keepalives_idle=10 -c tcp_keepalives_interval=10" \
    " -c tcp_keepalives_count=29"

enum { ANSWER_MS = 30000, CONNECT_MS = 5000, ROWS_AT_ONCE = 1000 };

static void set(struct pg_conninfo *login, const char *keyword, const char *value)
{
    if (*value != '\0') {
        (void)pg_conninfo_set(login, keyword, value);
    }
}

/* The primary's host may fail in its turn. A client that only receives would notice after two hours. */
static void add_timeouts(struct pg_conninfo *login)
{
    set(login, "connect_timeout", "5");
    set(login, "keepalives_idle", "5");
    set(login, "keepalives_interval", "5");
    set(login, "keepalives_count", "3");
}

static void add_patience(struct pg_conninfo *login)
{
    const char *options = pg_conninfo_get(login, "options");
    set(login, "options", TEXT("%s" PATIENT_OPTIONS, options != NULL ? options : ""));
    set(login, "keepalives_idle", "10");
    set(login, "keepalives_interval", "10");
    set(login, "keepalives_count", "29");
    pg_conninfo_remove(login, "tcp_user_timeout");
}

static const char *format(const struct pg_conninfo *login, const char *name, bool is_patient,
                          char ret_text[CONNINFO_TEXT_SIZE])
{
    struct pg_conninfo shown = *login;
    pg_conninfo_drop_defaults(&shown); /* The server's libpq may know more options than ours. */
    pg_conninfo_remove(&shown, "password");
    pg_conninfo_remove(&shown, "application_name");
    set(&shown, "application_name", name != NULL ? name : "");
    add_timeouts(&shown);
    if (is_patient) {
        add_patience(&shown);
    }
    (void)pg_conninfo_format(&shown, ret_text, CONNINFO_TEXT_SIZE);
    return pg_conninfo_get(login, "password");
}

const char *login_format(const struct pg_conninfo *login, const char *name, char ret_text[CONNINFO_TEXT_SIZE])
{
    return format(login, name, true, ret_text);
}

void primary_fail(struct job *job, const struct primary *primary, const char *what, const char *hint)
{
    job_try_later(job,
                  PROBLEM(.code = "primary_query_failed",
                          .message = TEXT("%s %s: %s", what, primary->name, primary->error), .hint = hint));
}

struct patience {
    uint64_t least_ms, deadline_ms; /* clock_now_ms() */
};

static bool keeps_waiting(void *data)
{
    const struct patience *patience = data;
    return clock_now_ms() < patience->least_ms ||
           (clock_now_ms() < patience->deadline_ms && !job_is_abandoned());
}

static PGconn *log_in(const char *conninfo, const char *password, const char *replication)
{
    return PQconnectdbParams((const char *[]){"dbname", "password", "replication", NULL},
                             (const char *[]){conninfo, password, replication, NULL}, 1);
}

/* Clients can take all connections, and a database's owner can limit them. Neither applies to a WAL sender. */
static PGconn *log_in_for_sql(const char *conninfo, const char *password)
{
    PGconn *connection = log_in(conninfo, password, NULL);
    if (!pg_mentions_lack_of_connections(PQerrorMessage(connection))) {
        return connection;
    }
    PGconn *sender = log_in(conninfo, password, "database");
    const bool is_admitted = PQstatus(sender) == CONNECTION_OK;
    PQfinish(is_admitted ? connection : sender); /* A role without REPLICATION must not seem to be denied. */
    return is_admitted ? sender : connection;
}

/* NULL: see primary->error. It gets ANSWER_MS even beyond @deadline_ms. @ret_version may be NULL. */
static PGresult *query(struct primary *primary, const struct pg_conninfo *login, bool is_replication,
                       const char *sql, uint64_t deadline_ms, int *ret_version)
{
    char text[CONNINFO_TEXT_SIZE];
    const char *password = format(login, "pgregent_rejoin", false, text);
    PGconn *connection = is_replication ? log_in(text, password, "true") : log_in_for_sql(text, password);
    struct patience patience = {clock_now_ms() + ANSWER_MS, deadline_ms};
    struct error err;
    PGresult *result = pg_blocking_run(connection, sql, keeps_waiting, &patience, &err);
    if (result == NULL) {
        (void)text_format(primary->error, sizeof primary->error, "%s", err.message);
    }
    if (ret_version != NULL) {
        *ret_version = PQserverVersion(connection);
    }
    PQfinish(connection);
    return result;
}

static bool can_log_in(struct primary *primary, const struct pg_conninfo *login, bool is_replication)
{
    PGresult *result =
        query(primary, login, is_replication, is_replication ? "IDENTIFY_SYSTEM" : "SELECT", 0, NULL);
    PQclear(result);
    return result != NULL;
}

/* The node's present options with the controller's route. False: it has no options of its own. */
static bool compose_own_login(const struct job *job, const char *specified, struct pg_conninfo *ret_login)
{
    char own[SETTING_VALUE_SIZE];
    struct pg_conninfo route;
    if (!pg_conninfo_parse(json_text_at(job->arguments, "primary_route"), &route) || route.n == 0 ||
        strcmp(settings_find(TEXT("%s/" AUTO_CONF, job->data), "primary_conninfo", own), specified) == 0) {
        return false;
    }
    char *trial = strstr(own, TRIAL_MARK);
    if (trial != NULL) {
        *trial = '\0';
    }
    (void)pg_conninfo_parse(own, ret_login);
    for (unsigned i = 0; i < route.n; i++) {
        pg_conninfo_remove(ret_login, pg_conninfo_keyword(&route, i));
    }
    bool is_usable = ret_login->n > 0;
    for (unsigned i = 0; i < route.n; i++) {
        is_usable &= pg_conninfo_set(ret_login, pg_conninfo_keyword(&route, i), pg_conninfo_value(&route, i));
    }
    return is_usable;
}

void primary_choose_login(struct job *job, struct primary *ret_primary)
{
    struct primary *primary = memset(ret_primary, 0, sizeof *ret_primary);
    struct pg_conninfo own;
    char text[CONNINFO_TEXT_SIZE];
    const char *specified = json_text_at(job->arguments, "primary_conninfo");
    primary->node = json_object_get(job->arguments, "primary");
    primary->name = json_text_at(primary->node, "name");
    if (strcmp(primary->name, job->node) == 0) {
        job_refuse(job,
                   PROBLEM(.code = "wrong_role",
                           .message = TEXT("%s is the primary, and is never rewound or cloned", job->node)));
    }
    if (*primary->name == '\0' || *job->stamp_text == '\0' || strlen(specified) >= sizeof primary->conninfo ||
        !pg_conninfo_parse(specified, &primary->replication) || primary->replication.n == 0) {
        job_refuse(job,
                   PROBLEM(.code = "request_invalid",
                           .message = "the request lacks the primary, its primary_conninfo or the stamp"));
    }
    (void)text_format(primary->conninfo, sizeof primary->conninfo, "%s", specified);
    if (!compose_own_login(job, specified, &own) || !pg_conninfo_format(&own, text, sizeof text)) {
        return;
    }
    /* A former primary may have options from its time as a standby that no longer work. They get a second try,
     * because the primary may just have been unreachable. */
    if (!can_log_in(primary, &own, true) && can_log_in(primary, &primary->replication, true) &&
        !can_log_in(primary, &own, true)) {
        job_say(job, "the login in its primary_conninfo fails; using the one in the specification");
        return;
    }
    primary->replication = own;
    (void)memcpy(primary->conninfo, text, sizeof text);
}

void primary_use_upstream(const struct job *job, struct primary *ret_primary)
{
    char conninfo[SETTING_VALUE_SIZE];
    *ret_primary =
        (struct primary){.name = "the primary", .node = json_object_get(job->arguments, "primary")};
    (void)pg_conninfo_parse(settings_find(TEXT("%s/" AUTO_CONF, job->data), "primary_conninfo", conninfo),
                            &ret_primary->replication);
}

void primary_lend_login(const struct primary *primary, const json_t *node, struct primary *ret_standby)
{
    struct pg_conninfo *login = &ret_standby->replication;
    *ret_standby = (struct primary){
        .name = json_text_at(node, "name"), .node = node, .replication = primary->replication};
    pg_conninfo_remove(login, "hostaddr");
    pg_conninfo_remove(login, "target_session_attrs");
    set(login, "host", json_text_at(node, "replication_host"));
    set(login, "port", TEXT("%" PRIu64, json_count_at(node, "replication_port")));
}

void primary_identify(struct job *job, struct primary *primary)
{
    int version = 0;
    PGresult *result = query(primary, &primary->replication, true, "IDENTIFY_SYSTEM", 0, &version);
    if (result == NULL || PQntuples(result) != 1 || PQnfields(result) < 3 ||
        !lsn_parse(PQgetvalue(result, 0, 2), &primary->position.lsn)) {
        primary_fail(job, primary, "cannot open a replication connection to the primary", NULL);
    }
    primary->system_identifier = strtoull(PQgetvalue(result, 0, 0), NULL, 10);
    primary->position.timeline = (uint32_t)strtoul(PQgetvalue(result, 0, 1), NULL, 10);
    PQclear(result);
    /* Files without pg_control are no server any more, and need no protection. Nor do those that are
     * kept after a restore, which may have brought another cluster to these hosts. */
    const bool is_kept = json_count_at(job->arguments, "restored_epoch") != 0;
    uint64_t own = *job->place == '\0' || is_kept ? 0 : control_read_identifier(job->place);
    own = own != 0 ? own : job->system_identifier;
    if (own != 0 && own != primary->system_identifier) {
        job_refuse(job, PROBLEM(.code = REASON_WRONG_SERVER,
                                .message = TEXT(
                                    "%s belongs to another cluster than %s: its system identifier is %" PRIu64
                                    ", not %" PRIu64,
                                    job->data, primary->name, own, primary->system_identifier),
                                .detail = "Nothing was changed."));
    }
    if (job->version == 0) {
        node_set_version(job, (unsigned)version / 10000);
    }
}

const struct pg_conninfo *primary_database(struct job *job, struct primary *primary)
{
    struct pg_conninfo *login = &primary->database;
    const json_t *node = primary->node;
    if (login->n > 0) {
        return login;
    }
    *login = primary->replication;
    if (*json_text_at(job->arguments, "rewind_user") != '\0') {
        pg_conninfo_remove(login, "password"); /* It is the replication user's. */
    }
    set(login, "user", json_text_at(job->arguments, "rewind_user"));
    set(login, "passfile", json_text_at(job->arguments, "rewind_passfile"));
    set(login, "dbname", "postgres");
    /* Compiling a query that lists files takes longer than running it. */
    set(login, "options",
        TEXT("-c jit=off -c client_encoding=SQL_ASCII " PG_OWN_OPTIONS "%s%s",
             job->version >= 14 ? " -c idle_session_timeout=0" : "",
             job->version >= 17 ? " -c transaction_timeout=0" : ""));
    /* pg_hba.conf may allow only replication on the replication network. */
    if (json_is_true(json_object_get(node, "has_replication_address")) &&
        !can_log_in(primary, login, false)) {
        set(login, "host", json_text_at(node, "host"));
        set(login, "port", TEXT("%" PRIu64, json_count_at(node, "port")));
    }
    return login;
}

static char *take_cell(PGresult *result, int column)
{
    const char *cell =
        PQntuples(result) > 0 && PQnfields(result) > column ? PQgetvalue(result, 0, column) : "";
    char *copy = allocate_copy(cell, strlen(cell) + 1);
    PQclear(result);
    return copy;
}

char *primary_ask(struct job *job, struct primary *primary, const char *sql)
{
    PGresult *result = query(primary, primary_database(job, primary), false, sql, 0, NULL);
    return result == NULL ? NULL : take_cell(result, 0);
}

PGresult *primary_ask_rows(struct job *job, struct primary *primary, const char *database, const char *sql)
{
    struct pg_conninfo login = *primary_database(job, primary);
    set(&login, "dbname", database != NULL ? database : "");
    return query(primary, &login, false, sql, job->deadline_ms, NULL);
}

bool primary_ask_each(struct job *job, struct primary *primary, const char *sql, primary_row_cb on_row,
                      void *data)
{
    char text[CONNINFO_TEXT_SIZE];
    const char *password = format(primary_database(job, primary), "pgregent_rejoin", false, text);
    PGconn *connection = log_in_for_sql(text, password);
    struct error err;
    bool is_answered = true;
    for (int n = -1; is_answered && n != 0;) {
        struct patience patience = {clock_now_ms() + ANSWER_MS, job->deadline_ms};
        PGresult *rows = pg_blocking_run(
            connection,
            TEXT("%s FETCH %d FROM rows",
                 n < 0 ? TEXT("BEGIN; DECLARE rows NO SCROLL CURSOR FOR %s;", sql) : "", ROWS_AT_ONCE),
            keeps_waiting, &patience, &err);
        is_answered = rows != NULL;
        n = PQntuples(rows);
        for (int i = 0; i < n; i++) {
            on_row(data, rows, i);
        }
        PQclear(rows);
        job_extend(job);
    }
    if (!is_answered) {
        (void)text_format(primary->error, sizeof primary->error, "%s", err.message);
    }
    PQfinish(connection);
    return is_answered;
}

bool primary_is_reachable(const struct primary *primary)
{
    char text[CONNINFO_TEXT_SIZE];
    int error = 0;
    (void)format(&primary->replication, NULL, false, text);
    PGconn *connection = PQconnectStart(text);
    const int fd = PQsocket(connection);
    const bool is_reachable = fd >= 0 &&
                              poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, CONNECT_MS) > 0 &&
                              getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){sizeof error}) == 0 &&
                              (error == 0 || error == ECONNREFUSED);
    PQfinish(connection);
    return is_reachable;
}

long primary_read_wal(struct job *job, struct primary *primary, const struct wal *wal, uint64_t lsn,
                      unsigned char *ret_bytes, size_t length)
{
    char name[SEGMENT_NAME_SIZE];
    char *hex = primary_ask(
        job, primary,
        TEXT(
            "SELECT encode(pg_read_binary_file('pg_wal/' || name, %" PRIu64 ", %zu, false), 'hex')"
            " FROM pg_ls_dir('pg_wal', false, false) AS name WHERE name LIKE '________%s' ORDER BY name DESC LIMIT 1",
            lsn % wal->segment_bytes, length, wal_segment_name(wal, (struct position){1, lsn}, name) + 8));
    if (hex == NULL) {
        return -1;
    }
    const size_t n = strnlen(hex, 2 * length) / 2;
    for (size_t i = 0; i < n; i++) {
        ret_bytes[i] = (unsigned char)strtoul((char[]){hex[2 * i], hex[2 * i + 1], '\0'}, NULL, 16);
    }
    free(hex);
    return (long)n;
}

char *primary_history(struct job *job, struct primary *primary)
{
    if (primary->position.timeline <= 1) {
        return allocate(1);
    }
    PGresult *result = query(primary, &primary->replication, true,
                             TEXT("TIMELINE_HISTORY %u", primary->position.timeline), 0, NULL);
    if (result == NULL) {
        primary_fail(job, primary, "cannot fetch the timeline history from", NULL);
    }
    return take_cell(result, 1);
}

/* A timeline that is not listed began after the next lower one. */
bool primary_has_other_timeline(const struct job *job, uint32_t timeline, uint64_t rule_number)
{
    const json_t *rules = json_object_get(job->arguments, "timeline_rules");
    uint64_t nearest = 0, first_rule = 0;
    for (size_t i = 0; i < json_array_size(rules); i++) {
        uint64_t listed = json_count_at(json_array_get(rules, i), "timeline");
        if (listed <= timeline && listed >= nearest) {
            nearest = listed;
            first_rule = json_count_at(json_array_get(rules, i), "rule");
        }
    }
    return rule_number < first_rule;
}
