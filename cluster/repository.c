#include "cluster/repository.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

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
/* If one command had its own, the backups and the archive would not fit together. */
static const char *const shared_patterns[] = {"repo1-path",  "repo1-type",     "*-bucket",
                                              "*-container", "repo1-cipher-*", NULL};
static const char *const list_patterns[] = {"*exclude", "db-include",   "annotation", "*-tag",
                                            "*-map",    "*-known-host", NULL};
static const char *const switch_patterns[] = {"*-async",  "*-check", "*-copy",     "checksum-page*",
                                              "*-auto",   "resume",  "*-fast",     "*link",
                                              "*-bundle", "*-block", "*-verify-*", NULL};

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

enum rank { RANK_GLOBAL, RANK_GLOBAL_COMMAND, RANK_STANZA, RANK_STANZA_COMMAND, RANK_OTHER };

/* One pass over the file, for the sections of one rank. */
struct reading {
    const char *stanza;
    enum rank wanted, rank;
    char command[STANZA_MAX + 2]; /* Of the present section, with its colon. */
    unsigned number;
    json_t *options, *found; /* Of earlier passes, and of this one. */
    struct repository_remarks *remarks;
};

#define DOUBT(reading, format, ...)                                                                          \
    (void)text_format((reading)->remarks->doubt, PHRASE_SIZE, "line %u: " format, (reading)->number,         \
                      __VA_ARGS__)

static char *fold(char *text)
{
    for (char *at = text; *at != '\0'; at++) {
        *at = (char)(*at == '_' ? '-' : tolower((unsigned char)*at));
    }
    return text;
}

/* Without a comment behind it, and without quotes around it. */
static char *unwrap(char *text)
{
    char *end = *text == '"' || *text == '\'' ? strchr(text + 1, *text) : NULL;
    if (end != NULL && strchr("#;", end[1 + strspn(end + 1, " \t")]) != NULL) {
        *end = '\0';
        return trim(text + 1);
    }
    for (char *at = text; *at != '\0'; at++) {
        if (isblank((unsigned char)*at) && (at[1] == '#' || at[1] == ';')) {
            *at = '\0';
            break;
        }
    }
    return trim(text);
}

static bool read_heading(struct reading *reading, char *line)
{
    if (!ends_with(line, "]")) {
        return false;
    }
    line[strlen(line) - 1] = '\0';
    char *name = trim(line + 1), *colon = strchr(name, ':');
    (void)text_format(reading->command, sizeof reading->command, "%.60s%s",
                      colon != NULL ? fold(trim(colon + 1)) : "", colon != NULL ? ":" : "");
    name[strcspn(name, ": ")] = '\0';
    reading->rank = strcmp(name, reading->stanza) == 0 ? (colon != NULL ? RANK_STANZA_COMMAND : RANK_STANZA)
                    : strcasecmp(name, "global") == 0  ? (colon != NULL ? RANK_GLOBAL_COMMAND : RANK_GLOBAL)
                                                       : RANK_OTHER;
    if (reading->rank == RANK_OTHER && reading->wanted == RANK_OTHER) {
        text_join(reading->remarks->left_out, PHRASE_SIZE, ", ",
                  PHRASE("[%.63s]", has_only(name, WORD ".") ? name : "?"));
    }
    return true;
}

static const char *read_value(const char *name, char *value)
{
    if (strstr(name, "-pass") != NULL) { /* As pgBackRest does. Any other reading would lock a repository. */
        return value;
    }
    value = unwrap(value);
    if (matches_any(switch_patterns, name)) {
        const char *word = PHRASE(" %s ", fold(value));
        return strstr(" yes true on 1 ", word) != NULL    ? "y"
               : strstr(" no false off 0 ", word) != NULL ? "n"
                                                          : value;
    }
    return ends_with(name, "-type") || ends_with(name, "-style") ? fold(value) : value;
}

static bool read_option(struct reading *reading, const char *name, const char *value)
{
    /* The plan shows one retention, and backup and expire must agree on it. */
    const char *key = PHRASE("%s%s", starts_with(name, "repo1-retention-") ? "" : reading->command, name);
    const char *earlier = json_string_value(json_object_get(reading->found, key)), *other;
    json_t *ignored;
    void *next;
    if (matches_any(own_patterns, name)) {
        text_join(reading->remarks->left_out, PHRASE_SIZE, ", ", name);
        return true;
    }
    if (earlier != NULL && !matches_any(list_patterns, name) && strcmp(earlier, value) != 0) {
        DOUBT(reading, "%s is set a second time, to another value", name);
    }
    json_object_foreach_safe(reading->options, next, other, ignored)
    {
        if (ends_with(other, PHRASE(":%s", key))) { /* [STANZA] overrides [global:COMMAND]. */
            (void)json_object_del(reading->options, other);
        }
    }
    return json_object_set_new(reading->found, key,
                               earlier != NULL && matches_any(list_patterns, name)
                                   ? json_sprintf("%s\n%s", earlier, value)
                                   : json_string(value)) == 0;
}

static bool read_line(struct reading *reading, char *line)
{
    char *value = strchr(line, '=');
    if (*line == '[') {
        return read_heading(reading, unwrap(line));
    }
    if (*line == '\0' || *line == '#' || *line == ';' || reading->rank != reading->wanted) {
        return true;
    }
    if (reading->rank == RANK_OTHER) {
        if (starts_with(line, "repo1-cipher-pass") &&
            json_object_get(reading->options, "repo1-cipher-pass") == NULL) {
            DOUBT(reading, "repo1-cipher-pass is only in the section of another stanza than \"%.63s\"",
                  reading->stanza);
        }
        return true;
    }
    /* A key in base64 that stands alone on its line must not be quoted as a name. */
    if (value == NULL || (value[strspn(value, "=")] == '\0' && line + strspn(line, LOWER " \t") != value)) {
        return false;
    }
    *value++ = '\0';
    const char *name = fold(trim(line));
    return has_only(name, LOWER) && read_option(reading, name, read_value(name, trim(value)));
}

/* As in pgBackRest, a section of a higher rank overrides the others wherever it stands. */
int repository_read_options(const char *text, const char *stanza, json_t *options,
                            struct repository_remarks *ret_remarks, struct error *err)
{
    int code = ERR_OK;
    *ret_remarks = (struct repository_remarks){0};
    text += starts_with(text, "\xEF\xBB\xBF") ? 3 : 0;
    for (enum rank rank = RANK_GLOBAL; rank <= RANK_OTHER && code == ERR_OK; rank++) {
        struct reading reading = {.stanza = stanza,
                                  .wanted = rank,
                                  .options = options,
                                  .found = json_object(),
                                  .remarks = ret_remarks};
        for (const char *at = text; *at != '\0' && code == ERR_OK;) {
            char line[LINE_MAX_BYTES];
            const size_t length = strcspn(at, "\n");
            reading.number++;
            if (length >= sizeof line) {
                code = error_set(err, ERR_INVALID, "line %u is too long", reading.number);
            } else if (!read_line(&reading, trim(text_format(line, sizeof line, "%.*s", (int)length, at)))) {
                code =
                    error_set(err, ERR_INVALID,
                              "line %u: expected an option of pgBackRest, such as repo1-s3-region=eu-west-1",
                              reading.number);
            }
            at += length + (at[length] == '\n');
        }
        (void)json_object_update_new(options, reading.found);
    }
    if (json_text_is(options, "repo1-cipher-type", "none") &&
        json_object_get(options, "repo1-cipher-pass") != NULL) {
        (void)text_format(ret_remarks->doubt, PHRASE_SIZE,
                          "repo1-cipher-pass has no effect with repo1-cipher-type=none");
    }
    return code;
}

bool repository_has_odd_passphrase(const json_t *options)
{
    const char *passphrase = json_text_at(options, "repo1-cipher-pass");
    return strcmp(unwrap(TEXT("%s", passphrase)), passphrase) != 0;
}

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
        set_default(options, "repo1-retention-full", "14");
    }
    set_default(options, "compress-type", "zst");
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
        if (strchr(key, ':') != NULL || (last != NULL && matches_any(list_patterns, key))) {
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
    if (!has_only(key, LOWER ":") || *key == ':' || !has_only(name, LOWER) ||
        matches_any(own_patterns, name) || matches_any(refused_patterns, name)) {
        return error_set(err, ERR_INVALID,
                         "the option %.60s is not supported: pgregent uses one repository, repo1, which each "
                         "host reaches directly",
                         key);
    }
    if (name != key && matches_any(shared_patterns, name)) {
        return error_set(err, ERR_INVALID,
                         "the option %.60s must be the same for all commands: move it to [global]", name);
    }
    if (json_string_length(value) == 0 ||
        !is_printable(json_string_value(value), matches_any(list_patterns, name))) {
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
        for (char *at = text; length >= SHORTEST && matches_any(secret_patterns, name) &&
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
