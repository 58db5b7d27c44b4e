/* document.c turns the text into a tree whose nodes know their lines. The table then asks the tree for its
 * keys one by one, and the tree is searched for keys that the table has not. */
#include "yaml/keys.h"

#include <assert.h>
#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "yaml/document.h"
#include "yaml/spelling.h"

enum { PATH_TEXT_SIZE = 160 };

struct reader {
    struct document document;
    char path[PATH_TEXT_SIZE]; /* "durability.acks" */
    struct error *err;
};

/* Makes "a.b" of "a"; returns what path_leave() needs to go back. */
static size_t path_enter(char *path, const char *name)
{
    size_t length = strlen(path);
    (void)snprintf(path + length, PATH_TEXT_SIZE - length, "%s%s", length == 0 ? "" : ".", name);
    return length;
}

static void path_leave(char *path, size_t length)
{
    path[length] = '\0';
}

__attribute__((format(printf, 3, 4))) static int refuse(struct reader *reader, const yaml_node_t *node,
                                                        const char *format, ...)
{
    char what[sizeof reader->err->message];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(what, sizeof what, format, args);
    va_end(args);
    return document_refuse(&reader->document, node, reader->err, "%s%s%s", reader->path,
                           *reader->path == '\0' ? "" : ": ", what);
}

static int refuse_value(struct reader *reader, const yaml_node_t *node, const char *expected,
                        const char *advice)
{
    char shown[DOCUMENT_SHOWN_SIZE];
    return refuse(reader, node, "expected %s, not %s%s%s", expected, document_show(node, shown),
                  *advice == '\0' ? "" : "; ", advice);
}

/* NULL unless the node is a single value, without a zero byte that would end it early. */
static const char *scalar(const yaml_node_t *node)
{
    const char *text = node->type == YAML_SCALAR_NODE ? (const char *)node->data.scalar.value : NULL;
    return text != NULL && strlen(text) == node->data.scalar.length ? text : NULL;
}

static const struct key *find_key(const struct key *keys, const char *name)
{
    while (keys->name != NULL && !spelling_is_same(keys->name, name)) {
        keys++;
    }
    return keys->name == NULL ? NULL : keys;
}

/* The section of @keys that has a key @name; NULL: none. */
static const struct key *find_section(const struct key *keys, const char *name)
{
    while (keys->name != NULL && (keys->shape != KEY_MAP || find_key(keys->keys, name) == NULL)) {
        keys++;
    }
    return keys->name == NULL ? NULL : keys;
}

static int refuse_unknown(struct reader *reader, const struct key *keys, const yaml_node_t *node)
{
    char known[256] = "", shown[DOCUMENT_SHOWN_SIZE], first[DOCUMENT_SHOWN_SIZE];
    const char *name = scalar(node);
    struct suggestion suggestion = {.text = name};
    for (const struct key *key = keys; key->name != NULL; key++) {
        text_join(known, sizeof known, ", ", key->name);
        spelling_consider(&suggestion, key->name);
    }
    (void)document_show(node, shown);
    size_t length = strcspn(name, ".:=");
    (void)snprintf(first, sizeof first, "%.*s", (int)length, name);
    if (name[length] != '\0' && find_key(keys, first) != NULL) {
        return refuse(reader, node,
                      name[length] == '.' ? "unknown key %s; write \"%s:\" and indent the rest below it"
                                          : "unknown key %s; write \"%s: \", with a space after the colon",
                      shown, first);
    }
    const struct key *section = find_section(keys, name);
    if (section != NULL) {
        return refuse(reader, node, "unknown key %s; it belongs under \"%s\"", shown, section->name);
    }
    return suggestion.word != NULL
               ? refuse(reader, node, "unknown key %s; did you mean \"%s\"?", shown, suggestion.word)
               : refuse(reader, node, "unknown key %s, expected one of %s", shown, known);
}

/* As in Compose files, a top-level key "x-..." is a place for anchors. */
static bool is_extension(const struct reader *reader, const char *name)
{
    return *reader->path == '\0' && strncmp(name, "x-", 2) == 0;
}

/* The pairs of @map (NULL: none), with merge keys resolved. Each key is text, in @keys (NULL: any), and
 * appears once. */
static int read_entries(struct reader *reader, const struct key *keys, const yaml_node_t *map,
                        struct document_entries *ret_entries)
{
    struct document_entry *entries = ret_entries->list;
    unsigned n = 0;
    ret_entries->n = 0;
    if (map != NULL && map->type != YAML_MAPPING_NODE) {
        return refuse_value(reader, map, "a mapping (key: value)", "");
    }
    int rv = map == NULL ? ERR_OK : document_entries(&reader->document, map, ret_entries, reader->err);
    for (unsigned i = 0; rv == ERR_OK && i < ret_entries->n; i++) {
        char shown[DOCUMENT_SHOWN_SIZE];
        const char *name = scalar(entries[i].key);
        if (name == NULL) {
            return refuse_value(reader, entries[i].key, "a key", "");
        }
        if (keys != NULL && find_key(keys, name) == NULL && !is_extension(reader, name)) {
            return refuse_unknown(reader, keys, entries[i].key);
        }
        unsigned first = 0;
        while (first < n && (keys == NULL ? strcmp(scalar(entries[first].key), name) != 0
                                          : !spelling_is_same(scalar(entries[first].key), name))) {
            first++;
        }
        if (first == n) {
            entries[n++] = entries[i];
        } else if (entries[first].source == entries[i].source) { /* Otherwise it overrides a merged one. */
            return refuse(reader, entries[i].key, "%s is given twice, first in line %zu",
                          document_show(entries[i].key, shown), entries[first].key->start_mark.line + 1);
        }
    }
    ret_entries->n = n;
    return rv;
}

/* The directory that "~" or "~user" at the start of @path stands for; NULL: there is none. */
static const char *find_home(const char *path)
{
    char user[LOGIN_NAME_MAX];
    const char *home = getenv("HOME");
    (void)snprintf(user, sizeof user, "%.*s", (int)strcspn(path + 1, "/"), path + 1);
    if (*user == '\0' && home != NULL && *home == '/') {
        return home;
    }
    const struct passwd *account = *user == '\0' ? getpwuid(geteuid()) : getpwnam(user);
    return account == NULL ? NULL : account->pw_dir;
}

/* The text of a path counts from the directory of the file it stands in, or from a home directory. */
static int make_absolute(struct reader *reader, const struct key *key, const yaml_node_t *node, char *path)
{
    char name[PATH_MAX], directory[PATH_MAX], absolute[2 * PATH_MAX];
    if (*path == '/') {
        return ERR_OK;
    }
    (void)snprintf(name, sizeof name, "%s", reader->document.name);
    if (*path == '~') {
        const char *home = find_home(path);
        if (home == NULL) {
            return refuse(reader, node, "%s: there is no such home directory; write the absolute path", path);
        }
        (void)snprintf(absolute, sizeof absolute, "%s%s", home, path + strcspn(path, "/"));
    } else if (realpath(dirname(name), directory) != NULL) {
        (void)snprintf(absolute, sizeof absolute, "%s/%s", directory, path);
    } else {
        return refuse(reader, node, "%s: %s", name, strerror(errno));
    }
    if (strlen(absolute) >= key->type.size) {
        return refuse(reader, node, "the path is longer than the limit of %zu bytes: %s", key->type.size - 1,
                      absolute);
    }
    (void)strcpy(path, absolute);
    return ERR_OK;
}

static int check_file(struct reader *reader, const struct key *key, const yaml_node_t *node, const char *path)
{
    struct stat status;
    unsigned barred = key->type.barred_mode;
    if (barred == 0) {
        return ERR_OK;
    }
    if (access(path, R_OK) != 0 || stat(path, &status) != 0) {
        return refuse(reader, node, "%s: %s", path, strerror(errno));
    }
    return (status.st_mode & barred) == 0 ? ERR_OK
                                          : refuse(reader, node, "%s is open to others: run `chmod %o %s`",
                                                   path, status.st_mode & 0777 & ~barred, path);
}

static int read_value(struct reader *reader, const struct key *key, const yaml_node_t *node, void *value)
{
    char expected[VALUE_TEXT_SIZE], advice[VALUE_TEXT_SIZE] = "", text[DOCUMENT_SCALAR_MAX + 1] = "";
    bool is_single = scalar(node) != NULL && !document_is_null(node);
    if (is_single) {
        /* A block scalar ("key: >") ends with a line break. */
        size_t length = node->data.scalar.length;
        while (length > 0 && node->data.scalar.value[length - 1] == '\n') {
            length--;
        }
        (void)snprintf(text, sizeof text, "%.*s", (int)length, (const char *)node->data.scalar.value);
    }
    if (!is_single || !value_parse(&key->type, text, value)) {
        return refuse_value(reader, node, value_describe(&key->type, expected, sizeof expected),
                            is_single ? value_advise(&key->type, text, advice, sizeof advice) : "");
    }
    int rv = key->type.kind == VALUE_PATH ? make_absolute(reader, key, node, value) : ERR_OK;
    return rv == ERR_OK ? check_file(reader, key, node, value) : rv;
}

/* @node NULL: the key is not in @map. */
static int read_single(struct reader *reader, const struct key *key, const yaml_node_t *node,
                       const yaml_node_t *map, void *value)
{
    char expected[VALUE_TEXT_SIZE];
    bool is_optional = key->fallback != NULL && *key->fallback == '\0';
    if (node != NULL && !(is_optional && node->type == YAML_SCALAR_NODE && node->data.scalar.length == 0)) {
        return read_value(reader, key, node, value);
    }
    if (key->fallback == NULL) {
        return refuse(reader, map, "missing, expected %s",
                      value_describe(&key->type, expected, sizeof expected));
    }
    bool valid = is_optional || value_parse(&key->type, key->fallback, value);
    assert(valid);
    return ERR_OK;
}

/* What a check refuses gets its place here. */
static int run_check(struct reader *reader, const struct key *key, const yaml_node_t *node,
                     const void *object)
{
    struct error why = {0};
    return key->check == NULL || key->check(object, &why) == ERR_OK ? ERR_OK
                                                                    : refuse(reader, node, "%s", why.message);
}

static int check_length(struct reader *reader, const struct key *key, const yaml_node_t *node, size_t length)
{
    if (length < key->elements_least || length > key->elements_most) {
        return refuse(reader, node, "expected %zu to %zu elements, not %zu", key->elements_least,
                      key->elements_most, length);
    }
    return ERR_OK;
}

/* The next free element of an array, counted from now on. */
static void *add_element(const struct key *key, void *object)
{
    unsigned *count = (unsigned *)(void *)((char *)object + key->count_offset);
    return (char *)object + key->offset + key->element_size * (*count)++;
}

static int read_map(struct reader *reader, const struct key *keys, const yaml_node_t *map,
                    const yaml_node_t *parent, void *object);

/* A single value counts as a list of one: "events: switch". */
static size_t count_items(const yaml_node_t *list)
{
    return list->type == YAML_SEQUENCE_NODE
               ? (size_t)(list->data.sequence.items.top - list->data.sequence.items.start)
               : 1;
}

static const yaml_node_t *item_at(struct reader *reader, const yaml_node_t *list, size_t i)
{
    return list->type == YAML_SEQUENCE_NODE
               ? document_node(&reader->document, list->data.sequence.items.start[i])
               : list;
}

static int read_list(struct reader *reader, const struct key *key, const yaml_node_t *list, void *object)
{
    if (list->type == YAML_MAPPING_NODE || (list->type == YAML_SCALAR_NODE && key->keys != NULL)) {
        return refuse_value(reader, list, "a list", "begin each element with \"- \"");
    }
    int rv = check_length(reader, key, list, count_items(list));
    for (size_t i = 0; rv == ERR_OK && i < count_items(list); i++) {
        const yaml_node_t *node = item_at(reader, list, i);
        void *element = add_element(key, object);
        rv = key->keys == NULL ? read_value(reader, key, node, element)
                               : read_map(reader, key->keys, node, list, element);
        rv = rv == ERR_OK ? run_check(reader, key, node, object) : rv;
    }
    return rv;
}

static int read_set(struct reader *reader, const struct key *key, const yaml_node_t *list, uint32_t *ret_set)
{
    for (size_t i = 0; i < count_items(list); i++) {
        int word = 0;
        int rv = read_value(reader, key, item_at(reader, list, i), &word);
        if (rv != ERR_OK) {
            return rv;
        }
        *ret_set |= UINT32_C(1) << word;
    }
    return ERR_OK;
}

static int read_pairs(struct reader *reader, const struct key *key, const yaml_node_t *map, void *object)
{
    struct document_entries entries;
    int rv = read_entries(reader, NULL, map, &entries);
    rv = rv == ERR_OK ? check_length(reader, key, map, entries.n) : rv;
    for (size_t i = 0; rv == ERR_OK && i < entries.n; i++) {
        const yaml_node_t *value = entries.list[i].value;
        const char *name = scalar(entries.list[i].key), *text = document_is_null(value) ? "" : scalar(value);
        if (text == NULL || strlen(name) + strlen("=") + strlen(text) >= key->element_size) {
            return refuse(reader, value, "%.60s: expected text, with its name less than %zu bytes", name,
                          key->element_size - 1);
        }
        if (strstr(text, FILE_BAD_BYTE) != NULL) {
            return refuse(reader, value, "%.60s: invalid character; save the file as UTF-8", name);
        }
        (void)sprintf(add_element(key, object), "%s=%s", name, text);
    }
    return rv;
}

/* @node NULL: the key is not in @map. */
static int read_key(struct reader *reader, const struct key *key, const yaml_node_t *node,
                    const yaml_node_t *map, void *object)
{
    void *member = (char *)object + key->offset;
    if (key->shape == KEY_TREE) {
        return ERR_OK;
    }
    if (key->shape == KEY_SINGLE) {
        return read_single(reader, key, node, map, member);
    }
    if (key->shape == KEY_MAP) {
        return read_map(reader, key->keys, node, map, object);
    }
    if (node == NULL) {
        return key->elements_least == 0 ? ERR_OK : refuse(reader, map, "missing, expected a list");
    }
    return key->shape == KEY_LIST  ? read_list(reader, key, node, object)
           : key->shape == KEY_SET ? read_set(reader, key, node, member)
                                   : read_pairs(reader, key, node, object);
}

/* @map NULL: it is not in @parent, and all its keys have their defaults. */
static int read_map(struct reader *reader, const struct key *keys, const yaml_node_t *map,
                    const yaml_node_t *parent, void *object)
{
    struct document_entries entries;
    int rv = read_entries(reader, keys, map, &entries);
    for (const struct key *key = keys; rv == ERR_OK && key->name != NULL; key++) {
        const yaml_node_t *node = NULL, *place = map == NULL ? parent : map;
        for (unsigned i = 0; i < entries.n; i++) {
            if (spelling_is_same(scalar(entries.list[i].key), key->name)) {
                place = entries.list[i].value;
                node = document_is_null(place) ? NULL : place; /* Null asks for the default. */
            }
        }
        size_t length = path_enter(reader->path, key->name);
        rv = read_key(reader, key, node, place, object);
        if (rv == ERR_OK && key->shape != KEY_LIST) {
            rv = run_check(reader, key, place, object);
        }
        path_leave(reader->path, length);
    }
    return rv;
}

int keys_read(const struct key *keys, const char *text, size_t length, const char *name, void *object,
              struct error *err)
{
    struct reader reader = {.err = err};
    int rv = document_open(&reader.document, text, length, name, err);
    if (rv != ERR_OK) {
        return rv;
    }
    const yaml_node_t *root = document_root(&reader.document);
    rv = read_map(&reader, keys, root, root, object);
    if (rv != ERR_OK && root == NULL) { /* An empty file is valid where every key has a default. */
        rv = error_set(err, ERR_INVALID, "%s: is empty", name);
    }
    document_close(&reader.document);
    return rv;
}
