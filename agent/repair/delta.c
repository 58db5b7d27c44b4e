#include "agent/repair/delta.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/data/places.h"
#include "agent/postmaster.h"
#include "agent/repair/supply.h"
#include "agent/repository/listing.h"
#include "agent/repository/store.h"
#include "agent/server/wal_archive.h"
#include "base/clock.h"
#include "base/json_stream.h"

enum { ATTEMPTS = 2, PUBLISH_EVERY_MS = 500 };

#define REJECT(delta, ...) (text_format((delta)->obstacle, sizeof(delta)->obstacle, __VA_ARGS__), false)

/* The one of archive_command. A worker serves one request, so it is read once. */
static struct repository *find_repository(const struct job *job)
{
    static struct repository repository;
    char id[REPOSITORY_ID_SIZE];
    const char *state_dir = job->config->state_dir;
    if (repository.definition == NULL) {
        repository.definition = store_read_definition(
            job->config, file_head(TEXT("%s/" BACKUP_ID_IN_USE, state_dir), id, sizeof id));
        repository.stanza = json_text_at(repository.definition, "stanza");
        (void)text_format(repository.config, sizeof repository.config, "%s/" PGBACKREST_CONFIG, state_dir);
    }
    return &repository;
}

/* --- The plan */

/* NULL: see the obstacle. The caller frees it. */
static char *read_info(struct job *job, struct delta *delta, const char *option)
{
    char error[PHRASE_SIZE];
    char *text = pgbackrest_try_to_read(job, find_repository(job), ARGUMENTS("info", option), error);
    if (text == NULL) {
        (void)REJECT(delta, "cannot read the repository: %s", error);
    }
    return text;
}

/* The archive must have all WAL from the backup's start to where the primary still has it. */
static bool check_wal(const struct supply *supply, struct delta *delta, struct catalog *catalog,
                      const struct backup *backup)
{
    char name[SEGMENT_NAME_SIZE], error[PHRASE_SIZE];
    const uint64_t last = supply_segment_start(supply, supply->primary->position.lsn);
    json_t *top = listing_open(supply->job, find_repository(supply->job), catalog, error);
    catalog_want(catalog, backup->first.lsn, last);
    const bool is_listed =
        top != NULL && listing_read(supply->job, find_repository(supply->job), catalog, error);
    const uint64_t missing = catalog_find_missing(catalog, backup->first.lsn);
    json_decref(top);
    return !is_listed ? REJECT(delta, "cannot read the archive: %s", error)
                      : supply_primary_has(supply, missing < last ? missing : last) ||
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
                          struct catalog *catalog)
{
    const struct supply supply = {job, primary, {.segment_bytes = catalog->segment_bytes}};
    const struct backup *backup = NULL;
    const bool needs_last_timeline = job->is_joining || json_count_at(job->arguments, "restored_epoch") != 0;
    primary_identify(job, primary);
    catalog_read_history(catalog, primary->position.timeline, supply_lineage(&supply).history);
    for (const struct backup *it = catalog->backups; it < catalog->backups + catalog->n_backups; it++) {
        if (catalog->system_identifier == primary->system_identifier && catalog->version == job->version &&
            catalog_is_in_history(catalog, it) && it->first.lsn < primary->position.lsn &&
            !it->has_bad_pages &&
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
    return check_wal(&supply, delta, catalog, backup) && check_tablespaces(job, primary, delta);
}

bool delta_plan(struct job *job, struct primary *primary, struct delta *ret_delta)
{
    struct catalog catalog = {0};
    const json_t *definition = find_repository(job)->definition;
    *ret_delta = (struct delta){.estimate.processes = store_count_processes(definition)};
    (void)text_format(ret_delta->stanza, sizeof ret_delta->stanza, "%s", json_text_at(definition, "stanza"));
    if (*ret_delta->stanza == '\0') {
        return false;
    }
    if (store_uses_unsafe_options(job->config, find_repository(job))) {
        return REJECT(ret_delta, "pgbackrest.conf still has options that leave a restore incomplete");
    }
    if (!wal_archive_exists(job)) {
        return REJECT(ret_delta, "the node could not read the archive");
    }
    if (!wal_archive_ask_branch(job, find_repository(job)->branch, ret_delta->obstacle)) {
        return false;
    }
    char *text = read_info(job, ret_delta, "--output=json");
    json_t *info = text != NULL ? json_loads(text, 0, NULL) : NULL;
    const bool is_planned =
        text != NULL &&
        (catalog_read_info(info, &catalog) || REJECT(ret_delta, "cannot read the repository")) &&
        choose_backup(job, primary, ret_delta, &catalog);
    catalog_release(&catalog);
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
            job, copy,
            pgbackrest_try(job, find_repository(job), (const char *const *)arguments.list, &program),
            &program);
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
