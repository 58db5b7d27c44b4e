#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/postmaster.h"
#include "agent/repository/embargo.h"
#include "agent/server/journal.h"
#include "agent/server/planned_stop.h"
#include "agent/server/proof.h"
#include "agent/server/server.h"
#include "agent/server/unit.h"
#include "agent/server/wal_archive.h"
#include "agent/wal/slot_files.h"
#include "base/container.h"
#include "cluster/reasons.h"

enum {
    PENDING_SHUTDOWN_MS = 4000,
    DIAGNOSIS_SHUTDOWN_MS = 40000,
    UNIT_LOOK_EVERY_MS = 200,
};

static bool is_ready(const struct job *job)
{
    struct postmaster postmaster;
    return postmaster_read(job->data, &postmaster) && strcmp(postmaster.status, "ready") == 0;
}

static void require_progress(struct job *job)
{
    wal_archive_require_supply(job);
    if (job->while_starting != NULL) {
        job->while_starting(job);
    }
}

/* pg_ctl itself looks only every 100 ms. Killing it does not affect the server. */
static bool has_waited_enough(struct job *job, void *data)
{
    struct postmaster postmaster;
    (void)data;
    require_progress(job);
    return is_ready(job) || (job_is_abandoned() && postmaster_read(job->data, &postmaster));
}

/* pg_ctl hands its --options to sh. They come from local files only, and each is quoted. */
static char *quote_options(struct job *job, const struct names *options)
{
    char *text = NULL;
    size_t length = 0;
    FILE *out = open_memstream(&text, &length);
    job_require(job, out != NULL, "start", "pg_ctl");
    for (size_t i = 0; i < options->n; i++) {
        (void)fputs(" '", out);
        for (const char *at = options->list[i]; *at != '\0'; at++) {
            (void)fputs(*at == '\'' ? "'\\''" : (char[]){*at, '\0'}, out);
        }
        (void)fputc('\'', out);
    }
    job_require(job, fclose(out) == 0, "start", "pg_ctl");
    return text;
}

static void run_pg_ctl(struct job *job, bool waits, const char *const *more_options)
{
    struct names options = {0};
    slot_files_hold(job->config);
    embargo_before_start(job->config);
    server_close_port(job->config);
    options_add_last(job->config, job->data, &options);
    options_add(&options, more_options);
    char *quoted = quote_options(job, &options);
    struct program program = {.arguments = ARGUMENTS(TEXT("%s/pg_ctl", job->bin), "start", "--pgdata",
                                                     job->data, "--options", quoted, "--log",
                                                     TEXT("%s/server.log", job->config->state_dir),
                                                     "--silent", waits ? "--wait" : "--no-wait", "--timeout",
                                                     "31536000" /* The job has its own. */),
                              .starts_server = true,
                              .should_stop = waits ? has_waited_enough : NULL};
    if (program_run(job, &program) == 127) {
        job_try_later(job, PROBLEM(.code = "program_missing", .message = program.output,
                                   .hint = "Check postgres.bin_dir in agent.yaml."));
    }
    free(quoted);
    names_release(&options);
}

/* The last line of @log with @word, from that word on; NULL if there is none. */
static const char *find_last(const char *log, const char *word)
{
    const char *last = NULL;
    for (const char *found = log; (found = strstr(found, word)) != NULL; found++) {
        last = found;
    }
    return last;
}

/* The last PANIC or FATAL that is not a refused login, as of the controllers' probes; NULL if there is none. */
static const char *find_cause(const char *log)
{
    const char *panic = find_last(log, "PANIC: "), *fatal = NULL;
    for (const char *found = log; (found = strstr(found, "FATAL: ")) != NULL; found++) {
        fatal = starts_with(found, "FATAL:  the database system is ") ? fatal : found;
    }
    return panic != NULL && (fatal == NULL || panic > fatal) ? panic : fatal;
}

enum start_outcome server_diagnose(struct job *job, struct kept_problem *ret_reason)
{
    char text[4096];
    struct postmaster postmaster;
    unit_stop(job, true); /* It may be about to try again. */
    run_pg_ctl(job, true,
               ARGUMENTS("-c", DIAGNOSIS_OPTION, "-c", "log_destination=stderr", "-c",
                         "logging_collector=off", "-c", "lc_messages=C"));
    if (postmaster_read(job->data, &postmaster) && strcmp(postmaster.status, "stopping") != 0) {
        server_stop_fast(job, DIAGNOSIS_SHUTDOWN_MS);
        job_try_later(job, PROBLEM(.code = REASON_SERVER_DOES_NOT_START,
                                   .message = TEXT(
                                       "PostgreSQL%s%s failed to start, but a test start has succeeded since",
                                       *job->config->service ? " as " : "", job->config->service)));
    }
    const char *path = TEXT("%s/server.log", job->config->state_dir);
    const char *log = last_lines(file_tail(path, text, sizeof text), 20);
    const char *start = find_last(log, "starting PostgreSQL"), *fatal = find_cause(log);
    log = start != NULL && (fatal == NULL || fatal > start) ? start : log;
    job_quote(job, last_lines(log, 5));
    const char *low = find_last(log, " is a lower setting than on the ");
    if (low != NULL) {
        for (unsigned words = 0; low > log && low[-1] != '\n' && (low[-1] != ' ' || ++words < 3); low--) {
        }
        problem_keep(ret_reason, PROBLEM(.code = "setting_below_primary",
                                         .message = PHRASE("cannot start as a standby: %.*s",
                                                           (int)strcspn(low, "\n"), low),
                                         .hint = PHRASE("Raise it on %s.", job->node)));
        return START_SET_TOO_LOW;
    }
    const char *why = fatal != NULL ? fatal : last_lines(log, 1);
    problem_keep(ret_reason, PROBLEM(.code = REASON_SERVER_DOES_NOT_START,
                                     .message = PHRASE("PostgreSQL did not start: %.*s (see %s)",
                                                       (int)strcspn(why, "\n"), why, path)));
    if (proves_recovery_impossible(log)) {
        return START_UNRECOVERABLE;
    }
    return strstr(log, "startup process failure") != NULL && !has_system_error(log) ? START_NOT_RECOVERED
                                                                                    : START_FAILED;
}

/* False: systemd reports a failure. */
static bool launch(struct job *job, bool waits)
{
    struct postmaster postmaster;
    if (!journal_has_server(job)) {
        job_ask_for_clone(job, "a rewind or clone was interrupted: it needs a clone");
    }
    if (planned_stop_read(job->config, NULL) != STOP_NONE) {
        job_try_later(
            job, container_is_here()
                     ? PROBLEM(.code = REASON_SERVER_STOPPED, .message = "its container is stopping")
                     : PROBLEM(.code = REASON_SERVER_STOPPED,
                               .message = TEXT("%s was stopped on purpose", job->config->service),
                               .hint = PHRASE("Run \"systemctl start %s\" there.", job->config->service)));
    }
    /* A shutdown cannot be cancelled, and orphans of a postmaster keep the next one from starting. */
    if (postmaster_read(job->data, &postmaster)) {
        if (strcmp(postmaster.status, "stopping") != 0) {
            return true;
        }
        server_stop_fast(job, PENDING_SHUTDOWN_MS);
    } else if (postmaster.pid != 0) {
        server_end_processes(job);
    }
    job_step(job, "server.starting");
    if (*job->config->service != '\0') {
        return unit_start(job, waits);
    }
    (void)unlink(CONTAINER_START_FAILED);
    run_pg_ctl(job, waits, NULL);
    return true;
}

enum start_outcome server_start_once(struct job *job, struct kept_problem *ret_reason)
{
    struct postmaster postmaster;
    if (!launch(job, true)) {
        return server_diagnose(job, ret_reason);
    }
    while (!is_ready(job)) {
        /* Units may start PostgreSQL only after systemctl has returned. */
        bool is_running = postmaster_read(job->data, &postmaster);
        if (!is_running && unit_has_ended(job)) {
            return server_diagnose(job, ret_reason);
        }
        require_progress(job);
        job_wait_attended(job, is_running ? 20 : UNIT_LOOK_EVERY_MS, "PostgreSQL did not accept connections");
    }
    job_step(job, "server.started");
    return START_READY;
}

void server_start_without_waiting(struct job *job)
{
    (void)launch(job, false);
}
