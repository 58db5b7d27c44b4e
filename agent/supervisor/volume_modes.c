#define _GNU_SOURCE /* statx() */
#include "agent/supervisor/volume_modes.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/files.h"
#include "base/container.h"
#include "base/log.h"

/* A directory comes after its entries. So a private one needs no visit, and an interrupted run continues. Other mounts
 * may be shared or read-only. Returns the number of changes. */
static unsigned make_private(const char *path)
{
    struct statx status;
    unsigned n = 0;
    if (statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW, STATX_BASIC_STATS, &status) != 0 ||
        S_ISLNK(status.stx_mode) || status.stx_uid != geteuid() ||
        (status.stx_mode & (S_IRWXG | S_IRWXO)) == 0 ||
        ((status.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0 && strcmp(path, CONTAINER_DATA_DIR) != 0)) {
        return 0;
    }
    /* A number names a database, which may have millions of files. No program checks their modes. */
    const char *own_name = strrchr(path, '/') + 1;
    DIR *stream =
        own_name[strspn(own_name, "0123456789")] != '\0' && S_ISDIR(status.stx_mode) ? opendir(path) : NULL;
    for (const char *name; (name = directory_next(stream)) != NULL;) {
        n += make_private(TEXT("%s/%s", path, name));
    }
    if (chmod(path, status.stx_mode & S_IRWXU) != 0) {
        log_warning("container.modes_failed",
                    "file=\"%s\" message=\"%s\" msg=\"could not make the file private\"", path,
                    strerror(errno));
        return n;
    }
    return n + 1;
}

void volume_make_private(void)
{
    unsigned n = 0;
    DIR *stream = opendir(CONTAINER_VOLUME);
    for (const char *name; (name = directory_next(stream)) != NULL;) {
        n += make_private(TEXT(CONTAINER_VOLUME "/%s", name));
    }
    if (n > 0) {
        log_info("container.modes_reset",
                 "files=%u msg=\"removed the access of other users from files on the volume\"", n);
    }
}
