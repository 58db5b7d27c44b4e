#include "agent/backup/scratch.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "agent/backup/other_release.h"
#include "agent/backup/pgbackrest.h"
#include "agent/backup/task.h"
#include "agent/data/aside.h"
#include "agent/data/places.h"
#include "agent/deletion/deletion.h"
#include "agent/postmaster.h"
#include "agent/repair/inventory.h"
#include "agent/server/server.h"
#include "agent/wal/wal.h"
#include "base/clock.h"
#include "base/json_stream.h"

/* This share of each disk stays free for the node's own server. */
#define RESERVE_LEAST_BYTES (UINT64_C(256) << 20)
#define RESERVE_MOST_BYTES  (UINT64_C(16) << 30)

enum { RESERVE_SHARE = 50, LOOK_EVERY_MS = 100 };

static const char *const names[] = {"proof", "beside", "restore"}; /* By enum scratch_use. */

static struct disk *add_disk(struct scratch *scratch, const char *path, uint64_t bytes)
{
    struct statvfs system;
    struct disk *disk = room_add(&scratch->room, path, bytes);
    if (disk != NULL && statvfs(disk->path, &system) == 0) {
        const uint64_t share = (uint64_t)system.f_blocks * system.f_frsize / RESERVE_SHARE;
        disk->reserve_bytes = share < RESERVE_LEAST_BYTES  ? RESERVE_LEAST_BYTES
                              : share < RESERVE_MOST_BYTES ? share
                                                           : RESERVE_MOST_BYTES;
    }
    return disk;
}

static bool stays_home(const struct job *job, enum scratch_use use)
{
    return *job->config->scratch_dir != '\0' && use != SCRATCH_RESTORE;
}

void scratch_locate(struct job *job, enum scratch_use use, struct scratch *ret_scratch)
{
    char directory[PATH_MAX];
    const char *wanted = job->config->scratch_dir;
    *ret_scratch = (struct scratch){.use = use};
    if (stays_home(job, use)) {
        places_require_mounted(job, wanted);
        job_require(job, realpath(wanted, directory) != NULL, "find", wanted);
    } else {
        (void)aside_make_directory(job, directory);
    }
    (void)text_format(ret_scratch->home, PATH_MAX, "%s/%s-%s", directory, names[use], job->node);
    (void)text_format(ret_scratch->data, PATH_MAX, "%s/data", ret_scratch->home);
    (void)add_disk(ret_scratch, directory, 0);
}

void scratch_halt(struct job *job, const struct scratch *scratch)
{
    aside_stop(job, scratch->data);
    program_end_marked(job, TEXT("PGBACKREST_PG1_PATH=%s", scratch->data));
}

static void remove_marks(struct job *job, const struct scratch *scratch)
{
    for (const char *const *name =
             ARGUMENTS("prepared", "ready", "replayed", "filled", "sealed", DETOUR_DIRECTORY, "spool");
         *name != NULL; name++) {
        job_require(job, tree_remove(TEXT("%s/%s", scratch->home, *name)), "clean", scratch->home);
    }
    (void)path_sync(scratch->home);
}

/* pgBackRest may restore the data directory's own PG_VERSION last. */
static unsigned read_version(const struct job *job, const struct scratch *scratch)
{
    char text[16];
    if (*file_head(SCRATCH_FILE(scratch, "version"), text, sizeof text) == '\0') {
        (void)file_head(TEXT("%s/PG_VERSION", scratch->data), text, sizeof text);
    }
    return *text != '\0' ? (unsigned)strtoul(text, NULL, 10) : job->version;
}

void scratch_remove(struct job *job, const struct scratch *scratch)
{
    if (path_exists(scratch->home)) {
        const unsigned version = job->version;
        scratch_halt(job, scratch);
        remove_marks(job, scratch);
        job->version = read_version(job, scratch); /* It is in the names of the tablespaces' directories. */
        aside_remove(job, scratch->data);
        job->version = version;
        deletion_remove_directory(job, scratch->home);
    }
}

json_t *scratch_read_mark(const struct job *job, const struct scratch *scratch, const char *name)
{
    json_t *mark = json_load_file(TEXT("%s/%s", scratch->home, name), 0, NULL);
    if (json_count_at(mark, "id") != json_count_at(job->arguments, "id")) {
        json_decref(mark);
        return NULL;
    }
    return mark;
}

void scratch_write_mark(struct job *job, const struct scratch *scratch, const char *name, json_t *mark)
{
    (void)json_object_set(mark, "id", json_object_get(job->arguments, "id"));
    char *text = json_dumps(mark, JSON_COMPACT);
    job_require(job, file_replace(TEXT("%s/%s", scratch->home, name), text, true), "write to", scratch->home);
    free(text);
    json_decref(mark);
}

/* --- Room */

static _Noreturn void refuse(struct job *job, const struct scratch *scratch, const char *message)
{
    job_refuse(
        job,
        PROBLEM(.code = "no_disk_space", .message = message,
                .hint = scratch->use != SCRATCH_RESTORE
                            ? "Free some, or set backup.scratch_dir in agent.yaml to another disk."
                        : json_is_true(json_object_get(job->arguments, "in_place"))
                            ? "Free some."
                            : "Free some, because the present data is kept beside the restored data. Or see "
                              "what --in-place gives up, in \"pgregent restore --help\"."));
}

/* pgBackRest does not tell the size of each tablespace, so the node's own data gives the shares. */
static uint64_t spread(struct job *job, struct scratch *scratch, uint64_t size_bytes, bool replaces)
{
    struct inventory own;
    struct names links;
    char place[PATH_MAX];
    inventory_read(job->place, &own);
    places_list_links(job->place, &links);
    uint64_t left = size_bytes, own_left = inventory_measure(&own, "");
    const double scale = (double)size_bytes / (double)(own_left + 1);
    for (size_t i = 0; i < links.n && !stays_home(job, scratch->use); i++) {
        const uint64_t now = inventory_measure(&own, TEXT("%s/", links.list[i])),
                       then = (uint64_t)((double)now * scale);
        struct disk *disk = link_read(job->place, links.list[i], place)
                                ? add_disk(scratch, places_find_disk(place), then)
                                : NULL;
        if (disk != NULL) {
            disk->free_bytes += replaces ? now : 0;
            left -= then;
            own_left -= now;
        }
    }
    scratch->room.disks[0].free_bytes += replaces ? own_left : 0;
    names_release(&links);
    inventory_release(&own);
    return left;
}

void scratch_require_room(struct job *job, struct scratch *scratch, uint64_t size_bytes, uint64_t wal_bytes)
{
    struct program shown;
    struct room *room = &scratch->room;
    const size_t n_mapped = room->n;
    const char *most = server_show(job, "max_wal_size", &shown);
    const uint64_t wal_most = strtoull(most != NULL ? most : "1024", NULL, 10) << 20;
    if (room->n == 0) {
        return;
    }
    /* It replaces the copy that is there, and the leader ends a test restore for it. */
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (scratch->use != SCRATCH_PROOF || i == SCRATCH_PROOF) {
            room->disks[0].free_bytes +=
                tree_measure(TEXT("%s/%s-%s", room->disks[0].path, names[i], job->node)).allocated_bytes;
        }
    }
    uint64_t left =
        spread(job, scratch, size_bytes, json_is_true(json_object_get(job->arguments, "in_place")));
    /* A tablespace that the node lacks, as on a new host, may have any part of the rest. */
    for (struct disk *disk = room->disks + 1; disk < room->disks + n_mapped; disk++) {
        const uint64_t fits = disk->data_bytes == 0 && disk->free_bytes > disk->reserve_bytes
                                  ? disk->free_bytes - disk->reserve_bytes
                                  : 0;
        left -= fits < left ? fits : left;
    }
    room->disks[0].data_bytes += left + (wal_bytes < wal_most ? wal_bytes : wal_most);
    if (room_is_short(room, 1, 1, 0)) {
        refuse(job, scratch,
               PHRASE("not enough disk space in %s for the backup (%" PRIu64 " MB needed, %" PRIu64
                      " MB free)",
                      room->path, room->needed_bytes >> 20, room->free_bytes >> 20));
    }
}

bool scratch_is_short(struct scratch *scratch)
{
    if (clock_now_ms() - scratch->looked_ms >= LOOK_EVERY_MS) {
        scratch->looked_ms = clock_now_ms();
        scratch->is_short |= room_is_full(&scratch->room);
    }
    return scratch->is_short;
}

void scratch_refuse_for_room(struct job *job, const struct scratch *scratch)
{
    refuse(job, scratch, PHRASE("the restore in %s was stopped before it filled the disk", scratch->home));
}

/* --- Restoring the files */

/* Only a copy that may become the cluster needs the tablespace's own disk. */
char *scratch_place_tablespace(struct job *job, struct scratch *scratch, unsigned long oid,
                               const char *location, char ret_place[PATH_MAX])
{
    const char *link = TEXT("pg_tblspc/%lu", oid);
    const bool has_disk = path_exists(location) || path_exists(TEXT("%s/%s", job->place, link));
    if (link_read(scratch->data, link, ret_place)) {
        /* From an earlier attempt. */
    } else if (stays_home(job, scratch->use) || (!has_disk && scratch->use != SCRATCH_RESTORE)) {
        (void)text_format(ret_place, PATH_MAX, "%s/tablespace-%lu", scratch->home, oid);
    } else {
        (void)places_name(job, link, location, ret_place);
    }
    (void)add_disk(scratch, ret_place, 0);
    return ret_place;
}

/* pgBackRest lists them as "  NAME (OID) => LOCATION". */
void scratch_map_tablespaces(struct job *job, struct scratch *scratch, const struct plan *plan,
                             struct names *options)
{
    char place[PATH_MAX], *rest = NULL;
    const struct repository repository = plan_locate_backup(plan);
    char *text = pgbackrest_read(job, &repository, ARGUMENTS("info", TEXT("--set=%s", plan->backup->label)));
    for (char *line = strtok_r(text, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest)) {
        char *arrow = strstr(line, ") => /");
        if (arrow != NULL) {
            *arrow = '\0';
            const unsigned long oid =
                strtoul(strrchr(line, '(') != NULL ? strrchr(line, '(') + 1 : "", NULL, 10);
            names_add(options,
                      TEXT("--tablespace-map=%lu=%s", oid,
                           scratch_place_tablespace(job, scratch, oid, arrow + strlen(") => "), place)));
        }
    }
    free(text);
    names_add(options, TEXT("--tablespace-map-all=%s/tablespaces", scratch->home));
}

struct filling {
    struct scratch *scratch;
    unsigned long files;
};

static bool should_stop(struct job *job, void *data)
{
    (void)job;
    return scratch_is_short(((struct filling *)data)->scratch);
}

static bool on_line(struct job *job, void *data, const char *line)
{
    static char phase[] = "restoring";
    ((struct filling *)data)->files += strstr(line, "%)") != NULL;
    return pgbackrest_on_line(job, phase, line);
}

/* pgBackRest would only remove the links of the places that the backup does not have. */
static void clear_other_places(struct job *job, const struct scratch *scratch, const struct names *options)
{
    struct names links;
    char place[PATH_MAX];
    places_list_links(scratch->data, &links);
    for (size_t i = 0; i < links.n; i++) {
        const char *link = links.list[i];
        if (link_read(scratch->data, link, place) &&
            !names_have(options, TEXT("--tablespace-map=%s=%s", text_after(link, "/"), place))) {
            places_clear_link(job, scratch->data, link);
            job_require(job, unlink(TEXT("%s/%s", scratch->data, link)) == 0, "remove", link);
        }
    }
    names_release(&links);
}

static bool has_files(const struct scratch *scratch)
{
    return path_exists(TEXT("%s/PG_VERSION", scratch->data)) ||
           path_exists(TEXT("%s/backup.manifest", scratch->data));
}

/* Each attempt goes on where the last one has ended, so another follows one that has made progress. */
static void restore_files(struct job *job, struct scratch *scratch, const struct plan *plan,
                          struct names *arguments)
{
    enum { CHECKSUM = 26, FORMAT = 29, FILE_MISSING = 55, CRYPTO = 95 }; /* pgBackRest's exit codes */
    enum { PATH_CREATE = 47, FILE_WRITE = 64, KILLED = 128 };
    const struct repository repository = plan_locate_backup(plan);
    struct filling filling = {scratch, 0};
    struct program program = {
        .is_apart = true, .data = &filling, .on_line = on_line, .should_stop = should_stop};
    for (unsigned long most = 0;; most = filling.files > most ? filling.files : most, filling.files = 0) {
        if (has_files(scratch) && !names_have(arguments, "--delta")) {
            names_add(arguments, "--delta");
        }
        const int status = pgbackrest_try(job, &repository, (const char *const *)arguments->list, &program);
        if (status == 0) {
            return;
        }
        if (scratch->is_short) {
            scratch_refuse_for_room(job, scratch);
        }
        const bool is_local = status == PATH_CREATE || status == FILE_WRITE || status > KILLED;
        const bool is_certain =
            status == CHECKSUM || status == FORMAT || status == FILE_MISSING || status == CRYPTO;
        job_say(job, "could not restore the backup %s: %s", plan->backup->label, program.output);
        if (survey_await_return(job, &plan->survey) || (filling.files > most && !is_certain)) {
            continue;
        }
        /* The file may be one of the full backup, which others need too. */
        const char *full = TEXT("%.*s", (int)strcspn(plan->backup->label, "_"), plan->backup->label);
        if (!is_local) {
            plan_note_damage(plan, "backup",
                             strstr(program.output, TEXT("%s/", full)) != NULL ? full : plan->backup->label);
        }
        job_refuse(job,
                   PROBLEM(.code = is_local ? "restore_failed" : "backup_damaged",
                           .message = PHRASE("could not restore the backup %s", plan->backup->label),
                           .detail = PHRASE("pgBackRest: %s", program.output),
                           .hint = is_local
                                       ? "Check the node's disks."
                                       : "Restore again, which takes an earlier backup if there is one. Take "
                                         "another with \"pgregent backup now --full\"."));
    }
}

void scratch_fill(struct job *job, struct scratch *scratch, struct plan *plan)
{
    struct names arguments = {0};
    struct wal wal;
    json_t *filled = scratch->use == SCRATCH_PROOF ? NULL : scratch_read_mark(job, scratch, "filled");
    scratch_halt(job, scratch);
    if (read_version(job, scratch) != job->version) {
        scratch_remove(job, scratch);
    }
    options_add(&arguments, ARGUMENTS("restore", TEXT("--pg1-path=%s", scratch->data),
                                      TEXT("--lock-path=%s/lock", scratch->home), /* Restores may overlap. */
                                      TEXT("--set=%s", plan->backup->label), "--target-timeline=current",
                                      "--type=standby", "--log-level-console=detail"));
    scratch_map_tablespaces(job, scratch, plan, &arguments);
    /* Without that file it was being promoted, and cannot go on. */
    if (filled != NULL && path_exists(TEXT("%s/recovery.signal", scratch->data))) {
        (void)text_format(scratch->stop, sizeof scratch->stop, "%s", json_text_at(filled, "stop"));
        return;
    }
    task_progress(job, "searching", -1);
    (void)plan_find_stop(job, plan, scratch->stop);
    task_progress(job, "restoring", 0);
    if (!has_files(scratch)) { /* Otherwise the plan has checked that. */
        scratch_remove(job, scratch);
        scratch_require_room(job, scratch, plan->backup->size_bytes, plan->end - plan->backup->first.lsn);
    }
    job_require(job, (mkdir(scratch->home, 0700) == 0 && mkdir(scratch->data, 0700) == 0) || errno == EEXIST,
                "create", scratch->data);
    job_require(job, file_replace(SCRATCH_FILE(scratch, "version"), TEXT("%u", job->version), true),
                "write to", scratch->home);
    remove_marks(job, scratch);
    clear_other_places(job, scratch, &arguments);
    (void)unlink(TEXT("%s/postmaster.pid", scratch->data));
    if (plan->backup->has_bad_pages) { /* As an option, a pgBackRest before 2.60 would refuse it. */
        (void)setenv("PGBACKREST_CHECKSUM_PAGE_ERROR", "n", 1);
    }
    restore_files(job, scratch, plan, &arguments);
    (void)unsetenv("PGBACKREST_CHECKSUM_PAGE_ERROR");
    names_release(&arguments);
    for (const char *const *name = ARGUMENTS("postgresql.conf", "pg_hba.conf", "pg_ident.conf");
         *name != NULL; name++) {
        const char *path = TEXT("%s/%s", scratch->data, *name);
        job_require(job, rename(path, TEXT("%s/%s", scratch->home, *name)) == 0 || errno == ENOENT, "move",
                    path);
    }
    if (!wal_open(job, scratch->data, &wal)) {
        job_refuse(
            job, PROBLEM(.code = "backup_damaged",
                         .message = PHRASE("cannot read pg_control of the backup %s", plan->backup->label)));
    }
    char place[PATH_MAX];
    const char *directory = TEXT("%s/pg_wal", scratch->data);
    if (scratch->use == SCRATCH_RESTORE && *job->place != '\0' &&
        path_is_link(TEXT("%s/pg_wal", job->place))) {
        struct program move = {.arguments =
                                   ARGUMENTS("mv", "-T", directory, places_name(job, "pg_wal", "", place)),
                               .is_apart = true};
        job_require(job, program_run(job, &move) == 0 && symlink(place, directory) == 0,
                    "move the restored WAL to", place);
    }
    job_require(job,
                rename(TEXT("%s/standby.signal", scratch->data), TEXT("%s/recovery.signal", scratch->data)) ==
                        0 &&
                    path_sync(scratch->data),
                "prepare", scratch->data);
    scratch_write_mark(job, scratch, "filled", json_pack("{s:s}", "stop", scratch->stop));
    job_step(job, "scratch.filled");
}

void scratch_unconfigure(struct job *job, const struct scratch *scratch)
{
    for (const char *const *name = ARGUMENTS("postgresql.conf", "pg_hba.conf", "pg_ident.conf");
         *name != NULL; name++) {
        const char *path = TEXT("%s/%s", scratch->data, *name);
        job_require(job,
                    tree_remove(path) &&
                        (link(TEXT("%s/%s", scratch->home, *name), path) == 0 || errno == ENOENT),
                    "replace", path);
    }
}

/* --- Its server */

static void run_pg_ctl(struct job *job, const struct scratch *scratch, const char *verb)
{
    char tail[PHRASE_SIZE];
    const char *log = TEXT("%s/server.log", scratch->home);
    struct program program = {.arguments =
                                  ARGUMENTS(TEXT("%s/pg_ctl", job->bin), verb, "--pgdata", scratch->data,
                                            "--log", log, "--silent", "--wait", "--timeout", "86400"),
                              .starts_server = true};
    if (program_run(job, &program) != 0) {
        job_try_later(job, PROBLEM(.code = "restore_failed",
                                   .message = PHRASE("could not %s the restored server", verb),
                                   .detail = last_lines(file_tail(log, tail, sizeof tail), 3)));
    }
}

json_t *scratch_start(struct job *job, const struct scratch *scratch)
{
    struct postmaster postmaster;
    if (!postmaster_read(scratch->data, &postmaster)) {
        aside_configure(job, scratch->data,
                        TEXT(SCRATCH_SETTINGS "%s%s", scratch->use == SCRATCH_PROOF ? "fsync = off\n" : "",
                             release_adapt_settings(job, (char[PATH_MAX]){0})));
        run_pg_ctl(job, scratch, "start");
        (void)postmaster_read(scratch->data, &postmaster);
    }
    return json_pack("{s:i, s:s, s:i, s:s*}", "postmaster", (int)postmaster.pid, "socket_dir",
                     postmaster.socket_dir, "port", (int)postmaster.port, "bin_dir",
                     release_is_other(job) ? job->bin : NULL);
}

void scratch_stop(struct job *job, const struct scratch *scratch)
{
    struct postmaster postmaster;
    if (postmaster_read(scratch->data, &postmaster)) {
        run_pg_ctl(job, scratch, "stop");
    }
}
