#include "agent/backup/actions.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/backup/future.h"
#include "agent/backup/other_release.h"
#include "agent/backup/pgbackrest.h"
#include "agent/backup/scratch.h"
#include "agent/backup/task.h"
#include "agent/data/aside.h"
#include "agent/data/places.h"
#include "agent/repository/embargo.h"
#include "agent/server/server.h"
#include "agent/worker/local.h"
#include "base/clock.h"
#include "base/json_stream.h"
#include "cluster/repository_file.h"
#include "cluster/schedule_zone.h"

#define TOKEN_PATH(repository) TEXT("%s/.pgregent-test", (repository)->location)

enum { LOOK_EVERY_MS = 50, BACKLOG_MS = 10000, EMBARGO_MS = 60000 };

/* --- Setting a repository up */

/* A path that only looks shared would split the archive between the hosts. Returns false if it is too full for the
 * token: it takes a set-up to lower the retention, and the leader still compares what the hosts find there. */
static bool prove_shared(struct job *job, const struct repository *repository)
{
    char text[REPOSITORY_ID_SIZE];
    const char *path = TOKEN_PATH(repository);
    if (access(repository->location, W_OK) != 0) {
        job_refuse(job, PROBLEM(.code = "repository_unusable",
                                .message = PHRASE("%s is not a directory that PostgreSQL's user may write to",
                                                  repository->location),
                                .hint = "Create it on a file system that every database host mounts."));
    }
    if (json_text_is(job->arguments, "token", "leave")) {
        const bool is_left = file_replace(path, repository->id, true);
        job_require(job, is_left || errno == ENOSPC || errno == EDQUOT, "write", path);
        return is_left;
    }
    if (!json_text_is(job->arguments, "token", "none") &&
        strcmp(file_head(path, text, sizeof text), repository->id) != 0) {
        job_refuse(
            job,
            PROBLEM(.code = "repository_not_shared",
                    .message =
                        PHRASE("%s is not the same directory as on the other hosts", repository->location),
                    .hint = "Mount one file system there on every database host, with the same user id for "
                            "postgres, or use S3."));
    }
    if (json_text_is(job->arguments, "token", "take")) {
        (void)unlink(path);
    }
    return true;
}

static bool has_other(struct job *job, const char *name)
{
    struct program program;
    const char *value = server_show(job, name, &program);
    return value != NULL && *value != '\0' && strcmp(value, "(disabled)") != 0 &&
           !repository_owns_command(job->config->state_dir, value);
}

/* What the controllers may know of it. */
static json_t *describe(const struct job *job, const struct repository *repository)
{
    const json_t *options = json_object_get(repository->definition, "options");
    char command[PHRASE_SIZE];
    return json_pack(
        "{s:s, s:s, s:b, s:s, s:o}", "location", repository->location, "stanza", repository->stanza,
        "encrypted", *json_text_at(options, "repo1-cipher-pass") != '\0', "archive_command",
        repository_archive_command(job->config->state_dir, repository->stanza, command), "retention",
        json_sprintf("%lu %s", strtoul(json_text_at(options, "repo1-retention-full"), NULL, 10),
                     json_text_is(options, "repo1-retention-full-type", "time") ? "days" : "full backups"));
}

static void test(struct job *job)
{
    struct survey survey;
    struct program program;
    store_open_repository(job, &survey.repository);
    const bool is_full = *survey.repository.location == '/' && !prove_shared(job, &survey.repository);
    survey_open(job, &survey);
    /* The leader refuses another cluster's repository, so no host would take the token. */
    if (*survey.repository.location == '/' && survey.catalog.version >= job->version &&
        survey.catalog.system_identifier !=
            strtoull(json_text_at(job->arguments, "cluster_identifier"), NULL, 10)) {
        (void)unlink(TOKEN_PATH(&survey.repository));
    }
    const char *oddity =
        repository_find_odd_passphrase(json_object_get(survey.repository.definition, "options"));
    if (survey.catalog.system_identifier == 0 && oddity != NULL) {
        job_refuse(
            job, PROBLEM(.code = "repository_unusable", .message = PHRASE("repo1-cipher-pass has %s", oddity),
                         .detail = "The repository would get another passphrase than you mean, for good.",
                         .hint = "Write only the passphrase there, and save the file as UTF-8."));
    }
    json_t *shown = describe(job, &survey.repository);
    const bool has_timeout =
        server_show(job, "archive_timeout", &program) != NULL && strcmp(program.output, "0") != 0;
    const bool is_off =
        server_show(job, "archive_mode", &program) != NULL && strcmp(program.output, "off") == 0;
    job->result = json_pack(
        "{s:o, s:b, s:o, s:b, s:I, s:b, s:b, s:b}", "shown", shown, "needs_restart", is_off,
        "system_identifier", json_sprintf("%" PRIu64, survey.catalog.system_identifier), "is_older",
        survey.catalog.version < job->version, "backups", (json_int_t)survey.catalog.n_backups,
        "archives_elsewhere",
        has_other(job, "archive_command") || (job->version >= 15 && has_other(job, "archive_library")),
        "has_timeout", has_timeout, "is_full", is_full);
    (void)json_object_update_new(
        job->result,
        json_pack("{s:b, s:o, s:o*}", "has_backups",
                  json_array_size(json_object_get(json_array_get(survey.info, 0), "backup")) > 0, "left_out",
                  store_list_left_out(&survey.repository), "expiring_backups",
                  json_flag_at(job->arguments, "foresees") ? expire_foresee(job, &survey) : NULL));
    (void)json_object_set_new(
        job->result, "zone",
        schedule_zone_describe(json_object_get(job->arguments, "zone"), clock_wall_ms()));
    (void)json_object_set_new(job->result, "warning", json_printable(store_recall_warnings()));
}

static void create(struct job *job)
{
    struct repository repository;
    if (json_flag_at(job->arguments, "upgrades")) {
        stanza_end_release(job);
    }
    store_open_repository(job, &repository);
    pgbackrest_run(
        job, &repository,
        ARGUMENTS(json_is_true(json_object_get(job->arguments, "upgrades")) ? "stanza-upgrade"
                                                                            : "stanza-create",
                  "--io-timeout=10"),
        NULL,
        PROBLEM(.code = "repository_unusable",
                .message = PHRASE("could not create the stanza in %s", repository.location),
                .hint =
                    "Check that the keys may write there, and that this pgBackRest supports your PostgreSQL."));
    job->result = json_pack("{s:o*}", "warning", json_printable(store_recall_warnings()));
}

/* A host that has joined later must see the stanza too. */
static void use(struct job *job)
{
    struct survey survey;
    survey_open(job, &survey);
    if (survey.catalog.system_identifier == 0) {
        survey_read_archive(job, &survey);
    }
    store_use_repository(job, &survey.repository);
}

/* --- Before a restore */

static uint64_t count_archived(struct job *job)
{
    PGresult *result = local_ask(job, "SELECT archived_count FROM pg_stat_archiver");
    const uint64_t count = strtoull(PQgetvalue(result, 0, 0), NULL, 10);
    PQclear(result);
    return count;
}

/* A backlog can outlast any request. While the archiver advances, a caller that "returns" is told to ask again. */
static json_t *await_segment(struct job *job, const char *name, uint64_t n_archived, json_t *result)
{
    const uint64_t since_ms = clock_now_ms();
    while (path_exists(TEXT("%s/pg_wal/archive_status/%s.ready", job->data, name))) {
        if (json_is_true(json_object_get(job->arguments, "returns")) &&
            clock_now_ms() - since_ms > BACKLOG_MS && count_archived(job) != n_archived) {
            (void)json_object_set_new(result, "segment", json_string(name));
            break;
        }
        job_wait(job, LOOK_EVERY_MS, "the primary did not archive its WAL");
    }
    return result;
}

static void await(struct job *job)
{
    job->result =
        await_segment(job, json_text_at(job->arguments, "segment"), count_archived(job), json_object());
}

/* Recovery stops before the first commit after its target, so it needs one. */
static void mark(struct job *job)
{
    const uint64_t n_archived = count_archived(job);
    PGresult *commit = local_ask(
        job, "SET synchronous_commit = local; SET transaction_read_only = off;"
             " SELECT pg_current_wal_insert_lsn(), (extract(epoch FROM clock_timestamp()) * 1000)::int8,"
             " txid_current()");
    PGresult *segment =
        local_ask(job, "SELECT pg_walfile_name(pg_switch_wal()), current_setting('archive_mode') <> 'off'");
    if (*PQgetvalue(segment, 0, 1) != 't') {
        job_refuse(job, PROBLEM(.code = "backup_failed", .message = "archive_mode is off",
                                .hint = "Run \"pgregent backup setup\" again."));
    }
    json_t *result = json_pack("{s:s, s:I}", "lsn", PQgetvalue(commit, 0, 0), "time_ms",
                               (json_int_t)strtoll(PQgetvalue(commit, 0, 1), NULL, 10));
    job->result = await_segment(job, PQgetvalue(segment, 0, 0), n_archived, result);
    (void)json_object_set_new(job->result, "branch",
                              json_string(embargo_read_branch(job->config, (char[ORIGIN_SIZE]){0})));
    PQclear(commit);
    PQclear(segment);
}

static void plan(struct job *job)
{
    struct plan made;
    struct scratch scratch;
    struct names ignored = {0};
    plan_restore(job, &made);
    scratch_locate(job,
                   json_is_true(json_object_get(job->arguments, "beside")) ? SCRATCH_BESIDE : SCRATCH_RESTORE,
                   &scratch);
    scratch_map_tablespaces(job, &scratch, &made, &ignored);
    const uint64_t wal_bytes = made.end - made.backup->first.lsn;
    scratch_require_room(job, &scratch, made.backup->size_bytes, wal_bytes);
    if (json_is_true(json_object_get(job->arguments, "in_place"))) { /* Later, the cluster is stopped. */
        (void)plan_find_stop(job, &made, scratch.stop);
    }
    if (scratch.use == SCRATCH_RESTORE) {
        places_require_movable(job);
    }
    job->result = plan_encode(&made);
    (void)json_object_update_new(job->result,
                                 json_pack("{s:o, s:I}", "shown", describe(job, &made.survey.repository),
                                           "wal_bytes", (json_int_t)wal_bytes));
}

static void room(struct job *job)
{
    struct scratch scratch;
    scratch_locate(job, SCRATCH_RESTORE, &scratch);
    scratch_require_room(job, &scratch, json_count_at(job->arguments, "size_bytes"),
                         json_count_at(job->arguments, "wal_bytes"));
}

static void release(struct job *job)
{
    job_answer(job); /* It may take minutes. */
    aside_release(job, KEPT_BY_RESTORE, (uint32_t)json_count_at(job->arguments, "only"));
}

static void release_set_aside(struct job *job)
{
    job_answer(job);
    aside_release(job, KEPT_BY_FAILOVER, 0);
}

/* --- Tasks */

static const struct kind {
    const char *name, *slot;
    void (*run)(struct job *job);
    void (*clean)(struct job *job); /* The same for all kinds of a slot. */
} kinds[] = {
    /* The first of a name is for a request without a slot, as from a leader of 0.4.0. */
    {"survey", SLOT_WORK, take_survey, proof_remove},
    {"backup", SLOT_WORK, take_backup, proof_remove},
    {"proof", SLOT_WORK, proof_take, proof_remove},
    {"survey", SLOT_SURVEY, take_survey, NULL},
    {"proof", SLOT_PROOF, proof_take, proof_remove},
    {"server", SLOT_SERVER, take_serve, NULL},
    {"copy", SLOT_COPY, install_make_copy, install_remove_copy},
};

static const struct kind *find_kind(struct job *job)
{
    for (const struct kind *kind = kinds; kind < kinds + sizeof kinds / sizeof kinds[0]; kind++) {
        if (json_object_get(job->arguments, "slot") != NULL
                ? json_text_is(job->arguments, "slot", kind->slot)
                : json_text_is(job->arguments, "kind", kind->name)) {
            return kind;
        }
    }
    job_refuse(job, PROBLEM(.code = "request_invalid", .message = "the agent does not know this task"));
}

/* Backups and expiry go through the primary. The leader waits for its embargo too, but may not have heard of it yet. */
static void require_own_history(struct job *job)
{
    char before[ORIGIN_SIZE], after[ORIGIN_SIZE];
    const bool writes = json_text_is(job->arguments, "kind", "backup") ||
                        json_text_is(job->arguments, "kind", "server") ||
                        json_flag_at(job->arguments, "expires");
    if (!writes || path_exists(TEXT("%s/standby.signal", job->data))) {
        return;
    }
    (void)embargo_read_branch(job->config, before);
    if (!embargo_await(job, EMBARGO_MS) || strcmp(embargo_read_branch(job->config, after), before) != 0) {
        job_refuse(job, PROBLEM(.code = "backup_failed",
                                .message = "the backup repository may have another history than the primary",
                                .hint = "Run \"pgregent status\"."));
    }
}

static void start(struct job *job)
{
    const struct kind *kind = find_kind(job);
    task_begin(job, kind->slot, kind->clean);
    require_own_history(job);
    kind->run(job);
}

static void clear(struct job *job)
{
    const struct kind *kind = find_kind(job);
    task_clear(job, kind->slot, kind->clean);
}

void verb_backup(struct job *job)
{
    static const struct {
        const char *name;
        void (*run)(struct job *job);
    } actions[] = {
        {"test", test},
        {"create", create},
        {"use", use},
        {"mark", mark},
        {"await", await},
        {"plan", plan},
        {"room", room},
        {"start", start},
        {"clear", clear},
        {"release", release},
        {"release_set_aside", release_set_aside},
        {"recheck", take_recheck},
        {"final", salvage_find_end},
        {"salvage", salvage_kept},
        {"announce", timelines_announce},
        {"check_future", future_check},
        {"branch", branching_leave},
        {"follow", branching_follow},
    };
    for (size_t i = 0; i < sizeof actions / sizeof actions[0]; i++) {
        if (json_text_is(job->arguments, "action", actions[i].name)) {
            actions[i].run(job);
            return;
        }
    }
    job_refuse(job, PROBLEM(.code = "request_invalid", .message = "the agent does not know this action"));
}
