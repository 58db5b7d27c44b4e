#include "agent/discarded/kept.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/json_stream.h"

#define INDEX KEPT_DIRECTORY "/reports.json"

enum {
    REPORTS_MAX = 8, /* They have to fit into one answer to `status`. */
    COPIES_MAX = 3,
    FREE_SHARE = 4, /* A copy takes at most a quarter of the free space. */
};

/* --- Reports */

json_t *kept_load(const struct agent_config *config)
{
    json_t *reports = json_load_file(TEXT("%s/" INDEX, config->state_dir), 0, NULL);
    if (!json_is_array(reports)) {
        json_decref(reports);
        return json_array();
    }
    return reports;
}

json_t *kept_describe(const struct agent_config *config, uint64_t *told)
{
    struct stat status = {0};
    (void)stat(TEXT("%s/" INDEX, config->state_dir), &status);
    uint64_t version = 1 + (uint64_t)status.st_mtim.tv_sec * 1000000000 + (uint64_t)status.st_mtim.tv_nsec +
                       status.st_ino + (uint64_t)status.st_size;
    if (version == *told) {
        return NULL;
    }
    *told = version;
    return kept_load(config);
}

struct position kept_fork(const json_t *report)
{
    return (struct position){(uint32_t)json_count_at(report, "timeline"), json_count_at(report, "lsn")};
}

static bool is_for(const json_t *report, struct position fork)
{
    return kept_fork(report).timeline == fork.timeline && kept_fork(report).lsn == fork.lsn;
}

json_t *kept_find(const json_t *reports, struct position fork)
{
    for (size_t i = 0; i < json_array_size(reports); i++) {
        if (is_for(json_array_get(reports, i), fork)) {
            return json_array_get(reports, i);
        }
    }
    return NULL;
}

static bool make_directory(const char *path)
{
    return mkdir(path, 0700) == 0 || errno == EEXIST;
}

static bool write_index(const struct agent_config *config, const json_t *reports)
{
    char *text = json_dumps(reports, JSON_INDENT(1));
    bool is_done = text != NULL && make_directory(TEXT("%s/" KEPT_DIRECTORY, config->state_dir)) &&
                   file_replace(TEXT("%s/" INDEX, config->state_dir), text, true);
    free(text);
    return is_done;
}

/* A report that has a copy stays as long as that does. */
bool kept_save(const struct agent_config *config, json_t *report)
{
    json_t *reports = kept_load(config);
    for (size_t i = json_array_size(reports); i > 0; i--) {
        if (is_for(json_array_get(reports, i - 1), kept_fork(report))) {
            (void)json_array_remove(reports, i - 1);
        }
    }
    for (size_t i = 0; json_array_size(reports) >= REPORTS_MAX && i < json_array_size(reports);) {
        if (json_object_get(json_array_get(reports, i), "wal") != NULL) {
            i++;
        } else {
            (void)json_array_remove(reports, i);
        }
    }
    (void)json_array_append(reports, report);
    bool is_done = write_index(config, reports);
    json_decref(reports);
    return is_done;
}

/* --- Copies */

char *kept_directory(const struct agent_config *config, struct position fork, char ret_path[PATH_MAX])
{
    return text_format(ret_path, PATH_MAX, "%s/" KEPT_DIRECTORY "/fork-%" PRIu32 "-%" PRIX32 "-%" PRIX32,
                       config->state_dir, fork.timeline, (uint32_t)(fork.lsn >> 32), (uint32_t)fork.lsn);
}

/* Leaves the newest copies besides @own. That also removes what a killed worker left without a report. */
static void make_room(const struct agent_config *config, const char *own)
{
    const char *parent = TEXT("%s/" KEPT_DIRECTORY, config->state_dir);
    struct names staying = {0}, entries;
    json_t *reports = kept_load(config);
    char path[PATH_MAX];
    names_add(&staying, own);
    for (size_t i = json_array_size(reports); i > 0; i--) {
        json_t *report = json_array_get(reports, i - 1);
        if (json_object_get(report, "wal") == NULL ||
            strcmp(kept_directory(config, kept_fork(report), path), own) == 0) {
            continue;
        }
        if (staying.n < COPIES_MAX) {
            names_add(&staying, path);
        } else {
            (void)json_object_del(report, "wal");
            (void)json_object_del(report, "wal_bytes");
            (void)json_object_set_new(report, "wal_error", json_string("newer copies have taken its place"));
            (void)write_index(config, reports);
        }
    }
    (void)directory_list(parent, &entries);
    for (size_t i = 0; i < entries.n; i++) {
        (void)text_format(path, sizeof path, "%s/%s", parent, entries.list[i]);
        if (starts_with(entries.list[i], "fork-") && !names_have(&staying, path)) {
            (void)tree_remove(path);
        }
    }
    names_release(&entries);
    names_release(&staying);
    json_decref(reports);
}

/* A copy has the time of its source, which shows whether the server has written to that since. */
static bool is_current(const char *path, const struct stat *source)
{
    struct stat copy;
    return stat(path, &copy) == 0 && copy.st_mtim.tv_sec == source->st_mtim.tv_sec &&
           copy.st_mtim.tv_nsec == source->st_mtim.tv_nsec;
}

static bool copy_file(const char *from, const struct stat *status, const char *to)
{
    const char *partial = TEXT("%s.new", to);
    int source = open(from, O_RDONLY | O_CLOEXEC);
    int target = source < 0 ? -1 : open(partial, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    ssize_t length = -1;
    while (target >= 0 && (length = sendfile(target, source, NULL, 1 << 24)) > 0) {
    }
    bool is_done = length == 0 &&
                   futimens(target, (struct timespec[]){status->st_atim, status->st_mtim}) == 0 &&
                   fsync(target) == 0 && rename(partial, to) == 0;
    (void)close_keeping_errno(source, true);
    (void)close_keeping_errno(target, true);
    int error = errno;
    (void)unlink(partial);
    errno = error;
    return is_done;
}

/* Returns why it stopped early, or NULL. */
static json_t *copy_segments(const struct agent_config *config, const char *directory,
                             const struct names *segments)
{
    struct statvfs disk;
    struct stat status;
    uint64_t bytes = 0;
    if (!make_directory(TEXT("%s/" KEPT_DIRECTORY, config->state_dir)) || !make_directory(directory) ||
        statvfs(directory, &disk) != 0) {
        return json_printable(TEXT("could not create %.200s: %s", directory, strerror(errno)));
    }
    uint64_t free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize + tree_measure(directory).allocated_bytes;
    for (size_t i = 0; i < segments->n; i++) {
        const char *from = segments->list[i], *name = strrchr(from, '/') + 1;
        const char *to = TEXT("%s/%s", directory, name);
        if (stat(from, &status) != 0) {
            return json_printable(TEXT("could not read %s: %s", name, strerror(errno)));
        }
        bytes += (uint64_t)status.st_size;
        if (bytes > config->discarded_max_bytes) {
            return json_sprintf("the segments from %s on exceed discarded.max_size in agent.yaml", name);
        }
        if (is_current(to, &status)) {
            continue;
        }
        if (bytes > free_bytes / FREE_SHARE) {
            return json_sprintf("state_dir has too little free space for the segments from %s on", name);
        }
        if (!copy_file(from, &status, to)) {
            return json_printable(TEXT("could not copy %s: %s", name, strerror(errno)));
        }
    }
    return NULL;
}

void kept_copy(const struct agent_config *config, json_t *report, const struct names *segments)
{
    char directory[PATH_MAX];
    make_room(config, kept_directory(config, kept_fork(report), directory));
    json_t *error = copy_segments(config, directory, segments);
    (void)json_object_del(report, "wal");
    (void)json_object_del(report, "wal_bytes");
    (void)json_object_del(report, "wal_error");
    if (error != NULL) {
        (void)json_object_set_new(report, "wal_error", error);
    }
    if (rmdir(directory) != 0 && path_sync(directory)) {
        (void)json_object_set_new(report, "wal", json_printable(directory));
        (void)json_object_set_new(report, "wal_bytes",
                                  json_integer((json_int_t)tree_measure(directory).apparent_bytes));
    }
}
