#define _GNU_SOURCE /* syncfs() */
#include "agent/files.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* --- Paths */

char *path_normalize(char *path)
{
    size_t used = 0;
    assert(*path == '/');
    for (const char *part = path + strspn(path, "/"); *part != '\0'; part += strspn(part, "/")) {
        size_t length = strcspn(part, "/");
        if (length == 2 && starts_with(part, "..")) {
            while (used > 0 && path[--used] != '/') {
            }
        } else if (length != 1 || *part != '.') {
            path[used++] = '/';
            (void)memmove(path + used, part, length);
            used += length;
        }
        part += length;
    }
    path[used > 0 ? used : 1] = '\0';
    return path;
}

bool link_read(const char *directory, const char *name, char ret_target[PATH_MAX])
{
    char target[PATH_MAX] = "", parent[PATH_MAX];
    char *link = TEXT("%s/%s", directory, name);
    if (readlink(link, target, sizeof target - 1) < 0 || realpath(dirname(link), parent) == NULL) {
        return false;
    }
    (void)path_normalize(text_format(ret_target, PATH_MAX, "%s/%s", *target == '/' ? "" : parent, target));
    return true;
}

/* --- Reading and writing */

char *path_of_private_file(const char *name, char ret_path[PATH_MAX])
{
    const char *programs = link_read("/proc/self", "exe", ret_path) ? dirname(TEXT("%s", ret_path)) : "";
    return path_exists(text_format(ret_path, PATH_MAX, "%s/%s", programs, name))
               ? ret_path
               : text_format(ret_path, PATH_MAX, "%s/../lib/pgregent/%s", programs, name);
}

long file_read_at(const char *path, uint64_t offset, void *ret_bytes, size_t size)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    long length = fd < 0 ? -1 : pread(fd, ret_bytes, size, (off_t)offset);
    (void)close_keeping_errno(fd, true);
    return length;
}

static char *read_text(const char *path, uint64_t offset, char *ret_text, size_t size)
{
    long length = file_read_at(path, offset, ret_text, size - 1);
    ret_text[length > 0 ? length : 0] = '\0';
    return ret_text;
}

char *file_head(const char *path, char *ret_text, size_t size)
{
    return read_text(path, 0, ret_text, size);
}

char *file_tail(const char *path, char *ret_text, size_t size)
{
    struct stat status;
    uint64_t length = stat(path, &status) == 0 ? (uint64_t)status.st_size : 0;
    return read_text(path, length >= size ? length - size + 1 : 0, ret_text, size);
}

char *file_load(const char *path)
{
    char *text = NULL;
    size_t size = 0;
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return NULL;
    }
    ssize_t length = getdelim(&text, &size, '\0', file);
    int error = ferror(file) != 0 ? errno : length > 0 && text[length - 1] == '\0' ? EILSEQ : 0;
    (void)fclose(file);
    if (error != 0 || length < 0) {
        free(text);
        text = error == 0 ? strdup("") : NULL;
        errno = error;
    }
    return text;
}

const char *last_lines(const char *text, unsigned n)
{
    size_t at = strlen(text);
    at -= at > 0; /* Its final line break begins no line. */
    while (at > 0 && (text[at - 1] != '\n' || --n > 0)) {
        at--;
    }
    return text + at;
}

bool file_replace(const char *path, const char *text, bool is_durable)
{
    return file_replace_through(path, TEXT("%s.new", path), text, is_durable);
}

bool file_replace_through(const char *path, const char *temporary, const char *text, bool is_durable)
{
    struct stat old;
    int fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    bool is_written = fd >= 0 && (stat(path, &old) != 0 || fchmod(fd, old.st_mode & 0777) == 0) &&
                      write_all(fd, text) && (!is_durable || fsync(fd) == 0);
    return close_keeping_errno(fd, is_written) && rename(temporary, path) == 0 &&
           (!is_durable || path_sync(dirname(TEXT("%s", path))));
}

bool file_replace_bytes(const char *path, const void *bytes, size_t length)
{
    const char *temporary = TEXT("%s.new", path);
    const int fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    errno = fd >= 0 ? ENOSPC : errno; /* If the write is short. */
    return close_keeping_errno(fd,
                               fd >= 0 && write(fd, bytes, length) == (ssize_t)length && fsync(fd) == 0) &&
           rename(temporary, path) == 0 && path_sync(dirname(TEXT("%s", path)));
}

bool file_system_sync(const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    return close_keeping_errno(fd, fd >= 0 && syncfs(fd) == 0);
}

/* --- Trees */

const char *directory_next(DIR *stream)
{
    const struct dirent *entry = NULL;
    while (stream != NULL && (entry = readdir(stream)) != NULL &&
           (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)) {
    }
    if (stream != NULL && entry == NULL) {
        (void)closedir(stream);
    }
    return entry != NULL ? entry->d_name : NULL;
}

bool tree_remove(const char *path)
{
    struct stat status;
    if (lstat(path, &status) != 0) {
        return errno == ENOENT;
    }
    if (!S_ISDIR(status.st_mode)) {
        return unlink(path) == 0;
    }
    if ((status.st_mode & S_IRWXU) != S_IRWXU) {
        (void)chmod(path, S_IRWXU);
    }
    /* Some file systems skip entries while others are being removed. */
    for (bool has_removed = true; has_removed;) {
        DIR *stream = opendir(path);
        int error = 0;
        has_removed = false;
        for (const char *name; (name = directory_next(stream)) != NULL; has_removed = true) {
            error = error != 0 || tree_remove(TEXT("%s/%s", path, name)) ? error : errno;
        }
        if (error != 0) {
            errno = error;
            return false;
        }
    }
    return rmdir(path) == 0;
}

struct tree_size tree_measure(const char *path)
{
    struct stat status;
    struct tree_size size = {0};
    if (lstat(path, &status) != 0) {
        return size;
    }
    if (!S_ISDIR(status.st_mode)) {
        return (struct tree_size){(uint64_t)status.st_size, (uint64_t)status.st_blocks * 512};
    }
    DIR *stream = opendir(path);
    for (const char *name; (name = directory_next(stream)) != NULL;) {
        struct tree_size part = tree_measure(TEXT("%s/%s", path, name));
        size.apparent_bytes += part.apparent_bytes;
        size.allocated_bytes += part.allocated_bytes;
    }
    return size;
}
