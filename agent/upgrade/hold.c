/* Holds all clients of PgBouncer, readers too, since every server stops.
 *
 * The worker that has paused PgBouncer stays to resume it, so the agent may restart meanwhile. It does that when the routes
 * are set in a later epoch, when its file is removed, or when no leader has renewed that file for LEASE_S. */
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include <uv.h>

#include "agent/pooler/console.h"
#include "agent/pooler/pool_files.h"
#include "agent/upgrade/internal.h"
#include "agent/upgrade/upgrade.h"
#include "base/clock.h"
#include "base/pg_blocking.h"

enum { LEASE_S = 60, LOOK_EVERY_MS = 5 };

/* NULL if the host has no PgBouncer, or that is down, and so has no clients. */
static PGconn *open_console(const struct job *job)
{
    char directory[PATH_SIZE_MAX];
    uint32_t port;
    PGconn *console =
        !socket_path_parse(job->config->pooler_socket, directory, &port)
            ? NULL
            : PQconnectdbParams((const char *[]){"dbname", "host", "port", "connect_timeout", NULL},
                                (const char *[]){CONSOLE_LOGIN, directory, PHRASE("%u", port), "2", NULL}, 1);
    if (PQstatus(console) != CONNECTION_OK) {
        PQfinish(console);
        return NULL;
    }
    return console;
}

/* In a session of its own, since a failed command ends that. The caller clears the result, which may be NULL. */
static PGresult *command(const struct job *job, const char *text, uint64_t patience_ms)
{
    struct error err;
    uint64_t deadline_ms = clock_now_ms() + patience_ms;
    PGconn *console = open_console(job);
    PGresult *result = console != NULL ? pg_blocking_run(console, text, pg_until, &deadline_ms, &err) : NULL;
    PQfinish(console);
    return result;
}

uint64_t hold_find_limit_ms(struct job *job)
{
    PGresult *config = command(job, "SHOW CONFIG", CONSOLE_TIMEOUT_MS);
    const double seconds = config != NULL ? strtod(console_setting(config, "query_wait_timeout"), NULL) : 0;
    PQclear(config);
    return (uint64_t)(seconds * 1000);
}

/* The pause of a pool in session mode would wait for its clients to leave. They lose their servers like direct ones. */
static bool has_sessions(const PGresult *pools)
{
    bool has = false;
    for (int row = 0; row < PQntuples(pools); row++) {
        has |= strcmp(pg_cell(pools, row, "pool_mode"), "session") == 0 &&
               console_number(pools, row, "sv_active") > 0;
    }
    return has;
}

static bool is_logging_in(const PGresult *pools)
{
    bool is = false;
    for (int row = 0; row < PQntuples(pools); row++) {
        is |= console_number(pools, row, "sv_login") > 0;
    }
    return is;
}

static bool is_wanted(const struct job *job)
{
    struct stat status;
    return stat(HOLD_PATH(job->config), &status) == 0 && time(NULL) - status.st_mtim.tv_sec < LEASE_S &&
           pool_files_read_moved_epoch(job->config) <= job->epoch;
}

void hold_begin(struct job *job)
{
    const uint64_t patience_ms = json_count_at(job->arguments, "pause_deadline_ms"),
                   begun_ms = clock_now_ms();
    PGresult *pools = command(job, "SHOW POOLS", CONSOLE_TIMEOUT_MS);
    while (is_logging_in(pools) &&
           clock_now_ms() - begun_ms < patience_ms / 5) { /* See console_await_no_login(). */
        PQclear(pools);
        pools = command(job, "SHOW POOLS", CONSOLE_TIMEOUT_MS);
    }
    if (pools == NULL) {
        return;
    }
    job_require(job, file_replace(HOLD_PATH(job->config), "", false), "write", HOLD_PATH(job->config));
    PGresult *paused = command(job, "PAUSE", patience_ms);
    if (paused == NULL && !has_sessions(pools)) {
        hold_end(job);
        upgrade_refuse(
            job, PHRASE("PgBouncer did not pause within %llu ms", (unsigned long long)patience_ms),
            "A transaction is probably still open, on the primary or on a standby.",
            "Find it by xact_start in pg_stat_activity and end it, or raise switchover.pause_deadline.");
    }
    PQclear(paused);
    PQclear(pools);
    job_answer(job);
    while (is_wanted(job)) {
        uv_sleep(LOOK_EVERY_MS);
    }
    hold_end(job);
}

/* The hook may have written the routes and not loaded them yet. */
void hold_end(struct job *job)
{
    if (path_exists(HOLD_PATH(job->config))) {
        PQclear(command(job, "RELOAD", CONSOLE_TIMEOUT_MS));
        PQclear(command(job, "RESUME", CONSOLE_TIMEOUT_MS));
        (void)unlink(HOLD_PATH(job->config));
    }
}
