/* The recovery of a scratch server. It runs without hot standby, so that no setting of the former primary stops it, and
 * its log tells how far it is. It always has a target, so PostgreSQL fails unless it gets there. */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <uv.h>

#include "agent/backup/other_release.h"
#include "agent/backup/scratch.h"
#include "agent/backup/seek.h"
#include "agent/backup/task.h"
#include "agent/data/aside.h"
#include "agent/postmaster.h"
#include "agent/server/server.h"
#include "agent/settings.h"
#include "agent/wal/wal.h"
#include "base/clock.h"
#include "base/json_stream.h"
#include "base/memory.h"

#define FROM_DETOUR "[ -e \"$PGREGENT_DETOUR/%f\" ] && cp \"$PGREGENT_DETOUR/%f\" \"%p\""
#define IS_ALLOWED  "[ ! -e \"$PGREGENT_DETOUR/%f" DETOUR_BARRED "\" ]"
#define FIND_SOURCE "path=$(cat \"$PGREGENT_DETOUR/" DETOUR_SOURCE "$source\")"
/* pgBackRest fetches ahead, so each source has a spool of its own. */
#define FROM_SOURCE                                                                                          \
    "PGBACKREST_REPO1_PATH=$path PGBACKREST_SPOOL_PATH=$PGBACKREST_SPOOL_PATH/$source"                       \
    " PGBACKREST_LOCK_PATH=$PGBACKREST_LOCK_PATH/$source pgbackrest archive-get %f \"%p\""
#define FROM_ARCHIVE FROM_DETOUR " || { " IS_ALLOWED " && " FIND_SOURCE " && " FROM_SOURCE "; }"

enum {
    MEMORY_SHARE = 8, /* The node's own server needs the rest. */
    BUFFERS_LEAST_MB = 128,
    BUFFERS_MOST_MB = 16384,
    AHEAD_SEGMENTS = 8, /* For each processor. */
    FORK_BYTES = 256,   /* They hold the first record of a timeline. */
};

struct replay {
    struct scratch *scratch;
    const struct plan *plan; /* NULL across a fork. */
    uint64_t reached;        /* The start of the last segment that was fetched. */
    uint64_t tablespace_lsn; /* Of a CREATE TABLESPACE that has failed. */
    uint32_t timeline;
    bool has_arrived;
    char last_commit[64];
    char fatal[PHRASE_SIZE], fetch_error[PHRASE_SIZE]; /* The first of each. */
};

static void note_segment(struct job *job, struct replay *replay, const char *name)
{
    const struct plan *plan = replay->plan;
    const uint64_t first = plan->backup->first.lsn;
    uint64_t end = plan->end;
    struct position start;
    (void)lsn_parse(text_after(replay->scratch->stop, "_lsn="), &end);
    if (catalog_parse_segment(&plan->survey.catalog, name, &start) && start.lsn > replay->reached) {
        replay->reached = start.lsn;
        task_progress(
            job, "replaying",
            start.lsn < first || start.lsn >= end ? -1 : (int)((start.lsn - first) * 100 / (end - first)));
    }
}

static bool on_line(struct job *job, void *data, const char *line)
{
    struct replay *replay = data;
    struct postmaster postmaster;
    if (starts_with(line, "LOG:  restored log file \"") && replay->plan != NULL) {
        note_segment(job, replay, text_after(line, "\""));
    } else if (starts_with(line, "LOG:  last completed transaction was at log time ")) {
        (void)text_format(replay->last_commit, sizeof replay->last_commit, "%s",
                          text_after(line, "log time "));
    } else if (starts_with(line, "LOG:  selected new timeline ID: ")) {
        replay->timeline = (uint32_t)number_after(line, "ID: ");
    } else if (starts_with(line, "LOG:  shutdown at recovery target")) {
        replay->has_arrived = true;
    } else if (starts_with(line, "LOG:  database system is ready to accept connections")) {
        replay->has_arrived =
            postmaster_read(replay->scratch->data, &postmaster) && kill(postmaster.pid, SIGINT) == 0;
    } else if (starts_with(line, "CONTEXT:  WAL redo at ") &&
               strstr(line, " for Tablespace/CREATE") != NULL) {
        const char *at = text_after(line, " at ");
        (void)lsn_parse(TEXT("%.*s", (int)strcspn(at, " "), at), &replay->tablespace_lsn);
    } else if (strstr(line, "ERROR: [") != NULL && *replay->fetch_error == '\0' && replay->plan != NULL) {
        (void)store_find_error(replay->plan->survey.repository.definition, line, replay->fetch_error);
    } else if ((starts_with(line, "FATAL:") || starts_with(line, "PANIC:")) && *replay->fatal == '\0' &&
               !starts_with(line, "FATAL:  the database system is")) {
        (void)text_format(replay->fatal, sizeof replay->fatal, "%s", line);
    }
    return false;
}

static bool should_stop(struct job *job, void *data)
{
    (void)job;
    return scratch_is_short(((struct replay *)data)->scratch);
}

/* --- One attempt */

static uint64_t count_buffers_mb(const struct plan *plan)
{
    const uint64_t limit = uv_get_constrained_memory(), total = uv_get_total_memory();
    const uint64_t share = (limit != 0 && limit < total ? limit : total) / MEMORY_SHARE,
                   touched = plan == NULL ? 0 : 4 * (plan->end - plan->backup->first.lsn);
    const uint64_t mb = (touched < share ? touched : share) >> 20;
    return mb < BUFFERS_LEAST_MB ? BUFFERS_LEAST_MB : mb < BUFFERS_MOST_MB ? mb : BUFFERS_MOST_MB;
}

/* @timeline is a number or "current". A restore syncs its files, so that it can go on after a boot. */
static void configure(struct job *job, const struct replay *replay, const char *timeline, const char *stop)
{
    const struct scratch *scratch = replay->scratch;
    const char *value = strchr(stop, '=');
    struct program program;
    char *text = NULL, part[PATH_MAX];
    size_t length = 0;
    FILE *out = open_memstream(&text, &length);
    job_require(job, out != NULL, "configure", scratch->data);
    (void)fprintf(
        out, SCRATCH_SETTINGS "fsync = %s\nshared_buffers = %" PRIu64 "MB\nrecovery_target_action = %s\n",
        scratch->use == SCRATCH_PROOF ? "off" : "on", count_buffers_mb(replay->plan),
        json_is_true(json_object_get(job->arguments, "follows")) ? "shutdown" : "promote");
    for (const char *const *name = ARGUMENTS("max_wal_size", "maintenance_io_concurrency"); *name != NULL;
         name++) {
        if (server_show(job, *name, &program) != NULL) {
            setting_write(out, *name, program.output);
        }
    }
    (void)fputs(release_adapt_settings(job, part), out);
    setting_write(out, "restore_command",
                  replay->plan != NULL
                      ? TEXT("%s %s", detour_sources(job, scratch, replay->plan, part), FROM_ARCHIVE)
                      : FROM_DETOUR);
    setting_write(out, "recovery_target_timeline", timeline);
    setting_write(out, TEXT("%.*s", (int)strcspn(stop, "="), stop),
                  value != NULL ? value + 1 : replay->plan->value);
    job_require(job, fclose(out) == 0, "configure", scratch->data);
    aside_configure(job, scratch->data, text);
    free(text);
}

/* pgBackRest fetches ahead, in processes of its own. */
static bool run(struct job *job, struct replay *replay)
{
    static const struct repository none = {.stanza = ""};
    const struct scratch *scratch = replay->scratch;
    const struct repository *repository = replay->plan != NULL ? &replay->plan->survey.repository : &none;
    const uint64_t processes = store_count_processes(repository->definition),
                   segment_bytes = replay->plan != NULL ? replay->plan->survey.catalog.segment_bytes : 0;
    const char *spaces = TEXT("%s/pg_tblspc", scratch->data);
    struct program program = {
        .arguments = ARGUMENTS(
            "env", TEXT("PGREGENT_DETOUR=%s", SCRATCH_FILE(scratch, DETOUR_DIRECTORY)),
            TEXT("PGBACKREST_CONFIG=%s", repository->config),
            TEXT("PGBACKREST_STANZA=%s", repository->stanza), TEXT("PGBACKREST_PG1_PATH=%s", scratch->data),
            "PGBACKREST_ARCHIVE_ASYNC=y", TEXT("PGBACKREST_SPOOL_PATH=%s/spool", scratch->home),
            TEXT("PGBACKREST_LOCK_PATH=%s/lock", scratch->home),
            TEXT("PGBACKREST_ARCHIVE_GET_QUEUE_MAX=%" PRIu64, processes * AHEAD_SEGMENTS * segment_bytes),
            TEXT("%s/postgres", job->bin), "-D", scratch->data),
        .starts_server = true,
        .has_no_deadline = true,
        .data = replay,
        .on_line = on_line,
        .should_stop = should_stop};
    replay->tablespace_lsn = 0;
    *replay->fatal = *replay->fetch_error = '\0';
    job_require(job, chmod(spaces, 0500) == 0, "protect", spaces); /* See detour.c. */
    const int status = program_run(job, &program);
    scratch_halt(job, scratch);
    job_require(job, tree_remove(SCRATCH_FILE(scratch, "spool")), "clean", scratch->home);
    if (scratch->is_short) {
        scratch_refuse_for_room(job, scratch);
    }
    if (*replay->fatal == '\0') {
        (void)text_format(replay->fatal, sizeof replay->fatal, "%s", last_lines(program.output, 2));
    }
    if (status != 0 || !replay->has_arrived) {
        job_say(job, "the copy's recovery has stopped: %s", last_lines(program.output, 8));
    }
    return status == 0 && replay->has_arrived;
}

/* --- Up to the target */

static _Noreturn void explain(struct job *job, const struct replay *replay, struct plan *plan)
{
    const uint64_t bytes = plan->survey.catalog.segment_bytes, first = plan->backup->first.lsn;
    const uint64_t from = replay->reached > first ? replay->reached - bytes : first,
                   to = from + 3 * bytes < plan->end ? from + 3 * bytes : plan->end;
    const uint64_t damage = seek_damage(job, &plan->survey, from, to);
    const bool has_ended = strstr(replay->fatal, "recovery ended before") != NULL;
    const bool has_run_out = replay->reached + bytes >= plan->end;
    const char *cause =
        *replay->fetch_error != '\0' ? PHRASE("pgBackRest: %s", replay->fetch_error) : replay->fatal;
    if (damage != 0) {
        plan_refuse_damage(job, plan, damage, *replay->fetch_error != '\0' ? cause : NULL);
    }
    if (has_run_out && has_ended && plan->end < catalog_find_end(&plan->survey.catalog)) {
        plan_refuse_gap(job, plan);
    }
    if (plan->kind == TARGET_NAME &&
        ((has_run_out && has_ended) || strstr(replay->fatal, "before consistent recovery point") != NULL)) {
        job_refuse(
            job,
            PROBLEM(.code = "target_out_of_range",
                    .message = PHRASE("the archive has no restore point \"%s\" after the backup %s",
                                      plan->value, plan->backup->label),
                    .hint =
                        "If it is older, name an earlier backup with --backup. \"pgregent backup list\" shows them."));
    }
    if (has_run_out && has_ended &&
        (plan->kind == TARGET_LSN || strchr(replay->scratch->stop, '=') == NULL)) {
        job_refuse(job, PROBLEM(.code = "target_out_of_range",
                                .message = PHRASE("the archive has no commit after %s", plan->value),
                                .hint = plan_suggest(plan, 0, (char[PHRASE_SIZE]){0})));
    }
    if (has_ended && *replay->fetch_error == '\0') { /* It checks more than a scan does. */
        plan_refuse_damage(job, plan, replay->reached, NULL);
    }
    job_refuse(job,
               PROBLEM(.code = "restore_failed",
                       .message = PHRASE("PostgreSQL could not recover the backup %s", plan->backup->label),
                       .detail = cause, .hint = "Remove the cause, and run the restore again."));
}

json_t *replay_to_target(struct job *job, struct scratch *scratch, struct plan *plan)
{
    struct replay replay = {.scratch = scratch, .plan = plan};
    const uint32_t timeline = plan->survey.timeline;
    task_progress(job, "replaying", 0);
    detour_histories(job, scratch, plan);
    configure(job, &replay, timeline == plan->backup->first.timeline ? "current" : TEXT("%" PRIu32, timeline),
              scratch->stop);
    /* An attempt begins at the last restartpoint. One whose fetch has failed is repeated if it got further than the last. */
    for (uint64_t before = 0;; before = replay.reached) {
        const int64_t began_ms = clock_wall_ms();
        if (run(job, &replay)) {
            break;
        }
        if (replay.tablespace_lsn != 0
                ? !detour_tablespace(job, scratch, plan, replay.tablespace_lsn, began_ms)
                : !survey_await_return(job, &plan->survey) &&
                      (*replay.fetch_error == '\0' || replay.reached == before)) {
            explain(job, &replay, plan);
        }
    }
    if (replay.timeline != 0) { /* A copy that was not promoted replays its last WAL again. */
        detour_end(job, scratch, plan->survey.catalog.segment_bytes, replay.timeline);
    }
    job_step(job, "scratch.replayed");
    return json_pack("{s:I, s:o*}", "timeline", (json_int_t)replay.timeline, "last_commit",
                     json_printable(replay.last_commit));
}

/* --- Onto the timeline of another copy. Both have stopped after the same record. */

static char *read_history(const char *directory, uint32_t timeline)
{
    return file_load(TEXT("%s/pg_wal/%08" PRIX32 ".history", directory, timeline));
}

json_t *replay_describe_fork(struct job *job, const struct scratch *scratch, uint32_t timeline)
{
    struct wal wal;
    char *history = read_history(scratch->data, timeline), bytes[2 * FORK_BYTES + 1] = "";
    job_require(job, history != NULL && wal_open(job, scratch->data, &wal), "read the new timeline of",
                scratch->data);
    const struct position parent = history_find_parent(history);
    for (uint64_t i = 0; i < FORK_BYTES; i++) {
        unsigned char byte = 0;
        (void)wal_read(&wal, (struct position){timeline, parent.lsn + i}, &byte, 1);
        text_append(bytes, sizeof bytes, "%02x", byte);
    }
    json_t *fork = json_pack("{s:I, s:I, s:s, s:o*}", "timeline", (json_int_t)timeline, "lsn",
                             (json_int_t)parent.lsn, "bytes", bytes, "history", json_string(history));
    free(history);
    return fork;
}

void replay_across_fork(struct job *job, struct scratch *scratch, const json_t *fork)
{
    struct wal wal = {.segment_bytes = 1};
    struct replay replay = {.scratch = scratch};
    char name[SEGMENT_NAME_SIZE], text[LSN_TEXT_SIZE];
    const char *hex = json_text_at(fork, "bytes"), *detour = SCRATCH_FILE(scratch, DETOUR_DIRECTORY);
    const uint32_t timeline = (uint32_t)json_count_at(fork, "timeline");
    const uint64_t lsn = json_count_at(fork, "lsn");
    scratch_halt(job, scratch);
    job_require(job, strlen(hex) == 2 * FORK_BYTES && wal_open(job, scratch->data, &wal), "read",
                scratch->data);
    const uint64_t bytes = wal.segment_bytes, first = lsn - lsn % bytes;
    unsigned char *segments = allocate(2 * bytes);
    job_require(job,
                lsn == first || wal_read(&wal, (struct position){wal_newest_timeline_at(&wal, first), first},
                                         segments, lsn - first),
                "read the last WAL of", scratch->data);
    for (size_t i = 0; i < FORK_BYTES; i++) {
        segments[lsn - first + i] = (unsigned char)strtoul(PHRASE("%.2s", hex + 2 * i), NULL, 16);
    }
    for (uint64_t start = first; start < lsn + FORK_BYTES; start += bytes) {
        const char *path =
            TEXT("%s/%s", detour, wal_segment_name(&wal, (struct position){timeline, start}, name));
        job_require(job, file_replace_bytes(path, segments + (start - first), bytes), "write", path);
    }
    free(segments);
    job_require(
        job,
        file_replace(TEXT("%s/%08" PRIX32 ".history", detour, timeline), json_text_at(fork, "history"), true),
        "write to", detour);
    configure(job, &replay, TEXT("%" PRIu32, timeline),
              TEXT("recovery_target_lsn=%s", lsn_format(lsn, text, sizeof text)));
    if (!run(job, &replay) || !wal_open(job, scratch->data, &wal) || wal.redo_lsn < lsn) {
        job_refuse(job, PROBLEM(.code = "restore_failed",
                                .message = "the copy could not follow the restored timeline",
                                .detail = replay.fatal));
    }
    detour_end(job, scratch, bytes, timeline);
}
