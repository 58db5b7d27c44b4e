#include "base/filesystem.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/log.h"
#include "base/memory.h"

static int compare_names(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

bool directory_list(const char *directory, struct names *ret_names)
{
    *ret_names = (struct names){0};
    DIR *stream = opendir(directory);
    if (stream == NULL) {
        return false;
    }
    const struct dirent *entry;
    while (errno = 0, (entry = readdir(stream)) != NULL) {
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0) {
            names_add(ret_names, entry->d_name);
        }
    }
    int error = errno;
    (void)closedir(stream);
    if (error != 0) {
        names_release(ret_names);
    } else if (ret_names->n > 0) {
        qsort(ret_names->list, ret_names->n, sizeof *ret_names->list, compare_names);
    }
    errno = error;
    return error == 0;
}

bool path_exists(const char *path)
{
    struct stat status;
    return lstat(path, &status) == 0;
}

bool path_is_link(const char *path)
{
    struct stat status;
    return lstat(path, &status) == 0 && S_ISLNK(status.st_mode);
}

bool path_is_same(const char *a, const char *b)
{
    struct stat one, other;
    return stat(a, &one) == 0 && stat(b, &other) == 0 && one.st_dev == other.st_dev &&
           one.st_ino == other.st_ino;
}

bool path_sync(const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    return close_keeping_errno(fd, fd >= 0 && fsync(fd) == 0);
}

void path_keep_private(const char *path)
{
    struct stat status;
    if (stat(path, &status) == 0 && S_ISREG(status.st_mode) && (status.st_mode & (S_IRWXG | S_IRWXO)) != 0 &&
        status.st_uid == geteuid() && chmod(path, status.st_mode & S_IRWXU) == 0) {
        log_warning("file.protected",
                    "file=%s msg=\"removed the access of other users, with which PostgreSQL cannot use it\"",
                    path);
    }
}

bool write_all(int fd, const char *text)
{
    for (size_t left = strlen(text); left > 0;) {
        ssize_t n = write(fd, text, left);
        if (n <= 0) {
            return false;
        }
        text += n;
        left -= (size_t)n;
    }
    return true;
}

static bool write_at(int fd, const char *bytes, size_t length, size_t offset)
{
    errno = ENOSPC; /* What a short write means. */
    return pwrite(fd, bytes, length, (off_t)offset) == (ssize_t)length;
}

bool file_overwrite(const char *path, size_t old, const char *text, bool is_durable)
{
    size_t length = strlen(text), size = length > old ? length : old;
    char *padded = memset(allocate(size + 1), '\n', size);
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    bool is_written = fd >= 0 && write_at(fd, padded, size - old, old) && (!is_durable || fsync(fd) == 0);
    memcpy(padded, text, length + 1);
    padded[length] = '\n';
    is_written = is_written && write_at(fd, padded, size, 0) && ftruncate(fd, (off_t)length) == 0 &&
                 (!is_durable || fsync(fd) == 0);
    const int error = errno;
    free(padded);
    errno = error;
    return close_keeping_errno(fd, is_written);
}

bool close_keeping_errno(int fd, bool is_good)
{
    int error = errno;
    if (fd >= 0) {
        (void)close(fd);
    }
    errno = error;
    return is_good;
}
