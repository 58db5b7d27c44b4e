#include "agent/repair/verification.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/lock.h"
#include "agent/postmaster.h"
#include "agent/settings.h"
#include "base/clock.h"
#include "base/json_stream.h"
#include "cluster/reasons.h"
#include "cluster/unverified.h"

#define LOGIN_PATH(job) TEXT("%s/verification.json", (job)->config->state_dir)

enum { LOOK_EVERY_MS = 20, FINDING_LENGTH = 220 /* The controllers keep no more. */ };

void verification_remember_login(struct job *job)
{
    json_t *login = json_pack("{s:s, s:s}", "rewind_user", json_text_at(job->arguments, "rewind_user"),
                              "rewind_passfile", json_text_at(job->arguments, "rewind_passfile"));
    char *text = json_dumps(login, JSON_COMPACT);
    job_require(job, file_replace(LOGIN_PATH(job), text, true), "write", LOGIN_PATH(job));
    free(text);
    json_decref(login);
}

void verification_require(struct job *job, const char *directory)
{
    static const struct setting_edit edits[] = {{.name = UNVERIFIED_SETTING, .value = UNVERIFIED_PENDING},
                                                {0}};
    const char *path = TEXT("%s/" AUTO_CONF, directory);
    verification_remember_login(job);
    job_require(job, settings_edit(path, path, edits), "write", path);
}

static char *read_mark(const struct job *job, char ret_value[SETTING_VALUE_SIZE])
{
    return settings_find(TEXT("%s/" AUTO_CONF, job->data), UNVERIFIED_SETTING, ret_value);
}

bool verification_has_failed(const struct job *job)
{
    char mark[SETTING_VALUE_SIZE];
    return *read_mark(job, mark) != '\0' && !starts_with(mark, UNVERIFIED_PENDING);
}

/* A repair stops the server before it touches the files. */
static bool still_runs(const struct job *job, const struct postmaster *checked)
{
    struct postmaster now;
    return postmaster_read(job->data, &now) && now.pid == checked->pid && now.started_s == checked->started_s;
}

/* Replaces the mark of the server that was @checked; "" removes it. ALTER SYSTEM would need a superuser, and a new file
 * could undo what a controller sets at that moment. So the file is changed in place, which can lose only this change. */
static void write_mark(struct job *job, const struct postmaster *checked, const char *value)
{
    struct setting_line setting;
    char *line = NULL;
    size_t size = 0;
    const char *path = TEXT("%s/" AUTO_CONF, job->data);
    FILE *file = fopen(path, "r+e");
    job_require(job, file != NULL, "open", path);
    if (!still_runs(job, checked)) {
        (void)fclose(file);
        return;
    }
    /* The new line comes first, so that the file never lacks a mark that it should have. */
    job_require(job, fseek(file, 0, SEEK_END) == 0, "read", path);
    const long end = ftell(file);
    if (*value != '\0') {
        setting_write(file, UNVERIFIED_SETTING, value);
    }
    job_require(job, fflush(file) == 0 && fseek(file, 0, SEEK_SET) == 0, "write", path);
    for (long at = 0; at < end && getline(&line, &size, file) > 0; at = ftell(file)) {
        if (setting_parse(line, &setting) && strcmp(setting.name, UNVERIFIED_SETTING) == 0) {
            job_require(job, pwrite(fileno(file), "#", 1, at) == 1, "write", path);
        }
    }
    job_require(job, fsync(fileno(file)) == 0 && fclose(file) == 0, "write", path);
    free(line);
    (void)kill(checked->pid, SIGHUP);
}

static enum integrity check_and_mark(struct job *job, struct primary *primary, const char *mark,
                                     char ret_why[PHRASE_SIZE])
{
    struct postmaster checked;
    const uint64_t begun_ms = clock_now_ms();
    if (!postmaster_read(job->data, &checked)) {
        (void)text_format(ret_why, PHRASE_SIZE, "the server is not running");
        return INTEGRITY_UNKNOWN;
    }
    job_step(job, "verification.begun");
    const enum integrity outcome = integrity_check(job, primary, ret_why);
    const char *value = "";
    char text[FINDING_LENGTH];
    if (outcome == INTEGRITY_SOUND) {
        job_say(job, "verified its files against the primary in %llu ms",
                (unsigned long long)(clock_now_ms() - begun_ms));
    } else {
        value =
            text_format(text, sizeof text, "%s%s",
                        outcome == INTEGRITY_UNKNOWN ? UNVERIFIED_PENDING ": " : UNVERIFIED_DAMAGED, ret_why);
    }
    if (strcmp(value, mark) != 0) {
        write_mark(job, &checked, value);
    }
    return outcome;
}

enum integrity verification_run(struct job *job, struct primary *primary, char ret_why[PHRASE_SIZE])
{
    char mark[SETTING_VALUE_SIZE];
    enum integrity outcome = INTEGRITY_SOUND;
    int lock;
    while ((lock = lock_take(job->config->state_dir, "verification.lock")) < 0) {
        job_require(job, errno == EAGAIN, "lock", job->config->state_dir);
        job_wait_attended(job, LOOK_EVERY_MS, "an earlier check of the files did not end");
    }
    if (starts_with(read_mark(job, mark), UNVERIFIED_PENDING)) {
        outcome = check_and_mark(job, primary, mark, ret_why);
    } else if (*mark != '\0') {
        outcome = INTEGRITY_DAMAGED;
        (void)text_format(ret_why, PHRASE_SIZE, "%s", text_after(mark, UNVERIFIED_DAMAGED));
    }
    (void)close(lock);
    return outcome;
}

void verb_verify(struct job *job)
{
    char why[PHRASE_SIZE];
    struct primary primary;
    struct postmaster postmaster;
    /* An operator has promoted it all the same. Its files are the cluster's now. */
    if (!path_exists(TEXT("%s/standby.signal", job->data)) && postmaster_read(job->data, &postmaster)) {
        write_mark(job, &postmaster, "");
        return;
    }
    json_t *arguments = json_deep_copy(job->arguments);
    (void)json_object_update_new(arguments, json_load_file(LOGIN_PATH(job), 0, NULL));
    job->arguments = arguments;
    primary_use_upstream(job, &primary);
    const enum integrity outcome =
        primary.replication.n > 0 ? verification_run(job, &primary, why) : INTEGRITY_SOUND;
    if (outcome != INTEGRITY_SOUND) {
        job_try_later(
            job, PROBLEM(.code = outcome == INTEGRITY_DAMAGED ? REASON_DATA_MISSING : REASON_NODE_UNVERIFIED,
                         .message = why));
    }
}
