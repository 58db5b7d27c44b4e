#define _GNU_SOURCE /* memfd_create(), sched_getaffinity() */
#include "agent/worker/delta.h"

#include <inttypes.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "agent/postmaster.h"
#include "agent/worker/node.h"
#include "agent/worker/places.h"
#include "agent/worker/store.h"
#include "agent/worker/supply.h"
#include "agent/worker/wal_archive.h"
#include "base/clock.h"
#include "base/json_stream.h"
#include "base/memory.h"

enum { SILENCE_MS = 120000, PROCESSES_MOST = 16, ATTEMPTS = 2, PUBLISH_EVERY_MS = 500 };

#define REJECT(delta, ...) (text_format((delta)->obstacle, sizeof(delta)->obstacle, __VA_ARGS__), false)

static json_t *read_definition(const struct job *job)
{
    char id[REPOSITORY_ID_SIZE];
    return store_read_definition(
        job->config, file_head(TEXT("%s/" BACKUP_ID_IN_USE, job->config->state_dir), id, sizeof id));
}

/* After a failure, program->output has only the cause. pgBackRest would end with the terminal of `join`. */
static int run(struct job *job, const struct delta *delta, const char *const *arguments,
               struct program *program)
{
    struct names all = {0};
    char error[PHRASE_SIZE];
    options_add(&all, ARGUMENTS("setsid", "pgbackrest",
                                TEXT("--config=%s/" PGBACKREST_CONFIG, job->config->state_dir),
                                TEXT("--stanza=%s", delta->stanza), "--no-log-timestamp"));
    options_add(&all, arguments);
    program->arguments = (const char *const *)all.list;
    program->has_no_deadline = true;
    const int status = program_run(job, program);
    program->arguments = NULL;
    names_release(&all);
    if (status != 0) {
        json_t *definition = read_definition(job);
        (void)store_find_error(definition, strstr(program->output, "ERROR: [") != NULL ? program->output : "",
                               error);
        json_decref(definition);
        (void)text_format(program->output, sizeof program->output, "%s",
                          *error != '\0' ? error : "pgBackRest did not finish");
    }
    return status;
}

/* --- The plan */

/* The archive may have millions of segments, so each that is needed gets one bit. */
struct search {
    struct catalog catalog;
    uint64_t first, n; /* Numbers of segments. */
    unsigned char *found;
    uint64_t heard_ms;
};

static bool is_silent(struct job *job, void *data)
{
    (void)job;
    return clock_now_ms() - ((const struct search *)data)->heard_ms > SILENCE_MS;
}

/* NULL: see the obstacle. The caller frees it. */
static char *read_info(struct job *job, struct delta *delta, const char *option)
{
    struct program program = {.output_fd = memfd_create("pgbackrest", MFD_CLOEXEC),
                              .data = &(struct search){.heard_ms = clock_now_ms()},
                              .should_stop = is_silent};
    job_require(job, program.output_fd > 0, "start", "pgbackrest");
    const int status = run(
        job, delta,
        ARGUMENTS("info", option, "--io-timeout=10", "--log-level-console=off", "--log-level-stderr=error"),
        &program);
    char *text = status == 0 ? file_load(TEXT("/proc/self/fd/%d", program.output_fd)) : NULL;
    (void)close(program.output_fd);
    if (text == NULL) {
        (void)REJECT(delta, "cannot read the repository: %s", program.output);
    }
    return text;
}

/* "0000000100000000/000000010000000000000003-CHECKSUM.zst" */
static bool on_archived(struct job *job, void *data, const char *line)
{
    struct search *search = data;
    struct position start;
    char name[WAL_FILE_SIZE];
    const char *file = text_after(line, "/");
    (void)job;
    search->heard_ms = clock_now_ms();
    if (!catalog_parse_segment(&search->catalog, file, &start)) {
        return false;
    }
    const uint64_t index = start.lsn / search->catalog.segment_bytes - search->first;
    if (index < search->n && !ends_with(file, ".tmp") &&
        starts_with(file, catalog_name_segment(&search->catalog, start.lsn, name))) {
        search->found[index / 8] |= (unsigned char)(1U << index % 8);
    }
    return true;
}

/* The archive must have all WAL from the backup's start to where the primary still has it. */
static bool check_wal(const struct supply *supply, struct delta *delta, struct search *search,
                      const struct backup *backup)
{
    const uint64_t bytes = search->catalog.segment_bytes;
    char name[SEGMENT_NAME_SIZE];
    struct program program = {.data = search, .on_line = on_archived, .should_stop = is_silent};
    uint64_t index = 0;
    search->first = backup->first.lsn / bytes;
    search->n = supply->primary->position.lsn / bytes - search->first;
    search->found = allocate(search->n / 8 + 1);
    search->heard_ms = clock_now_ms();
    const int status =
        run(supply->job, delta,
            ARGUMENTS("repo-ls", TEXT("archive/%s/%s", delta->stanza, search->catalog.archive_id),
                      "--recurse", "--io-timeout=10"),
            &program);
    while ((search->found[index / 8] >> index % 8 & 1) != 0) {
        index++;
    }
    free(search->found);
    const uint64_t missing = (search->first + index) * bytes;
    return status != 0 ? REJECT(delta, "cannot read the archive: %s", program.output)
                       : supply_primary_has(supply, missing) ||
                             REJECT(delta, "the archive lacks %s, which follows the backup %s",
                                    supply_name(supply, missing, name), delta->label);
}

/* Replay would put a later tablespace where the primary has it, and a dropped one may have no disk here any more. The
 * backup's are listed as "  NAME (OID) => LOCATION". */
static bool check_tablespaces(struct job *job, struct primary *primary, struct delta *delta)
{
    char *spaces = copy_list_tablespaces(job, primary), *rest = NULL;
    char *info = spaces != NULL ? read_info(job, delta, TEXT("--set=%s", delta->label)) : NULL;
    int unmatched = 0;
    bool is_same = info != NULL;
    for (const char *at = info; at != NULL && (at = strstr(at, ") => /")) != NULL; at++) {
        unmatched++;
    }
    for (const char *line = info == NULL ? NULL : strtok_r(spaces, "\n", &rest); line != NULL;
         line = strtok_r(NULL, "\n", &rest)) {
        is_same &= strstr(info, TEXT(" (%lu) => /", strtoul(line, NULL, 10))) != NULL;
        unmatched--;
    }
    is_same &= unmatched == 0;
    if (spaces == NULL) {
        (void)REJECT(delta, "cannot list the tablespaces of %s: %s", primary->name, primary->error);
    } else if (info != NULL && !is_same) {
        (void)REJECT(delta, "a tablespace was created or dropped after the backup %s", delta->label);
    }
    free(spaces);
    free(info);
    return is_same;
}

/* A host that joins keeps the backup's epoch (copy_find_flaw()), which a promotion has ended. After a restore of the
 * cluster, no stamp from an earlier timeline counts (R10). */
static bool choose_backup(struct job *job, struct primary *primary, struct delta *delta,
                          struct search *search)
{
    const struct supply supply = {job, primary, {.segment_bytes = search->catalog.segment_bytes}};
    const struct backup *backup = NULL;
    const bool needs_last_timeline = job->is_joining || json_count_at(job->arguments, "restored_epoch") != 0;
    primary_identify(job, primary);
    catalog_read_history(&search->catalog, primary->position.timeline, supply_lineage(&supply).history);
    for (const struct backup *it = search->catalog.backups;
         it < search->catalog.backups + search->catalog.n_backups; it++) {
        if (search->catalog.system_identifier == primary->system_identifier &&
            search->catalog.version == job->version && catalog_is_in_history(&search->catalog, it) &&
            it->first.lsn < primary->position.lsn &&
            (!needs_last_timeline || it->first.timeline == primary->position.timeline)) {
            backup = it;
        }
    }
    if (backup == NULL) {
        return REJECT(delta, "the repository has no backup %s",
                      needs_last_timeline ? "since the last promotion" : "from the primary's history");
    }
    (void)memcpy(delta->label, backup->label, LABEL_SIZE);
    delta->estimate.data_bytes = backup->size_bytes;
    delta->estimate.backup_wal_bytes = primary->position.lsn - backup->first.lsn;
    return check_wal(&supply, delta, search, backup) && check_tablespaces(job, primary, delta);
}

bool delta_plan(struct job *job, struct primary *primary, struct delta *ret_delta)
{
    struct search search = {0};
    cpu_set_t processors;
    json_t *definition = read_definition(job);
    const unsigned long own =
        strtoul(json_text_at(json_object_get(definition, "options"), "process-max"), NULL, 10);
    const int n =
        sched_getaffinity(0, sizeof processors, &processors) == 0 ? CPU_COUNT(&processors) : PROCESSES_MOST;
    *ret_delta = (struct delta){.estimate.processes = own > 1              ? (unsigned)own
                                                      : n < PROCESSES_MOST ? (unsigned)n
                                                                           : PROCESSES_MOST};
    (void)text_format(ret_delta->stanza, sizeof ret_delta->stanza, "%s", json_text_at(definition, "stanza"));
    json_decref(definition);
    if (*ret_delta->stanza == '\0') {
        return false;
    }
    if (!wal_archive_exists(job)) {
        return REJECT(ret_delta, "the node could not read the archive");
    }
    char *text = read_info(job, ret_delta, "--output=json");
    json_t *info = text != NULL ? json_loads(text, 0, NULL) : NULL;
    const bool is_planned =
        text != NULL &&
        (catalog_read_info(info, &search.catalog) || REJECT(ret_delta, "cannot read the repository")) &&
        choose_backup(job, primary, ret_delta, &search);
    catalog_release(&search.catalog);
    json_decref(info);
    free(text);
    return is_planned;
}

/* --- The restore */

static void add_growth(struct copy *copy, const char *path, const struct inventory *own, const char *prefix)
{
    const uint64_t now = inventory_measure(own, prefix), then = inventory_measure(copy->sizes, prefix);
    (void)room_add(&copy->room, path, then > now ? then - now : 0);
}

/* pgBackRest removes first what the backup lacks. */
bool delta_fits(struct job *job, struct copy *copy, const struct inventory *own)
{
    char *spaces = copy_list_tablespaces(job, copy->primary), *rest = NULL, place[PATH_MAX];
    room_release(&copy->room);
    add_growth(copy, job->data, own, "base/");
    for (char *line = spaces == NULL ? NULL : strtok_r(spaces, "\n", &rest); line != NULL;
         line = strtok_r(NULL, "\n", &rest)) {
        const char *link = TEXT("pg_tblspc/%lu", strtoul(line, NULL, 10));
        add_growth(copy, places_name(job, link, text_after(line, " "), place), own, TEXT("%s/", link));
    }
    free(spaces);
    return !room_is_short(&copy->room, 1, 0, 0);
}

/* The link in old/ tells the next attempt where this one has put its files. pgBackRest would remove all others beside the
 * WAL, so that gets a directory of its own. */
static char *link_place(struct job *job, const char *link, const char *location, char ret_place[PATH_MAX])
{
    const char *path = TEXT("%s/%s", job->place, link);
    if (!link_read(job->place, link, ret_place) || ends_with(ret_place, PLACE_NONE) ||
        strcmp(link, "pg_wal") == 0) {
        (void)places_name(job, link, location, ret_place);
        places_clear_link(job, job->place, link);
        places_set_link(job, path, ret_place);
    }
    return ret_place;
}

static void map_places(struct job *job, struct primary *primary, struct names *arguments)
{
    char *spaces = copy_list_tablespaces(job, primary), *rest = NULL, place[PATH_MAX];
    if (spaces == NULL) {
        primary_fail(job, primary, "cannot list the tablespaces of", NULL);
    }
    for (char *line = strtok_r(spaces, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest)) {
        const unsigned long oid = strtoul(line, NULL, 10);
        names_add(arguments, TEXT("--tablespace-map=%lu=%s", oid,
                                  link_place(job, TEXT("pg_tblspc/%lu", oid), text_after(line, " "), place)));
    }
    free(spaces);
    if (path_is_link(TEXT("%s/pg_wal", job->place))) {
        names_add(arguments, TEXT("--link-map=pg_wal=%s", link_place(job, "pg_wal", "", place)));
    }
}

/* "P01 DETAIL: restore file /…/base/5/2619 (152KB, 41.50%) checksum …" */
static bool on_restored(struct job *job, void *data, const char *line)
{
    struct copy *copy = data;
    const char *start = strstr(line, "%)");
    while (start != NULL && start > line && start[-1] != ' ') {
        start--;
    }
    if (start != NULL && clock_now_ms() - copy->heard_ms >= PUBLISH_EVERY_MS) {
        copy->heard_ms = clock_now_ms();
        job_progress(job, "restoring", (uint64_t)(strtod(start, NULL) / 100 * (double)copy->total_bytes),
                     copy->total_bytes);
    }
    return strstr(line, " DETAIL") != NULL || strstr(line, " INFO: ") != NULL;
}

static bool should_stop(struct job *job, void *data)
{
    struct copy *copy = data;
    (void)job;
    copy->is_short = copy->is_short || room_is_full(&copy->room);
    return copy->is_short || copy_is_superseded();
}

/* The checkpoint's segment shows which prepared transactions are from later, and on which timeline the node is. */
static const char *find_flaw(struct job *job, struct primary *primary)
{
    struct supply supply = {job, primary, {0}};
    struct backup_label label;
    if (!wal_open(job, job->place, &supply.wal) || !backup_label_read(job->place, &label) ||
        !supply_fetch(&supply, label.checkpoint_lsn)) {
        return "the checkpoint of the backup cannot be read";
    }
    return copy_find_flaw(job, primary, job->place);
}

enum copy_outcome delta_restore(struct job *job, struct copy *copy, const struct delta *delta)
{
    struct names arguments = {0};
    struct program program = {.data = copy, .on_line = on_restored, .should_stop = should_stop};
    bool is_explained = false;
    job_require(job, tree_remove(TEXT("%s/postmaster.pid", job->place)), "clean", job->place);
    options_add(&arguments, ARGUMENTS("restore", "--delta", "--type=standby", "--target-timeline=current",
                                      "--log-level-console=detail", TEXT("--set=%s", delta->label),
                                      TEXT("--pg1-path=%s", job->place),
                                      TEXT("--process-max=%u", delta->estimate.processes)));
    map_places(job, copy->primary, &arguments);
    copy->is_short = false;
    copy->total_bytes = delta->estimate.data_bytes;
    for (unsigned i = 0; i < ATTEMPTS && !is_explained; i++) {
        job_progress(job, "restoring", 0, copy->total_bytes);
        is_explained = copy_conclude(
            job, copy, run(job, delta, (const char *const *)arguments.list, &program), &program);
    }
    names_release(&arguments);
    if (copy->is_short) {
        return COPY_NO_SPACE;
    }
    const char *flaw = is_explained ? find_flaw(job, copy->primary) : program.output;
    if (flaw != NULL) {
        job_say(job, "using pg_basebackup instead of the backup %s: %s", delta->label, flaw);
    }
    return flaw == NULL ? COPY_COMPLETE : COPY_UNUSABLE;
}
