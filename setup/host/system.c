#define _GNU_SOURCE /* NOLINT: for memfd_create(). */
#include "setup/host/system.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <libgen.h>
#include <limits.h>
#include <pwd.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/container.h"
#include "base/failpoint.h"
#include "cluster/live_data.h"
#include "setup/host/install_paths.h"
#include "setup/host/text.h"

#define SEARCH_PATH "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

enum { FILE_SIZE_MAX = 4 << 20, OUTPUT_SHOWN_MAX = 300, LINKS_MAX = 40 };

const struct account root_account = {"root", "/root", 0, 0};

static bool take_account(const struct passwd *entry, struct account *ret_account)
{
    if (entry != NULL) {
        *ret_account = (struct account){text_printf("%s", entry->pw_name), text_printf("%s", entry->pw_dir),
                                        entry->pw_uid, entry->pw_gid};
    }
    return entry != NULL;
}

bool account_find(const char *name, struct account *ret_account)
{
    return take_account(getpwnam(container_is_here() ? "postgres" : name), ret_account);
}

bool account_owning(const char *path, struct account *ret_account)
{
    struct stat status;
    return stat(path, &status) == 0 && take_account(getpwuid(status.st_uid), ret_account);
}

void act_as(const struct account *account)
{
    int saved = errno;
    if (getuid() == 0 && geteuid() != account->uid &&
        (seteuid(0) != 0 || initgroups(account->name, account->gid) != 0 || setegid(account->gid) != 0 ||
         seteuid(account->uid) != 0)) {
        abort(); /* Going on as the wrong user is worse. */
    }
    errno = saved;
}

/* Finds the first directory on the way to @path that is not root's, or has one of the mode bits @shared. Those before
 * it are root's alone, so no other user can change the answer. */
static bool find_foreign_directory(const char *path, mode_t shared, int n_links, struct stat *ret_status)
{
    const char *parent = path_parent(path);
    char target[PATH_MAX] = "";
    if (strcmp(parent, path) == 0) {
        return false;
    }
    if (find_foreign_directory(parent, shared, n_links, ret_status) ||
        (stat(parent, ret_status) == 0 && (ret_status->st_uid != 0 || (ret_status->st_mode & shared) != 0))) {
        return true;
    }
    return n_links < LINKS_MAX && readlink(path, target, sizeof target - 1) > 0 &&
           find_foreign_directory(*target == '/' ? target : text_printf("%s/%s", parent, target), shared,
                                  n_links + 1, ret_status);
}

bool path_is_fixed_by_root(const char *path)
{
    struct stat status;
    return *path == '/' && !find_foreign_directory(path, S_IWGRP | S_IWOTH, 0, &status);
}

/* A directory of root's that the group postgres may write counts as that user's. */
static struct account find_keeper(const char *path)
{
    struct account keeper = root_account;
    struct stat status;
    if (find_foreign_directory(path, S_IWGRP, 0, &status) && status.st_uid == 0) {
        const struct group *group = getgrgid(status.st_gid);
        (void)(group != NULL && account_find(group->gr_name, &keeper));
    }
    if (keeper.uid == 0 && find_foreign_directory(path, 0, 0, &status)) {
        (void)take_account(getpwuid(status.st_uid), &keeper);
    }
    return keeper;
}

struct account account_choosing(const char *path, const struct account *fallback)
{
    struct account chooser = find_keeper(path);
    struct stat status;
    if (chooser.uid != 0) {
        return chooser;
    }
    if (!path_is_fixed_by_root(path) || stat(path, &status) != 0 ||
        (status.st_uid == 0 && (status.st_mode & (S_IWGRP | S_IWOTH)) != 0)) {
        return *fallback;
    }
    return take_account(getpwuid(status.st_uid), &chooser) ? chooser : *fallback;
}

void act_as_owner_of_parent(const char *path)
{
    struct account keeper = find_keeper(path);
    act_as(&keeper);
}

void act_for(const struct account *user, const char *path)
{
    struct stat status;
    act_as(&root_account);
    if (!path_is_fixed_by_root(path) || stat(path, &status) != 0 || status.st_uid != user->uid) {
        act_as(user);
    }
}

const char *path_parent(const char *path)
{
    return dirname(text_printf("%s", path));
}

int path_error(struct error *err, const char *verb, const char *path)
{
    return error_set(err, ERR_IO, "could not %s %s: %s", verb, path, strerror(errno));
}

char **list_directory(const char *path)
{
    struct names names;
    if (!directory_list(path, &names)) {
        return NULL;
    }
    for (size_t i = 0; i < names.n; i++) {
        (void)keep_memory(names.list[i]);
    }
    return keep_memory(names.n > 0 ? names.list : calloc(1, sizeof *names.list));
}

/* "/." makes sure that it is a directory: opening a pipe would block. */
int directory_sync(const char *path, struct error *err)
{
    return path_sync(text_printf("%s/.", path)) ? ERR_OK : path_error(err, "sync", path);
}

/* A user other than root keeps what it cannot give away: it owns the directory, so that grants nothing. */
static bool set_access(int fd, uid_t uid, gid_t gid, mode_t mode)
{
    return (fchown(fd, uid, gid) == 0 || geteuid() != 0) && fchmod(fd, mode) == 0;
}

static int make_as(const struct account *user, const char *path, uid_t uid, gid_t gid, mode_t mode,
                   struct error *err)
{
    act_as(user);
    int fd = mkdir(path, 0700) == 0 || errno == EEXIST ? open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    int rv = fd >= 0 && set_access(fd, uid, gid, mode) ? directory_sync(path_parent(path), err)
                                                       : path_error(err, "create", path);
    (void)close_keeping_errno(fd, true);
    act_as(&root_account);
    return rv;
}

int directory_make(const char *path, uid_t uid, gid_t gid, mode_t mode, struct error *err)
{
    struct account keeper = find_keeper(path);
    return make_as(&keeper, path, uid, gid, mode, err);
}

int directory_make_for(const struct account *user, const char *path, struct error *err)
{
    return make_as(path_is_fixed_by_root(path) ? &root_account : user, path, user->uid, user->gid, 0700, err);
}

/* NULL on failure. */
static const char *read_to_end(int fd)
{
    struct text text;
    char bytes[4096];
    ssize_t n;
    size_t length = 0;
    text_begin(&text);
    while ((n = read(fd, bytes, sizeof bytes)) > 0 && (length += (size_t)n) <= FILE_SIZE_MAX) {
        (void)fwrite(bytes, 1, (size_t)n, text.stream);
    }
    int reason = n < 0 ? errno : n > 0 ? EFBIG : EILSEQ;
    const char *all = text_end(&text);
    errno = reason;
    return n == 0 && strlen(all) == length ? all : NULL;
}

/* Only a regular file: a pipe would block, and /dev/tty is root's terminal. */
static int open_as(const struct account *user, const char *path)
{
    struct stat status;
    act_as(user);
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    act_as(&root_account);
    if (fd >= 0 && (fstat(fd, &status) != 0 || !S_ISREG(status.st_mode))) {
        (void)close(fd);
        errno = EINVAL;
        return -1;
    }
    return fd;
}

int file_get_as(const struct account *user, const char *path, const char **ret_text, struct error *err)
{
    int fd = open_as(user, path);
    const char *text = fd < 0 ? NULL : read_to_end(fd);
    int rv = text != NULL      ? ERR_OK
             : errno == ENOENT ? error_set(err, ERR_NOT_FOUND, "%s does not exist", path)
                               : path_error(err, "read", path);
    (void)close_keeping_errno(fd, true);
    *ret_text = text == NULL ? "" : text;
    return rv;
}

int file_get(const char *path, const char **ret_text, struct error *err)
{
    struct account keeper = find_keeper(path);
    return file_get_as(&keeper, path, ret_text, err);
}

const char *file_text_as(const struct account *user, const char *path)
{
    const char *text;
    (void)file_get_as(user, path, &text, NULL);
    return text;
}

const char *file_text(const char *path)
{
    struct account keeper = find_keeper(path);
    return file_text_as(&keeper, path);
}

/* As the current user. */
static int replace(const char *path, const char *text, uid_t uid, gid_t gid, mode_t mode, struct error *err)
{
    const char *draft = text_printf("%s.pgregent-new", path);
    (void)unlink(draft);
    int fd = open(draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return path_error(err, "create", draft);
    }
    bool is_written = set_access(fd, uid, gid, mode) && write_all(fd, text) && fsync(fd) == 0;
    is_written = close(fd) == 0 && is_written;
    if (!is_written || FAILPOINT(text_printf("setup.file.%s", basename(text_printf("%s", path)))) ||
        rename(draft, path) != 0) {
        (void)path_error(err, "write", path);
        (void)unlink(draft);
        return ERR_IO;
    }
    return directory_sync(path_parent(path), err);
}

int file_put(const char *path, const char *text, uid_t uid, gid_t gid, mode_t mode, struct error *err)
{
    act_as_owner_of_parent(path);
    int rv = replace(path, text, uid, gid, mode, err);
    act_as(&root_account);
    return rv;
}

/* What a link leads to, or else @path. */
static const char *resolve_as(const struct account *user, const char *path)
{
    act_as(user);
    char *target = realpath(path, NULL);
    act_as(&root_account);
    return target == NULL ? path : keep_memory(target);
}

static bool can_replace(const struct account *user, const char *path)
{
    act_for(user, path);
    bool can = faccessat(AT_FDCWD, path_parent(path), W_OK, AT_EACCESS) == 0;
    act_as(&root_account);
    return can;
}

int file_check_as(const struct account *user, const char *path, bool edits, struct error *err)
{
    const char *text;
    struct error why;
    int rv = file_get_as(user, path, &text, &why);
    if (rv != ERR_OK && rv != ERR_NOT_FOUND) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "file_access_failed", .message = why.message,
                    .detail =
                        text_printf("pgregent opens this file as %s, who can choose its path.", user->name),
                    .hint = "Let that user read it, or correct the setting that names it."));
    }
    bool is_allowed = !edits || (can_replace(user, path) && can_replace(user, resolve_as(user, path)));
    return is_allowed
               ? ERR_OK
               : error_report(
                     err, ERR_REFUSED,
                     PROBLEM(.code = "file_access_failed",
                             .message = text_printf("%s cannot replace %s", user->name, path),
                             .detail = text_printf(
                                 "pgregent changes this file as %s, who can choose its path.", user->name),
                             .hint = "Make that user its owner, or correct the setting that names it."));
}

int file_edit_as(const struct account *user, const char *path, const char *text, struct error *err)
{
    const char *old, *backup = text_printf("%s.before-pgregent", path);
    const char *target = resolve_as(user, path); /* A link stays a link. */
    struct stat status;
    int rv = file_get_as(user, path, &old, err);
    if (rv == ERR_NOT_FOUND) {
        act_as(user);
        rv = replace(path, text, (uid_t)-1, (gid_t)-1, 0600, err);
    } else if (rv == ERR_OK && strcmp(old, text) != 0) {
        act_for(user, path);
        if (stat(target, &status) != 0) {
            rv = path_error(err, "read", path);
        } else {
            mode_t mode = status.st_mode & 0777;
            rv = path_exists(backup) ? ERR_OK : replace(backup, old, status.st_uid, status.st_gid, mode, err);
            act_for(user, target);
            rv = rv == ERR_OK ? replace(target, text, status.st_uid, status.st_gid, mode, err) : rv;
        }
    }
    act_as(&root_account);
    return rv;
}

int file_edit(const char *path, const char *text, struct error *err)
{
    struct account keeper = find_keeper(path);
    return file_edit_as(&keeper, path, text, err);
}

int file_remove(const char *path, struct error *err)
{
    return unlink(path) == 0 || errno == ENOENT || errno == ENOTDIR ? ERR_OK
                                                                    : path_error(err, "remove", path);
}

int drop_in_remove(const char *path, struct error *err)
{
    int rv = file_remove(path, err);
    (void)rmdir(path_parent(path));
    return rv;
}

int data_remove_as(const struct account *user, const char *owner, const char *path, struct error *err)
{
    struct live_data live;
    char why[PHRASE_SIZE];
    live_data_open(&live, owner);
    const bool is_live = live_data_find_conflict(&live, path, why) != NULL;
    live_data_release(&live);
    return is_live ? error_report(err, ERR_REFUSED, LIVE_DATA_PROBLEM(path, why))
                   : tree_remove_as(user, path, err);
}

int tree_remove_as(const struct account *user, const char *path, struct error *err)
{
    return account_run(user, ARGUMENTS("rm", "-rf", "--one-file-system", "--", path), NULL, err);
}

const char *path_find_free(const char *path)
{
    const char *name = path;
    for (int n = 2; path_exists(name); n++) {
        name = text_printf("%s.%d", path, n);
    }
    return name;
}

const char *file_in_memory(const char *text)
{
    int fd = memfd_create("pgregent", MFD_CLOEXEC);
    return fd >= 0 && fchmod(fd, 0600) == 0 && write_all(fd, text) ? text_printf("/proc/self/fd/%d", fd)
                                                                   : NULL;
}

const char *program_find(const char *name)
{
    if (strchr(name, '/') != NULL) {
        return access(name, X_OK) == 0 ? name : NULL;
    }
    for (char **directory = text_split(SEARCH_PATH, ':'); *directory != NULL; directory++) {
        const char *path = text_printf("%s/%s", *directory, name);
        if (access(path, X_OK) == 0) {
            return path;
        }
    }
    return NULL;
}

static void become_program(const struct account *account, const char *path, const char *const *arguments,
                           int output, int errors, pid_t parent)
{
    char *environment[] = {text_printf("PATH=" SEARCH_PATH), text_printf("HOME=%s", account->home),
                           text_printf("LANG=C"), NULL};
    size_t n = 0;
    while (arguments[n] != NULL) {
        n++;
    }
    char **words = keep_memory(calloc(n + 1, sizeof *words));
    (void)memcpy(words, arguments, n * sizeof *words);
    bool is_ready = dup2(output, STDOUT_FILENO) >= 0 && dup2(errors, STDERR_FILENO) >= 0 &&
                    dup2(open("/dev/null", O_RDONLY | O_CLOEXEC), STDIN_FILENO) >= 0 && chdir("/") == 0 &&
                    (getuid() != 0 || (initgroups(account->name, account->gid) == 0 &&
                                       setgid(account->gid) == 0 && setuid(account->uid) == 0)) &&
                    prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent;
    if (is_ready) {
        (void)execve(path, words, environment);
    }
    perror(path);
    _exit(127);
}

static int run(const struct account *account, const char *const *arguments, int output, int errors,
               struct error *err)
{
    const char *path = program_find(arguments[0]);
    pid_t parent = getpid();
    int status = 0;
    if (path == NULL) {
        return error_report(
            err, ERR_NOT_FOUND,
            PROBLEM(.code = "program_missing", .message = text_printf("%s is not installed", arguments[0])));
    }
    (void)fflush(NULL);
    pid_t child = fork();
    if (child == 0) {
        become_program(account, path, arguments, output, errors, parent);
    }
    if (child < 0 || waitpid(child, &status, 0) != child) {
        return path_error(err, "run", path);
    }
    return status == 0 ? ERR_OK : error_set(err, ERR_REJECTED, "%s failed", arguments[0]);
}

static int capture(const struct account *account, const char *const *arguments, bool shows_errors,
                   const char **ret_output, struct error *err)
{
    int fd = memfd_create("output", MFD_CLOEXEC); /* Unlike a pipe, it does not wait for a daemon's end. */
    if (fd < 0) {
        return path_error(err, "run", arguments[0]);
    }
    int rv = run(account, arguments, fd, shows_errors ? STDERR_FILENO : fd, err);
    const char *output = lseek(fd, 0, SEEK_SET) == 0 ? read_to_end(fd) : NULL;
    (void)close(fd);
    output = text_trim(output == NULL ? "" : output);
    if (ret_output != NULL) {
        *ret_output = output;
    }
    size_t skipped = strlen(output) > OUTPUT_SHOWN_MAX ? strlen(output) - OUTPUT_SHOWN_MAX : 0;
    return rv == ERR_REJECTED && !shows_errors
               ? error_set(err, rv, "%s failed: %s", arguments[0], output + skipped)
               : rv;
}

int account_run(const struct account *account, const char *const *arguments, const char **ret_output,
                struct error *err)
{
    return capture(account, arguments, false, ret_output, err);
}

int program_show(const struct account *account, const char *const *arguments, const char **ret_output,
                 struct error *err)
{
    return capture(account, arguments, true, ret_output, err);
}

int systemctl(const char *const *arguments, struct error *err)
{
    if (!container_is_here()) {
        return account_run(&root_account, arguments, NULL, err);
    }
    const char *verb = arguments[1], *service = arguments[2], *agent = PGREGENT_SBINDIR "/pgregent-agent";
    return text_lists("enable,link,daemon-reload", verb)
               ? ERR_OK
               : account_run(&root_account, ARGUMENTS(agent, "--service", verb, service), NULL, err);
}

int unit_if_active(const char *verb, const char *unit, struct error *err)
{
    const int rv = SYSTEMCTL(NULL, "is-active", unit) == ERR_OK ? SYSTEMCTL(err, verb, unit) : ERR_OK;
    /* A transient unit may have ended by itself in between. */
    return rv != ERR_OK && strcmp(unit_property(unit, "LoadState"), "not-found") == 0 ? ERR_OK : rv;
}

const char *unit_property(const char *unit, const char *name)
{
    const char *value = "";
    (void)account_run(&root_account,
                      ARGUMENTS("systemctl", "show", text_printf("--property=%s", name), "--value", unit),
                      &value, NULL);
    return value;
}

const char *random_hex(size_t n_bytes)
{
    struct text text;
    text_begin(&text);
    for (size_t i = 0; i < n_bytes; i++) {
        unsigned char byte;
        if (getrandom(&byte, 1, 0) != 1) {
            abort();
        }
        text_add(&text, "%02x", byte);
    }
    return text_end(&text);
}
