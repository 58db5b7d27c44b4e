#include "cluster/repository.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_stream.h"
#include "base/names.h"
#include "base/scram.h"

#define LOWER "abcdefghijklmnopqrstuvwxyz0123456789-"
#define WORD  LOWER "ABCDEFGHIJKLMNOPQRSTUVWXYZ_"

enum { STANZA_MAX = 63, LOCATION_MAX = 200, LINE_MAX_BYTES = 4096 };

/* The agent sets these for its own host, or for each run. */
static const char *const own_patterns[] = {"pg*",          "db-path",
                                           "db-port",      "db-socket-path",
                                           "log-*",        "lock-path",
                                           "spool-path",   "backup-standby",
                                           "tls-server-*", "recovery-option",
                                           "link-*",       "tablespace-map*",
                                           "delta",        NULL};
static const char *const refused_patterns[] = {"*cmd*",      "config*",     "repo-*", "repo1-host*",
                                               "repo[2-9]*", "repo1[0-9]*", NULL};
static const char *const secret_patterns[] = {"*-key", "*-secret", "*-pass*", "*-token", NULL};

static bool matches(const char *const *patterns, const char *name)
{
    while (*patterns != NULL && fnmatch(*patterns, name, 0) != 0) {
        patterns++;
    }
    return *patterns != NULL;
}

static bool has_only(const char *text, const char *characters)
{
    return *text != '\0' && text[strspn(text, characters)] == '\0';
}

static bool is_one_line(const char *text)
{
    while (*text != '\0' && (unsigned char)*text >= ' ') {
        text++;
    }
    return *text == '\0';
}

static char *trim(char *text)
{
    text += strspn(text, " \t");
    for (size_t end = strlen(text); end > 0 && strchr(" \t\r", text[end - 1]) != NULL; end--) {
        text[end - 1] = '\0';
    }
    return text;
}

/* --- From the operator's words */

static int read_section(const char *text, const char *section, json_t *options, struct error *err)
{
    bool is_wanted = strcmp(section, "global") == 0;
    text += starts_with(text, "\xEF\xBB\xBF") ? 3 : 0;
    for (unsigned number = 1; *text != '\0'; number++) {
        char buffer[LINE_MAX_BYTES];
        const size_t length = strcspn(text, "\n");
        if (length >= sizeof buffer) {
            return error_set(err, ERR_INVALID, "line %u is too long", number);
        }
        char *line = trim(text_format(buffer, sizeof buffer, "%.*s", (int)length, text));
        char *value = strchr(line, '=');
        text += length + (text[length] == '\n');
        if (*line == '[') {
            is_wanted = strcmp(line, PHRASE("[%s]", section)) == 0;
        } else if (*line != '\0' && *line != '#' && is_wanted) {
            if (value != NULL) {
                *value++ = '\0';
            }
            const char *name = trim(line);
            if (value == NULL || !has_only(name, LOWER) ||
                (!matches(own_patterns, name) &&
                 json_object_set_new(options, name, json_string(trim(value))) != 0)) {
                return error_set(
                    err, ERR_INVALID,
                    "line %u: expected an option of pgBackRest, such as repo1-s3-region=eu-west-1", number);
            }
        }
    }
    return ERR_OK;
}

/* As in pgBackRest, the stanza's section overrides the global one wherever it stands. */
int repository_read_options(const char *text, const char *stanza, json_t *options, struct error *err)
{
    const int code = read_section(text, "global", options, err);
    return code != ERR_OK ? code : read_section(text, stanza, options, err);
}

static void set_default(json_t *options, const char *name, const char *value)
{
    if (json_object_get(options, name) == NULL) {
        (void)json_object_set_new(options, name, json_string(value));
    }
}

static int place(const char *location, json_t *options, struct error *err)
{
    const bool is_s3 = starts_with(location, "s3://");
    const char *bucket = is_s3 ? location + strlen("s3://") : location;
    const size_t length = strcspn(bucket, "/");
    if (strlen(location) > LOCATION_MAX || (is_s3 ? length == 0 : *location != '/')) {
        return error_set(err, ERR_INVALID, "--repo: expected s3://BUCKET/PATH or an absolute path");
    }
    char *path = PHRASE("%s", bucket[length] == '\0' ? "/" : bucket + length);
    for (size_t end = strlen(path); end > 1 && path[end - 1] == '/'; end--) {
        path[end - 1] = '\0';
    }
    if (is_s3 || json_text_is(options, "repo1-type", "s3")) {
        (void)json_object_set_new(options, "repo1-type", json_string(is_s3 ? "s3" : "posix"));
    }
    if (json_object_set_new(options, "repo1-path", json_string(path)) != 0 ||
        (is_s3 && json_object_set_new(options, "repo1-s3-bucket", json_stringn(bucket, length)) != 0)) {
        return error_set(err, ERR_INVALID, "--repo must be UTF-8");
    }
    return ERR_OK;
}

static int complete(json_t *options, struct error *err)
{
    /* With a repository host the path is set there, and repository_check() gives the real reason. */
    if (json_object_get(options, "repo1-path") == NULL && json_object_get(options, "repo1-host") == NULL) {
        return error_set(err, ERR_INVALID, "no repository is named: pass --repo");
    }
    if (json_text_is(options, "repo1-type", "s3")) {
        const bool needs_keys = json_object_get(options, "repo1-s3-key-type") == NULL;
        for (const char *const *name =
                 needs_keys ? ARGUMENTS("repo1-s3-region", "repo1-s3-key", "repo1-s3-key-secret")
                            : ARGUMENTS("repo1-s3-region");
             *name != NULL; name++) {
            if (*json_text_at(options, *name) == '\0') {
                return error_set(err, ERR_INVALID, "S3 needs a line %s=... in the file of --repo-config",
                                 *name);
            }
        }
        set_default(options, "repo1-s3-endpoint",
                    PHRASE("s3.%s.amazonaws.com", json_text_at(options, "repo1-s3-region")));
    }
    if (json_object_get(options, "repo1-cipher-pass") != NULL) {
        set_default(options, "repo1-cipher-type", "aes-256-cbc");
    }
    if (json_object_get(options, "repo1-retention-full") == NULL) {
        set_default(options, "repo1-retention-full-type", "time");
        set_default(options, "repo1-retention-full", "14");
    }
    set_default(options, "compress-type", "zst");
    return ERR_OK;
}

json_t *repository_define(const char *location, const char *stanza, json_t *options, struct error *err)
{
    if ((location != NULL && place(location, options, err) != ERR_OK) || complete(options, err) != ERR_OK) {
        json_decref(options);
        return NULL;
    }
    const char *type = json_text_at(options, "repo1-type"), *path = json_text_at(options, "repo1-path");
    const bool is_path = *type == '\0' || strcmp(type, "posix") == 0 || strcmp(type, "cifs") == 0;
    const char *store = json_text_at(options, strcmp(type, "azure") == 0  ? "repo1-azure-container"
                                              : strcmp(type, "sftp") == 0 ? "repo1-sftp-host"
                                                                          : PHRASE("repo1-%s-bucket", type));
    json_t *definition = json_pack("{s:o*, s:o*, s:o}", "location",
                                   json_printable(is_path ? path : PHRASE("%s://%s%s", type, store, path)),
                                   "stanza", json_string(stanza), "options", options);
    if (repository_check(definition, err) != ERR_OK) {
        json_decref(definition);
        return NULL;
    }
    return definition;
}

/* --- A definition from anywhere */

int repository_check(const json_t *definition, struct error *err)
{
    const char *name, *stanza = json_text_at(definition, "stanza");
    json_t *value;
    if (!has_only(stanza, WORD) || strlen(stanza) > STANZA_MAX) {
        return error_set(err, ERR_INVALID, "a stanza's name consists of letters, digits, _ and -");
    }
    json_object_foreach(json_object_get(definition, "options"), name, value)
    {
        if (!has_only(name, LOWER) || matches(own_patterns, name) || matches(refused_patterns, name)) {
            return error_set(
                err, ERR_INVALID,
                "the option %.60s is not supported: pgregent uses one repository, repo1, which each "
                "host reaches directly",
                name);
        }
        if (!json_is_string(value) || *json_string_value(value) == '\0' ||
            !is_one_line(json_string_value(value))) {
            return error_set(err, ERR_INVALID, "the option %.60s needs a value, on one line", name);
        }
    }
    return ERR_OK;
}

char *repository_id(const json_t *definition, char ret_id[REPOSITORY_ID_SIZE])
{
    unsigned char mac[SCRAM_KEY_SIZE];
    char *text = json_dumps(definition, JSON_COMPACT | JSON_SORT_KEYS);
    scram_sign("repository", strlen("repository"), text != NULL ? text : "", mac);
    free(text);
    for (size_t i = 0; i < REPOSITORY_ID_SIZE / 2; i++) {
        (void)snprintf(ret_id + 2 * i, 3, "%02x", mac[i]);
    }
    return ret_id;
}

bool repository_is_id(const char *text)
{
    return strlen(text) == REPOSITORY_ID_SIZE - 1 && has_only(text, "0123456789abcdef");
}

void repository_hide_secrets(const json_t *definition, char *text)
{
    enum { SHORTEST = 4 }; /* A shorter one would blot out ordinary words. */
    const char *name;
    json_t *value;
    json_object_foreach(json_object_get(definition, "options"), name, value)
    {
        const size_t length = json_string_length(value);
        for (char *at = text; length >= SHORTEST && matches(secret_patterns, name) &&
                              (at = strstr(at, json_string_value(value))) != NULL;
             at += length) {
            (void)memset(at, '*', length);
        }
    }
}

/* --- archive_command */

char *repository_archive_command(const char *state_dir, const char *stanza, char ret_command[PHRASE_SIZE])
{
    return text_format(ret_command, PHRASE_SIZE,
                       "pgbackrest --config=%s/" PGBACKREST_CONFIG " --stanza=%s archive-push %%p", state_dir,
                       stanza);
}

bool repository_owns_command(const char *state_dir, const char *command)
{
    char own[PHRASE_SIZE];
    const char *option = strstr(command, " --stanza="),
               *stanza = option != NULL ? option + strlen(" --stanza=") : "";
    (void)repository_archive_command(state_dir, PHRASE("%.*s", (int)strspn(stanza, WORD), stanza), own);
    return has_only(state_dir, WORD "/.") && strcmp(command, own) == 0;
}
