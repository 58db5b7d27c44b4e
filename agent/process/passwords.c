/* Keeps the passfile of the replication role.
 *
 * The WAL receiver, pg_rewind and pg_basebackup try one password for each server. So the agent logs in to the other
 * nodes with all that it has, and gives a server that accepts another one than that in force a line of its own. This
 * needs neither a controller nor that node's agent, either of which a failover may lack. */
#include "agent/process/passwords.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/asker.h"
#include "agent/health/health.h"
#include "agent/pooler/pools.h"
#include "agent/process/parts.h"
#include "base/clock.h"
#include "base/filesystem.h"
#include "base/json_stream.h"
#include "base/passfile_json.h"
#include "base/scram.h"
#include "cluster/passwords.h"

enum {
    LOGIN_TIMEOUT_MS = 2500,
    RETRY_MS = 200,     /* Less than the time between two ticks or two requests. */
    RECHECK_MS = 30000, /* A restore can bring an old password back. */
    REFUSED_MS = 5000,  /* Each attempt is a line in that server's log. */
};

#define INIT_SERVER_KEY "/etc/pgregent/tls/server.key"

/* Channel binding proves the server, by its verifier. */
#define LOGIN_OPTIONS "sslrootcert=/nonexistent"

/* Another node's server. */
struct server {
    char address[PEER_ADDRESS_SIZE]; /* "HOST PORT"; empty: unused. */
    char password[PASSWORD_SIZE];    /* That it has last accepted; empty: unknown. */
    struct pg_session *session;
    uint64_t due_ms;
};

/* What a thread needs to bring the file up to date. */
struct update {
    uv_work_t work;
    struct passfile news, passfile;
    struct server servers[NODES_MAX];
    char verifier[SCRAM_TEXT_SIZE];
    enum fit fit;
    struct error err;
};

static struct {
    const struct agent *agent;
    struct passfile news;           /* From the controllers, since the last update began. */
    char verifier[SCRAM_TEXT_SIZE]; /* The primary's. */
    struct server servers[NODES_MAX];
    bool is_updating, is_update_due;
    struct update running, done;
} passwords;

/* --- The file. In a thread: the guard must go on while a disk hangs. */

static int store(struct update *update)
{
    struct passfile_exception exceptions[NODES_MAX];
    unsigned n = 0;
    for (struct server *server = update->servers; server < update->servers + NODES_MAX; server++) {
        char *port = server->address, *host = strsep(&port, " ");
        if (port != NULL && *server->password != '\0' &&
            strcmp(server->password, update->passfile.password) != 0) {
            exceptions[n++] = (struct passfile_exception){host, port, server->password};
        }
    }
    return passfile_store(INIT_REPLICATION_PASSFILE, &update->passfile, exceptions, n, &update->err);
}

static void update_file(uv_work_t *work)
{
    struct update *update = work->data;
    if (passfile_load(INIT_REPLICATION_PASSFILE, INIT_REPLICATION_ROLE, &update->passfile, &update->err) !=
        ERR_OK) {
        return;
    }
    path_keep_private(INIT_SERVER_KEY);
    const struct passfile old = update->passfile;
    passfile_merge(&update->passfile, &update->news);
    if (update->passfile.n_spares > 0 && store(update) != ERR_OK) {
        update->passfile = old;
    } else if (access(INIT_REPLICATION_PASSFILE, W_OK) != 0) {
        (void)error_set(&update->err, ERR_IO, "the agent may not write " INIT_REPLICATION_PASSFILE);
    }
    update->fit = passfile_fit(&update->passfile, update->verifier);
}

static void begin_update(void);

static void on_updated(uv_work_t *work, int status)
{
    (void)work;
    (void)status;
    const struct passfile *old = &passwords.done.passfile, *now = &passwords.running.passfile;
    if (now->generation != old->generation || passfile_newest(now) != passfile_newest(old) ||
        strcmp(now->password, old->password) != 0) {
        for (unsigned i = 0; i < NODES_MAX; i++) {
            passwords.servers[i].due_ms = 0;
        }
    }
    passwords.done = passwords.running;
    passwords.is_updating = false;
    if (passwords.is_update_due) {
        begin_update();
    }
}

static void begin_update(void)
{
    struct update *update = &passwords.running;
    passwords.is_update_due = passwords.is_updating;
    if (passwords.is_updating) {
        return;
    }
    *update = (struct update){.work.data = update, .news = passwords.news};
    memcpy(update->servers, passwords.servers, sizeof update->servers);
    memcpy(update->verifier, passwords.verifier, sizeof update->verifier);
    passwords.news = (struct passfile){0};
    passwords.is_updating = true;
    (void)uv_queue_work(passwords.agent->loop, &update->work, update_file, on_updated);
}

/* --- The other servers */

/* A fence, for example, ends a session only after its authentication. These classes of errors may come before. */
static bool has_authenticated(const struct error *err)
{
    return err == NULL ||
           (*err->sqlstate != '\0' && strstr("08 28 53 57", TEXT("%.2s", err->sqlstate)) == NULL);
}

static void on_login(struct pg_session *session, void *data, const struct error *err)
{
    struct server *server = data;
    const struct passfile *passfile = &passwords.done.passfile;
    const char *password = pg_session_password(session);
    uint64_t pause_ms = RETRY_MS;
    if (has_authenticated(err)) {
        bool is_news = strcmp(server->password, password) != 0;
        (void)text_format(server->password, sizeof server->password, "%s", password);
        if (is_news) {
            begin_update();
        }
        if (strcmp(password, passfile->password) == 0 && passfile_newest(passfile) <= passfile->generation) {
            pause_ms = RECHECK_MS;
        }
    } else if (starts_with(err->sqlstate, "28")) {
        *server->password = '\0';
        pause_ms = REFUSED_MS;
    }
    pg_session_close(session);
    server->session = NULL;
    server->due_ms = clock_now_ms() + pause_ms;
}

static void log_in(struct server *server)
{
    char *port = TEXT("%s", server->address), *host = strsep(&port, " ");
    const struct pg_target target = {.host = host,
                                     .port = port != NULL ? (uint32_t)strtoul(port, NULL, 10) : 0,
                                     .user = INIT_REPLICATION_ROLE,
                                     .dbname = "postgres",
                                     .passfile = INIT_REPLICATION_PASSFILE,
                                     .sslmode = "require",
                                     .requires_binding = true,
                                     .application_name = ASKER_SESSION_NAME,
                                     .dsn = LOGIN_OPTIONS};
    (void)pg_session_open(passwords.agent->loop, &target, LOGIN_TIMEOUT_MS, on_login, server,
                          &server->session);
}

static void try_servers(void)
{
    const struct routing *routing = health_routing();
    for (unsigned i = 0; i < NODES_MAX; i++) {
        struct server *server = &passwords.servers[i];
        const char *address = i < routing->n_peers ? routing->peers[i].server : "";
        if (server->session != NULL) {
            continue;
        }
        if (strcmp(server->address, address) != 0) {
            *server = (struct server){0};
            (void)text_format(server->address, sizeof server->address, "%s", address);
        }
        if (*address != '\0' && passwords.done.passfile.n_spares > 0 && clock_now_ms() >= server->due_ms) {
            log_in(server);
        }
    }
}

void passwords_tick(const struct agent *agent)
{
    bool is_first = passwords.agent == NULL;
    passwords.agent = agent;
    if (is_first || passwords.done.passfile.n_spares > 0) {
        try_servers();
        begin_update();
    }
}

/* --- The verb */

json_t *passwords_answer(const struct agent *agent, const json_t *arguments)
{
    const struct update *done = &passwords.done;
    const char *compared = json_text_at(arguments, "compare"), *console = json_text_at(arguments, "console");
    struct passfile news;
    passwords.agent = agent;
    passfile_decode(json_object_get(arguments, "passfile"), &news);
    passfile_merge(&passwords.news, &news);
    if (scram_is_verifier(compared)) {
        (void)text_format(passwords.verifier, sizeof passwords.verifier, "%s", compared);
    }
    /* Otherwise own_roles.c would take the change for a restore, and undo it. */
    if (news.generation > 0 && news.generation == done->passfile.generation) {
        own_roles_rotate(news.generation, json_object_get(arguments, "verifiers"));
    }
    json_t *result =
        json_pack("{s:b, s:I, s:o*, s:b, s:s*}", "holds",
                  passfile_find(&done->passfile, passfile_newest(&news)) != NULL, "generation",
                  (json_int_t)done->passfile.generation, "trouble", json_printable(done->err.message),
                  "misfit", done->fit == FIT_NO && strcmp(done->verifier, compared) == 0, "console",
                  *console != '\0' ? pools_change_console(agent, console) : NULL);
    own_roles_describe(result);
    try_servers();
    begin_update();
    return result;
}
