/* Writes the bundle (bundle.h) on the primary, and builds the new server from it on a standby. */
#define _GNU_SOURCE /* fopencookie() */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/repair/verification.h"
#include "agent/server/journal.h"
#include "agent/server/primary.h"
#include "agent/settings.h"
#include "agent/upgrade/bundle.h"
#include "agent/upgrade/internal.h"
#include "agent/wal/wal.h"
#include "base/pg_blocking.h"

#define BUNDLE WORK_DIRECTORY "/bundle"

enum { PIECE_BYTES = 4 << 20 };

struct walk {
    const char *side;
    /* @path is below the data directory. False: what is in that directory is left out. */
    bool (*visit)(struct walk *walk, const char *path, const struct stat *status);
    struct job *job;
    json_t *shared; /* The paths of the old server, by INODE_KEY(). */
    uint64_t mark;
    int64_t stopped_ns, now_ns,
        changed_ns; /* The last is that of the shared file that was written last in between. */
    char changed[PHRASE_SIZE];
    struct names *found;
    FILE *out;
    char segment[SEGMENT_NAME_SIZE];
};

#define INODE_KEY(status) PHRASE("%ju:%ju", (uintmax_t)(status)->st_dev, (uintmax_t)(status)->st_ino)

/* It follows links. The directory of a tablespace has the files of both releases. */
static void walk_from(struct walk *walk, const char *path, unsigned depth)
{
    struct stat status;
    const char *full = TEXT("%s/%s", side_text(walk->side, "data_dir"), path);
    if (stat(full, &status) != 0 || !walk->visit(walk, path, &status) || !S_ISDIR(status.st_mode)) {
        return;
    }
    const char *prefix =
        depth == 1 && starts_with(path, "pg_tblspc/") ? PHRASE("PG_%u_", side_version(walk->side)) : "";
    DIR *directory = opendir(full);
    for (const char *name; (name = directory_next(directory)) != NULL;) {
        if (starts_with(name, prefix)) {
            walk_from(walk, PHRASE("%s/%s", path, name), depth + 1);
        }
    }
}

static int64_t modified_ns(const struct stat *status)
{
    return status->st_mtim.tv_sec * 1000000000 + status->st_mtim.tv_nsec;
}

int64_t link_read_time(const char *path)
{
    struct stat status;
    return stat(path, &status) == 0 ? modified_ns(&status) : 0;
}

/* A time in the future comes from a clock that was wrong once. */
static bool note_shared(struct walk *walk, const char *path, const struct stat *status)
{
    if (!S_ISREG(status->st_mode) || status->st_nlink == 1) {
        return true;
    }
    (void)json_object_set_new(walk->shared, INODE_KEY(status), json_string(path));
    const int64_t written_ns = modified_ns(status);
    if (written_ns > walk->stopped_ns && written_ns <= walk->now_ns && written_ns > walk->changed_ns) {
        walk->changed_ns = written_ns;
        (void)text_format(walk->changed, sizeof walk->changed, "%s", path);
    }
    return true;
}

static bool add_to_mark(struct walk *walk, const char *path, const struct stat *status)
{
    if (S_ISREG(status->st_mode)) {
        walk->mark += text_hash(0, PHRASE("%s %jd %jd.%ld", path, (intmax_t)status->st_size,
                                          (intmax_t)status->st_mtim.tv_sec, status->st_mtim.tv_nsec));
    }
    return true;
}

json_t *link_mark_files(void)
{
    char boot[64];
    struct walk walk = {.side = OLD, .visit = add_to_mark};
    walk_from(&walk, "base", 0);
    walk_from(&walk, "pg_tblspc", 0);
    return json_sprintf("%" PRIu64 " %s", walk.mark,
                        file_head("/proc/sys/kernel/random/boot_id", boot, sizeof boot));
}

/* --- The primary */

static bool note_init_fork(struct walk *walk, const char *path, const struct stat *status)
{
    if (S_ISREG(status->st_mode) && ends_with(path, "_init")) {
        names_add(walk->found, path);
    }
    return true;
}

void link_list_init_forks(struct names *ret_paths)
{
    *ret_paths = (struct names){0};
    struct walk walk = {.side = NEW, .visit = note_init_fork, .found = ret_paths};
    walk_from(&walk, "base", 0);
    walk_from(&walk, "pg_tblspc", 0);
}

static void pack_file(struct walk *walk, const char *path, size_t size)
{
    const char *full = TEXT("%s/%s", walk->job->data, path);
    const int fd = open(full, O_RDONLY | O_CLOEXEC);
    char *bytes = size == 0 ? NULL : mmap(NULL, size, PROT_READ, MAP_PRIVATE, fd, 0);
    job_require(walk->job, close_keeping_errno(fd, fd >= 0 && bytes != MAP_FAILED), "read", full);
    size_t length = size;
    while (length > 0 && bytes[length - 1] == '\0') {
        length--;
    }
    (void)fprintf(walk->out, "f %s %zu %zu\n", path, size, length);
    if (bytes != NULL) {
        (void)fwrite(bytes, 1, length, walk->out);
        (void)munmap(bytes, size);
    }
}

/* The tablespaces of the old server may have other OIDs. */
static void pack_tablespace(struct walk *walk, const char *path)
{
    struct names spaces;
    const char *old = TEXT("%s/pg_tblspc", side_text(OLD, "data_dir"));
    (void)directory_list(old, &spaces);
    for (size_t i = 0; i < spaces.n; i++) {
        if (path_is_same(TEXT("%s/%s", old, spaces.list[i]), TEXT("%s/%s", walk->job->data, path))) {
            (void)fprintf(walk->out, "s %s pg_tblspc/%s\n", path, spaces.list[i]);
        }
    }
    names_release(&spaces);
}

static bool pack(struct walk *walk, const char *path, const struct stat *status)
{
    const char *old = json_text_at(walk->shared, INODE_KEY(status));
    if (starts_with(path, "pg_tblspc/") && path_is_link(TEXT("%s/%s", walk->job->data, path))) {
        pack_tablespace(walk, path);
    } else if (S_ISDIR(status->st_mode)) {
        (void)fprintf(walk->out, "d %s\n", path);
    } else if (*old != '\0') {
        (void)fprintf(walk->out, "l %s %s\n", path, old);
    } else if (!starts_with(path, "pg_wal/") || ends_with(path, walk->segment) ||
               ends_with(path, ".history")) {
        pack_file(walk, path, (size_t)status->st_size);
    }
    return strcmp(path, "pg_replslot") != 0 && strcmp(path, "pg_stat") != 0;
}

/* The standbys link their copies of these files, so none may have been written since all servers stopped. The old server can
 * go on after a write of its own. One of the new server does harm only if there are standbys, and rules the old one out. */
static void require_unchanged(struct job *job, const struct walk *walk)
{
    const bool is_by_new =
        walk->changed_ns > link_read_time(RETIRED_CONTROL_FILE(side_text(OLD, "data_dir")));
    if (walk->changed_ns == 0 ||
        (is_by_new && !json_is_true(json_object_get(job->arguments, "has_standbys")))) {
        return;
    }
    state_note(job, json_pack("{s:b}", "is_unsound", is_by_new));
    upgrade_refuse(
        job, PHRASE("the file %s was written while pg_upgrade ran", walk->changed),
        "The standbys would lack that change.",
        "Look for an extension in shared_preload_libraries, or another program, that writes to tables.");
}

void link_write_bundle(struct job *job)
{
    struct names own, entries;
    struct wal wal;
    struct walk walk = {.side = OLD, .visit = note_shared, .job = job, .shared = json_object()};
    const char *path = TEXT("%s/" BUNDLE, job->data);
    journal_make_directory(job);
    job_require(job, wal_open(job, job->data, &wal) && (walk.out = fopen(path, "we")) != NULL, "create",
                path);
    walk.stopped_ns = json_integer_value(json_object_get(upgrade_state, "stopped_ns"));
    walk.now_ns = link_read_time(path);
    walk_from(&walk, "base", 0);
    walk_from(&walk, "pg_tblspc", 0);
    require_unchanged(job, &walk);
    (void)wal_segment_name(&wal, (struct position){wal_newest_timeline(&wal), wal.checkpoint_lsn},
                           walk.segment);
    walk.side = NEW;
    walk.visit = pack;
    journal_list_own_files(job, &own);
    (void)directory_list(job->data, &entries);
    for (size_t i = 0; i < entries.n; i++) {
        const char *name = entries.list[i];
        if ((starts_with(name, "pg_") || strcmp(name, "base") == 0 || strcmp(name, "global") == 0) &&
            !names_have(&own, name) && strchr(name, '.') == NULL) {
            walk_from(&walk, name, 0);
        }
    }
    walk_from(&walk, "PG_VERSION", 0); /* Last, as in journal.h. */
    (void)fputs("e\n", walk.out);
    job_require(job, !ferror(walk.out) && fclose(walk.out) == 0, "write", path);
    names_release(&entries);
    names_release(&own);
    json_decref(walk.shared);
}

void link_remove_bundle(struct job *job)
{
    (void)unlink(TEXT("%s/" BUNDLE, job->data));
    (void)rmdir(job->work);
}

/* --- A standby */

struct download {
    struct job *job;
    PGconn *connection;
    uint64_t offset;
};

/* A WAL sender passes the fence, but takes only simple queries. There, it takes a cursor to get bytes. */
static ssize_t read_piece(void *data, char *ret_bytes, size_t size)
{
    struct download *download = data;
    struct error err;
    PGresult *result =
        pg_blocking_run(download->connection,
                        TEXT("DECLARE piece BINARY CURSOR FOR SELECT pg_read_binary_file('" BUNDLE
                             "', %" PRIu64 ", %zu, false); FETCH piece",
                             download->offset, size),
                        pg_until, &download->job->deadline_ms, &err);
    if (result == NULL || PQntuples(result) != 1 || (size_t)PQgetlength(result, 0, 0) > size ||
        job_is_abandoned()) {
        upgrade_refuse(download->job, "could not read the new catalogs from the primary",
                       result == NULL ? err.message : NULL, NULL);
    }
    const ssize_t length = PQgetlength(result, 0, 0);
    (void)memcpy(ret_bytes, PQgetvalue(result, 0, 0), (size_t)length);
    PQclear(result);
    download->offset += (uint64_t)length;
    return length;
}

static bool unpack_file(FILE *in, const char *path, const struct bundle_entry *entry, mode_t mode)
{
    static char bytes[1 << 16];
    const int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode & 0640);
    bool is_good = fd >= 0;
    for (uint64_t left = entry->length; is_good && left > 0;) {
        const size_t length = fread(bytes, 1, left < sizeof bytes ? left : sizeof bytes, in);
        errno = ENOSPC;
        is_good = length > 0 && write(fd, bytes, length) == (ssize_t)length;
        left -= length;
    }
    return close_keeping_errno(fd, is_good && (entry->size == entry->length ||
                                               (errno = posix_fallocate(fd, 0, (off_t)entry->size)) == 0));
}

/* A standby has no data of unlogged tables. It may also lack a map, or a last segment that has only zeroes. */
static bool may_lack(const char *old)
{
    return strpbrk(strrchr(old, '/'), "_.") != NULL || path_exists(TEXT("%s_init", old));
}

static void unpack(struct job *job, FILE *in, const struct bundle_entry *entry, mode_t mode)
{
    char place[PATH_MAX];
    const char *path = TEXT("%s/%s", job->data, entry->path),
               *old = TEXT("%s/%s", side_text(OLD, "data_dir"), entry->old);
    const char *wal = json_text_at(upgrade_state, "wal");
    if (entry->kind == 'd' && strcmp(entry->path, "pg_wal") == 0 && *wal != '\0') {
        job_require(job, mkdir(wal, mode) == 0 && symlink(wal, path) == 0, "create", wal);
    } else if (entry->kind == 'd') {
        job_require(job, mkdir(path, mode) == 0, "create", path);
    } else if (entry->kind == 'f') {
        job_require(job, unpack_file(in, path, entry, mode), "write", path);
    } else if (entry->kind == 's') {
        job_require(job,
                    link_read(side_text(OLD, "data_dir"), entry->old, place) && symlink(place, path) == 0,
                    "link", old);
    } else if (entry->kind == 'l') {
        job_require(job, link(old, path) == 0 || (errno == ENOENT && may_lack(old)), "link", old);
    }
}

static PGconn *connect_to_primary(struct job *job, char ret_conninfo[CONNINFO_TEXT_SIZE])
{
    char text[CONNINFO_TEXT_SIZE];
    struct primary primary;
    upgrade_choose_login(job, &primary);
    (void)pg_conninfo_format(&primary.replication, ret_conninfo, CONNINFO_TEXT_SIZE);
    const char *password = login_format(primary_database(job, &primary), "pgregent_upgrade", text);
    return PQconnectdbParams((const char *[]){"dbname", "password", "replication", NULL},
                             (const char *[]){text, password, "database", NULL}, 1);
}

void link_from_primary(struct job *job)
{
    static char buffer[PIECE_BYTES];
    char line[3 * BUNDLE_PATH_SIZE], conninfo[CONNINFO_TEXT_SIZE];
    struct bundle_entry entry = {0};
    struct stat old;
    struct wal wal;
    configuration_copy_altered(job);
    job_require(job, stat(side_text(OLD, "data_dir"), &old) == 0 && chmod(job->data, old.st_mode & 0750) == 0,
                "change the mode of", job->data);
    struct download download = {.job = job, .connection = connect_to_primary(job, conninfo)};
    const struct setting_edit edits[] = {{.name = "primary_conninfo", .value = conninfo}, {0}};
    const char *settings = TEXT("%s/" AUTO_CONF, job->data);
    job_require(job,
                settings_edit(settings, settings, edits) &&
                    file_replace(TEXT("%s/standby.signal", job->data), "", false),
                "write", settings);
    verification_require(job, job->data);
    FILE *in = fopencookie(&download, "r", (cookie_io_functions_t){.read = read_piece});
    job_require(job, in != NULL && setvbuf(in, buffer, _IOFBF, sizeof buffer) == 0, "read", BUNDLE);
    while (entry.kind != 'e') {
        if (fgets(line, sizeof line, in) == NULL || !bundle_parse_entry(line, &entry)) {
            upgrade_refuse(job, "the new catalogs from the primary are incomplete", NULL, NULL);
        }
        unpack(job, in, &entry, old.st_mode & 0750);
    }
    (void)fclose(in);
    PQfinish(download.connection);
    /* They may have been turned on or off since the check. */
    if (!wal_open(job, job->data, &wal) || (wal.has_checksums && !state_has("has_checksums"))) {
        upgrade_refuse(
            job,
            "the primary's pg_control does not suit the files of this standby, which has no data checksums",
            NULL, NULL);
    }
    job_say(job, "linked the tables to %" PRIu64 " MB of new catalogs", download.offset >> 20);
    state_note(job, json_pack("{s:b}", "is_linked", true));
}
