/* The files are overwritten in place. Their directories belong to root and to the controller's user, and must not be
 * open to the agent's: it could plant links there for the hook to follow. */
#define _GNU_SOURCE /* fallocate(), POLLRDHUP */
#include "agent/pooler/pool_files.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <poll.h>
#include <pthread.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "agent/files.h"
#include "agent/local_pooler.h"
#include "agent/pooler/undo.h"
#include "agent/pooler/pool_lists.h"
#include "agent/pooler/pool_rules.h"
#include "base/memory.h"
#include "cluster/passwords.h"
#include "cluster/pool_lists.h"
#include "cluster/pooler_trial.h"

enum { LEASE_S = 60 }; /* No pause lasts longer by default. A power failure can leave the lease behind. */

/* In the order of writing, so that a reload never finds a user without the rules that restrict it. */
enum list { RULES, LIMITS, DATABASES, USERS, LISTS_NR };

struct file {
    const char *path;
    struct stat status;
    char *text, *wanted; /* Both NULL for a file that the agent does not keep. */
};

/* --- The hook */

static bool has_lease(const struct agent_config *config)
{
    struct stat status;
    return undo_exists(config, UNDO_PAUSE) || (stat(HOOK_STATE_PATH(config, "lease"), &status) == 0 &&
                                               llabs(time(NULL) - status.st_mtime) < LEASE_S);
}

/* Returns a descriptor to close, or -1. */
static int lock_hook_out(const struct agent_config *config, int operation)
{
    int fd = open(dirname(TEXT("%s", config->pooler_routes)), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0 && (flock(fd, operation | LOCK_NB) != 0 || has_lease(config))) {
        (void)close(fd);
        return -1;
    }
    return fd;
}

/* A worker that is forked meanwhile shares the descriptor, so closing it would not be enough. */
static void let_hook_in(int lock)
{
    (void)flock(lock, LOCK_UN);
    (void)close(lock);
}

bool pool_files_are_hooks(const struct agent_config *config)
{
    int lock = lock_hook_out(config, LOCK_SH);
    if (lock >= 0) {
        let_hook_in(lock);
    }
    return lock < 0;
}

/* --- One file */

static int fail(struct error *err, const char *verb, const char *path)
{
    return error_set(err, ERR_IO, "could not %s %s: %s", verb, path, strerror(errno));
}

static int read_file(struct file *file, struct error *err)
{
    if (*file->path == '\0') {
        return ERR_OK;
    }
    if (stat(file->path, &file->status) != 0) {
        return fail(err, "read", file->path);
    }
    file->text = allocate((size_t)file->status.st_size + 1);
    return file_read_at(file->path, 0, file->text, (size_t)file->status.st_size) >= 0
               ? ERR_OK
               : fail(err, "read", file->path);
}

static bool is_same(const struct stat *a, const struct stat *b)
{
    return a->st_ino == b->st_ino && a->st_size == b->st_size && a->st_ctim.tv_sec == b->st_ctim.tv_sec &&
           a->st_ctim.tv_nsec == b->st_ctim.tv_nsec;
}

/* File times are too coarse to show a route that was overwritten a moment ago. */
static bool is_as_read(const struct file *file)
{
    struct stat now;
    char *text = file_load(file->path);
    const bool is = stat(file->path, &now) == 0 && is_same(&now, &file->status) &&
                    (text == NULL || strcmp(text, file->text) == 0);
    free(text);
    return is;
}

static int overwrite(const struct file *file, const char *text, struct error *err)
{
    return file_overwrite(file->path, (size_t)file->status.st_size, text, false)
               ? ERR_OK
               : fail(err, "write", file->path);
}

/* PgBouncer skips an auth_file whose size and time, in seconds, are what they were. A new password keeps the size. */
static bool was_written_this_second(const struct file *file)
{
    return file->status.st_mtime == time(NULL);
}

static bool differs(const struct file *file)
{
    return file->text != NULL && file->wanted != NULL && strcmp(file->text, file->wanted) != 0;
}

/* --- All */

/* The lock is held only for the writes: a failover must not wait for a merge or for the disk. */
static int write_files(struct pool_update *update, const struct file files[LISTS_NR], struct error *err)
{
    update->is_written = true;
    for (int i = 0; i < LISTS_NR; i++) {
        update->is_written &= !differs(&files[i]);
    }
    if (update->is_written || (differs(&files[USERS]) && was_written_this_second(&files[USERS]))) {
        return ERR_OK;
    }
    int rv = ERR_OK, lock = lock_hook_out(&update->config, LOCK_EX);
    if (lock < 0) {
        return ERR_OK;
    }
    const char *due = TEXT("%s/" RELOAD_DUE_FILE, update->config.run_dir);
    bool was_due = path_exists(due), has_written = false, are_as_read = true;
    for (int i = 0; i < LISTS_NR; i++) {
        are_as_read &= files[i].text == NULL || is_as_read(&files[i]);
    }
    if (are_as_read) {
        (void)file_replace(due, "", false);
        for (int i = 0; i < LISTS_NR; i++) { /* One that cannot be written does not hold up the others. */
            int code = differs(&files[i]) ? overwrite(&files[i], files[i].wanted, err) : ERR_OK;
            has_written |= differs(&files[i]) && code == ERR_OK;
            rv = code != ERR_OK ? code : rv;
        }
        update->is_written = rv == ERR_OK;
    }
    /* The first list takes a restart: PgBouncer 1.18 dies of a role that has moved there from auth_query. */
    update->is_reload_due = has_written && strstr(files[USERS].text, USERS_BEGIN) != NULL;
    if (!was_due && !update->is_reload_due) {
        (void)unlink(due);
    }
    let_hook_in(lock);
    for (int i = 0; has_written && i < LISTS_NR; i++) {
        rv = differs(&files[i]) && !path_sync(files[i].path) ? fail(err, "sync", files[i].path) : rv;
    }
    return rv;
}

static char *compose_users(const char *text, json_t *roles, struct console_change *console)
{
    char *changed = NULL;
    if (*console->verifier != '\0') {
        changed = user_list_replace(text, CONSOLE_USER, console->verifier);
        console->state = changed == NULL              ? CONSOLE_MISSING
                         : strcmp(changed, text) == 0 ? CONSOLE_LISTED
                                                      : CONSOLE_PENDING;
    }
    char *merged = user_list_merge(changed != NULL ? changed : text, roles, time(NULL));
    free(changed);
    return merged;
}

/* The rules take long with many roles, so they are kept. */
static struct {
    json_t *policy, *declared, *entries, *findings;
    char *lines;
} last;

/* The lines of pool_rules.h; NULL while the rules are unknown. */
static const char *derive_rules(struct pool_update *update, json_t *entries)
{
    const struct primary_view *primary = update->primary;
    if (primary->policy != last.policy || update->declared != last.declared ||
        !json_equal(entries, last.entries)) {
        const bool has_rules = json_object_get(primary->policy, "rules") != NULL;
        json_decref(last.policy);
        json_decref(last.declared);
        json_decref(last.entries);
        json_decref(last.findings);
        free(last.lines);
        last.policy = json_incref(primary->policy);
        last.declared = json_incref(update->declared);
        last.entries = json_incref(entries);
        last.lines = has_rules
                         ? pool_rules_format(last.policy, last.declared, primary->settings.access, entries)
                         : NULL;
        last.findings =
            has_rules ? pool_rules_review(last.policy, primary->settings.access, entries, primary->address)
                      : NULL;
    }
    json_decref(entries);
    update->entries = last.entries;
    update->findings = last.findings;
    return last.lines;
}

static int compose(struct pool_update *update, struct file files[LISTS_NR], const char *ini,
                   struct error *err)
{
    char text[PATH_MAX];
    const char *routes = files[DATABASES].wanted =
        database_list_merge(files[DATABASES].text, update->databases, ini);
    if (routes == NULL || files[USERS].text == NULL) {
        return error_set(err, ERR_INVALID, "%s has no entry with a host and a port", files[DATABASES].path);
    }
    static json_t *first_roles;
    update->first_roles = first_roles = first_roles != NULL ? first_roles : user_list_read(files[USERS].text);
    files[USERS].wanted = compose_users(files[USERS].text, update->roles, &update->console);
    const char *lines = derive_rules(update, database_list_read(routes, ini));
    update->needs_primary = files[RULES].text != NULL || files[LIMITS].text != NULL;
    update->keeps_rules = files[RULES].text != NULL;
    update->keeps_limits = files[LIMITS].text != NULL && update->primary->policy != NULL;
    update->has_own_size = *pooler_setting(ini, "default_pool_size", text) != '\0';
    update->has_own_minimum = *pooler_setting(ini, "min_pool_size", text) != '\0';
    update->has_own_idle_timeout = *pooler_setting(ini, "server_idle_timeout", text) != '\0';
    if (update->keeps_rules && lines != NULL) {
        files[RULES].wanted = rule_list_merge(files[RULES].text, lines);
    }
    if (update->keeps_limits) {
        files[LIMITS].wanted = pool_limits_format(&update->primary->settings, allocate(PHRASE_SIZE));
    }
    return ERR_OK;
}

/* A file that is missing has all zeroes. */
static void look_at_inputs(const struct pool_update *update, struct stat ret_inputs[POOL_INPUTS_NR])
{
    const char *const paths[POOL_INPUTS_NR] = {update->config.pooler_settings, update->config.pooler_routes,
                                               update->config.pooler_users, update->rules_path,
                                               update->limits_path};
    for (int i = 0; i < POOL_INPUTS_NR; i++) {
        if (stat(paths[i], &ret_inputs[i]) != 0) {
            ret_inputs[i] = (struct stat){0};
        }
    }
}

static bool is_settled(const struct pool_update *update)
{
    struct stat inputs[POOL_INPUTS_NR];
    bool is = time(NULL) < update->settled_until_s && update->primary->policy == last.policy &&
              update->declared == last.declared && *update->console.verifier == '\0';
    look_at_inputs(update, inputs);
    for (int i = 0; i < POOL_INPUTS_NR; i++) {
        is &= is_same(&inputs[i], &update->inputs[i]);
    }
    return is;
}

/* File times are coarse, so the next write to a file that is younger than the update might not show. */
static void settle(struct pool_update *update, const char *ini, const char *users, time_t began_s)
{
    (void)pooler_setting(ini, "auth_hba_file", update->rules_path); /* Even if it lacks the marks so far. */
    look_at_inputs(update, update->inputs);
    for (int i = 0; i < POOL_INPUTS_NR; i++) {
        if (update->inputs[i].st_ctime >= began_s) {
            return;
        }
    }
    update->settled_until_s = user_list_next_expiry(users);
}

int pool_files_update(struct pool_update *update, struct error *err)
{
    if (is_settled(update)) {
        return ERR_OK;
    }
    const time_t began_s = time(NULL);
    update->settled_until_s = 0;
    update->is_written = update->is_reload_due = update->needs_primary = false;
    update->entries = update->findings = NULL;
    const struct agent_config *config = &update->config;
    struct file settings = {.path = config->pooler_settings};
    int rv = read_file(&settings, err);
    const char *ini = settings.text != NULL ? settings.text : "";
    struct file files[LISTS_NR] = {[RULES] = {.path = pooler_rules_path(ini, update->rules_path)},
                                   [LIMITS] = {.path = pooler_limits_path(config, ini, update->limits_path)},
                                   [DATABASES] = {.path = config->pooler_routes},
                                   [USERS] = {.path = config->pooler_users}};
    for (int i = 0; i < LISTS_NR && rv == ERR_OK; i++) {
        rv = read_file(&files[i], err);
    }
    rv = rv == ERR_OK ? compose(update, files, ini, err) : rv;
    rv = rv == ERR_OK ? write_files(update, files, err) : rv;
    if (rv == ERR_OK && update->is_written && !update->is_reload_due) {
        settle(update, ini, files[USERS].wanted, began_s);
    }
    for (int i = 0; i < LISTS_NR; i++) {
        free(files[i].text);
        free(files[i].wanted);
    }
    free(settings.text);
    return rv;
}

/* --- The test before a reload */

/* Without an environment, so that it writes to @output and not to the journal. */
static bool run_pgbouncer(char *settings, const char *output)
{
    posix_spawn_file_actions_t actions;
    char program[] = "pgbouncer";
    pid_t pid;
    int status = 0;
    (void)posix_spawn_file_actions_init(&actions);
    (void)posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, output, O_WRONLY | O_CREAT | O_TRUNC,
                                           0600);
    bool has_run = posix_spawnp(&pid, program, &actions, NULL, (char *[]){program, settings, NULL},
                                (char *[]){NULL}) == 0;
    while (has_run && waitpid(pid, &status, 0) < 0 && errno == EINTR) {
    }
    (void)posix_spawn_file_actions_destroy(&actions);
    return has_run;
}

static int test_settings(const struct agent_config *config, struct error *err)
{
    char *trial = TEXT("%s/pooler-trial.ini", config->run_dir), log[4096], reason[300];
    const char *output = TEXT("%s/pooler-trial.log", config->run_dir);
    if (*config->pooler_settings == '\0' ||
        !file_replace(trial, TEXT(TRIAL_FORMAT, config->pooler_settings), false) ||
        !run_pgbouncer(trial, output) || *file_tail(output, log, sizeof log) == '\0' ||
        strstr(log, TRIAL_PASSED) != NULL) {
        return ERR_OK;
    }
    return error_set(err, ERR_INVALID, "PgBouncer is not reloaded until you correct %s: %s",
                     config->pooler_settings, pooler_log_find_error(log, reason, sizeof reason));
}

int pool_files_test(const struct agent_config *config, struct error *err)
{
    static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER; /* For the files in run_dir. */
    (void)pthread_mutex_lock(&mutex);
    const int rv = test_settings(config, err);
    (void)pthread_mutex_unlock(&mutex);
    return rv;
}

/* --- Routes. Nothing here needs a new block, so it works on a full disk. */

enum { LOCK_ATTEMPTS = 500, ROOM_BYTES = 4096 };

static uint32_t read_epoch(const char *path)
{
    char text[16];
    return (uint32_t)strtoul(file_head(path, text, sizeof text), NULL, 10);
}

uint32_t pool_files_read_moved_epoch(const struct agent_config *config)
{
    return read_epoch(HOOK_STATE_PATH(config, "moved.epoch"));
}

static bool write_epoch(const char *path, uint32_t epoch)
{
    struct file file = {.path = path};
    return read_epoch(path) == epoch || (stat(path, &file.status) == 0 &&
                                         overwrite(&file, PHRASE("%" PRIu32 "\n", epoch), NULL) == ERR_OK);
}

/* For longer routes. A filesystem that copies on write makes no such promise. */
static void reserve_room(const char *path, size_t length)
{
    struct stat status;
    const off_t wanted = (off_t)(2 * length + ROOM_BYTES);
    const int fd =
        stat(path, &status) == 0 && status.st_blocks * 512 < wanted ? open(path, O_WRONLY | O_CLOEXEC) : -1;
    if (fd >= 0) {
        (void)fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, wanted);
        (void)close(fd);
    }
}

static bool file_has(const char *path, const char *words)
{
    char *text = file_load(path);
    const bool has = text != NULL && strstr(text, words) != NULL;
    free(text);
    return has;
}

/* Keeps a copy of the last pgbouncer.ini that passed the test. False: neither would load. */
static bool vet_settings(struct route_update *update)
{
    const struct agent_config *config = &update->config;
    char *text = file_load(config->pooler_settings), *copy = file_load(SOUND_SETTINGS_PATH(config));
    const bool is_new = text != NULL && (copy == NULL || strcmp(text, copy) != 0);
    const bool passes = !(is_new || update->tests) || pool_files_test(config, NULL) == ERR_OK;
    if (!passes) {
        (void)file_replace(TEXT("%s/" RELOAD_DUE_FILE, config->run_dir), "", false); /* That reports it. */
    } else if (is_new) {
        (void)file_replace(SOUND_SETTINGS_PATH(config), text, false);
    }
    update->needs_copy = !passes && is_new && copy != NULL;
    free(text);
    free(copy);
    return passes || update->needs_copy;
}

/* With the lock. Returns the obstacle. */
static const char *serve_event(struct route_update *update, struct file *routes)
{
    const struct agent_config *config = &update->config;
    const char *served = HOOK_STATE_PATH(config, "epoch"), *moved = HOOK_STATE_PATH(config, "moved.epoch");
    if (poll(&(struct pollfd){.fd = update->requester_fd, .events = POLLRDHUP}, 1, 0) != 0) {
        return "the controller no longer waits";
    }
    if (access(served, R_OK | W_OK) != 0 || access(moved, R_OK | W_OK) != 0) {
        return "the script has not shared its epochs";
    }
    if (!update->is_check && path_exists(HOOK_STATE_PATH(config, "lease"))) {
        return "the script has paused the clients";
    }
    update->moved_epoch = read_epoch(moved);
    if (update->epoch < read_epoch(served) ||
        (update->is_late_after_move && update->epoch == update->moved_epoch)) {
        return "the event is late";
    }
    if (read_file(routes, NULL) != ERR_OK || routes->text == NULL ||
        !route_plan_make(routes->text, update->variables, &update->plan)) {
        return "the entries are unusual";
    }
    update->is_draining = path_exists(HOOK_STATE_PATH(config, "leaving"));
    update->has_changed = update->writes && strcmp(routes->text, update->plan.text) != 0;
    if ((update->serves_epoch && !write_epoch(served, update->epoch)) ||
        (update->has_changed && overwrite(routes, update->plan.text, NULL) != ERR_OK) ||
        (update->resumes && !write_epoch(moved, update->epoch))) {
        return "a file cannot be written";
    }
    reserve_room(routes->path, strlen(update->plan.text));
    return NULL;
}

void pool_files_update_routes(struct route_update *update)
{
    const struct agent_config *config = &update->config;
    struct file routes = {.path = config->pooler_routes};
    const int lock = open(dirname(TEXT("%s", routes.path)), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    update->obstacle = "the script is running";
    for (int i = 0; lock >= 0 && i < LOCK_ATTEMPTS; i++, uv_sleep(1)) {
        if (flock(lock, LOCK_EX | LOCK_NB) == 0) {
            update->obstacle = serve_event(update, &routes);
            break;
        }
    }
    let_hook_in(lock);
    free(routes.text);
    const bool would_load = vet_settings(update);
    if (update->obstacle == NULL && update->tests &&
        (!file_has(config->pooler_settings, TEXT("\n%%include %s", routes.path)) || !would_load ||
         !path_sync(HOOK_STATE_PATH(config, "epoch")))) {
        update->obstacle = "PgBouncer may be unable to reload";
    }
    if (update->obstacle == NULL && update->is_check && *config->pooler_users != '\0' &&
        !file_has(config->pooler_users, "\"" CONSOLE_USER "\" ")) {
        update->obstacle = "the script could not log in";
    }
}

void pool_files_sync_routes(struct route_update *update)
{
    const struct agent_config *config = &update->config;
    if (!path_sync(config->pooler_routes) || !path_sync(HOOK_STATE_PATH(config, "epoch")) ||
        !path_sync(HOOK_STATE_PATH(config, "moved.epoch"))) {
        update->obstacle = "a file cannot be synced";
    }
}
