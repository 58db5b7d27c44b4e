/* Deletes the backups that the retention no longer covers. No other call of pgBackRest deletes any. */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/backup/actions.h"
#include "agent/backup/pgbackrest.h"
#include "agent/backup/survey.h"
#include "agent/backup/task.h"
#include "agent/deletion/deletion.h"
#include "agent/postmaster.h"
#include "base/clock.h"
#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/problem_json.h"

enum { BALLAST_BYTES = 32 << 20, DAY_MS = 86400000 };

static bool is_sound(const struct job *job, const struct backup *backup)
{
    const json_t *damaged = json_object_get(json_object_get(job->arguments, "own"), "damaged");
    JSON_EACH (label, json_object_get(damaged, "backups")) {
        if (json_is_string(label) && strcmp(json_string_value(label), backup->label) == 0) {
            return false;
        }
    }
    return !backup->has_bad_pages;
}

/* What the retention covers. */
struct cover {
    const struct backup *oldest; /* NULL: it reaches further back than the backups. */
    unsigned n_full, n_sound;
};

/* pgBackRest's rule, but only sound backups count. */
static struct cover find_cover(const struct job *job, const struct survey *survey)
{
    const json_t *options = json_object_get(survey->repository.definition, "options");
    const int64_t retention = strtol(json_text_at(options, "repo1-retention-full"), NULL, 10);
    const bool counts_days = json_text_is(options, "repo1-retention-full-type", "time");
    struct cover cover = {0};
    for (size_t i = survey->catalog.n_backups; i > 0 && cover.oldest == NULL; i--) {
        const struct backup *it = &survey->catalog.backups[i - 1];
        cover.n_full += strcmp(it->type, "full") == 0;
        if (strcmp(it->type, "full") == 0 && is_sound(job, it)) {
            cover.n_sound++;
            const bool is_enough = counts_days ? (clock_wall_ms() - it->finished_ms) / DAY_MS >= retention
                                               : cover.n_sound == retention;
            cover.oldest = is_enough ? it : NULL;
        }
    }
    return cover;
}

static bool keeps_all(const struct job *job, const struct survey *survey, struct cover cover)
{
    return !deletion_allows_expiry(job, survey->repository.definition) ||
           (cover.oldest == NULL && cover.n_sound < cover.n_full);
}

static bool run_expire(struct job *job, const struct survey *survey, struct cover cover,
                       const char *const *options, struct program *program)
{
    struct names arguments = {0};
    names_add(&arguments, "expire");
    options_add(&arguments, options);
    if (cover.n_sound < cover.n_full) {
        options_add(&arguments, ARGUMENTS("--repo1-retention-full-type=count",
                                          TEXT("--repo1-retention-full=%u", cover.n_full)));
    }
    const int status = pgbackrest_try(job, &survey->repository, (const char *const *)arguments.list, program);
    names_release(&arguments);
    return status == 0;
}

json_t *expire_backups(struct job *job, const struct survey *survey, bool is_before_backup)
{
    const char *ballast = TEXT("%s/.pgregent-ballast", survey->repository.location);
    const struct cover cover = find_cover(job, survey);
    /* Before 2.59, `expire` also deletes an unfinished backup, which the next one would resume. */
    if (keeps_all(job, survey, cover) ||
        (is_before_backup && (cover.oldest == NULL || cover.oldest == survey->catalog.backups))) {
        return json_null();
    }
    struct program program = {.is_apart = true, .has_no_deadline = true};
    task_progress(job, "expiring", -1);
    if (*ballast == '/') { /* `expire` writes before it deletes. */
        (void)unlink(ballast);
    }
    const bool has_expired = run_expire(job, survey, cover, ARGUMENTS(NULL), &program);
    const int fd = *ballast == '/' ? open(ballast, O_WRONLY | O_CREAT | O_CLOEXEC, 0600) : -1;
    if (fd >= 0) {
        (void)posix_fallocate(fd, 0, BALLAST_BYTES);
        (void)close(fd);
    }
    return has_expired
               ? json_null()
               : problem_encode(PROBLEM(
                         .code = "backup_not_expired", .subject = job->node,
                         .message = "old backups could not be deleted",
                         .detail = PHRASE("pgBackRest: %s", program.output),
                         .hint =
                             "Remove the cause, or the repository will fill up. The next backup tries again."));
}

/* --- A forecast */

struct forecast {
    json_int_t n_backups;
    uint64_t until_ms;
};

/* "P00   INFO: [DRY-RUN] repo1: remove expired backup 20270102-011403F" */
static bool count_backup(struct job *job, void *data, const char *line)
{
    struct forecast *forecast = data;
    (void)job;
    forecast->n_backups += strstr(line, "remove expired backup ") != NULL;
    return strstr(line, " INFO: ") != NULL;
}

static bool is_late(struct job *job, void *data)
{
    (void)job;
    return clock_now_ms() > ((const struct forecast *)data)->until_ms;
}

json_t *expire_foresee(struct job *job, const struct survey *survey)
{
    const struct cover cover = find_cover(job, survey);
    if (survey->catalog.system_identifier == 0 || keeps_all(job, survey, cover)) {
        return json_integer(0);
    }
    /* The request has more to do, and a backup on this host may hold the usual lock. */
    struct forecast forecast = {.until_ms = clock_now_ms() + job_remaining_ms(job) / 2};
    struct program program = {
        .is_apart = true, .data = &forecast, .on_line = count_backup, .should_stop = is_late};
    const bool is_known = run_expire(
        job, survey, cover,
        ARGUMENTS("--dry-run", "--log-level-console=info",
                  TEXT("--lock-path=%s/" BACKUP_DIRECTORY "/lock/forecast", job->config->state_dir)),
        &program);
    return is_known ? json_integer(forecast.n_backups) : json_null();
}
