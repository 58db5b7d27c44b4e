/* Deletes the backups that the retention no longer covers. */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/backup/actions.h"
#include "agent/backup/pgbackrest.h"
#include "agent/backup/survey.h"
#include "agent/backup/task.h"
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

json_t *expire_backups(struct job *job, const struct survey *survey, bool is_before_backup)
{
    const struct repository *repository = &survey->repository;
    const struct catalog *catalog = &survey->catalog;
    const json_t *options = json_object_get(repository->definition, "options");
    const int64_t retention = strtol(json_text_at(options, "repo1-retention-full"), NULL, 10);
    const char *ballast = TEXT("%s/.pgregent-ballast", repository->location);
    const struct backup *oldest = NULL; /* That has to stay. */
    unsigned n_full = 0, n_sound = 0;
    /* pgBackRest's rule, but only sound backups count. */
    for (size_t i = catalog->n_backups; i > 0 && oldest == NULL; i--) {
        const struct backup *it = &catalog->backups[i - 1];
        n_full += strcmp(it->type, "full") == 0;
        if (strcmp(it->type, "full") == 0 && is_sound(job, it)) {
            n_sound++;
            oldest = (json_text_is(options, "repo1-retention-full-type", "time")
                          ? (clock_wall_ms() - it->finished_ms) / DAY_MS >= retention
                          : n_sound == retention)
                         ? it
                         : NULL;
        }
    }
    /* Before 2.59, `expire` also deletes an unfinished backup, which the next one would resume. */
    if (json_is_true(json_object_get(job->arguments, "keeps_all")) || (oldest == NULL && n_sound < n_full) ||
        (is_before_backup && (oldest == NULL || oldest == catalog->backups)) ||
        (json_text_is(options, "expire-auto", "n") && json_text_is(job->arguments, "kind", "backup"))) {
        return json_null();
    }
    struct program program = {.is_apart = true, .has_no_deadline = true};
    task_progress(job, "expiring", -1);
    if (*ballast == '/') { /* `expire` writes before it deletes. */
        (void)unlink(ballast);
    }
    const bool has_expired =
        pgbackrest_try(job, repository,
                       ARGUMENTS("expire", n_sound < n_full ? "--repo1-retention-full-type=count" : NULL,
                                 TEXT("--repo1-retention-full=%u", n_full)),
                       &program) == 0;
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
