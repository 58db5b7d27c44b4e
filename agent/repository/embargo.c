#include "agent/repository/embargo.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/lock.h"
#include "agent/repository/catalog.h"
#include "agent/wal/archiver.h"
#include "agent/wal/pusher.h"
#include "agent/wal/slot_files.h"
#include "base/clock.h"
#include "base/container.h"
#include "base/json_stream.h"

#define STOP_FILE           "all.stop" /* In the lock-path of archive-push. */
#define NOTE_PATH(config)   TEXT("%s/" EMBARGO_NOTE, (config)->data_dir)
#define BRANCH_PATH(config) TEXT("%s/" BACKUP_DIRECTORY "/branch", (config)->state_dir)

/* New keys make a new definition of the same repository. */
#define LAST_BRANCH_PATH(config, repository)                                                                 \
    TEXT("%s-%016" PRIx64, BRANCH_PATH(config),                                                              \
         text_hash(text_hash(0, (repository)->location), (repository)->stanza))

enum { LOOK_EVERY_MS = 50, TIMELINE_DIGITS = 8 };

static struct {
    int fd;
    unsigned depth;
} lock;

void embargo_lock(const struct agent_config *config)
{
    if (lock.depth++ == 0) {
        lock.fd = open(TEXT("%s/" BACKUP_DIRECTORY, config->state_dir), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        (void)flock(lock.fd, LOCK_EX);
    }
}

void embargo_unlock(void)
{
    if (--lock.depth == 0) {
        (void)close(lock.fd);
    }
}

/* --- The stop file */

static char *read_id(const struct agent_config *config, char ret_id[REPOSITORY_ID_SIZE])
{
    return file_head(TEXT("%s/" BACKUP_ID_IN_USE, config->state_dir), ret_id, REPOSITORY_ID_SIZE);
}

static char *locate_stop(const struct agent_config *config, char ret_path[PATH_MAX])
{
    char id[REPOSITORY_ID_SIZE];
    text_append(pusher_locate(config, ret_path), PATH_MAX, "/%s/" STOP_FILE, read_id(config, id));
    return ret_path;
}

static bool write_stop(const struct agent_config *config, const char *id, const json_t *status)
{
    char spools[PATH_MAX], *text = json_dumps(status, JSON_COMPACT);
    const char *directory = TEXT("%s/%s", pusher_locate(config, spools), id);
    (void)mkdir(spools, 0750);
    (void)mkdir(directory, 0750);
    const bool is_written = file_replace(TEXT("%s/" STOP_FILE, directory), text != NULL ? text : "{}", false);
    free(text);
    return is_written;
}

static bool remove_stops(const struct agent_config *config)
{
    char spools[PATH_MAX];
    glob_t found = {0};
    bool is_removed = true;
    (void)glob(TEXT("%s/*/" STOP_FILE, pusher_locate(config, spools)), GLOB_NOSORT, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        is_removed &= unlink(found.gl_pathv[i]) == 0;
    }
    globfree(&found);
    return is_removed;
}

json_t *embargo_describe(const struct agent_config *config)
{
    return json_load_file(locate_stop(config, (char[PATH_MAX]){0}), 0, NULL);
}

bool embargo_is_on(const struct agent_config *config)
{
    return path_exists(locate_stop(config, (char[PATH_MAX]){0}));
}

bool embargo_await(struct job *job, uint64_t limit_ms)
{
    for (const uint64_t end_ms = clock_now_ms() + limit_ms; embargo_is_on(job->config);) {
        if (clock_now_ms() >= end_ms) {
            return false;
        }
        job_wait(job, LOOK_EVERY_MS, "the backup repository was not compared with the server's WAL");
    }
    return true;
}

void embargo_publish(const struct agent_config *config, json_t *status)
{
    (void)write_stop(config, read_id(config, (char[REPOSITORY_ID_SIZE]){0}), status);
    json_decref(status);
}

/* --- The note */

json_t *embargo_read_note(const struct agent_config *config)
{
    json_t *note = json_load_file(NOTE_PATH(config), 0, NULL);
    if (!json_is_object(note)) {
        json_decref(note);
        return json_object();
    }
    return note;
}

/* Takes over @note. Only archiving frees a full disk, so an embargo must be able to end there. */
static bool write_note(const struct agent_config *config, json_t *note)
{
    char branch[ORIGIN_SIZE];
    struct stat status;
    const char *path = NOTE_PATH(config);
    json_t *present = embargo_read_note(config);
    (void)json_object_del(note, "branch");
    if (*embargo_read_branch(config, branch) != '\0') {
        (void)json_object_set_new(note, "branch", json_string(branch));
    }
    char *text = json_dumps(note, JSON_COMPACT);
    const bool is_written =
        json_equal(note, present) || file_replace(path, text, true) ||
        (stat(path, &status) == 0 && file_overwrite(path, (size_t)status.st_size, text, true));
    free(text);
    json_decref(present);
    json_decref(note);
    return is_written;
}

/* --- Its start and its end */

static bool is_segment(const char *name, const char *suffix)
{
    return strspn(name, "0123456789ABCDEF") == SEGMENT_NAME_SIZE - 1 &&
           strcmp(name + SEGMENT_NAME_SIZE - 1, suffix) == 0;
}

/* Changes @name to that of the next segment. */
static void advance(char name[SEGMENT_NAME_SIZE], uint64_t segment_bytes)
{
    struct position start;
    if (segment_bytes != 0 &&
        catalog_parse_segment(&(struct catalog){.segment_bytes = segment_bytes}, name, &start)) {
        start.lsn += segment_bytes;
        (void)wal_segment_name(&(struct wal){.segment_bytes = segment_bytes}, start, name);
    }
}

char *embargo_find_start(const char *data, char ret_name[SEGMENT_NAME_SIZE])
{
    struct names names;
    struct stat status = {0};
    *ret_name = '\0';
    (void)directory_list(TEXT("%s/pg_wal", data), &names);
    for (size_t i = 0; i < names.n; i++) {
        if (is_segment(names.list[i], "") && strncmp(names.list[i], ret_name, TIMELINE_DIGITS) != 0) {
            (void)text_format(ret_name, SEGMENT_NAME_SIZE, "%s", names.list[i]);
            (void)stat(TEXT("%s/pg_wal/%s", data, ret_name), &status);
        }
    }
    names_release(&names);
    (void)directory_list(TEXT("%s/pg_wal/archive_status", data), &names);
    for (size_t i = 0; i < names.n; i++) {
        const char *name = names.list[i];
        const bool is_waiting = is_segment(name, ".ready");
        if (strncmp(name, ret_name, TIMELINE_DIGITS) != 0 || !(is_waiting || is_segment(name, ".done"))) {
            continue;
        }
        (void)memcpy(ret_name, name, SEGMENT_NAME_SIZE - 1);
        if (is_waiting) {
            break;
        }
        advance(ret_name, (uint64_t)status.st_size);
    }
    names_release(&names);
    return ret_name;
}

/* An embargo that outlasts a start keeps its segment, since the WAL in between has not been compared. It takes the later
 * time, since the hosts may have returned just now. */
static bool begin(const struct agent_config *config, const char *from, int64_t since_ms)
{
    json_t *note = embargo_read_note(config), *status = json_object();
    if (*json_text_at(note, "from") == '\0') {
        (void)json_object_set_new(note, "from", json_string(from));
    }
    (void)json_object_set_new(note, "since_ms", json_integer(since_ms));
    const bool is_stopped = write_stop(config, read_id(config, (char[REPOSITORY_ID_SIZE]){0}), status);
    json_decref(status);
    return write_note(config, note) && is_stopped;
}

void embargo_before_start(const struct agent_config *config)
{
    struct postmaster postmaster;
    char from[SEGMENT_NAME_SIZE];
    if (!repository_is_id(read_id(config, (char[REPOSITORY_ID_SIZE]){0})) ||
        postmaster_read(config->data_dir, &postmaster)) {
        return;
    }
    const bool has_agent =
        slot_files_await_agent(config) &&
        (container_is_here() || lock_find_holder(config->state_dir, EMBARGO_AGENT_LOCK) != 0);
    embargo_lock(config);
    const bool is_done = has_agent
                             ? begin(config, embargo_find_start(config->data_dir, from), clock_wall_ms())
                             : remove_stops(config) && write_note(config, json_object());
    if (!is_done) {
        (void)fprintf(stderr, "pgregent-agent: could not prepare the check of the backup repository: %s\n",
                      strerror(errno));
    }
    embargo_unlock();
    const pid_t agent = lock_find_agent(config->state_dir);
    if (agent > 0) {
        (void)kill(agent, SLOTS_HELD_SIGNAL);
    }
}

void embargo_begin(struct job *job, const char *from, int64_t since_ms)
{
    embargo_lock(job->config);
    if (!embargo_is_on(job->config)) {
        job_require(job, begin(job->config, from, since_ms), "write", NOTE_PATH(job->config));
        pusher_end(job->config);
    }
    embargo_unlock();
}

void embargo_end(struct job *job)
{
    job_require(job, write_note(job->config, json_object()), "write", NOTE_PATH(job->config));
    job_require(job, remove_stops(job->config), "remove", STOP_FILE);
    archiver_wake(job->data);
}

/* --- The branch */

static char *read_branch(const char *path, char ret_branch[ORIGIN_SIZE])
{
    if (branch_begin_ms(file_head(path, ret_branch, ORIGIN_SIZE)) == 0) {
        *ret_branch = '\0';
    }
    return ret_branch;
}

char *embargo_read_branch(const struct agent_config *config, char ret_branch[ORIGIN_SIZE])
{
    return read_branch(BRANCH_PATH(config), ret_branch);
}

void embargo_enter_branch(struct repository *repository, const char *branch)
{
    (void)text_format(repository->origin, ORIGIN_SIZE, "%s", branch_begin_ms(branch) != 0 ? branch : "");
    (void)branch_name(branch, repository->branch);
}

void embargo_choose_branch(const struct job *job, struct repository *repository)
{
    const json_t *named = json_object_get(job->arguments, "branch");
    char text[ORIGIN_SIZE];
    embargo_enter_branch(repository, json_is_string(named)
                                         ? json_string_value(named)
                                         : read_branch(LAST_BRANCH_PATH(job->config, repository), text));
}

void embargo_extend(struct job *job, const struct repository *repository)
{
    embargo_lock(job->config);
    if (embargo_is_on(job->config)) {
        json_t *status = embargo_describe(job->config);
        job_require(job, write_stop(job->config, repository->id, status), "write", STOP_FILE);
        json_decref(status);
    }
}

static void put_branch(struct job *job, const char *path, const char *branch)
{
    if (strcmp(read_branch(path, (char[ORIGIN_SIZE]){0}), branch) != 0) {
        job_require(job, file_replace(path, branch, true), "write", path);
    }
}

/* The last file decides where the next check looks, so an interrupted change is repeated. */
void embargo_keep_branch(struct job *job, const struct repository *repository)
{
    put_branch(job, BRANCH_PATH(job->config), repository->origin);
    /* A node without data gets its note at the next start. */
    job_require(job, write_note(job->config, embargo_read_note(job->config)) || errno == ENOENT, "write",
                NOTE_PATH(job->config));
    put_branch(job, LAST_BRANCH_PATH(job->config, repository), repository->origin);
    embargo_unlock();
}
