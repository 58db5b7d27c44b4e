/* Files and programs of this host, for a process that runs as root.
 *
 * Root must not open a path that another user can choose, by a setting or by a link.
 * - A path that comes from PostgreSQL's or PgBouncer's configuration goes to the functions that take a @user.
 * - The others are for paths that pgregent or root has chosen. They act as the first user other than root who can
 *   redirect the path, because a directory on its way is that user's. */
#ifndef SETUP_HOST_SYSTEM_H
#define SETUP_HOST_SYSTEM_H

#include <stdbool.h>
#include <sys/types.h>

#include "base/error.h"
#include "base/filesystem.h"

struct account {
    const char *name, *home;
    uid_t uid;
    gid_t gid;
};

extern const struct account root_account;

/* In a container, postgres stands for every user. */
bool account_find(const char *name, struct account *ret_account);
bool account_owning(const char *path, struct account *ret_account);
/* Who chooses the paths that the file @path names: root if only root can change it, otherwise its owner or @fallback. */
struct account account_choosing(const char *path, const struct account *fallback);
/* Changes the effective user, until act_as(&root_account). Does nothing unless root started the process. */
void act_as(const struct account *account);
/* To create, rename or remove a path that pgregent or root has chosen. */
void act_as_owner_of_parent(const char *path);
/* To rename or remove a path that @user has chosen. That takes root if it is @user's own, in a directory of root's. */
void act_for(const struct account *user, const char *path);
/* Whether no other user can change what @path leads to. */
bool path_is_fixed_by_root(const char *path);

const char *path_parent(const char *path);
/* The names in a directory, ended by NULL; NULL if it cannot be read. */
char **list_directory(const char *path);
int directory_make(const char *path, uid_t uid, gid_t gid, mode_t mode, struct error *err);
/* For @user alone. Root makes it if the path is fixed by root, so the caller must know that root agrees to that path. */
int directory_make_for(const struct account *user, const char *path, struct error *err);
int directory_sync(const char *path, struct error *err);
/* ERR_IO with errno's text. */
int path_error(struct error *err, const char *verb, const char *path);

/* Its bytes, unconverted. ERR_NOT_FOUND sets @ret_text to "". */
int file_get(const char *path, const char **ret_text, struct error *err);
int file_get_as(const struct account *user, const char *path, const char **ret_text, struct error *err);
/* "" if it cannot be read. */
const char *file_text(const char *path);
const char *file_text_as(const struct account *user, const char *path);
/* Atomic and durable. */
int file_put(const char *path, const char *text, uid_t uid, gid_t gid, mode_t mode, struct error *err);
/* The same for an operator's file. Its owner and mode stay, and its first version is kept as PATH.before-pgregent.
 * A file that is missing is created for the owner of its directory. */
int file_edit(const char *path, const char *text, struct error *err);
int file_edit_as(const struct account *user, const char *path, const char *text, struct error *err);
/* For a survey: ERR_REFUSED unless @user can read the file and, if @edits, owns it or can write to its directory. */
int file_check_as(const struct account *user, const char *path, bool edits, struct error *err);
/* A file that is missing is no error. The second also removes its directory if that is empty then. */
int file_remove(const char *path, struct error *err);
int drop_in_remove(const char *path, struct error *err);
/* As @user, and without entering another file system. */
int tree_remove_as(const struct account *user, const char *path, struct error *err);
/* The same for files of the server in @owner, unless there is live data among them (cluster/live_data.h). */
int data_remove_as(const struct account *user, const char *owner, const char *path, struct error *err);
/* @path, or else the first of PATH.2, PATH.3 and so on, that does not exist. */
const char *path_find_free(const char *path);
/* A path under which this process alone can read @text; nothing reaches a disk. NULL on failure. */
const char *file_in_memory(const char *text);

/* Runs a program with a clean environment and waits for it. It dies with this process. Its output goes to
 * @ret_output, which may be NULL, and its end into the error. */
int account_run(const struct account *account, const char *const *arguments, const char **ret_output,
                struct error *err);
/* The same, but its standard error is ours. */
int program_show(const struct account *account, const char *const *arguments, const char **ret_output,
                 struct error *err);
/* The path of a program in the standard directories; NULL if it is not installed. */
const char *program_find(const char *name);

/* In a container it asks the supervisor, for which there is nothing to enable or link. */
int systemctl(const char *const *arguments, struct error *err);
#define SYSTEMCTL(err, ...) systemctl(ARGUMENTS("systemctl", __VA_ARGS__), (err))
/* Stops or reloads a unit if it runs. One that does not reads its files when it starts. */
int unit_if_active(const char *verb, const char *unit, struct error *err);
/* As `systemctl show` has it. */
const char *unit_property(const char *unit, const char *name);

/* @n_bytes random bytes as hexadecimal digits. */
const char *random_hex(size_t n_bytes);

#endif
