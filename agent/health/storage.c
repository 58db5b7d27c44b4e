/* Tests what the controllers cannot test by SQL (health/storage.h): whether a tablespace takes writes, whether a disk
 * delivers what is not cached, and whether replay has recreated a directory that was missing. A thread does it, because
 * any of that can hang. */
#define _GNU_SOURCE /* O_DIRECT, statx() */
#include "agent/health/storage.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "agent/health/throughput.h"
#include "agent/postmaster.h"
#include "base/clock.h"
#include "cluster/storage_report.h"

/* In the data directory, with the tablespace's OID. What replay wrote into the empty mount point is lost to the real
 * disk, so the finding must outlast a mount and a restart. A clone ends it. */
#define INCOMPLETE_FORMAT "%s/pgregent_incomplete.%" PRIu32

enum {
    EVERY_TICKS = 2,
    BLOCK_SIZE = 4096,
    ENTRIES_TRIED = 16,
    TOGETHER_MS = 1000,
    CLOCK_SKEW_MS = 10000, /* Of a file server. */
    CREATION_MS = 60000,   /* CREATE DATABASE adds a file at least this often. */
    RELIST_MS = 60000,     /* inotify misses a mount, and what another host does on a file server. */
};

static struct {
    uv_work_t work;
    bool is_asking;
    unsigned ticks;
    char data[PATH_SIZE_MAX];
    struct storage_finding asked, known;
    struct throughput wal_disk, data_disk;
} storage;

/* Where the thread is, and since when. */
static _Atomic uint32_t visited_oid;
static _Atomic uint64_t visited_ms;
static _Atomic dev_t visited_device, data_device, wal_device;

/* The thread's. Looking at the files of every database is costly, so the kernel reports when one of them goes. */
static struct {
    int fd;
    pid_t postmaster;        /* For whose files it was opened; 0: none runs. */
    uint64_t whole_until_ms; /* Until then all files are there, unless an event arrives. */
    struct names created;    /* The directories of databases that have had all their files. */
} watch = {.fd = -1};

/* 0 also for memory and for a container's own layer, which are not storage that a lasting database is kept on. */
static dev_t find_device(const char *path)
{
    struct stat status;
    struct statfs system;
    if (stat(path, &status) != 0) {
        return 0;
    }
    const bool is_volatile = major(status.st_dev) == 0 && statfs(path, &system) == 0 &&
                             (system.f_type == TMPFS_MAGIC || system.f_type == OVERLAYFS_SUPER_MAGIC);
    return is_volatile ? 0 : status.st_dev;
}

static void visit(uint32_t oid, const char *path)
{
    visited_ms = clock_now_ms();
    visited_oid = oid;
    visited_device = 0; /* In case that even this hangs. */
    visited_device = find_device(path);
}

static bool is_number(const char *name)
{
    return *name != '\0' && name[strspn(name, "0123456789")] == '\0';
}

/* Other errors come from the agent's own rights or limits, or from a file that was just dropped. */
static int disk_error(int error)
{
    return error == EIO || error == EROFS || error == ESTALE || error == EUCLEAN || error == ENOTCONN ? error
                                                                                                      : 0;
}

/* The number of bytes that the disk itself delivered, or -1 with errno. */
static ssize_t read_uncached(const char *path)
{
    _Alignas(BLOCK_SIZE) char block[BLOCK_SIZE];
    int fd = open(path, O_RDONLY | O_DIRECT | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0) {
        return -1;
    }
    ssize_t length = read(fd, block, sizeof block);
    int error = errno;
    (void)close(fd);
    errno = error;
    return length;
}

/* Reads from some relation in @directory, which may have millions. Returns a disk_error(). */
static int read_some_file(const char *directory)
{
    DIR *entries = opendir(directory);
    if (entries == NULL) {
        return disk_error(errno);
    }
    ssize_t length = 0;
    const struct dirent *entry;
    for (int i = 0; length == 0 && i < ENTRIES_TRIED && (entry = readdir(entries)) != NULL; i++) {
        length = isdigit((unsigned char)entry->d_name[0])
                     ? read_uncached(TEXT("%s/%s", directory, entry->d_name))
                     : 0;
    }
    int error = length < 0 ? disk_error(errno) : 0;
    (void)closedir(entries);
    return error;
}

/* Of the link, if @path is one. 0: the file system does not tell. */
static int64_t birth_ms(const char *path)
{
    struct statx status;
    if (statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW, STATX_BTIME, &status) != 0 ||
        (status.stx_mask & STATX_BTIME) == 0) {
        return 0;
    }
    return status.stx_btime.tv_sec * 1000 + status.stx_btime.tv_nsec / 1000000;
}

/* Replay creates a missing PG_x directory together with that of a database. CREATE TABLESPACE makes the link after
 * PG_x, and an operator moves a tablespace before the server starts. */
static bool was_recreated(const char *data, const char *link, const char *top, const struct names *databases)
{
    int64_t started_ms = birth_ms(TEXT("%s/postmaster.pid", data));
    int64_t link_ms = birth_ms(link), top_ms = birth_ms(top);
    if (started_ms == 0 || link_ms == 0 || top_ms <= started_ms ||
        top_ms <= link_ms + (link_ms < started_ms ? 0 : CLOCK_SKEW_MS)) {
        return false;
    }
    for (size_t i = 0; i < databases->n; i++) {
        if (is_number(databases->list[i]) &&
            llabs(birth_ms(TEXT("%s/%s", top, databases->list[i])) - top_ms) < TOGETHER_MS) {
            return true;
        }
    }
    return false;
}

/* The server's own PG_x directory behind @link: pg_upgrade leaves those of older versions. False with errno. */
static bool find_top(const char *link, const char *version, char ret_top[PATH_MAX])
{
    struct names entries = {0};
    if (!directory_list(link, &entries)) {
        return false;
    }
    *ret_top = '\0';
    for (size_t i = 0; i < entries.n; i++) {
        if (starts_with(entries.list[i], TEXT("PG_%s_", version))) {
            (void)text_format(ret_top, PATH_MAX, "%s/%s", link, entries.list[i]);
        }
    }
    names_release(&entries);
    errno = ENOENT;
    return *ret_top != '\0';
}

/* The first finding stands. */
static void note(struct storage_finding *finding, const char *kind, uint32_t oid, int number)
{
    if (finding->kind == NULL) {
        finding->kind = kind;
        finding->oid = oid;
        finding->number = (uint32_t)number;
    }
    finding->lacks_data = true;
}

static void test_tablespace(const char *data, const char *version, uint32_t oid,
                            struct storage_finding *finding)
{
    const char *link = TEXT("%s/pg_tblspc/%" PRIu32, data, oid), *marker = TEXT(INCOMPLETE_FORMAT, data, oid);
    char top[PATH_MAX];
    struct names databases = {0};
    visit(oid, link);
    if (!find_top(link, version, top) || !directory_list(top, &databases)) {
        /* The controllers see this by themselves. */
        finding->lacks_data |= errno == ENOENT || errno == EACCES || disk_error(errno) != 0;
        return;
    }
    if (path_exists(marker)) {
        note(finding, REPORT_RECREATED, oid, 0);
    } else if (was_recreated(data, link, top, &databases)) {
        (void)file_replace(marker, "WAL was replayed while this tablespace was missing.\n", true);
        note(finding, REPORT_RECREATED, oid, 0);
    }
    /* A write that leaves nothing behind. */
    int error = utimensat(AT_FDCWD, top, NULL, 0) != 0 ? disk_error(errno) : 0;
    if (error == 0 && databases.n > 0) {
        error = read_some_file(TEXT("%s/%s", top, databases.list[0]));
    }
    if (error != 0) {
        note(finding, REPORT_FAILING, oid, error);
    }
    names_release(&databases);
}

static void close_watch(void)
{
    if (watch.fd >= 0) {
        (void)close(watch.fd);
    }
    watch.fd = -1;
    watch.whole_until_ms = 0;
}

/* A repair may have replaced the directory between two postmasters. */
static void follow_postmaster(pid_t pid)
{
    if (pid != watch.postmaster) {
        close_watch();
        names_release(&watch.created);
        watch.postmaster = pid;
        watch.fd = pid != 0 ? inotify_init1(IN_NONBLOCK | IN_CLOEXEC) : -1;
    }
}

/* Returns whether it exists. If it cannot be watched, as at the kernel's limit, every look lists all again. */
static bool watch_path(const char *path)
{
    const uint32_t events = IN_ATTRIB | IN_CREATE | IN_DELETE | IN_DELETE_SELF | IN_MOVE | IN_MOVE_SELF;
    if (watch.fd >= 0 && inotify_add_watch(watch.fd, path, events) >= 0) {
        return true;
    }
    if (errno == ENOSPC) {
        close_watch();
    }
    watch.whole_until_ms = 0;
    return access(path, F_OK) == 0;
}

static bool take_events(void)
{
    char events[BLOCK_SIZE];
    bool has_any = false;
    while (watch.fd >= 0 && read(watch.fd, events, sizeof events) > 0) {
        has_any = true;
    }
    return has_any;
}

/* CREATE DATABASE copies the files in any order. A report about it would still stand when its row is committed. */
static bool is_being_created(const char *data, const char *name)
{
    const char *directory = TEXT("%s/base/%s", data, name);
    struct stat status;
    return !names_have(&watch.created, name) && stat(directory, &status) == 0 &&
           llabs(clock_wall_ms() - status.st_mtime * 1000) < CREATION_MS &&
           birth_ms(directory) >= birth_ms(TEXT("%s/postmaster.pid", data));
}

/* Only the catalog tells whether such a directory is a database's own, so the controllers decide what it means. */
static void find_incomplete_database(const char *data, struct storage_finding *finding)
{
    struct names databases = {0}, created = {0};
    if (finding->kind != NULL || (!take_events() && clock_now_ms() < watch.whole_until_ms)) {
        return;
    }
    watch.whole_until_ms = clock_now_ms() + RELIST_MS;
    if (!watch_path(TEXT("%s/base", data)) || !directory_list(TEXT("%s/base", data), &databases)) {
        watch.whole_until_ms = 0;
    }
    for (size_t i = 0; i < databases.n; i++) {
        const char *name = databases.list[i];
        visit(DEFAULT_TABLESPACE_OID, data);
        const bool lacks_files =
            is_number(name) && (!watch_path(TEXT("%s/base/%s/PG_VERSION", data, name)) ||
                                !watch_path(TEXT("%s/base/%s/pg_filenode.map", data, name)));
        if (lacks_files && is_being_created(data, name)) {
            continue;
        }
        names_add(&created, name);
        if (lacks_files && finding->kind == NULL) {
            finding->kind = REPORT_DATABASE;
            finding->oid = (uint32_t)strtoul(name, NULL, 10);
        }
    }
    names_release(&watch.created);
    watch.created = created;
    names_release(&databases);
}

static struct storage_finding examine(const char *data)
{
    struct storage_finding finding = {0};
    struct names links = {0};
    char version[16];
    if (read_uncached(TEXT("%s/global/pg_control", data)) < 0 && disk_error(errno) != 0) {
        note(&finding, REPORT_FAILING, DEFAULT_TABLESPACE_OID, errno);
    }
    (void)file_head(TEXT("%s/PG_VERSION", data), version, sizeof version);
    version[strcspn(version, "\n")] = '\0';
    (void)directory_list(TEXT("%s/pg_tblspc", data), &links);
    for (size_t i = 0; i < links.n && *version != '\0'; i++) {
        uint32_t oid = (uint32_t)strtoul(links.list[i], NULL, 10);
        if (is_number(links.list[i])) {
            test_tablespace(data, version, oid, &finding);
        }
    }
    names_release(&links);
    find_incomplete_database(data, &finding);
    return finding;
}

/* The files of a stopped server belong to whoever repairs it. */
static void ask(uv_work_t *work)
{
    struct postmaster postmaster;
    (void)work;
    visit(DEFAULT_TABLESPACE_OID, storage.data);
    data_device = visited_device;
    const bool is_running = postmaster_read(storage.data, &postmaster);
    follow_postmaster(is_running ? postmaster.pid : 0);
    storage.asked = is_running ? examine(storage.data) : (struct storage_finding){0};
    visited_oid = 0;
    wal_device = find_device(TEXT("%s/pg_wal", storage.data));
}

static void on_answer(uv_work_t *work, int status)
{
    (void)work;
    (void)status;
    storage.known = storage.asked;
    storage.is_asking = false;
}

static const char *find_load(struct throughput *disk, dev_t device, uint64_t flushed_lsn, const char *busy,
                             const char *uncounted)
{
    const bool is_busy = throughput_is_busy(disk, device, clock_now_ms());
    throughput_note_flush(disk, device == wal_device ? flushed_lsn : 0);
    return is_busy ? busy : throughput_is_uncounted(disk) ? uncounted : "";
}

struct storage_finding storage_tick(uv_loop_t *loop, const char *data, uint64_t flushed_lsn)
{
    if (!storage.is_asking && storage.ticks++ % EVERY_TICKS == 0) {
        (void)text_format(storage.data, sizeof storage.data, "%s", data);
        storage.is_asking = uv_queue_work(loop, &storage.work, ask, on_answer) == 0;
    }
    uint32_t oid = visited_oid;
    uint64_t since_ms = visited_ms;
    uint32_t stalled_s = oid == 0 ? 0 : (uint32_t)((clock_now_ms() - since_ms) / 1000);
    struct storage_finding finding = storage.known;
    dev_t device = data_device;
    if (stalled_s != 0 && !finding.lacks_data) {
        finding = (struct storage_finding){.kind = REPORT_STALLED, .oid = oid, .number = stalled_s};
        device = visited_device;
    }
    finding.wal_load =
        find_load(&storage.wal_disk, wal_device, flushed_lsn, REPORT_WAL_BUSY, REPORT_WAL_UNCOUNTED);
    finding.data_load =
        find_load(&storage.data_disk, device, flushed_lsn, REPORT_DATA_BUSY, REPORT_DATA_UNCOUNTED);
    return finding;
}

bool storage_is_uncounted(void)
{
    return throughput_is_uncounted(&storage.wal_disk) || throughput_is_uncounted(&storage.data_disk);
}
