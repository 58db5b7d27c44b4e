#include "agent/worker/clone.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include <uv.h>

#include "agent/lock.h"
#include "agent/settings.h"
#include "agent/worker/aside.h"
#include "agent/worker/backoff.h"
#include "agent/worker/copy.h"
#include "agent/worker/discard.h"
#include "agent/worker/journal.h"
#include "agent/worker/node.h"
#include "agent/worker/places.h"
#include "agent/worker/server.h"
#include "agent/worker/source.h"
#include "agent/worker/standby_copy.h"
#include "base/json_stream.h"
#include "base/memory.h"

/* The primary keeps no WAL for a finished copy, so an old one would never catch up. */
enum { COPY_KEPT_S = 600 };

/* --- The file `copy`: "copying e7 pg2", then "copied e7 pg2" or "restored e7 pg2" */

static char *format_mark(const struct job *job, const char *word, char ret_text[TEXT_SIZE])
{
    return text_format(ret_text, TEXT_SIZE, "%s e%u %s\n", word, job->epoch,
                       json_text_at(json_object_get(job->arguments, "primary"), "name"));
}

static bool is_marked(const struct job *job, const char *word)
{
    char mark[TEXT_SIZE], expected[TEXT_SIZE];
    return strcmp(file_head(TEXT("%s/copy", job->work), mark, sizeof mark),
                  format_mark(job, word, expected)) == 0;
}

static void set_mark(struct job *job, const char *word)
{
    char mark[TEXT_SIZE];
    const char *path = TEXT("%s/copy", job->work);
    job_require(job, file_replace(path, format_mark(job, word, mark), true), "write", path);
}

enum running_copy clone_find_running(const struct job *job)
{
    char mark[TEXT_SIZE];
    if (!starts_with(file_head(TEXT("%s/copy", job->work), mark, sizeof mark), "copying ")) {
        return RUNNING_COPY_NONE;
    }
    return strcmp(job->verb, "reclone") == 0 && is_marked(job, "copying") ? RUNNING_COPY_WANTED
                                                                          : RUNNING_COPY_UNWANTED;
}

static bool has_fresh_copy(const struct job *job)
{
    struct stat status;
    return (is_marked(job, "copied") || is_marked(job, "restored")) &&
           path_exists(TEXT("%s/new/PG_VERSION", job->work)) &&
           stat(TEXT("%s/copy", job->work), &status) == 0 &&
           llabs((long long)(time(NULL) - status.st_mtime)) < COPY_KEPT_S;
}

/* --- Removing */

static void remove_entry(struct job *job, const char *name)
{
    const char *path = TEXT("%s/%s", job->work, name);
    job_require(job, tree_remove(path), "remove", path);
}

/* The mark goes first: a half-removed copy must not pass for a complete one. */
static void remove_copy(struct job *job)
{
    if (path_exists(job->work)) {
        remove_entry(job, "copy");
        job_require(job, path_sync(job->work), "sync", job->work);
        places_forget(job, path_exists(TEXT("%s/new", job->work))); /* Otherwise they are the server's now. */
        remove_entry(job, "new");
        remove_entry(job, "copy.new");
        remove_entry(job, SOURCE_CONF);
        (void)rmdir(job->work);
    }
}

void clone_remove_leftovers(struct job *job)
{
    remove_copy(job);
    places_clear(job, TEXT("%s/old", job->work));
    remove_entry(job, "old");
    journal_write(job, JOURNAL_NONE);
}

/* Stops the server, unless it has become something that this request knows nothing of. */
static void retire_server(struct job *job)
{
    if (node_was_placed_since(job)) {
        job_refuse(job,
                   PROBLEM(.code = "request_outdated",
                           .message = "keeps its files: it was reconfigured while the clone was running"));
    }
    node_verify(job); /* Hours may have passed. */
    places_require_movable(job);
    server_stop_immediately(job);
    if (node_was_placed_since(job)) {
        server_start(job);
        job_refuse(job,
                   PROBLEM(.code = "request_outdated",
                           .message = "keeps its files: it was reconfigured while it was being stopped"));
    }
    discard_after_stop(job);
}

/* The links and PG_VERSION stay, because they tell a later attempt where the node has its disks. */
static void discard_old_data(struct job *job)
{
    struct names names;
    if (journal_has_server(job)) {
        retire_server(job);
        journal_move_out(job);
        journal_write(job, JOURNAL_DAMAGED);
        node_locate(job);
    }
    job_say(job, "deleting the old data to make room for the clone");
    job_step(job, "clone.discarding");
    places_clear(job, TEXT("%s/old", job->work));
    (void)directory_list(job->place, &names);
    for (size_t i = 0; i < names.n; i++) {
        const char *name = names.list[i];
        if (strcmp(name, "PG_VERSION") != 0 && strcmp(name, "pg_tblspc") != 0 &&
            !path_is_link(TEXT("%s/%s", job->place, name))) {
            remove_entry(job, TEXT("old/%s", name));
        }
    }
    names_release(&names);
}

/* --- Copying */

static void begin_copy(struct job *job)
{
    struct stat status;
    const char *new = TEXT("%s/new", job->work);
    remove_copy(job);
    journal_make_directory(job);
    set_mark(job, "copying");
    job_require(job, stat(job->data, &status) == 0 && mkdir(new, status.st_mode & 0750) == 0, "create", new);
    job_step(job, "clone.begun");
}

static bool has_old_data(const struct job *job)
{
    return *job->place != '\0' && path_exists(TEXT("%s/base", job->place));
}

static _Noreturn void refuse_for_space(struct job *job, const struct copy *copy)
{
    job_refuse(job, PROBLEM(.code = "no_disk_space",
                            .message = PHRASE(
                                "not enough disk space for the clone (%s%llu MB free)",
                                copy->needed_bytes == 0
                                    ? ""
                                    : TEXT("%llu MB needed, ", (unsigned long long)copy->needed_bytes >> 20),
                                (unsigned long long)copy->free_bytes >> 20),
                            .hint = has_old_data(job) ? "Free some, or set clone.on_low_space: discard "
                                                        "in agent.yaml. The old data was kept."
                                                      : "Free some."));
}

/* A backup that did not lead to a working standby would be restored again and again. */
static bool may_restore(struct job *job)
{
    char text[TEXT_SIZE], mark[TEXT_SIZE];
    (void)file_head(TEXT("%s/restored", job->config->state_dir), text, sizeof text);
    if (job->config->n_command > 0 && strcmp(text, format_mark(job, "restored", mark)) == 0) {
        job_say(job,
                "using pg_basebackup instead of clone.command: the node was already restored in this epoch");
        return false;
    }
    /* A failover would take the backup's position for all that the node has acknowledged (R11). */
    if (job->config->n_command > 0 && json_is_true(json_object_get(job->arguments, "listed"))) {
        job_say(job,
                "using pg_basebackup instead of clone.command: no other standby is known to have the commits "
                "that this one has acknowledged");
        return false;
    }
    return job->config->n_command > 0;
}

/* False: rewind.user cannot list the primary's files. Then only the copy can tell. */
static bool verify_primary(struct job *job, struct primary *primary, const struct inventory *own)
{
    struct inventory theirs;
    bool is_listed = inventory_fetch(job, primary, INVENTORY_DATABASES, &theirs);
    if (is_listed && !source_verify(job, primary, own, &theirs)) {
        source_fail_unverified(job, primary);
    }
    inventory_release(&theirs);
    return is_listed;
}

/* pg_basebackup reports no error for a tablespace that was unmounted meanwhile. @own is from before the copy,
 * because a standby goes on to create files. */
static void verify_copy(struct job *job, struct primary *primary, const struct inventory *own,
                        bool was_primary_verified)
{
    struct inventory copied;
    inventory_read(TEXT("%s/new", job->work), &copied);
    if (!source_verify(job, primary, own, &copied) && !was_primary_verified) {
        source_fail_unverified(job, primary);
    }
    inventory_release(&copied);
}

/* False: see primary->error. */
static bool fetch_file(struct job *job, struct primary *primary, const char *name, const char *path)
{
    char *escaped = primary_ask(job, primary, TEXT("SELECT pg_catalog.pg_read_binary_file('%s')", name));
    size_t length = 0;
    unsigned char *bytes = escaped == NULL ? NULL : PQunescapeBytea((unsigned char *)escaped, &length);
    const bool is_read = bytes != NULL;
    if (is_read) {
        char *text = memcpy(allocate(length + 1), bytes, length);
        job_require(job, file_replace(path, text, true), "write", path);
        free(text);
    }
    PQfreemem(bytes);
    free(escaped);
    return is_read;
}

/* A node that has lost its rules must not get those of a backup, which may admit clients who were shut out since. */
static enum copy_outcome restore_with_current_rules(struct job *job, struct copy *copy,
                                                    struct primary *primary)
{
    static const char *const names[] = {"pg_hba.conf", "pg_ident.conf"};
    enum copy_outcome outcome = copy_restore(job, copy);
    for (size_t i = 0; outcome == COPY_COMPLETE && i < sizeof names / sizeof names[0]; i++) {
        const char *path = TEXT("%s/new/%s", job->work, names[i]);
        struct program program;
        const char *used = server_show(job, i == 0 ? "hba_file" : "ident_file", &program);
        if (!path_exists(path) || path_exists(TEXT("%s/%s", job->data, names[i])) ||
            (used != NULL && path_exists(used))) {
            continue;
        }
        if (!fetch_file(job, primary, names[i], path)) {
            job_say(job, "using pg_basebackup instead of clone.command: could not read %s on %s: %s",
                    names[i], primary->name, primary->error);
            outcome = COPY_UNUSABLE;
        }
    }
    return outcome;
}

static void remove_failed_copy(struct job *job)
{
    backoff_note_failure(job);
    remove_copy(job);
}

static void make_copy(struct job *job, struct primary *primary, bool uses_standby)
{
    struct copy copy = {.primary = primary};
    struct inventory own;
    inventory_read(job->place, &own);
    bool is_verified = verify_primary(job, primary, &own);
    bool restores = may_restore(job);
    job->on_failure = remove_failed_copy;
    for (;;) {
        begin_copy(job);
        enum copy_outcome outcome = restores       ? restore_with_current_rules(job, &copy, primary)
                                    : uses_standby ? standby_copy_make(job, &copy)
                                                   : copy_base_backup(job, &copy);
        if (outcome == COPY_COMPLETE) {
            break;
        }
        if (outcome == COPY_UNUSABLE) {
            uses_standby &= restores; /* It comes next. */
            restores = false;
            continue;
        }
        /* Half-rewound files are of no use to anyone. */
        if (!has_old_data(job) ||
            (journal_has_server(job) && job->config->on_low_space != ON_LOW_SPACE_DISCARD)) {
            refuse_for_space(job, &copy);
        }
        if (journal_has_server(job) && job_is_abandoned()) {
            job_try_later(job, PROBLEM(.code = "no_disk_space",
                                       .message = "the clone does not fit, and no controller waits for it"));
        }
        remove_copy(job);
        if (journal_has_server(job) && !verify_primary(job, primary, &own)) {
            primary_fail(job, primary, "keeps its data until rewind.user can list the files of", NULL);
        }
        discard_old_data(job);
    }
    if (!restores) { /* A backup lacks what is newer. */
        verify_copy(job, primary, &own, is_verified);
    }
    inventory_release(&own);
    job_step(job, "clone.received");
    const char *settings = TEXT("%s/new/" AUTO_CONF, job->work);
    job_require(job, rename(settings, TEXT("%s/" SOURCE_CONF, job->work)) == 0 || errno == ENOENT, "move",
                settings);
    places_sync(job, TEXT("%s/new", job->work));
    set_mark(job, restores ? "restored" : "copied");
    job_step(job, "clone.copied");
}

/* Lets the next request have the copy, and removes it if none comes. */
static _Noreturn void offer_copy(struct job *job)
{
    bool was_broken;
    job_say(job, "the copy is complete, and waits for a controller");
    (void)unlink(TEXT("%s/" PROGRESS_FILE, job->config->state_dir));
    job->phase = NULL;
    job->on_failure = NULL;
    lock_release();
    while (has_fresh_copy(job)) {
        uv_sleep(1000);
    }
    if (lock_try(job->config->state_dir, &was_broken)) {
        if (was_broken) {
            program_end_leftovers(job);
        }
        if ((is_marked(job, "copied") || is_marked(job, "restored")) && !has_fresh_copy(job) &&
            journal_read(job) != JOURNAL_INSTALLING) {
            job_say(job, "deleting a copy that no controller has asked for");
            remove_copy(job);
        }
    }
    job_finish(job);
}

/* --- Installing */

/* A tool that was told to restore into new/ may pass that directory to its restore_command. */
static char *relocate(const struct job *job, const char *command, char ret_text[SETTING_VALUE_SIZE])
{
    const char *new = TEXT("%s/new", job->work), *found = strstr(command, new);
    return found == NULL ? text_format(ret_text, SETTING_VALUE_SIZE, "%s", command)
                         : text_format(ret_text, SETTING_VALUE_SIZE, "%.*s%s%s", (int)(found - command),
                                       command, job->data, found + strlen(new));
}

static void choose_restore_command(struct job *job, const char *new)
{
    char source[SETTING_VALUE_SIZE], text[SETTING_VALUE_SIZE];
    struct program program;
    (void)settings_find(TEXT("%s/" SOURCE_CONF, job->work), "restore_command", source);
    if (is_marked(job, "restored")) {
        const char *own = server_show(job, "restore_command", &program),
                   *path = TEXT("%s/restored", job->config->state_dir);
        if ((own == NULL || *own == '\0') && *source != '\0') {
            journal_set_restore_command(job, new, relocate(job, source, text));
        }
        job_require(job, file_replace(path, format_mark(job, "restored", text), true), "write", path);
    } else if (*source == '\0') {
        /* Backup tools leave one behind, which the controllers may have no right to clear. */
        journal_set_restore_command(job, new, NULL);
    }
}

/* A promotion by hand leaves a foreign timeline in the archive, with which no standby starts. A base backup has
 * the WAL that it needs, and the controllers give the archive back once the node is on their timeline (R9). */
static void close_archive(struct job *job)
{
    struct program program;
    const char *command = server_show(job, "restore_command", &program);
    if (command != NULL && *command != '\0') {
        journal_set_restore_command(job, job->data, "");
    }
}

/* After a failure that may pass, the next request can still use it. */
static void remove_refused_copy(struct job *job)
{
    if (job->code == AGENT_REFUSED) {
        remove_copy(job);
    }
}

static void install(struct job *job, const struct primary *primary)
{
    const char *new = TEXT("%s/new", job->work);
    bool needs_archive = is_marked(job, "restored");
    job_progress(job, "installing", 0, 0);
    job->on_failure = remove_refused_copy;
    retire_server(job);
    job->on_failure = NULL;
    journal_make_standby(job, new, primary->conninfo);
    choose_restore_command(job, new);
    job_step(job, "clone.prepared");
    if (journal_has_server(job)) {
        journal_move_out(job);
    }
    journal_write(job, JOURNAL_INSTALLING);
    job_step(job, "clone.installing");
    journal_recover(job);
    if (!needs_archive) {
        close_archive(job);
    }
    server_disown_wal(job);
    job_step(job, "clone.installed");
}

/* Did an earlier request install a clone that starts by now? Its answer may have been lost, or an operator may
 * have corrected a setting. Each finished repair uses up a rule number, so the next one has another stamp. */
static bool resumes_earlier_clone(struct job *job)
{
    char cloned[STAMP_SIZE], stamp[SETTING_VALUE_SIZE];
    struct kept_problem reason;
    (void)file_head(TEXT("%s/cloned", job->config->state_dir), cloned, sizeof cloned);
    (void)settings_find(TEXT("%s/" AUTO_CONF, job->data), "pgregent.stamp", stamp);
    bool is_finished =
        strcmp(cloned, stamp) == 0 && (strcmp(cloned, job->stamp_text) == 0 || job->has_awaited_clone);
    if ((!is_finished && journal_read(job) != JOURNAL_INSTALLED) ||
        settings_read_stamp(job->data).epoch != job->epoch ||
        !path_exists(TEXT("%s/standby.signal", job->data)) || !journal_has_server(job)) {
        return false;
    }
    job_progress(job, "starting", 0, 0);
    enum start_outcome outcome = server_try_start(job, &reason);
    if (outcome == START_SET_TOO_LOW || outcome == START_FAILED) { /* Another copy would fail alike. */
        job_try_later(job, problem_borrow(&reason));
    }
    return outcome == START_READY;
}

void verb_reclone(struct job *job)
{
    struct primary primary;
    char stamp[SETTING_VALUE_SIZE];
    primary_choose_login(job, &primary);
    if (!resumes_earlier_clone(job)) {
        places_require_movable(job);
        primary_identify(job, &primary);
        node_verify_programs(job);
        const uint32_t restored_epoch = (uint32_t)json_count_at(job->arguments, "restored_epoch");
        if (restored_epoch != 0) {
            if (journal_has_server(job) && !aside_has_kept(job, restored_epoch)) {
                clone_remove_leftovers(job);
            }
            aside_keep_data(job, restored_epoch);
        }
        discard_before_stop(job, &primary);
        if (!has_fresh_copy(job)) {
            /* A copy that was installed and does not start may have its flaw from that standby. */
            bool uses_standby = standby_copy_is_proposed(job) && journal_read(job) != JOURNAL_INSTALLED;
            backoff_require_due(job);
            if (journal_has_server(job)) {
                clone_remove_leftovers(job); /* There is no room for three. */
            }
            make_copy(job, &primary, uses_standby);
        }
        if (job_is_abandoned()) {
            offer_copy(job);
        }
        install(job, &primary);
        job_progress(job, "starting", 0, 0);
        job->on_failure = backoff_note_failure;
        server_start(job);
        job->on_failure = NULL;
    }
    backoff_forget(job->config);
    const char *path = TEXT("%s/cloned", job->config->state_dir);
    job_require(
        job,
        file_replace(path, settings_find(TEXT("%s/" AUTO_CONF, job->data), "pgregent.stamp", stamp), false),
        "write", path);
    clone_remove_leftovers(job);
    discard_after_repair(job);
}

void clone_for_joiner(struct job *job)
{
    struct primary primary;
    char stamp[SETTING_VALUE_SIZE];
    const char *settings = TEXT("%s/" SOURCE_CONF, job->work);
    primary_choose_login(job, &primary);
    primary_identify(job, &primary);
    make_copy(job, &primary, standby_copy_is_proposed(job));
    const bool is_restored = is_marked(job, "restored");
    (void)settings_find(settings, "pgregent.stamp", stamp);
    /* A backup has outdated settings, and those of its tool. */
    if (is_restored && !fetch_file(job, &primary, AUTO_CONF, settings)) {
        primary_fail(job, &primary, "could not read " AUTO_CONF " on", NULL);
    }
    job_require(job, tree_remove(TEXT("%s/new/recovery.signal", job->work)), "remove recovery.signal from",
                job->work);
    backoff_forget(job->config);
    job->result = json_pack("{s:b, s:s*}", "restored", is_restored, "stamp", stamp);
}
