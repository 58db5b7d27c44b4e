#include "agent/pooler/pool_lists.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "base/json_stream.h"
#include "base/memory.h"
#include "cluster/pool_lists.h"

#define BLANKS      " \t\r"
#define PLAIN_NAME  "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-"
#define READ_SUFFIX "_ro"
#define UNTIL       " ; until "
#define BASE64      "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"

enum {
    NAME_LENGTH_MAX = 63,
    VERIFIER_LENGTH_MAX = 512, /* Any role can give itself one that is too long for PgBouncer. */
    BARRED_S = 24 * 3600,      /* Far beyond server_lifetime. */
    WORD_SIZE = 1024,
    SALT_LENGTH = sizeof ZERO_SALT - 1,
};

/* --- A text with a block */

struct text {
    FILE *stream;
    char *bytes;
    size_t length;
};

static void text_open(struct text *text)
{
    text->stream = string_open(&text->bytes, &text->length);
}

static char *text_close(struct text *text)
{
    if (fclose(text->stream) != 0) {
        abort();
    }
    return text->bytes;
}

enum place { BEFORE, INSIDE, BEHIND };

/* Returns whether the line stays. One that stays in the block moves behind it. */
typedef bool (*line_cb)(void *data, const char *line, enum place place);

/* @ret_before and @ret_after are left open, so that the new block can be added to the first. */
static void take_apart(const char *text, const char *begin, const char *end, line_cb on_line, void *data,
                       struct text *ret_before, struct text *ret_after)
{
    char *copy = allocate_copy(text, strlen(text) + 1), *rest = copy;
    enum place place = BEFORE;
    text_open(ret_before);
    text_open(ret_after);
    while (rest != NULL && *rest != '\0') {
        const char *line = strsep(&rest, "\n"), *start = line + strspn(line, BLANKS);
        if (starts_with(start, begin)) {
            place = INSIDE;
        } else if (starts_with(start, end)) {
            place = place == INSIDE ? BEHIND : place;
        } else if (on_line(data, start, place)) {
            (void)fprintf(place == BEFORE ? ret_before->stream : ret_after->stream, "%s\n", line);
        }
    }
    free(copy);
}

static char *put_together(struct text *before, struct text *after)
{
    (void)fputs(text_close(after), before->stream);
    free(after->bytes);
    return text_close(before);
}

static void add_key(json_t *set, const char *key)
{
    (void)json_object_set_new_nocheck(set, key, json_true());
}

/* Reads a word in @quote, in which two stand for one. Returns what follows it; NULL if it is unfinished or too long. */
static const char *unquote(const char *at, char quote, char ret_word[WORD_SIZE])
{
    size_t length = 0;
    for (at++; *at != '\0' && length < WORD_SIZE; at++) {
        if (*at == quote && *++at != quote) {
            ret_word[length] = '\0';
            return at;
        }
        ret_word[length++] = *at;
    }
    return NULL;
}

static bool fits_on_line(const char *word, size_t length_max)
{
    for (const unsigned char *at = (const unsigned char *)word; *at != '\0'; at++) {
        if (*at < ' ' || *at == '\x7f') {
            return false;
        }
    }
    return *word != '\0' && strlen(word) <= length_max;
}

/* --- Users
 *
 * PgBouncer does not forget a user who has left the file, but gives them the empty password, which its SCRAM accepts.
 * That would open their pools to anyone, and it still has the keys to log in as them. So a role stays barred for as long
 * as the server would admit it, and otherwise until its server connections are gone. */

struct users {
    json_t *operators; /* Names outside the block. */
    json_t *former;    /* Names in it, and until when they stay if the catalog lacks them. */
    json_t *salts;     /* Of those. */
    int64_t now_s;
};

bool role_is_listable(const char *name)
{
    return fits_on_line(name, NAME_LENGTH_MAX);
}

/* Only one of the usual form: PgBouncer takes a verifier that it cannot parse for a clear password. */
static void note_salt(struct users *users, const char *name, const char *rest)
{
    const char *salt = starts_with(rest, " \"" BEFORE_SALT) ? rest + strlen(" \"" BEFORE_SALT) : "";
    if (strspn(salt, BASE64) == SALT_LENGTH && starts_with(salt + SALT_LENGTH, "==$") &&
        !starts_with(salt, ZERO_SALT)) {
        (void)json_object_set_new_nocheck(users->salts, name, json_stringn(salt, SALT_LENGTH));
    }
}

/* PgBouncer tells anyone the salt, which must not show that a name is barred. pgregent's names are no secret, and the
 * set-up commands know their lines by ZERO_SALT. */
static void put_barred(FILE *stream, const struct users *users, const char *name)
{
    unsigned char bytes[SALT_LENGTH];
    char salt[] = ZERO_SALT;
    const char *former = json_string_value(json_object_get(users->salts, name));
    const bool is_secret = !starts_with(name, "pgregent");
    if (is_secret && former == NULL && uv_random(NULL, NULL, bytes, sizeof bytes, 0, NULL) == 0) {
        for (size_t i = 0; i < SALT_LENGTH; i++) {
            salt[i] = BASE64[bytes[i] & (i + 1 < SALT_LENGTH ? 0x3f : 0x30)]; /* The last holds two bits. */
        }
    }
    (void)fprintf(stream, "\"" BEFORE_SALT "%s" BARRED_KEYS "\"",
                  is_secret && former != NULL ? former : salt);
}

static bool read_user(void *data, const char *line, enum place place)
{
    struct users *users = data;
    char name[WORD_SIZE];
    const char *rest = *line == '"' ? unquote(line, '"', name) : NULL;
    if (rest != NULL && place != INSIDE) {
        add_key(users->operators, name);
    } else if (rest != NULL) {
        const char *until = strstr(rest, BARRED_KEYS "\"" UNTIL);
        int64_t until_s = until != NULL ? strtoll(until + strlen(BARRED_KEYS "\"" UNTIL), NULL, 10)
                                        : users->now_s + BARRED_S;
        note_salt(users, name, rest);
        (void)json_object_set_new_nocheck(users->former, name, json_integer(until_s));
    }
    return place != INSIDE;
}

/* False: it gets no line. */
static bool begin_user(FILE *stream, const struct users *users, const char *name)
{
    if (!role_is_listable(name) || json_object_get(users->operators, name) != NULL) {
        return false;
    }
    (void)fputc('"', stream);
    for (; *name != '\0'; name++) {
        (void)fprintf(stream, "%s%c", *name == '"' ? "\"" : "", *name);
    }
    (void)fputs("\" ", stream);
    return true;
}

char *user_list_merge(const char *text, json_t *roles, int64_t now_s)
{
    struct users users = {json_object(), json_object(), json_object(), now_s};
    struct text before, after;
    const char *name;
    json_t *value;
    take_apart(text, USERS_BEGIN, USERS_END, read_user, &users, &before, &after);
    (void)fputs(USERS_BEGIN ", kept by pgregent-agent. Put your own lines outside.\n", before.stream);
    json_object_foreach(roles, name, value)
    {
        const char *verifier = json_string_value(value);
        bool is_usable = fits_on_line(verifier, VERIFIER_LENGTH_MAX) && strchr(verifier, '"') == NULL;
        if (!begin_user(before.stream, &users, name)) {
            continue;
        }
        if (is_usable) {
            (void)fprintf(before.stream, "\"%s\"", verifier);
        } else {
            put_barred(before.stream, &users, name);
        }
        (void)fputc('\n', before.stream);
    }
    json_object_foreach(users.former, name, value)
    {
        int64_t until_s = json_integer_value(value);
        if (until_s > now_s && json_object_get(roles, name) == NULL &&
            begin_user(before.stream, &users, name)) {
            put_barred(before.stream, &users, name);
            (void)fprintf(before.stream, UNTIL "%" PRId64 "\n", until_s);
        }
    }
    (void)fputs(USERS_END "\n", before.stream);
    json_decref(users.operators);
    json_decref(users.former);
    json_decref(users.salts);
    return put_together(&before, &after);
}

static bool read_verifier(void *roles, const char *line, enum place place)
{
    char name[WORD_SIZE], verifier[WORD_SIZE];
    const char *rest = place == INSIDE && *line == '"' ? unquote(line, '"', name) : NULL;
    if (rest != NULL && starts_with(rest, " \"") && unquote(rest + 1, '"', verifier) != NULL &&
        strstr(verifier, BARRED_KEYS) == NULL) {
        (void)json_object_set_new_nocheck(roles, name, json_string_nocheck(verifier));
    }
    return false;
}

json_t *user_list_read(const char *text)
{
    json_t *roles = json_object();
    struct text before, after;
    take_apart(text, USERS_BEGIN, USERS_END, read_verifier, roles, &before, &after);
    free(put_together(&before, &after));
    return roles;
}

int64_t user_list_next_expiry(const char *text)
{
    int64_t next_s = INT64_MAX;
    while ((text = strstr(text, BARRED_KEYS "\"" UNTIL)) != NULL) {
        text += strlen(BARRED_KEYS "\"" UNTIL);
        const int64_t until_s = strtoll(text, NULL, 10);
        next_s = until_s < next_s ? until_s : next_s;
    }
    return next_s;
}

char *user_list_replace(const char *text, const char *name, const char *verifier)
{
    const char *start = TEXT("\"%s\" \"", name);
    bool is_inside = false, is_found = false;
    char *replaced = NULL;
    size_t size;
    FILE *out = open_memstream(&replaced, &size);
    for (size_t length; out != NULL && *text != '\0'; text += length) {
        length = strcspn(text, "\n");
        length += text[length] == '\n';
        is_inside = starts_with(text, USERS_BEGIN) || (is_inside && !starts_with(text, USERS_END));
        if (!is_inside && starts_with(text, start)) {
            (void)fprintf(out, "%s%s\"\n", start, verifier);
            is_found = true;
        } else {
            (void)fwrite(text, 1, length, out);
        }
    }
    if (out == NULL || fclose(out) != 0) {
        abort();
    }
    if (!is_found) {
        free(replaced);
    }
    return is_found ? replaced : NULL;
}

/* --- Databases */

struct entry {
    char name[WORD_SIZE], host[WORD_SIZE], port[WORD_SIZE], dbname[WORD_SIZE];
    bool has_other_options, has_size, is_ours;
};

struct pools {
    json_t *operators;           /* The names of their entries, each with its database. */
    json_t *entries;             /* All, as for database_list_read(), but with "hosts" and "port". */
    struct entry writer, reader; /* Whose routes are copied: the first of ours, or else of theirs. */
    bool is_in_other_section, block_needs_heading, had_wildcard;
};

/* Whatever its manual says, PgBouncer 1.18 reads no name in quotes. The last two names are the hook's. */
bool database_is_listable(const char *name)
{
    return fits_on_line(name, NAME_LENGTH_MAX) && name[strspn(name, PLAIN_NAME)] == '\0' &&
           strcmp(name, "pgbouncer") != 0 && strcmp(name, "pgregent_reload_test") != 0 &&
           strcmp(name, "pgregent_wildcard_test") != 0;
}

/* Returns what follows the word and the blanks behind it; NULL if there is no word. */
static const char *read_word(const char *at, const char *stops, char ret_word[WORD_SIZE])
{
    at += strspn(at, BLANKS);
    size_t length = strcspn(at, stops);
    if (*at == '\'') {
        at = unquote(at, '\'', ret_word);
    } else {
        (void)snprintf(ret_word, WORD_SIZE, "%.*s", (int)length, at);
        at += length;
    }
    return at == NULL || *ret_word == '\0' ? NULL : at + strspn(at, BLANKS);
}

static bool read_entry(const char *line, struct entry *entry)
{
    char key[WORD_SIZE], other[WORD_SIZE];
    *entry->host = *entry->port = *entry->dbname = '\0';
    entry->has_other_options = entry->has_size = false;
    line = read_word(line, BLANKS "=", entry->name);
    if (line == NULL || *line++ != '=') {
        return false;
    }
    while (line != NULL && *line != '\0') {
        line = read_word(line, BLANKS "=", key);
        if (line == NULL || *line != '=') {
            break;
        }
        char *value = strcmp(key, "host") == 0     ? entry->host
                      : strcmp(key, "port") == 0   ? entry->port
                      : strcmp(key, "dbname") == 0 ? entry->dbname
                                                   : other;
        entry->has_other_options |= value == other;
        entry->has_size |= strcmp(key, "pool_size") == 0;
        line = read_word(line + 1, BLANKS, value);
    }
    entry->has_other_options |= line == NULL || *line != '\0';
    return true;
}

static bool is_address(const char *word)
{
    return *word != '\0' && word[strspn(word, PLAIN_NAME ",:%/@")] == '\0';
}

/* As the hook sees it with PGBOUNCER_READONLY_SUFFIX. */
static bool is_reader(const struct entry *entry)
{
    return ends_with(entry->name, READ_SUFFIX) && *entry->dbname != '\0' &&
           strcmp(entry->dbname, entry->name) != 0;
}

/* An entry that the operator has added to the block, or has given an option, is theirs. */
static bool is_as_written(const struct entry *entry)
{
    size_t length = strlen(entry->dbname);
    return !entry->has_other_options && (length == 0 || (strncmp(entry->name, entry->dbname, length) == 0 &&
                                                         strcmp(entry->name + length, READ_SUFFIX) == 0));
}

static bool read_pool(void *data, const char *line, enum place place)
{
    struct pools *pools = data;
    struct entry entry;
    if (*line == '[') {
        pools->is_in_other_section = !starts_with(line, "[databases]");
        pools->block_needs_heading =
            place == BEFORE ? pools->is_in_other_section : pools->block_needs_heading;
    }
    if (pools->is_in_other_section || strchr("[;#%", *line) != NULL) {
        return true;
    }
    if (place == INSIDE && strcmp(TEXT("%s\n", line), NO_WILDCARD) == 0) {
        pools->had_wildcard = true;
        return false;
    }
    if (!read_entry(line, &entry)) {
        return place != INSIDE;
    }
    struct entry *model = is_reader(&entry) ? &pools->reader : &pools->writer;
    entry.is_ours = place == INSIDE && is_as_written(&entry);
    pools->had_wildcard |= entry.is_ours && strcmp(entry.name, "*") == 0;
    bool is_better = *model->host == '\0' || (entry.is_ours && !model->is_ours);
    if (is_better && is_address(entry.host) && is_address(entry.port)) {
        *model = entry;
    }
    json_t *database = json_string_nocheck(*entry.dbname != '\0' ? entry.dbname : entry.name);
    if (!entry.is_ours) {
        (void)json_object_set_nocheck(pools->operators, entry.name, database);
    }
    (void)json_object_set_new_nocheck(pools->entries, entry.name,
                                      json_pack("{s:o, s:o, s:o, s:b, s:b}", "database", database, "hosts",
                                                json_string_nocheck(PHRASE(",%s,", entry.host)), "port",
                                                json_string_nocheck(entry.port), "has_size", entry.has_size,
                                                "is_ours", entry.is_ours));
    return !entry.is_ours;
}

/* Whether the name @database_ro stands for its read pool. A database of that name takes it only from the same owner:
 * any role with CREATEDB could otherwise capture another's clients, in either direction. */
static bool keeps_read_name(const struct pools *pools, json_t *databases, const char *database)
{
    const char *read_name = PHRASE("%s" READ_SUFFIX, database);
    const json_t *entry = json_object_get(pools->entries, read_name);
    char *owner, *rivals_owner;
    if (json_object_get(databases, database) == NULL || json_object_get(databases, read_name) == NULL) {
        return json_object_get(databases, database) != NULL;
    }
    const bool is_older = strtoul(json_text_at(databases, database), &owner, 10) <
                          strtoul(json_text_at(databases, read_name), &rivals_owner, 10);
    return strcmp(owner, rivals_owner) != 0 &&
           (entry != NULL ? strcmp(json_text_at(entry, "database"), database) == 0 : is_older);
}

static bool has_read_pool(const struct pools *pools, json_t *databases, const char *name)
{
    const char *read_name = PHRASE("%s" READ_SUFFIX, name);
    const char *operators = json_string_value(json_object_get(pools->operators, name));
    return (operators == NULL || strcmp(operators, name) == 0) && database_is_listable(name) &&
           database_is_listable(read_name) && json_object_get(pools->operators, read_name) == NULL &&
           keeps_read_name(pools, databases, name);
}

static void add_pools(FILE *stream, const struct pools *pools, json_t *databases, const char *name)
{
    const struct entry *reader = *pools->reader.host != '\0' ? &pools->reader : &pools->writer;
    const bool is_taken =
        ends_with(name, READ_SUFFIX) &&
        has_read_pool(pools, databases, PHRASE("%.*s", (int)(strlen(name) - strlen(READ_SUFFIX)), name));
    if (json_object_get(pools->operators, name) == NULL && !is_taken) {
        (void)fprintf(stream, "%s = host=%s port=%s\n", name, pools->writer.host, pools->writer.port);
    }
    if (has_read_pool(pools, databases, name)) {
        (void)fprintf(stream, "%s" READ_SUFFIX " = host=%s port=%s dbname=%s\n", name, reader->host,
                      reader->port, name);
    }
}

/* Only for a name that cannot be listed: `*` also serves templates and mistyped names. */
static void add_wildcard(FILE *stream, const struct pools *pools, json_t *databases)
{
    const char *name;
    json_t *value;
    if (json_object_get(pools->operators, "*") != NULL) {
        return;
    }
    json_object_foreach(databases, name, value)
    {
        if (name[strspn(name, PLAIN_NAME)] != '\0' && strcmp(name, "*") != 0) {
            (void)fprintf(stream, "* = host=%s port=%s\n", pools->writer.host, pools->writer.port);
            return;
        }
    }
    (void)fputs(pools->had_wildcard ? NO_WILDCARD : "", stream);
}

static void read_pools(const char *text, const char *settings, struct pools *ret_pools,
                       struct text *ret_before, struct text *ret_after)
{
    const struct pools empty = {.operators = json_object(), .entries = json_object()};
    *ret_pools = empty;
    take_apart(settings, DATABASES_BEGIN, DATABASES_END, read_pool, ret_pools, ret_before, ret_after);
    free(put_together(ret_before, ret_after));
    *ret_pools = empty; /* The hook does not route those. */
    take_apart(text, DATABASES_BEGIN, DATABASES_END, read_pool, ret_pools, ret_before, ret_after);
}

json_t *database_list_read(const char *text, const char *settings)
{
    struct pools pools;
    struct text before, after;
    const char *name;
    json_t *entry;
    read_pools(text, settings, &pools, &before, &after);
    free(put_together(&before, &after));
    json_object_foreach(pools.entries, name, entry)
    {
        const bool is_on_primary =
            strstr(json_text_at(entry, "hosts"), PHRASE(",%s,", pools.writer.host)) != NULL &&
            strcmp(json_text_at(entry, "port"), pools.writer.port) == 0;
        (void)json_object_set_new(entry, "is_on_primary", json_boolean(is_on_primary));
    }
    json_decref(pools.operators);
    return pools.entries;
}

char *database_list_merge(const char *text, json_t *databases, const char *settings)
{
    struct pools pools;
    struct text before, after;
    const char *name;
    json_t *value;
    read_pools(text, settings, &pools, &before, &after);
    (void)fprintf(before.stream,
                  "%s" DATABASES_BEGIN ", kept by pgregent-agent. Put your own lines outside.\n",
                  pools.block_needs_heading ? "[databases]\n" : "");
    json_object_foreach(databases, name, value)
    {
        if (database_is_listable(name)) {
            add_pools(before.stream, &pools, databases, name);
        }
    }
    add_wildcard(before.stream, &pools, databases);
    (void)fputs(DATABASES_END "\n", before.stream);
    json_decref(pools.operators);
    json_decref(pools.entries);
    char *merged = put_together(&before, &after);
    if (*pools.writer.host == '\0') {
        free(merged);
        return NULL;
    }
    return merged;
}

/* --- Rules */

static bool is_outside(void *data, const char *line, enum place place)
{
    (void)data;
    (void)line;
    return place != INSIDE;
}

char *rule_list_merge(const char *text, const char *lines)
{
    struct text before, after;
    take_apart(text, RULES_BEGIN, RULES_END, is_outside, NULL, &before, &after);
    (void)fprintf(before.stream,
                  RULES_BEGIN
                  ", copied from pg_hba.conf by pgregent-agent. Put your own lines above.\n%s" RULES_END "\n",
                  lines);
    return put_together(&before, &after);
}
