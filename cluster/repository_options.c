#include "cluster/repository_options.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_stream.h"
#include "base/names.h"
#include "base/text.h"

#define VARIABLE_PREFIX "PGBACKREST_"

extern char **environ;

/* The first row that has the name decides. */
static const struct objection {
    const char *const *names;
    const char *safe_value; /* NULL: there is none. */
    const char *reason;
} objections[] = {
    {ARGUMENTS("db-exclude", "db-include"), NULL, "a restore would fill databases with zeroes"},
    {ARGUMENTS("archive-push-queue-max", "archive-queue-max"), NULL,
     "pgBackRest would drop WAL, and report it as archived"},
    {ARGUMENTS("archive-check"), "y", "a backup could lack the WAL that makes it consistent"},
    {ARGUMENTS("archive-header-check"), "y", "the archive would accept the WAL of another cluster"},
    {ARGUMENTS("archive-missing-retry"), "y", "a restore could end before the archive does"},
    {ARGUMENTS("archive-mode"), "preserve", "a restored node would not archive its WAL"},
    {ARGUMENTS("checksum-page", "page-header-check"), "y", "a backup would not notice damaged pages"},
    {ARGUMENTS("checksum-page-error"), NULL, "pgregent itself decides about backups with damaged pages"},
    {ARGUMENTS("repo1-retention-archive*", "retention-archive*"), NULL,
     "it would delete WAL that restores within the retention need"},
    {ARGUMENTS("repo-target-time", "repo1-target-time"), NULL, "it would hide the newer backups and WAL"},
    {ARGUMENTS("link-*", "tablespace-map*", "recovery-option", "delta"), NULL,
     "pgregent chooses this for each restore"},
    {ARGUMENTS("pg*", "db[0-9]*", "db-path", "db-port", "db-socket-path", "db-host", "db-user", "db-cmd",
               "db-config", "db-ssh-port", "log-*", "lock-path", "spool-path", "backup-standby",
               "tls-server-*"),
     NULL, "each agent sets this for its own host"},
    {ARGUMENTS("archive-expire-before", "detail-level", "dry-run", "filter", "force", "ignore-missing",
               "oldest", "online", "output", "raw", "recurse", "reference", "repo", "repo1-format", "report",
               "set", "sort", "stanza", "target", "target-*", "type", "verbose"),
     NULL, "pgBackRest takes this only on its command line"},
};

static const char *const safe_patterns[] = {
    /* Where the repository is, and how it is reached. pgBackRest refuses a name that it does not know. */
    "repo1-type", "repo1-path", "repo1-s3-*", "repo1-gcs-*", "repo1-azure-*", "repo1-sftp-*",
    "repo1-storage-*", "repo1-io-mode", "sck-*", "tcp-keep-alive-*", "tls-cipher-*", "tls-min-version",
    /* How its files are stored */
    "repo1-cipher-*", "compress", "compress-*", "repo1-bundle*", "repo1-block*", "repo1-hardlink", "hardlink",
    "repo1-symlink", "archive-copy", "annotation", "neutral-umask", "beta",
    /* Which backups stay. Those that do are complete, and so is their WAL. */
    "repo1-retention-full", "repo1-retention-full-type", "repo1-retention-diff", "repo1-retention-incr",
    "repo1-retention-incr-type", "repo1-retention-history", "expire-auto",
    /* Speed and patience */
    "process-max", "priority", "buffer-size", "*-timeout", "job-retry*", "archive-async",
    "archive-get-queue-max", "archive-push-batch-size", "manifest-save-threshold", "restore-sync-method",
    "resume", "start-fast", "stop-auto",
    /* What it puts up with */
    "allow-root", "archive-mode-check", NULL};

/* Values of `exclude` that no server needs. */
static const char *const spare_paths[] = {"log",      "log/*", "logs",       "logs/*",       "pg_log",
                                          "pg_log/*", "*.log", "lost+found", "lost+found/*", NULL};

static const struct objection *find_row(const char *name)
{
    for (size_t i = 0; i < sizeof objections / sizeof objections[0]; i++) {
        if (matches_any(objections[i].names, name)) {
            return &objections[i];
        }
    }
    return NULL;
}

const char *option_find_objection(const char *name, const char *value)
{
    const struct objection *row = find_row(name);
    if (row != NULL) {
        return row->safe_value != NULL && strcmp(value, row->safe_value) == 0 ? NULL : row->reason;
    }
    if (strcmp(name, "exclude") == 0) {
        return matches_any(spare_paths, value) ? NULL : "a backup could lack files that the server needs";
    }
    return matches_any(safe_patterns, name) ? NULL : "it is not known to leave a restore complete";
}

bool option_is_known(const char *name)
{
    return find_row(name) != NULL || strcmp(name, "exclude") == 0 || matches_any(safe_patterns, name);
}

bool option_is_refused(const char *name)
{
    return matches_any(ARGUMENTS("*cmd*", "config*", "repo-*", "repo1-host*", "repo[2-9]*", "repo1[0-9]*"),
                       name);
}

bool option_is_secret(const char *name)
{
    return matches_any(ARGUMENTS("*-key", "*-secret", "*-pass*", "*-token"), name);
}

bool option_is_list(const char *name)
{
    return matches_any(
        ARGUMENTS("*exclude", "db-include", "annotation", "*-tag", "*-map", "*-known-host", "*-kms-context"),
        name);
}

void options_note_left_out(json_t *left_out, const char *name, unsigned line, const char *reason)
{
    (void)json_array_append_new(left_out, json_pack("{s:o, s:o, s:o}", "option", json_printable(name), "line",
                                                    line != 0 ? json_integer(line) : json_null(), "reason",
                                                    json_printable(reason)));
}

/* The lines of @values that are passed on, or NULL. */
static json_t *filter_values(const char *name, const char *values, json_t *left_out)
{
    json_t *kept = NULL;
    for (const char *at = values; *at != '\0'; at += strcspn(at, "\n"), at += strspn(at, "\n")) {
        const char *value = TEXT("%.*s", (int)strcspn(at, "\n"), at);
        const char *objection = option_find_objection(name, value);
        if (objection != NULL) {
            options_note_left_out(left_out, name, 0, objection);
            continue;
        }
        json_t *longer =
            kept == NULL ? json_string(value) : json_sprintf("%s\n%s", json_string_value(kept), value);
        json_decref(kept);
        kept = longer;
    }
    return kept;
}

void options_keep_safe(json_t *options, json_t *left_out)
{
    const char *key;
    json_t *values;
    void *next;
    json_object_foreach_safe(options, next, key, values)
    {
        const char *name = strchr(key, ':') != NULL ? text_after(key, ":") : key;
        json_t *kept = filter_values(name, json_string_value(values), left_out);
        if (kept != NULL) {
            (void)json_object_set_new(options, key, kept);
        } else {
            (void)json_object_del(options, key);
        }
    }
}

bool options_have_retention(const json_t *options)
{
    const long full = strtol(json_text_at(options, "repo1-retention-full"), NULL, 10);
    return (full > 0 && full < KEEP_ALL_DAYS) || json_object_get(options, "repo1-retention-diff") != NULL ||
           json_object_get(options, "repo1-retention-incr") != NULL ||
           json_object_get(options, "repo1-retention-history") != NULL;
}

void options_clean_environment(void)
{
    struct names unsafe = {0};
    for (char **entry = environ; *entry != NULL; entry++) {
        if (!starts_with(*entry, VARIABLE_PREFIX)) {
            continue;
        }
        const char *variable = PHRASE("%.*s", (int)strcspn(*entry, "="), *entry);
        char *name = PHRASE("%s", variable + strlen(VARIABLE_PREFIX));
        for (char *at = name; *at != '\0'; at++) {
            *at = (char)(*at == '_' ? '-' : tolower((unsigned char)*at));
        }
        /* Colons separate the values of a list there. */
        if (option_find_objection(name, text_after(*entry, "=")) != NULL || strcmp(name, "exclude") == 0 ||
            starts_with(name, "repo1-retention-")) {
            names_add(&unsafe, variable);
        }
    }
    for (size_t i = 0; i < unsafe.n; i++) {
        (void)unsetenv(unsafe.list[i]);
    }
    names_release(&unsafe);
}
