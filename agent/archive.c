#include "agent/archive.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { LISTED_MAX = 256, SEGMENT_NAME_LENGTH = 24, STATUS_NAME_SIZE = 64 };

enum state { STATE_NEW, STATE_WAITING, STATE_ARCHIVED, STATE_WITHDRAWN, STATE_REFUSED };
static const char *const state_names[] = {"new", "waiting", "archived", "withdrawn", "refused"};

static const char queued_once[] = "pgregent: queued\n", queued_twice[] = "pgregent: queued again\n";
static const char withdrawn[] = "pgregent: withdrawn\n", refused[] = "pgregent: refused\n";
/* No suffix that PostgreSQL or pgBackRest looks for. */
static const char draft[] = "pgregent.draft";

static char *status_name(const char *file, const char *suffix, char *ret_name)
{
    (void)snprintf(ret_name, STATUS_NAME_SIZE, "%.24s%s", file, suffix);
    return ret_name;
}

/* False if there is no such file. */
static bool read_text(int directory, const char *name, char *ret_text, size_t size)
{
    int fd = openat(directory, name, O_RDONLY | O_CLOEXEC);
    ssize_t length = fd < 0 ? 0 : read(fd, ret_text, size - 1);
    ret_text[length < 0 ? 0 : length] = '\0';
    return fd >= 0 && close(fd) == 0;
}

static enum state read_state(int statuses, const char *file)
{
    char name[STATUS_NAME_SIZE], text[32];
    if (read_text(statuses, status_name(file, ".ready", name), text, sizeof text)) {
        return STATE_WAITING; /* First, because the archiver may rename it at any moment. */
    }
    (void)read_text(statuses, status_name(file, ".done", name), text, sizeof text);
    if (strcmp(text, queued_once) == 0 || strcmp(text, queued_twice) == 0) {
        return STATE_ARCHIVED;
    }
    return strcmp(text, withdrawn) == 0 ? STATE_WITHDRAWN
           : strcmp(text, refused) == 0 ? STATE_REFUSED
                                        : STATE_NEW;
}

/* The status file with suffix @from goes first. Without any, the next checkpoint queues the file rather than remove it. */
static bool change_status(int statuses, const char *file, const char *from, const char *to, const char *text)
{
    char name[STATUS_NAME_SIZE];
    int fd = openat(statuses, draft, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0640);
    if (fd < 0) {
        return false;
    }
    bool is_written = write(fd, text, strlen(text)) == (ssize_t)strlen(text);
    return close(fd) == 0 && is_written &&
           (unlinkat(statuses, status_name(file, from, name), 0) == 0 || errno == ENOENT) &&
           renameat(statuses, draft, statuses, status_name(file, to, name)) == 0;
}

static bool withdraw(int statuses, const char *file)
{
    char name[STATUS_NAME_SIZE], text[32];
    if (!read_text(statuses, status_name(file, ".ready", name), text, sizeof text)) {
        return true;
    }
    bool is_second = strcmp(text, queued_twice) == 0;
    return (!is_second && strcmp(text, queued_once) != 0) || /* PostgreSQL queued it itself. */
           change_status(statuses, file, ".ready", ".done", is_second ? refused : withdrawn);
}

static int is_wal_file(const struct dirent *entry)
{
    size_t digits = strspn(entry->d_name, "0123456789ABCDEF");
    return (digits == SEGMENT_NAME_LENGTH && entry->d_name[digits] == '\0') ||
           (digits == 8 && strcmp(entry->d_name + digits, ".history") == 0);
}

static int by_name(const struct dirent **a, const struct dirent **b)
{
    return strcmp((*a)->d_name, (*b)->d_name);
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
    struct dirent **entries;
    int n = scandir(wal_dir, &entries, is_wal_file, by_name);
    if (n < 0) {
        return NULL;
    }
    json_t *files = json_array();
    for (int i = 0; i < n; i++) {
        if (is_in_ranges(ranges, entries[i]->d_name)) {
            (void)json_array_append_new(files, json_string(entries[i]->d_name));
        }
        free(entries[i]);
    }
    free(entries);
    return files;
}

/* An idle archiver looks for work once a minute. SIGUSR1 wakes it on every version. */
static void wake_archiver(const char *data_dir)
{
    char path[PATH_MAX], text[256];
    (void)snprintf(path, sizeof path, "%s/postmaster.pid", data_dir);
    long postmaster = read_text(AT_FDCWD, path, text, sizeof text) ? strtol(text, NULL, 10) : 0;
    DIR *processes = postmaster > 1 ? opendir("/proc") : NULL;
    for (const struct dirent *entry; processes != NULL && (entry = readdir(processes)) != NULL;) {
        long pid = strtol(entry->d_name, NULL, 10);
        (void)snprintf(path, sizeof path, "/proc/%ld/stat", pid);
        const char *after_name =
            pid > 1 && read_text(AT_FDCWD, path, text, sizeof text) ? strrchr(text, ')') : NULL;
        if (after_name == NULL || strlen(after_name) < 4 || strtol(after_name + 4, NULL, 10) != postmaster) {
            continue;
        }
        (void)snprintf(path, sizeof path, "/proc/%ld/cmdline", pid);
        if (read_text(AT_FDCWD, path, text, sizeof text) && strstr(text, ": archiver ") != NULL) {
            (void)kill((pid_t)pid, SIGUSR1); /* A backend of a role with that name takes no harm from it. */
        }
    }
    if (processes != NULL) {
        (void)closedir(processes);
    }
}

/* Returns how many status files were changed, or -1. */
static int update_statuses(int statuses, const json_t *files, const json_t *request)
{
    const char *failing = json_string_value(json_object_get(request, "withdraw"));
    bool is_retry = json_is_true(json_object_get(request, "retry"));
    int changed = 0;
    for (size_t i = 0; i < json_array_size(files); i++) {
        const char *file = json_string_value(json_array_get(files, i));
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
    char path[PATH_MAX];
    const json_t *ranges = json_object_get(request, "ranges");
    if (!json_is_array(ranges)) {
        (void)error_set(err, ERR_INVALID, "the request names no WAL files");
        return NULL;
    }
    (void)snprintf(path, sizeof path, "%s/standby.signal", data_dir);
    if (access(path, F_OK) == 0) {
        (void)error_set(err, ERR_REFUSED, "the server is a standby");
        return NULL;
    }
    (void)snprintf(path, sizeof path, "%s/pg_wal", data_dir);
    json_t *files = list_files(path, ranges), *answer = NULL;
    (void)snprintf(path, sizeof path, "%s/pg_wal/archive_status", data_dir);
    int statuses = files == NULL ? -1 : open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int changed = statuses < 0 ? -1 : update_statuses(statuses, files, request);
    if (changed < 0) {
        (void)error_set(err, ERR_IO, "cannot change %s: %s", path, strerror(errno));
    } else {
        answer = describe(statuses, files);
    }
    if (changed > 0) {
        wake_archiver(data_dir);
    }
    if (statuses >= 0) {
        (void)close(statuses);
    }
    json_decref(files);
    return answer;
}
