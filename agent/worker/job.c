#include "agent/worker/job.h"

#include <errno.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "agent/answer.h"
#include "agent/lock.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "cluster/progress.h"
#include "cluster/reasons.h"

enum { LINE_SIZE = 1024, LOOK_EVERY_MS = 100, EXTEND_EVERY_MS = 250 };

/* Keeps the end, as ASCII: the text may come from any program, in any encoding. */
static void append(struct job *job, const char *prefix, const char *line)
{
    const char *text = TEXT("%s%.*s\n", prefix, LINE_SIZE, line);
    size_t used = strlen(job->output), length = strlen(text);
    while (used + length >= sizeof job->output) {
        const char *rest = strchr(job->output, '\n') + 1;
        used = strlen(rest);
        (void)memmove(job->output, rest, used);
        job->output[used] = '\0';
    }
    for (; *text != '\0'; text++) {
        job->output[used++] = *text >= ' ' && *text < 0x7f ? *text : ' ';
    }
    job->output[used - 1] = '\n';
    job->output[used] = '\0';
}

/* On a terminal, it replaces the line of progress. */
static void show(const struct job *job, const char *line)
{
    if (job->is_joining) {
        (void)dprintf(STDERR_FILENO, "%s%s\n", isatty(STDERR_FILENO) ? "\r\033[K" : "", line);
    }
}

void job_say(struct job *job, const char *format, ...)
{
    char line[LINE_SIZE];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(line, sizeof line, format, args);
    va_end(args);
    for (size_t end = strlen(line); end > 0 && line[end - 1] == '\n'; end--) {
        line[end - 1] = '\0';
    }
    append(job, TEXT("%s: ", job->node), line);
    show(job, line);
    log_info("operation.note", "verb=%s msg=\"%s\"", job->verb, line);
}

static void add_problem(struct job *job, const char *prefix, struct problem problem)
{
    char line[LINE_SIZE];
    struct kept_problem parts; /* None is NULL. */
    problem_keep(&parts, problem);
    append(job, TEXT("%s%s: ", prefix, job->node), answer_format_line(problem, line, sizeof line));
    log_info("operation.note", "verb=%s reason_code=%s detail=\"%s\" hint=\"%s\" msg=\"%s\"", job->verb,
             parts.code, parts.detail, parts.hint,
             answer_format_line(PROBLEM(.message = problem.message), line, sizeof line));
}

void job_say_problem(struct job *job, struct problem problem)
{
    add_problem(job, "", problem);
}

void job_warn(struct job *job, struct problem problem)
{
    add_problem(job, "warning: ", problem);
    bool is_graver = strcmp(problem.code, REASON_SERVER_WOULD_NOT_START) == 0 &&
                     strcmp(job->problem.code, REASON_SERVER_WOULD_NOT_START) != 0;
    if (job->code == AGENT_DONE && (*job->problem.message == '\0' || is_graver)) {
        problem_keep(&job->problem, problem);
    }
}

void job_quote(struct job *job, const char *lines)
{
    while (*lines != '\0') {
        size_t length = strcspn(lines, "\n");
        const char *line = TEXT("%.*s", (int)length, lines);
        append(job, "", line);
        show(job, line);
        log_info("operation.output", "verb=%s msg=\"%s\"", job->verb, line);
        lines += length + strspn(lines + length, "\n");
    }
}

/* --- The end */

void job_answer(struct job *job)
{
    if (job->has_answered) {
        return;
    }
    job->has_answered = true;
    json_t *answer =
        json_pack("{s:i, s:s, s:o*, s:o*}", "code", job->code, "output", job->output, "result", job->result,
                  "problem", answer_encode_problem(job->node, problem_borrow(&job->problem)));
    (void)dprintf(WORKER_FD, "%s\n", json_dumps(answer, JSON_COMPACT));
}

void job_finish(struct job *job)
{
    if (job->phase != NULL) {
        (void)unlink(TEXT("%s/" PROGRESS_FILE, job->config->state_dir));
    }
    if (job->phase != NULL && job->is_joining && isatty(STDERR_FILENO)) {
        (void)dprintf(STDERR_FILENO, "\n");
    }
    lock_release(); /* The next request may follow the answer at once. */
    unsigned long long took_ms = clock_now_ms() - job->started_ms;
    if (job->code == AGENT_DONE) {
        log_info("operation.completed", "verb=%s epoch=%u code=%d took_ms=%llu msg=\"%s of %s completed\"",
                 job->verb, job->epoch, job->code, took_ms, job->verb, job->node);
    } else {
        log_warning("operation.failed",
                    "verb=%s epoch=%u code=%d took_ms=%llu reason_code=%s msg=\"%s of %s failed\"", job->verb,
                    job->epoch, job->code, took_ms, job->problem.code, job->verb, job->node);
    }
    job_answer(job);
    _exit(0);
}

__attribute__((noreturn)) static void fail(struct job *job, enum agent_code code, struct problem problem)
{
    if (job->code == AGENT_DONE) {
        job->code = code;
        problem_keep(&job->problem, problem);
        job_say_problem(job, problem);
        if (code == AGENT_TRY_LATER && job->on_try_later != NULL) {
            job->on_try_later(job);
        }
        if (job->on_failure != NULL) {
            char output[sizeof job->output];
            (void)memcpy(output, job->output, sizeof output);
            job->on_failure(job);
            (void)memcpy(job->output, output, sizeof output); /* The cause stays the last line. */
        }
    }
    job_finish(job);
}

void job_try_later(struct job *job, struct problem problem)
{
    fail(job, AGENT_TRY_LATER, problem);
}

void job_hold(struct job *job, enum agent_code code, struct problem problem)
{
    job->on_failure = NULL;
    fail(job, code, problem);
}

void job_refuse(struct job *job, struct problem problem)
{
    if (job->code == AGENT_DONE && strcmp(job->verb, "rejoin") == 0) {
        job->result = json_pack("{s:b}", AGENT_NEEDS_CLONE, false);
    }
    fail(job, AGENT_REFUSED, problem);
}

void job_ask_for_clone(struct job *job, const char *format, ...)
{
    char why[LINE_SIZE];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(why, sizeof why, format, args);
    va_end(args);
    fail(job, AGENT_REFUSED, PROBLEM(.code = "needs_clone", .message = why));
}

void job_require(struct job *job, bool is_done, const char *action, const char *path)
{
    if (!is_done) {
        job_try_later(job, PROBLEM(.code = "file_access_failed",
                                   .message = TEXT("could not %s %s: %s", action, path, strerror(errno))));
    }
}

/* --- Waiting */

bool job_is_abandoned(void)
{
    struct pollfd agent = {.fd = WORKER_FD};
    return poll(&agent, 1, 0) > 0; /* Only a hangup or an error is reported. */
}

uint64_t job_remaining_ms(const struct job *job)
{
    uint64_t now = clock_now_ms();
    return job->deadline_ms > now ? job->deadline_ms - now : 0;
}

bool job_reports_progress(const struct job *job)
{
    return json_is_true(json_object_get(job->arguments, AGENT_REPORTS_PROGRESS));
}

bool job_is_awaited(void *job)
{
    return job_remaining_ms(job) > 0 && !job_is_abandoned();
}

void job_extend(struct job *job)
{
    const uint64_t now = clock_now_ms();
    if (now - job->extended_ms < EXTEND_EVERY_MS || now + job->timeout_ms <= job->deadline_ms) {
        return;
    }
    job->extended_ms = now;
    job->deadline_ms = now + job->timeout_ms;
    if (job_reports_progress(job) && !job->has_answered) {
        (void)dprintf(WORKER_FD, "{\"progress\": true}\n");
    }
}

void job_wait(struct job *job, unsigned ms, const char *what)
{
    const uint64_t now = clock_now_ms();
    if (*job->data != '\0' && now - job->started_ms >= EXTEND_EVERY_MS &&
        now - job->looked_ms >= LOOK_EVERY_MS) {
        job->looked_ms = now;
        if (work_look(&job->server_work, job->data, now)) {
            job_extend(job);
        }
    }
    if (job_remaining_ms(job) == 0) {
        job_try_later(job,
                      PROBLEM(.code = "operation_timed_out", .message = TEXT("%s within the timeout", what)));
    }
    (void)poll(NULL, 0, (int)ms);
}

void job_wait_attended(struct job *job, unsigned ms, const char *what)
{
    if (job_is_abandoned()) {
        job_try_later(job, PROBLEM(.code = "request_abandoned",
                                   .message = TEXT("%s before the controller stopped waiting", what)));
    }
    job_wait(job, ms, what);
}

/* --- For observers */

void job_progress(struct job *job, const char *phase, uint64_t bytes, uint64_t total_bytes)
{
    uint64_t now = clock_now_ms();
    if (bytes != job->last_bytes) {
        job->last_bytes = bytes;
        job_extend(job);
    }
    if (job->phase == NULL || strcmp(job->phase, phase) != 0 || bytes < job->phase_bytes) {
        job->phase = phase;
        job->phase_ms = now;
        job->phase_bytes = bytes;
    }
    uint64_t rate = now > job->phase_ms ? (bytes - job->phase_bytes) * 1000 / (now - job->phase_ms) : 0;
    const char *text =
        TEXT("{\"operation\": \"%s\", \"phase\": \"%s\", \"bytes\": %llu, \"total_bytes\": %llu, "
             "\"bytes_per_second\": %llu, \"reason\": \"%s\", \"pid\": %d}\n",
             strcmp(job->verb, "reclone") == 0 ? "clone" : "rewind", phase, (unsigned long long)bytes,
             (unsigned long long)total_bytes, (unsigned long long)rate,
             job->reason != NULL ? job->reason : "", getpid());
    (void)file_replace(TEXT("%s/" PROGRESS_FILE, job->config->state_dir), text, false);
    if (job->is_joining && isatty(STDERR_FILENO)) {
        (void)dprintf(STDERR_FILENO, "\r\033[K%s%s", phase,
                      total_bytes == 0 ? ""
                                       : TEXT(" %llu/%llu kB (%llu%%)", (unsigned long long)bytes >> 10,
                                              (unsigned long long)total_bytes >> 10,
                                              (unsigned long long)(bytes * 100 / total_bytes)));
    }
}

void job_step(struct job *job, const char *name)
{
    log_debug("operation.step", "verb=%s step=%s", job->verb, name);
    if (FAILPOINT(name)) {
        job_try_later(job, PROBLEM(.message = PHRASE("failpoint %s", name)));
    }
}
