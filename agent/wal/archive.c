#include "agent/wal/archive.h"

#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/filesystem.h"

enum { LISTED_MAX = 256, SEGMENT_NAME_LENGTH = 24, BACKUP_NAME_LENGTH = 40 };

enum state { STATE_NEW, STATE_WAITING, STATE_ARCHIVED, STATE_WITHDRAWN, STATE_REFUSED };
static const char *const state_names[] = {"new", "waiting", "archived", "withdrawn", "refused"};

static const char queued_once[] = "pgregent: queued\n", queued_twice[] = "pgregent: queued again\n";
static const char withdrawn[] = "pgregent: withdrawn\n", refused[] = "pgregent: refused\n";
static const char interrupted[] = "pgregent: interrupted\n", disowned[] = "pgregent: disowned\n";
/* No suffix that PostgreSQL or pgBackRest looks for. */
static const char draft[] = "pgregent.draft";

#define STATUS_NAME(file, suffix) TEXT("%s%s", file, suffix)

/* False if there is no such file. */
static bool read_text(int directory, const char *name, char *ret_text, size_t size)
{
    int fd = openat(directory, name, O_RDONLY | O_CLOEXEC);
    ssize_t length = fd < 0 ? 0 : read(fd, ret_text, size - 1);
    ret_text[length < 0 ? 0 : length] = '\0';
    return fd >= 0 && close(fd) == 0;
}

static bool is_queued_here(const char *text)
{
    return strcmp(text, queued_once) == 0 || strcmp(text, queued_twice) == 0;
}

static enum state read_state(int statuses, const char *file)
{
    char text[32];
    if (read_text(statuses, STATUS_NAME(file, ".ready"), text, sizeof text)) {
        return STATE_WAITING; /* First, because the archiver may rename it at any moment. */
    }
    (void)read_text(statuses, STATUS_NAME(file, ".done"), text, sizeof text);
    if (is_queued_here(text) || strcmp(text, interrupted) == 0) {
        return STATE_ARCHIVED;
    }
    return strcmp(text, withdrawn) == 0 ? STATE_WITHDRAWN
           : strcmp(text, refused) == 0 ? STATE_REFUSED
                                        : STATE_NEW;
}

/* The status file with suffix @from goes first. Without any, the next checkpoint queues the file rather than remove it. */
static bool change_status(int statuses, const char *file, const char *from, const char *to, const char *text)
{
    int fd = openat(statuses, draft, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0640);
    if (fd < 0) {
        return false;
    }
    bool is_written = write(fd, text, strlen(text)) == (ssize_t)strlen(text);
    return close(fd) == 0 && is_written &&
           (unlinkat(statuses, STATUS_NAME(file, from), 0) == 0 || errno == ENOENT) &&
           renameat(statuses, draft, statuses, STATUS_NAME(file, to)) == 0;
}

/* In place, because the archiver may rename it at any moment. */
static void rewrite_ready(int statuses, const char *file, const char *text)
{
    int fd = openat(statuses, STATUS_NAME(file, ".ready"), O_WRONLY | O_TRUNC | O_CLOEXEC);
    if (fd >= 0) {
        (void)dprintf(fd, "%s", text);
        (void)close(fd);
    }
}

/* A file that was queued by PostgreSQL, or in an earlier role, counts as queued once. */
static void adopt(int statuses, const char *file)
{
    char text[32];
    if (read_text(statuses, STATUS_NAME(file, ".ready"), text, sizeof text) && !is_queued_here(text)) {
        rewrite_ready(statuses, file, queued_once);
    }
}

static bool withdraw(int statuses, const char *file)
{
    char text[32];
    return !read_text(statuses, STATUS_NAME(file, ".ready"), text, sizeof text) ||
           change_status(statuses, file, ".ready", ".done",
                         strcmp(text, queued_twice) == 0 ? refused : withdrawn);
}

/* A segment or a history file. Recovery needs no other. */
static bool is_needed(const char *file)
{
    size_t digits = strspn(file, "0123456789ABCDEF");
    return (digits == SEGMENT_NAME_LENGTH && file[digits] == '\0') ||
           (digits == 8 && strcmp(file + digits, ".history") == 0);
}

/* 0 unless PostgreSQL archives such a file: these two, a .partial or a .backup. */
static uint32_t timeline_of(const char *file)
{
    char digits[9] = "";
    size_t length = strlen(file);
    bool is_other = strspn(file, "0123456789ABCDEF") == SEGMENT_NAME_LENGTH && strchr(file, '/') == NULL &&
                    (strcmp(file + SEGMENT_NAME_LENGTH, ".partial") == 0 ||
                     (length == BACKUP_NAME_LENGTH && strcmp(file + length - 7, ".backup") == 0));
    return is_other || is_needed(file) ? (uint32_t)strtoul(memcpy(digits, file, 8), NULL, 16) : 0;
}

static bool is_in_ranges(const json_t *ranges, const char *file)
{
    for (size_t i = 0; i < json_array_size(ranges); i++) {
        const char *first = json_string_value(json_array_get(json_array_get(ranges, i), 0));
        const char *last = json_string_value(json_array_get(json_array_get(ranges, i), 1));
        if (first != NULL && last != NULL && strlen(first) == strlen(file) && strcmp(first, file) <= 0 &&
            strcmp(file, last) <= 0) {
            return true;
        }
    }
    return false;
}

/* NULL: see errno. */
static json_t *list_files(const char *wal_dir, const json_t *ranges)
{
    struct names names;
    json_t *files = directory_list(wal_dir, &names) ? json_array() : NULL;
    for (size_t i = 0; i < names.n; i++) {
        if (is_needed(names.list[i]) && is_in_ranges(ranges, names.list[i])) {
            (void)json_array_append_new(files, json_string(names.list[i]));
        }
    }
    names_release(&names);
    return files;
}

static int open_statuses(const char *data_dir)
{
    return open(TEXT("%s/pg_wal/archive_status", data_dir), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

/* The files of timelines before @timeline, except those in @ranges. A checkpoint would queue one without a status. */
static bool disown(const char *data_dir, int statuses, uint32_t timeline, const json_t *ranges)
{
    struct names files;
    bool is_done = directory_list(TEXT("%s/pg_wal", data_dir), &files);
    for (size_t i = 0; is_done && i < files.n; i++) {
        const char *file = files.list[i];
        if (timeline_of(file) != 0 && timeline_of(file) < timeline && !is_in_ranges(ranges, file) &&
            (faccessat(statuses, STATUS_NAME(file, ".ready"), F_OK, 0) == 0 ||
             faccessat(statuses, STATUS_NAME(file, ".done"), F_OK, 0) != 0)) {
            is_done = change_status(statuses, file, ".ready", ".done", disowned);
        }
    }
    names_release(&files);
    return is_done && fsync(statuses) == 0;
}

bool archive_disown(const char *data_dir)
{
    int statuses = open_statuses(data_dir);
    bool is_done = statuses >= 0 && disown(data_dir, statuses, UINT32_MAX, NULL);
    return statuses >= 0 && close(statuses) == 0 && is_done;
}

void archive_note_interruption(const char *data_dir, const char *file)
{
    int statuses = open_statuses(data_dir);
    if (statuses >= 0) {
        rewrite_ready(statuses, file, interrupted);
        (void)close(statuses);
    }
}

/* A crash can leave the .ready of a removed file. pgBackRest's asynchronous archive-push fails on it, whichever file it is
 * called for, and PostgreSQL removes it only when its turn has come. Returns how many there were. */
static int remove_orphans(const char *wal_dir, int statuses)
{
    struct names names;
    int removed = 0;
    (void)directory_list(TEXT("%s/archive_status", wal_dir), &names);
    for (size_t i = 0; i < names.n; i++) {
        const char *name = names.list[i];
        removed +=
            ends_with(name, ".ready") &&
            access(TEXT("%s/%.*s", wal_dir, (int)(strlen(name) - strlen(".ready")), name), F_OK) != 0 &&
            errno == ENOENT && unlinkat(statuses, name, 0) == 0;
    }
    names_release(&names);
    return removed;
}

/* For a failing file outside the ranges. Returns whether a status has changed, or -1. */
static int clear_the_way(const char *data_dir, int statuses, const json_t *request, const char **ret_suspect)
{
    char text[32];
    const char *file = json_string_value(json_object_get(request, "withdraw"));
    const json_t *ranges = json_object_get(request, "ranges");
    uint32_t timeline = (uint32_t)json_integer_value(json_object_get(request, "timeline"));
    if (file == NULL || timeline_of(file) == 0 || is_in_ranges(ranges, file) ||
        !read_text(statuses, STATUS_NAME(file, ".ready"), text, sizeof text)) {
        return 0;
    }
    if (timeline_of(file) < timeline) {
        return disown(data_dir, statuses, timeline, ranges) ? 1 : -1;
    }
    if (strcmp(text, interrupted) != 0) {
        return 0;
    }
    if (is_needed(file)) {
        *ret_suspect = file;
        return 0;
    }
    return change_status(statuses, file, ".ready", ".done", refused) ? 1 : -1;
}

/* Returns how many status files were changed, or -1. */
static int update_statuses(int statuses, const json_t *files, const json_t *request)
{
    const char *failing = json_string_value(json_object_get(request, "withdraw"));
    bool is_retry = json_is_true(json_object_get(request, "retry"));
    int changed = 0;
    for (size_t i = 0; i < json_array_size(files); i++) {
        const char *file = json_string_value(json_array_get(files, i));
        adopt(statuses, file);
        enum state state = read_state(statuses, file);
        bool is_failing = state == STATE_WAITING && failing != NULL && strcmp(file, failing) == 0;
        if ((state == STATE_NEW && !change_status(statuses, file, ".done", ".ready", queued_once)) ||
            (is_failing && !withdraw(statuses, file))) {
            return -1;
        }
        changed += state == STATE_NEW || is_failing;
        is_retry &= state != STATE_NEW && state != STATE_WAITING;
    }
    for (size_t i = 0; is_retry && i < json_array_size(files); i++) {
        const char *file = json_string_value(json_array_get(files, i));
        if (read_state(statuses, file) == STATE_WITHDRAWN) {
            if (!change_status(statuses, file, ".done", ".ready", queued_twice)) {
                return -1;
            }
            changed++;
        }
    }
    return changed == 0 || fsync(statuses) == 0 ? changed : -1;
}

static json_t *describe(int statuses, const json_t *files)
{
    json_t *states = json_object();
    const char *file = NULL;
    for (size_t i = 0; i < json_array_size(files) && i < LISTED_MAX; i++) {
        file = json_string_value(json_array_get(files, i));
        (void)json_object_set_new(states, file, json_string(state_names[read_state(statuses, file)]));
    }
    return json_pack("{s:o, s:s?}", "files", states, "listed_to",
                     json_array_size(files) > LISTED_MAX ? file : NULL);
}

json_t *archive_queue(const char *data_dir, const json_t *request, struct error *err)
{
    const json_t *ranges = json_object_get(request, "ranges");
    if (!json_is_array(ranges)) {
        (void)error_report(err, ERR_INVALID,
                           PROBLEM(.code = "request_invalid", .message = "the request names no WAL files"));
        return NULL;
    }
    if (path_exists(TEXT("%s/standby.signal", data_dir))) {
        (void)error_report(err, ERR_REFUSED,
                           PROBLEM(.code = "wrong_role", .message = "the server is a standby"));
        return NULL;
    }
    const char *path = TEXT("%s/pg_wal", data_dir);
    json_t *files = list_files(path, ranges), *answer = NULL;
    const char *suspect = NULL;
    int statuses = files == NULL ? -1 : open_statuses(data_dir);
    int cleared = statuses < 0 ? -1 : clear_the_way(data_dir, statuses, request, &suspect);
    int changed = cleared < 0 ? -1 : update_statuses(statuses, files, request);
    if (changed < 0) {
        (void)error_report(
            err, ERR_IO,
            PROBLEM(.code = "file_access_failed",
                    .message = PHRASE("cannot change %s/archive_status: %s", path, strerror(errno))));
    } else {
        changed += remove_orphans(path, statuses);
        answer = describe(statuses, files);
        (void)json_object_update_new(
            answer, json_pack("{s:s?, s:b}", "suspect", suspect, "changed", cleared + changed > 0));
    }
    (void)close_keeping_errno(statuses, true);
    json_decref(files);
    return answer;
}
