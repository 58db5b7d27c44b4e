/* YAML files in and out of structs by one table of keys each.
 *
 * A table says how each key is called, what it takes, its default (written as in the file) and where it goes:
 *
 *     static const struct key raft_keys[] = {
 *         KEY("election_timeout", struct config, election_timeout_ms, DURATION, "500ms"), KEYS_END};
 *
 * What no table has, is given twice, or is not of its type is refused with the file, the line, the key and
 * what was expected: `pgregent.yaml:12: raft.heartbeat: expected a duration from 10ms to 10s, not "5h"`.
 * A key whose value is null counts as not given. */
#ifndef YAML_KEYS_H
#define YAML_KEYS_H

#include "base/error.h"
#include "yaml/value.h"

enum key_shape {
    KEY_SINGLE, /* One value of .type. */
    KEY_MAP,    /* .keys, which fill members of the same struct: files may be deeper than structs. */
    KEY_LIST,   /* An array; each element is a mapping of .keys, or a value of .type where there are none. */
    KEY_SET,    /* A list of .type.words; a bit for each in a uint32_t. */
    KEY_PAIRS,  /* A mapping of names that are free to text; an array of "name=text". */
    KEY_TREE,   /* Anything. It has no member, and is left to tree_read(). */
};

struct key {
    const char *name;
    enum key_shape shape;
    size_t offset;
    struct value_type type;
    const char *fallback;   /* SINGLE: the default; "" leaves the member zero, NULL: must be given. */
    const char *implied;    /* What applies while the member is zero, for display: "30s", "same as host". */
    const struct key *keys; /* Ends with KEYS_END. */
    size_t count_offset;    /* LIST, PAIRS: where the unsigned is that counts the elements, */
    size_t element_size;
    size_t elements_least, elements_most;
    /* Called when the key or, in a list, one more element has been read; @object is the struct it stands in.
     * What it refuses is told with the line. */
    int (*check)(const void *object, struct error *err);
};

#define KEY(key_name, owner, member, value_kind, default_text, ...)                                          \
    {                                                                                                        \
        .name = (key_name), .offset = offsetof(owner, member), .fallback = (default_text), .type = {         \
            .kind = VALUE_##value_kind,                                                                      \
            .size = sizeof(((owner *)0)->member),                                                            \
            __VA_ARGS__                                                                                      \
        }                                                                                                    \
    }
/* The member stays zero unless the key is given, and its user applies the default. A key that was added after the first
 * release needs that, because an earlier release cannot read it in a file or in the Raft log. */
#define KEY_IMPLIED(key_name, owner, member, value_kind, implied_text, ...)                                  \
    {                                                                                                        \
        .name = (key_name), .offset = offsetof(owner, member), .fallback = "", .implied = (implied_text),    \
        .type = {                                                                                            \
            .kind = VALUE_##value_kind,                                                                      \
            .size = sizeof(((owner *)0)->member),                                                            \
            __VA_ARGS__                                                                                      \
        }                                                                                                    \
    }
#define KEY_ARRAY(key_name, key_shape, owner, member, count, ...)                                            \
    {                                                                                                        \
        .name = (key_name), .shape = (key_shape), .offset = offsetof(owner, member),                         \
        .count_offset = offsetof(owner, count), .element_size = sizeof(((owner *)0)->member[0]),             \
        .type.size = sizeof(((owner *)0)->member[0]),                                                        \
        .elements_most = sizeof(((owner *)0)->member) / sizeof(((owner *)0)->member[0]), __VA_ARGS__         \
    }
#define KEYS_END                                                                                             \
    {                                                                                                        \
        .name = NULL                                                                                         \
    }

/* Fill @object, which the caller has zeroed, from the text of the file @name. Paths in it count from there.
 * ERR_INVALID with the first thing that is wrong. */
int keys_read(const struct key *keys, const char *text, size_t length, const char *name, void *object,
              struct error *err);

/* The default as the manual shows it: a value, the words of .implied, "none" or "required". */
const char *key_default(const struct key *key);

/* The same as a file, with the defaults written out; for tables without sets and pairs. The caller frees it.
 */
char *keys_write(const struct key *keys, const void *object);

/* Calls @report for each value that differs: "durability.acks", "1", "2". Elements of a list are the same
 * when their first members are; one that only one side has comes whole, with NULL for the other side. A key that
 * is not given has "", and @implied says what then applies, or is NULL. */
typedef void (*keys_difference_cb)(void *data, const char *path, const char *before, const char *after,
                                   const char *implied);
void keys_compare(const struct key *keys, const void *before, const void *after, keys_difference_cb report,
                  void *data);

#endif
