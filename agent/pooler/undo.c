#include "agent/pooler/undo.h"

#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "agent/files.h"
#include "agent/local_pooler.h"
#include "agent/pooler/console.h"
#include "base/clock.h"
#include "base/json_each.h"
#include "base/json_stream.h"

enum { RETRY_MS = 1000, ORPHAN_MS = 300000 };

static const char *const names[UNDO_NR] = {"pause", "wait", "idle", "size", "file"};

#define UNDO_PATH(run_dir, kind) TEXT("%s/pooler-owed.%s", run_dir, names[kind])

static struct {
    const struct agent *agent;
    uv_process_t process;
    bool has_process;
    int fd; /* A byte wakes the keeper, and the end tells it that the agent is dead. */
    uint64_t start_ms;
} keeper;

/* --- The agent */

static void on_closed(uv_handle_t *handle)
{
    (void)handle;
    keeper.has_process = false;
}

static void on_exit_of_keeper(uv_process_t *process, int64_t status, int signal)
{
    (void)status;
    (void)signal;
    (void)close(keeper.fd);
    keeper.fd = -1;
    uv_close((uv_handle_t *)process, on_closed);
}

void undo_tick(const struct agent *agent)
{
    int ends[2];
    if (keeper.has_process || clock_now_ms() < keeper.start_ms ||
        socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) {
        return;
    }
    char name[] = "pgregent-agent", option[] = "--keeper";
    uv_stdio_container_t stdio[] = {{.flags = UV_INHERIT_FD, .data.fd = ends[1]},
                                    {.flags = UV_IGNORE},
                                    {.flags = UV_INHERIT_FD, .data.fd = STDERR_FILENO}};
    const uv_process_options_t options = {
        .exit_cb = on_exit_of_keeper,
        .file = "/proc/self/exe",
        .args = (char *[]){name, option, TEXT("%s", agent->config.run_dir), NULL},
        .cwd = "/",
        .flags = UV_PROCESS_DETACHED,
        .stdio_count = 3,
        .stdio = stdio};
    keeper.agent = agent;
    keeper.fd = ends[0];
    keeper.has_process = true;
    keeper.start_ms = clock_now_ms() + RETRY_MS;
    if (uv_spawn(agent->loop, &keeper.process, &options) != 0) {
        on_exit_of_keeper(&keeper.process, 0, 0);
    }
    (void)close(ends[1]);
}

bool undo_write(enum undo_kind kind, json_t *commands, uint64_t due_in_ms)
{
    char directory[PATH_SIZE_MAX];
    uint32_t port;
    if (keeper.agent == NULL || !socket_path_parse(keeper.agent->config.pooler_socket, directory, &port)) {
        json_decref(commands);
        return false;
    }
    const struct agent_config *config = &keeper.agent->config;
    json_t *note = json_pack(
        "{s:i, s:I, s:s, s:s, s:s, s:o}", "agent", (int)getpid(), "due_ms",
        (json_int_t)clock_now_ms() + (json_int_t)due_in_ms, "host", directory, "port", PHRASE("%u", port),
        "unless", kind == UNDO_PAUSE ? HOOK_STATE_PATH(config, "lease") : "", "commands", commands);
    char *text = json_dumps(note, JSON_COMPACT);
    const bool is_written = text != NULL && file_replace(UNDO_PATH(config->run_dir, kind), text, false);
    free(text);
    json_decref(note);
    return is_written && send(keeper.fd, "", 1, MSG_DONTWAIT | MSG_NOSIGNAL) == 1;
}

void undo_cancel(enum undo_kind kind)
{
    if (keeper.agent != NULL) {
        (void)unlink(UNDO_PATH(keeper.agent->config.run_dir, kind));
    }
}

bool undo_exists(const struct agent_config *config, enum undo_kind kind)
{
    return path_exists(UNDO_PATH(config->run_dir, kind));
}

/* --- The keeper */

/* A PgBouncer that is down has nothing to undo, and one that hangs keeps the record. A command may fail, such as RESUME of
 * a database that is not paused. The hook script ends every pause once it has a lease, so RESUME must not lift its. */
static bool run_record(const json_t *note)
{
    const char *const keys[] = {"dbname", "host", "port", "connect_timeout", NULL};
    const char *const values[] = {CONSOLE_LOGIN, json_text_at(note, "host"), json_text_at(note, "port"), "2",
                                  NULL};
    const uint64_t began_ms = clock_now_ms();
    PGconn *conn = PQconnectdbParams(keys, values, 1);
    const bool is_down = PQstatus(conn) != CONNECTION_OK && clock_now_ms() - began_ms < RETRY_MS;
    JSON_EACH (command, json_object_get(note, "commands")) {
        if (json_is_string(command) && !path_exists(json_text_at(note, "unless"))) {
            PQclear(PQexec(conn, json_string_value(command)));
        }
    }
    const bool is_done = is_down || PQstatus(conn) == CONNECTION_OK;
    PQfinish(conn);
    return is_done;
}

/* Returns the time until it has to look again; -1: there is no record. */
static int look_at(const char *path, pid_t agent, bool is_orphan)
{
    json_t *note = json_load_file(path, 0, NULL);
    const bool is_own = json_count_at(note, "agent") == (uint64_t)agent;
    const uint64_t due_ms = is_own && !is_orphan ? json_count_at(note, "due_ms") : 0, now = clock_now_ms();
    int wait_ms = RETRY_MS;
    if (note == NULL || (is_orphan && !is_own)) {
        wait_ms = -1;
    } else if (now < due_ms) {
        wait_ms = due_ms - now < RETRY_MS ? (int)(due_ms - now) : RETRY_MS;
    } else if (run_record(note)) {
        json_t *latest = json_load_file(path, 0, NULL);
        wait_ms = json_equal(note, latest) && unlink(path) == 0 ? -1 : RETRY_MS;
        json_decref(latest);
    }
    json_decref(note);
    return wait_ms;
}

int undo_run_keeper(const char *run_dir)
{
    const pid_t agent = getppid();
    (void)prctl(PR_SET_NAME, "pgregent-keeper");
    (void)signal(SIGHUP, SIG_IGN); /* A signal for the whole unit is meant for the agent. */
    (void)signal(SIGTERM, SIG_IGN);
    for (uint64_t end_ms = 0;;) {
        char bytes[256];
        int wait_ms = -1;
        for (enum undo_kind kind = 0; kind < UNDO_NR; kind++) {
            const int its_ms = look_at(UNDO_PATH(run_dir, kind), agent, end_ms != 0);
            wait_ms = wait_ms < 0 || (its_ms >= 0 && its_ms < wait_ms) ? its_ms : wait_ms;
        }
        if (end_ms != 0 && (wait_ms < 0 || clock_now_ms() >= end_ms)) {
            return EXIT_SUCCESS;
        }
        if (poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, end_ms == 0, wait_ms) > 0 &&
            read(STDIN_FILENO, bytes, sizeof bytes) <= 0) {
            end_ms = clock_now_ms() + ORPHAN_MS;
        }
    }
}
