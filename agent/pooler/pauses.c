#include "agent/pooler/pauses.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>

#include "agent/pooler/console.h"
#include "agent/pooler/undo.h"
#include "agent/pooler/pool_files.h"
#include "base/clock.h"
#include "base/memory.h"

enum { LANES_MAX = 16, PROBE_TIMEOUT_MS = 1000, PROBE_EVERY_MS = 500 };

struct lane {
    struct pg_session *session;
    struct pg_query query;
    bool is_free, is_dropped; /* A dropped one is freed by its pending callback. */
};

static struct {
    const struct agent *agent;
    enum pause_state state;
    struct pause pause; /* Owns its JSON. */
    char host[HOST_SIZE];
    void (*on_change)(void);
    json_t *names; /* In the order of pausing: no client waits for the idle ones, which come first. */
    size_t n_sent, n_done;
    struct lane *lanes[LANES_MAX];
    uint64_t end_ms, patient_until_ms, probe_ms;
    bool is_looking, is_probing;
} pauses;

/* --- The primary */

struct probe_request {
    probe_cb cb;
    void *data;
};

static void on_probed(struct pg_session *session, void *data, const struct error *err)
{
    const struct probe_request request = *(struct probe_request *)data;
    const int code = err != NULL ? err->code : ERR_OK;
    const bool refuses =
        code == ERR_NOT_LISTENING || code == ERR_CLOSED || (err != NULL && starts_with(err->sqlstate, "57P"));
    free(data);
    pg_session_close(session);
    request.cb(request.data, refuses                                  ? PROBE_REFUSES
                             : code == ERR_OK || code == ERR_REJECTED ? PROBE_ACCEPTS
                             : code == ERR_TIMEOUT                    ? PROBE_SILENT
                                                                      : PROBE_UNREACHABLE);
}

bool probe_primary(uv_loop_t *loop, const char *host, uint32_t port, probe_cb cb, void *data)
{
    const struct pg_target target = {
        .host = host, .port = port, .user = "pgregent", .passfile = "/nonexistent"};
    struct probe_request *request = allocate_copy(&(struct probe_request){cb, data}, sizeof *request);
    struct pg_session *session;
    const bool has_begun =
        pg_session_open(loop, &target, PROBE_TIMEOUT_MS, on_probed, request, &session) == ERR_OK;
    if (!has_begun) {
        free(request);
    }
    return has_begun;
}

/* --- The end */

enum pause_state pauses_state(void)
{
    return pauses.state;
}

static void close_lanes(void)
{
    for (struct lane **lane = pauses.lanes; lane < pauses.lanes + LANES_MAX && *lane != NULL; lane++) {
        pg_session_close((*lane)->session);
        (*lane)->is_dropped = true;
        if ((*lane)->is_free) {
            free(*lane);
        }
        *lane = NULL;
    }
}

static bool owe_resumes(const json_t *names, uint64_t due_in_ms)
{
    json_t *commands = json_array();
    for (size_t i = json_array_size(names); i > 0; i--) {
        (void)json_array_append_new(
            commands, json_sprintf("RESUME \"%s\"", json_string_value(json_array_get(names, i - 1))));
    }
    (void)json_array_append_new(commands, json_string(RETRY_SOON));
    return undo_write(UNDO_PAUSE, commands, due_in_ms);
}

static json_t *list_names(json_t *writers, const json_t *busy)
{
    json_t *names = json_array(), *value;
    const char *name;
    for (int wants_busy = 0; wants_busy <= 1; wants_busy++) {
        json_object_foreach(writers, name, value)
        {
            if ((json_object_get(busy, name) != NULL) == wants_busy) {
                (void)json_array_append_new(names, json_string(name));
            }
        }
    }
    return names;
}

json_t *pauses_end(json_t *writers, uint64_t grace_ms)
{
    json_t *names = list_names(writers != NULL ? writers : pauses.pause.writers, pauses.pause.busy);
    close_lanes();
    pauses.state = PAUSE_NONE;
    (void)owe_resumes(names, grace_ms);
    return names;
}

static void release(void)
{
    json_decref(pauses_end(NULL, 0));
    pauses.on_change();
}

static void on_watched(void *data, enum probe outcome)
{
    (void)data;
    pauses.is_probing = false;
    if (outcome == PROBE_ACCEPTS && pauses.state != PAUSE_NONE && *pauses.host != '\0') {
        release();
    }
}

void pauses_tick(void)
{
    const uint64_t now = clock_now_ms();
    if (pauses.state == PAUSE_NONE) {
        return;
    }
    if (now >= pauses.end_ms || (kill(pauses.pause.controller, 0) != 0 && errno == ESRCH) ||
        pool_files_read_moved_epoch(&pauses.agent->config) != pauses.pause.moved_epoch) {
        release();
    } else if (*pauses.host != '\0' && !pauses.is_probing && now >= pauses.probe_ms) {
        pauses.probe_ms = now + PROBE_EVERY_MS;
        pauses.is_probing =
            probe_primary(pauses.agent->loop, pauses.host, pauses.pause.port, on_watched, NULL);
    }
}

/* --- The sessions */

static void dispatch(bool has_no_login);

static bool is_usable(struct lane *lane, const struct error *err)
{
    if (lane->is_dropped) {
        free(lane);
        return false;
    }
    lane->is_free = true;
    if (err != NULL) {
        release();
    }
    return err == NULL;
}

static void on_paused(struct pg_query *query, const struct error *err)
{
    if (!is_usable(query->data, err)) {
        return;
    }
    if (++pauses.n_done < json_array_size(pauses.names)) {
        dispatch(false);
        return;
    }
    close_lanes();
    pauses.state = PAUSE_COMPLETE;
    pauses.on_change();
}

static void on_open(struct pg_session *session, void *data, const struct error *err)
{
    (void)session;
    if (is_usable(data, err)) {
        dispatch(false);
    }
}

static void on_no_login(const PGresult *result, const struct error *err)
{
    (void)result;
    (void)err; /* The sessions that pause will meet it too. */
    pauses.is_looking = false;
    dispatch(true);
}

static void dispatch(bool has_no_login)
{
    for (struct lane **lane = pauses.lanes; lane < pauses.lanes + LANES_MAX && *lane != NULL; lane++) {
        const char *name = json_string_value(json_array_get(pauses.names, pauses.n_sent));
        if (name == NULL || !(*lane)->is_free) {
            continue;
        }
        if (!has_no_login && json_object_get(pauses.pause.busy, name) != NULL) {
            if (!pauses.is_looking) {
                pauses.is_looking = true;
                console_await_no_login(pauses.pause.writers, pauses.patient_until_ms, on_no_login);
            }
            return;
        }
        if (pg_session_query((*lane)->session, &(*lane)->query, PHRASE("PAUSE \"%s\"", name), 0, on_paused) !=
            ERR_OK) {
            release();
            return;
        }
        (*lane)->is_free = false;
        pauses.n_sent++;
    }
}

bool pauses_begin(const struct agent *agent, const struct pause *pause, void (*on_change)(void))
{
    json_t *names = list_names(pause->writers, pause->busy);
    if (!owe_resumes(names, pause->limit_ms)) {
        json_decref(names);
        return false;
    }
    close_lanes();
    json_decref(pauses.names);
    json_decref(pauses.pause.writers);
    json_decref(pauses.pause.busy);
    pauses.agent = agent;
    pauses.state = PAUSE_BEGUN;
    pauses.pause = *pause;
    (void)json_incref(pause->writers);
    (void)json_incref(pause->busy);
    (void)text_format(pauses.host, sizeof pauses.host, "%s", pause->host != NULL ? pause->host : "");
    pauses.on_change = on_change;
    pauses.names = names;
    pauses.n_sent = pauses.n_done = 0;
    pauses.end_ms = clock_now_ms() + pause->limit_ms;
    pauses.patient_until_ms = clock_now_ms() + pause->patience_ms;
    pauses.probe_ms = clock_now_ms() + PROBE_EVERY_MS;
    for (size_t i = 0; i < LANES_MAX && i < json_array_size(names); i++) {
        struct lane *lane = allocate(sizeof *lane);
        lane->query.data = lane;
        if (console_open(on_open, lane, &lane->session) != ERR_OK) {
            free(lane);
            break;
        }
        pauses.lanes[i] = lane;
    }
    return true;
}
