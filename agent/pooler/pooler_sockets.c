#include "agent/pooler/pooler_sockets.h"

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/text.h"

/* A process may borrow the sockets of another one of its user, unless Yama forbids it.
 * Connecting to AF_UNSPEC also drops unsent data, which shutdown() would deliver if the host came back. */
int pooler_sockets_abort(pid_t pid, bool (*selects)(int fd, const void *data), const void *data)
{
    int process = (int)syscall(SYS_pidfd_open, pid, 0); /* glibc 2.34 has no wrapper. */
    DIR *directory = process < 0 ? NULL : opendir(TEXT("/proc/%d/fd", pid));
    int n = directory == NULL ? -errno : 0;
    for (const struct dirent *entry; directory != NULL && n >= 0 && (entry = readdir(directory)) != NULL;) {
        if (*entry->d_name == '.') {
            continue;
        }
        int fd = (int)syscall(SYS_pidfd_getfd, process, (int)strtol(entry->d_name, NULL, 10), 0);
        if (fd < 0) {
            n = errno == EBADF ? n : -errno; /* It has been closed meanwhile. */
            continue;
        }
        n += selects(fd, data) &&
             connect(fd, &(struct sockaddr){.sa_family = AF_UNSPEC}, sizeof(struct sockaddr)) == 0;
        (void)close(fd);
    }
    if (directory != NULL) {
        (void)closedir(directory);
    }
    if (process >= 0) {
        (void)close(process);
    }
    return n;
}
