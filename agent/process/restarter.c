/* Watches for the end of the server. It has a crashed one started if the leader allows that (crash.h), and passes a
 * planned stop on to the leader (planned_stop.h). */
#include <string.h>

#include "agent/activity.h"
#include "agent/health/health.h"
#include "agent/lock.h"
#include "agent/postmaster.h"
#include "agent/process/operation.h"
#include "agent/process/parts.h"
#include "agent/repair/backoff.h"
#include "agent/repair/crash.h"
#include "agent/server/planned_stop.h"
#include "agent/settings.h"
#include "agent/wal/archiver.h"
#include "base/clock.h"
#include "base/json_stream.h"

enum {
    ATTEMPTS_MAX = 3,
    ATTEMPTS_WINDOW_MS = 600000,
    RETRY_FIRST_MS = 15000,
    RETRY_SECOND_MS = 60000,
    BUSY_MS = 2000, /* Another operation was running. */
    /* It looked like a crash, but was none. That may change, as when systemd has yet to notice. The pause doubles. */
    RECHECK_FIRST_MS = 500,
    RECHECK_MOST_MS = 30000,
    LEADERLESS_MS = 5000, /* Longer than an election. */
    START_TIMEOUT_MS = 3600000,
    ROOM_BYTES = 32 << 20, /* Two WAL segments. */
};

static struct {
    struct agent *agent;
    bool is_allowed;   /* By the leader's last report. */
    bool has_handover; /* That leader's release knows of planned stops. */
    bool has_crashed, is_working, is_starting;
    bool lacks_room; /* The last attempt was made on a disk that is still full. */
    uint64_t due_ms, recheck_ms;
    uint64_t attempts_ms[ATTEMPTS_MAX]; /* The newest first; 0: none. */
    unsigned n_failures;                /* In a row. */
    char error[512];
    struct work startup; /* Until the server accepts connections. */
} restarter;

static void forget_crash(void)
{
    restarter.has_crashed = false;
    restarter.n_failures = 0;
    restarter.due_ms = 0;
    *restarter.error = '\0';
}

static void recheck_later(void)
{
    const uint64_t pause_ms = restarter.recheck_ms == 0 ? RECHECK_FIRST_MS : 2 * restarter.recheck_ms;
    restarter.recheck_ms = pause_ms < RECHECK_MOST_MS ? pause_ms : RECHECK_MOST_MS;
    restarter.due_ms = clock_now_ms() + restarter.recheck_ms;
}

static bool has_used_attempts(uint64_t now)
{
    uint64_t oldest_ms = restarter.attempts_ms[ATTEMPTS_MAX - 1];
    return oldest_ms != 0 && now - oldest_ms < ATTEMPTS_WINDOW_MS;
}

/* Without a leader there is no failover, so its last word on this node is enough. A released node has no stamp. */
static bool may_start(uint64_t now)
{
    const struct routing *routing = health_routing();
    uint64_t awake_ms = routing->awake_ms;
    bool is_leaderless =
        now - (routing->leader_ms > awake_ms ? routing->leader_ms : awake_ms) >= LEADERLESS_MS;
    bool is_allowed = is_leaderless ? routing->is_startable &&
                                          settings_read_stamp(restarter.agent->config.data_dir).epoch != 0
                                    : restarter.is_allowed && routing_is_fresh(routing->leader_ms, now);
    return is_allowed && !has_used_attempts(now) && !restarter.lacks_room;
}

static void note_attempt(const json_t *answer)
{
    uint64_t now = clock_now_ms();
    /* A full disk gets one attempt, and leaves the others for the time when there is space. */
    restarter.lacks_room = space_is_below(ROOM_BYTES);
    if (!restarter.lacks_room) {
        (void)memmove(restarter.attempts_ms + 1, restarter.attempts_ms,
                      (ATTEMPTS_MAX - 1) * sizeof(uint64_t));
        restarter.attempts_ms[0] = now;
    }
    if (json_count_at(answer, "code") == AGENT_DONE) {
        log_warning("server.restarted", "msg=\"PostgreSQL had crashed, and was started again\"");
        forget_crash();
        return;
    }
    const char *line = last_lines(json_text_at(answer, "output"), 1),
               *prefix = TEXT("%s: ", restarter.agent->config.node);
    line += starts_with(line, prefix) ? strlen(prefix) : 0;
    (void)text_format(restarter.error, sizeof restarter.error, "%.*s", (int)strcspn(line, "\n"), line);
    restarter.due_ms = now + (restarter.lacks_room          ? BUSY_MS
                              : ++restarter.n_failures == 1 ? RETRY_FIRST_MS
                                                            : RETRY_SECOND_MS);
}

static void on_done(void *data, const json_t *answer)
{
    const json_t *result = json_object_get(answer, "result");
    (void)data;
    restarter.is_working = restarter.is_starting = false;
    if (result == NULL && json_count_at(answer, "code") == AGENT_TRY_LATER) {
        restarter.due_ms = clock_now_ms() + BUSY_MS;
    } else if (result == NULL) {
        recheck_later();
    } else if (!json_is_true(json_object_get(result, "crashed"))) {
        forget_crash();
        recheck_later();
    } else {
        restarter.has_crashed = true;
        if (json_is_true(json_object_get(result, "started"))) {
            note_attempt(answer);
        }
    }
}

static void look_for_crash(void)
{
    const struct agent_config *config = &restarter.agent->config;
    struct postmaster postmaster;
    struct error err;
    uint64_t now = clock_now_ms();
    if (!config->restarts || restarter.is_working) {
        return;
    }
    restarter.lacks_room = restarter.lacks_room && space_is_below(ROOM_BYTES);
    if (health_is_connected() || postmaster_read(config->data_dir, &postmaster) ||
        planned_stop_read(config, NULL) != STOP_NONE) {
        forget_crash();
        restarter.recheck_ms = 0;
        return;
    }
    bool starts = may_start(now);
    if (now < restarter.due_ms ||
        (restarter.has_crashed
             ? !starts
             : !server_ended_abruptly(config->data_dir) && !planned_stop_was_overtaken(config)) ||
        lock_holder(config->state_dir) != 0) {
        return;
    }
    json_t *request =
        json_pack("{s:s, s:i, s:{s:b, s:b}}", "verb", VERB_RESTART_CRASHED, "timeout_ms", START_TIMEOUT_MS,
                  "arguments", "crashed", restarter.has_crashed, "start", starts);
    restarter.is_working =
        operation_start(restarter.agent->loop, config, request, on_done, NULL, &err) != NULL;
    restarter.is_starting = restarter.is_working && starts;
    json_decref(request);
}

static void look_for_stop(void)
{
    const struct agent_config *config = &restarter.agent->config;
    struct postmaster running;
    uint64_t now = clock_now_ms();
    pid_t stopped = 0;
    enum stop_state state = planned_stop_read(config, &stopped);
    if (state == STOP_MADE && postmaster_read(config->data_dir, &running) && running.pid != stopped) {
        planned_stop_forget(config); /* It was started without its unit. */
    } else if (state == STOP_WAITING && routing_is_fresh(health_routing()->leader_ms, now)) {
        if (!restarter.has_handover) {
            planned_stop_answer(config, stopped,
                                "the leading controller is too old to move the clients away");
        }
    } else if (state == STOP_WAITING && now - health_routing()->awake_ms > EVIDENCE_MS) {
        planned_stop_answer(config, stopped, "no controller leads, so the clients were not moved away");
    }
}

/* The last progress is kept when the server is up, because the controllers see that only a moment later. */
static void look_at_startup(void)
{
    const char *data = restarter.agent->config.data_dir;
    struct postmaster postmaster;
    if (health_is_connected()) {
        return;
    }
    if (!postmaster_read(data, &postmaster)) {
        restarter.startup = (struct work){0};
    } else if (strcmp(postmaster.status, "starting") == 0) {
        (void)work_look(&restarter.startup, data, clock_now_ms());
    }
}

void restarter_tick(struct agent *agent)
{
    restarter.agent = agent;
    look_for_stop();
    look_for_crash();
    look_at_startup();
    archiver_tick(&agent->config);
}

void restarter_hear_leader(struct agent *agent, const struct leader_orders *orders)
{
    restarter.is_allowed = orders->starts;
    restarter.has_handover = orders->has_start;
    if (*orders->stop.text != '\0' && planned_stop_read(&agent->config, NULL) == STOP_WAITING) {
        planned_stop_answer(&agent->config, (pid_t)orders->stop.postmaster, orders->stop.text);
    }
    if (orders->is_wanted) {
        planned_stop_forget(&agent->config);
        backoff_forget(&agent->config);
    }
    restarter_tick(agent);
}

void restarter_describe(struct agent_status *ret_status)
{
    const struct agent_config *config = &restarter.agent->config;
    struct server_status *server = &ret_status->server;
    pid_t postmaster = 0;
    ret_status->has_startup = restarter.startup.moved_ms != 0;
    ret_status->startup.idle_ms = clock_now_ms() - restarter.startup.moved_ms;
    enum stop_state stop = planned_stop_read(config, &postmaster);
    if (stop != STOP_NONE) {
        server->state = stop == STOP_WAITING ? SERVER_STOPPING : SERVER_STOPPED;
        server->postmaster = (uint64_t)postmaster;
    } else if (restarter.has_crashed) {
        server->state = restarter.is_starting               ? SERVER_STARTING
                        : has_used_attempts(clock_now_ms()) ? SERVER_FAILED
                                                            : SERVER_CRASHED;
        (void)text_format(server->reason, sizeof server->reason, "%s",
                          *restarter.error == '\0' && restarter.lacks_room
                              ? "The agent starts it when its disk has 32 MB free."
                              : restarter.error);
    }
    (void)text_format(server->unit, sizeof server->unit, "%s",
                      server->state != SERVER_AS_USUAL ? config->service : "");
}
