#include "agent/worker/target.h"

#include <inttypes.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "agent/worker/journal.h"
#include "agent/worker/places.h"

enum { DISKS_MAX = 64 };

enum { TABLESPACE_OID, TABLESPACE_NAME, TABLESPACE_LOCATION };

struct growth {
    size_t n;
    struct {
        dev_t device;
        uint64_t bytes;
    } disks[DISKS_MAX];
};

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
                                       .hint = "Mount its disk, or run \"pgregent node reclone\"."));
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

static void require_access(struct job *job, const struct item *item, const struct inventory *theirs)
{
    const char *path = TEXT("%s/%s", job->data, item->path);
    if (item->is_directory) {
        job_require(job, access(path, R_OK | W_OK | X_OK) == 0, "rewind the directory", path);
    } else if (inventory_find(theirs, item->path) != NULL && !path_is_link(path)) {
        job_require(job, access(path, W_OK) == 0, "rewind the file", path);
    }
}

/* Files that pg_rewind removes do not count, because it removes them last. */
static void require_space(struct job *job, struct growth *growth, const char *file, uint64_t bytes)
{
    struct stat status;
    struct statvfs disk;
    char *path = TEXT("%s/%s", job->data, file);
    size_t at = 0;
    while (stat(path, &status) != 0) {
        job_require(job, strcmp(path, job->data) != 0, "read", path);
        path = dirname(path);
    }
    while (at < growth->n && growth->disks[at].device != status.st_dev) {
        at++;
    }
    if (at == DISKS_MAX || statvfs(path, &disk) != 0) {
        return;
    }
    growth->n += at == growth->n;
    growth->disks[at].device = status.st_dev;
    growth->disks[at].bytes += bytes;
    uint64_t free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
    if (growth->disks[at].bytes > free_bytes) {
        job_try_later(job,
                      PROBLEM(.code = "no_disk_space",
                              .message = TEXT("not enough disk space for the rewind (%" PRIu64 " MB free)",
                                              free_bytes >> 20),
                              .hint = PHRASE("Free some for %s.", path)));
    }
}

void target_require_writable(struct job *job, struct primary *primary, const struct inventory *own,
                             const struct inventory *theirs)
{
    struct names kept;
    struct growth growth = {0};
    if (inventory_seek(theirs, "pg_tblspc/") != inventory_seek(theirs, "pg_tblspc/~")) {
        require_locations(job, primary);
    }
    journal_list_own_files(job, &kept);
    for (const struct item *item = own->items; item < own->items + own->n; item++) {
        if (!is_kept(&kept, item->path)) {
            require_access(job, item, theirs);
        }
    }
    for (const struct item *item = theirs->items; item < theirs->items + theirs->n; item++) {
        const struct item *old = is_kept(&kept, item->path) ? NULL : inventory_find(own, item->path);
        uint64_t old_bytes = old != NULL ? old->bytes : 0;
        /* It copies no temporary files. */
        if (!item->is_directory && item->bytes > old_bytes && strstr(item->path, "/pgsql_tmp") == NULL) {
            require_space(job, &growth, item->path, item->bytes - old_bytes);
        }
    }
    names_release(&kept);
}
