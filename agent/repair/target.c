#include "agent/repair/target.h"

#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/data/places.h"
#include "agent/data/room.h"
#include "agent/server/journal.h"

enum { TABLESPACE_OID, TABLESPACE_NAME, TABLESPACE_LOCATION };

/* --- Tablespaces */

static PGresult *list_tablespaces(struct job *job, struct primary *primary)
{
    PGresult *rows = primary_ask_rows(job, primary, NULL,
                                      "SELECT oid, spcname, pg_tablespace_location(oid) FROM pg_tablespace"
                                      " WHERE pg_tablespace_location(oid) LIKE '/%'");
    if (rows == NULL) {
        primary_fail(job, primary, "cannot list the tablespaces of", NULL);
    }
    return rows;
}

static bool has_version_directory(const struct job *job, const char *link)
{
    struct names names;
    bool found = false;
    (void)directory_list(TEXT("%s/%s", job->data, link), &names);
    for (size_t i = 0; i < names.n; i++) {
        found |= starts_with(names.list[i], TEXT("PG_%u_", job->version));
    }
    names_release(&names);
    return found;
}

static void require_dropped(struct job *job, struct primary *primary, const char *oid, const char *place)
{
    PGresult *rows = list_tablespaces(job, primary);
    for (int i = 0; i < PQntuples(rows); i++) {
        if (strcmp(PQgetvalue(rows, i, TABLESPACE_OID), oid) == 0) {
            job_try_later(job, PROBLEM(.code = "disk_not_mounted",
                                       .message = TEXT("tablespace \"%s\" is not in %s",
                                                       PQgetvalue(rows, i, TABLESPACE_NAME), place),
                                       .hint = "Mount its disk, or run \"pgregent node reclone NODE\"."));
        }
    }
    PQclear(rows);
}

void target_require_tablespaces(struct job *job, struct primary *primary)
{
    struct names oids;
    char place[PATH_MAX];
    (void)directory_list(TEXT("%s/pg_tblspc", job->data), &oids);
    for (size_t i = 0; i < oids.n; i++) {
        const char *link = TEXT("pg_tblspc/%s", oids.list[i]);
        if (link_read(job->data, link, place) && !has_version_directory(job, link)) {
            require_dropped(job, primary, oids.list[i], place);
        }
    }
    names_release(&oids);
}

/* pg_rewind links a tablespace that the node does not have yet to the primary's location. */
static void require_locations(struct job *job, struct primary *primary)
{
    char place[PATH_MAX];
    PGresult *rows = list_tablespaces(job, primary);
    for (int i = 0; i < PQntuples(rows); i++) {
        bool has_link =
            link_read(job->data, TEXT("pg_tblspc/%s", PQgetvalue(rows, i, TABLESPACE_OID)), place);
        places_require_mounted(job, has_link ? place : PQgetvalue(rows, i, TABLESPACE_LOCATION));
    }
    PQclear(rows);
}

/* --- Files */

/* pg_rewind does not see these, because they stay in the data directory. */
static bool is_kept(const struct names *kept, const char *path)
{
    return names_have(kept, TEXT("%.*s", (int)strcspn(path, "/"), path));
}

struct inspection {
    struct job *job;
    struct names kept;
    struct room room;
    bool has_tablespaces;
};

static void on_own_entry(void *data, const struct entry *entry)
{
    const struct inspection *inspection = data;
    const char *path = TEXT("%s/%s", inspection->job->data, entry->path);
    job_require(inspection->job,
                !entry->is_directory || is_kept(&inspection->kept, entry->path) ||
                    access(path, R_OK | W_OK | X_OK) == 0,
                "rewind the directory", path);
}

/* Files that pg_rewind removes do not count, because it removes them last. */
static void require_space(struct job *job, struct room *room, const char *file, uint64_t bytes)
{
    const struct disk *disk = room_add(room, TEXT("%s/%s", job->data, file), bytes);
    if (disk != NULL && disk->data_bytes > disk->free_bytes) {
        job_try_later(job,
                      PROBLEM(.code = "no_disk_space",
                              .message = TEXT("not enough disk space for the rewind (%" PRIu64 " MB free)",
                                              disk->free_bytes >> 20),
                              .hint = PHRASE("Free some for %s.", disk->path)));
    }
}

static void on_their_entry(void *data, const struct entry *entry)
{
    struct inspection *inspection = data;
    struct job *job = inspection->job;
    struct stat old = {0};
    const char *path = TEXT("%s/%s", job->data, entry->path);
    inspection->has_tablespaces |= starts_with(entry->path, "pg_tblspc/");
    if (entry->is_directory ||
        strstr(entry->path, "/pgsql_tmp") != NULL) { /* It copies no temporary files. */
        return;
    }
    if (!is_kept(&inspection->kept, entry->path) && lstat(path, &old) == 0 && S_ISREG(old.st_mode)) {
        job_require(job, access(path, W_OK) == 0, "rewind the file", path);
    }
    if (entry->bytes > (uint64_t)old.st_size) {
        require_space(job, &inspection->room, entry->path, entry->bytes - (uint64_t)old.st_size);
    }
}

void target_require_writable(struct job *job, struct primary *primary, uint64_t wal_bytes,
                             struct inventory *ret_theirs)
{
    struct inspection inspection = {.job = job};
    journal_list_own_files(job, &inspection.kept);
    inventory_walk(job->data, on_own_entry, &inspection);
    require_space(job, &inspection.room, "pg_wal", wal_bytes);
    if (!inventory_fetch(job, primary, on_their_entry, &inspection, ret_theirs)) {
        primary_fail(job, primary, "pg_rewind cannot read the files of", NULL);
    }
    if (inspection.has_tablespaces) {
        require_locations(job, primary);
    }
    names_release(&inspection.kept);
    room_release(&inspection.room);
}
