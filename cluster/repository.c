#include "cluster/repository.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_stream.h"
#include "base/names.h"
#include "base/scram.h"
#include "cluster/repository_options.h"

#define LOWER "abcdefghijklmnopqrstuvwxyz0123456789-"
#define WORD  LOWER "ABCDEFGHIJKLMNOPQRSTUVWXYZ_"

enum { STANZA_MAX = 63, LOCATION_MAX = 200 };

/* If one command had its own, the backups and the archive would not fit together. */
static const char *const shared_patterns[] = {"repo1-path",  "repo1-type",     "*-bucket",
                                              "*-container", "repo1-cipher-*", NULL};

static bool has_only(const char *text, const char *characters)
{
    return *text != '\0' && text[strspn(text, characters)] == '\0';
}

static bool is_printable(const char *text, bool is_list)
{
    while (*text != '\0' && ((unsigned char)*text >= ' ' || (is_list && *text == '\n'))) {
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

static void set_default(json_t *options, const char *name, const char *value)
{
    if (json_object_get(options, name) == NULL) {
        (void)json_object_set_new(options, name, json_string(value));
    }
}

char *repository_tidy_location(const char *location, char ret_location[PHRASE_SIZE])
{
    (void)text_format(ret_location, PHRASE_SIZE, "%s", trim(PHRASE("%s", location)));
    for (size_t end = strlen(ret_location); end > 1 && ret_location[end - 1] == '/'; end--) {
        ret_location[end - 1] = '\0';
    }
    ret_location[0] = (char)(starts_with(ret_location, "S3:") ? 's' : ret_location[0]);
    return ret_location;
}

static int place(const char *given, json_t *options, struct error *err)
{
    const char *location = repository_tidy_location(given, (char[PHRASE_SIZE]){0});
    const bool is_s3 = starts_with(location, "s3://");
    const char *bucket = is_s3 ? location + strlen("s3://") : location;
    const size_t length = strcspn(bucket, "/");
    if (strlen(location) > LOCATION_MAX || (is_s3 ? length == 0 : *location != '/')) {
        return error_set(err, ERR_INVALID, "--repo: expected s3://BUCKET/PATH or an absolute path");
    }
    const char *path = bucket[length] == '\0' ? "/" : bucket + length;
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
        set_default(options, "repo1-retention-full", DEFAULT_KEEP_DAYS);
    }
    if (!json_text_is(options, "compress", "n")) {
        set_default(options, "compress-type", "zst");
    }
    return ERR_OK;
}

/* An older agent refuses these in "options". It gets the last value of a list, as from an older command line. */
static json_t *split_off(json_t *options)
{
    json_t *more = NULL, *value;
    const char *key;
    void *next;
    json_object_foreach_safe(options, next, key, value)
    {
        const char *last = strrchr(json_string_value(value), '\n');
        if (strchr(key, ':') != NULL || (last != NULL && option_is_list(key))) {
            more = more != NULL ? more : json_object();
            (void)json_object_set(more, key, value);
            (void)(strchr(key, ':') != NULL ? json_object_del(options, key)
                                            : json_object_set_new(options, key, json_string(last + 1)));
        }
    }
    return more;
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
    json_t *definition =
        json_pack("{s:o*, s:o*, s:o, s:o*}", "location",
                  json_printable(is_path ? path : PHRASE("%s://%s%s", type, store, path)), "stanza",
                  json_string(stanza), "options", options, "more", split_off(options));
    if (repository_check(definition, err) != ERR_OK) {
        json_decref(definition);
        return NULL;
    }
    return definition;
}

/* --- A definition from anywhere */

json_t *repository_list_options(const json_t *definition)
{
    json_t *options = json_object();
    (void)json_object_update(options, json_object_get(definition, "options"));
    (void)json_object_update(options, json_object_get(definition, "more"));
    return options;
}

static int check_option(const char *key, const json_t *value, struct error *err)
{
    const char *name = strchr(key, ':') != NULL ? strchr(key, ':') + 1 : key;
    if (!has_only(key, LOWER ":") || *key == ':' || !has_only(name, LOWER) || option_is_refused(name)) {
        return error_set(err, ERR_INVALID,
                         "the option %.60s is not supported: pgregent uses one repository, repo1, which each "
                         "host reaches directly",
                         key);
    }
    if (name != key && matches_any(shared_patterns, name)) {
        return error_set(err, ERR_INVALID,
                         "the option %.60s must be the same for all commands: move it to [global]", name);
    }
    if (json_string_length(value) == 0 || !is_printable(json_string_value(value), option_is_list(name))) {
        return error_set(err, ERR_INVALID, "the option %.60s needs a value, on one line", name);
    }
    return ERR_OK;
}

int repository_check(const json_t *definition, struct error *err)
{
    const char *key, *stanza = json_text_at(definition, "stanza");
    if (!has_only(stanza, WORD) || strlen(stanza) > STANZA_MAX) {
        return error_set(err, ERR_INVALID, "a stanza's name consists of letters, digits, _ and -");
    }
    int code = ERR_OK;
    json_t *options = repository_list_options(definition), *value;
    json_object_foreach(options, key, value)
    {
        code = code == ERR_OK ? check_option(key, value, err) : code;
    }
    json_decref(options);
    return code;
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
    json_t *options = repository_list_options(definition), *value;
    json_object_foreach(options, name, value)
    {
        const size_t length = json_string_length(value);
        for (char *at = text; length >= SHORTEST && option_is_secret(name) &&
                              (at = strstr(at, json_string_value(value))) != NULL;
             at += length) {
            (void)memset(at, '*', length);
        }
    }
    json_decref(options);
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
