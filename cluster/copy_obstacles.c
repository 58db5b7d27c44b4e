#include "cluster/copy_obstacles.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/filesystem.h"
#include "base/text.h"

enum { DEPTH_MAX = 16, TAR_NAME_MAX = 99, BLOCK_BYTES = 512 };

struct place {
    const char *path; /* In the data directory: "" or "base/5/". */
    unsigned depth;
    bool is_kept;   /* A repair does not write here. */
    bool is_linked; /* Behind a link that pg_basebackup does not follow. */
};

static void note(struct obstacle_search *search, enum obstacle_kind kind, const char *name)
{
    const char *path = TEXT("%s/%s", search->data, name);
    if ((search->ignores == NULL || !search->ignores(path)) && search->found[kind].n++ == 0) {
        (void)text_format(search->found[kind].first, PATH_MAX, "%s", path);
    }
}

/* The server removes files meanwhile. */
static bool is_denied(int directory, const char *name, int mode)
{
    return faccessat(directory, name, mode, AT_EACCESS) != 0 && errno != ENOENT;
}

static bool is_disk_link(const char *parent, const char *name)
{
    return strcmp(parent, "pg_tblspc/") == 0 || (*parent == '\0' && strcmp(name, "pg_wal") == 0);
}

static void visit_file(struct obstacle_search *search, int directory, const char *name, struct place place,
                       const struct stat *status)
{
    const mode_t both = S_IRUSR | S_IWUSR;
    if (!S_ISREG(status->st_mode)) {
        note(search, OBSTACLE_SPECIAL, place.path);
        return;
    }
    if (!place.is_linked && !starts_with(place.path, "pg_wal/")) {
        search->allocated_bytes += (uint64_t)status->st_blocks * BLOCK_BYTES;
    }
    if (status->st_uid == geteuid() && (status->st_mode & both) == both) {
        return;
    }
    if (is_denied(directory, name, R_OK)) {
        note(search, OBSTACLE_UNREADABLE, place.path);
    } else if (!place.is_kept && is_denied(directory, name, W_OK)) {
        note(search, OBSTACLE_UNWRITABLE, place.path);
    }
}

static void visit_directory(struct obstacle_search *search, int fd, struct place place);

/* pg_rewind follows every link on its source, and only those to other disks on its target. */
// NOLINTNEXTLINE(misc-no-recursion)
static void visit_entry(struct obstacle_search *search, int directory, const char *name, struct place parent)
{
    struct stat status;
    struct place place = parent;
    place.path = TEXT("%s%s", parent.path, name);
    /* No primary has a signal file, so a repair only removes it. */
    place.is_kept |= parent.depth == 0 && (names_have(search->kept, name) || ends_with(name, ".signal"));
    place.depth++;
    const bool is_link =
        fstatat(directory, name, &status, AT_SYMLINK_NOFOLLOW) == 0 && S_ISLNK(status.st_mode);
    if (fstatat(directory, name, &status, 0) != 0) {
        if (errno != ENOENT) {
            note(search, OBSTACLE_UNREADABLE, place.path);
        } else if (is_link && is_disk_link(parent.path, name)) {
            note(search, OBSTACLE_BROKEN_LINK, place.path);
        }
        return;
    }
    if (is_link && !is_disk_link(parent.path, name)) {
        if (!place.is_kept) {
            note(search, OBSTACLE_LINK, place.path);
        }
        place.is_kept = place.is_linked = true;
    }
    if (strlen(place.path) > TAR_NAME_MAX && !place.is_linked && !starts_with(place.path, "pg_")) {
        note(search, OBSTACLE_LONG_NAME, place.path);
    }
    if (!S_ISDIR(status.st_mode)) {
        visit_file(search, directory, name, place, &status);
    } else if (is_denied(directory, name, R_OK | X_OK)) {
        note(search, OBSTACLE_UNREADABLE, place.path);
    } else {
        if (!place.is_kept && is_denied(directory, name, W_OK)) {
            note(search, OBSTACLE_UNWRITABLE, place.path);
        }
        place.path = TEXT("%s/", place.path);
        visit_directory(search, openat(directory, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC), place);
    }
}

/* Closes @fd. */
// NOLINTNEXTLINE(misc-no-recursion)
static void visit_directory(struct obstacle_search *search, int fd, struct place place)
{
    DIR *directory = fd < 0 || place.depth > DEPTH_MAX ? NULL : fdopendir(fd);
    if (directory == NULL) {
        (void)close_keeping_errno(fd, true);
        return;
    }
    for (const struct dirent *entry; (entry = readdir(directory)) != NULL;) {
        search->is_partial = search->is_partial || clock_now_ms() >= search->end_ms;
        if (search->is_partial && place.is_linked) {
            break; /* A link can lead to any amount of directories, or in a circle. */
        }
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0 &&
            (!search->is_partial || entry->d_type != DT_REG || place.depth == 0)) {
            visit_entry(search, fd, entry->d_name, place);
        }
    }
    (void)closedir(directory);
}

void obstacles_find(struct obstacle_search *search)
{
    if (is_denied(AT_FDCWD, search->data, W_OK)) {
        note(search, OBSTACLE_UNWRITABLE, "");
    }
    visit_directory(search, open(search->data, O_RDONLY | O_DIRECTORY | O_CLOEXEC),
                    (struct place){.path = ""});
}

bool obstacles_describe(const struct obstacle_search *search, enum obstacle_kind kind,
                        struct kept_problem *ret_problem)
{
    static const struct {
        const char *code, *before, *after, *hint;
    } texts[OBSTACLE_KINDS_NR] = {
        [OBSTACLE_UNREADABLE] = {"file_access_failed", "PostgreSQL cannot read",
                                 ", which can stop a rewind or clone",
                                 "Change its owner, or remove it if it is not needed."},
        [OBSTACLE_UNWRITABLE] = {"file_access_failed", "PostgreSQL cannot write to",
                                 ", which can stop a rewind or clone of this node",
                                 "Change its owner or mode, or move it elsewhere."},
        [OBSTACLE_SPECIAL] = {"data_layout_unsupported", "pg_rewind cannot copy the socket, pipe or device",
                              ", so no node can be rewound from this one",
                              "Move it elsewhere. The server's own socket is in unix_socket_directories."},
        [OBSTACLE_LINK] = {"data_layout_unsupported", "pg_rewind cannot replace the symbolic link",
                           ", which can stop a rewind of this node",
                           "Put the file or directory itself there, or remove the link."},
        [OBSTACLE_BROKEN_LINK] = {"disk_not_mounted", "nothing is at the target of",
                                  ", so the node cannot be rewound or cloned", "Mount its disk."},
        [OBSTACLE_LONG_NAME] = {"data_layout_unsupported", "pg_basebackup cannot copy a name as long as",
                                ", so no node can be cloned from this one",
                                "Rename it, or move it elsewhere."},
    };
    const unsigned n = search->found[kind].n;
    if (n > 0) {
        problem_keep(ret_problem,
                     PROBLEM(.code = texts[kind].code,
                             .message = PHRASE("%s %.300s%s%s", texts[kind].before, search->found[kind].first,
                                               n > 1 ? PHRASE(" and %u more", n - 1) : "", texts[kind].after),
                             .hint = texts[kind].hint));
    }
    return n > 0;
}
