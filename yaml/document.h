/* One YAML document as a libyaml tree, plus what libyaml leaves to its user: limits, nulls, merge keys, and
 * error messages that name the usual mistakes. The leader parses specifications on its event loop, so the work
 * for any input is bounded. */
#ifndef YAML_DOCUMENT_H
#define YAML_DOCUMENT_H

#include <stdbool.h>
#include <stddef.h>
#include <yaml.h>

#include "base/error.h"

enum {
    DOCUMENT_DEPTH_MAX = 16,     /* Of nested lists and mappings, and of merges within merges. */
    DOCUMENT_TOKENS_MAX = 10000, /* A pair "key: value" has four. */
    DOCUMENT_SCALAR_MAX = 4096,  /* Bytes */
    DOCUMENT_ENTRIES_MAX = 128,  /* Keys of one mapping and of everything merged into it. */
    DOCUMENT_SHOWN_SIZE = 80,
};

struct document {
    const char *name; /* Of the file, for messages. */
    char *text;       /* Owned. */
    size_t length;
    yaml_document_t tree;
};

/* ERR_INVALID: not YAML, more than one document, or beyond a limit. Close it only after success. */
int document_open(struct document *ret_document, const char *text, size_t length, const char *name,
                  struct error *err);
void document_close(struct document *document);

/* NULL: the document is empty. */
const yaml_node_t *document_root(struct document *document);
const yaml_node_t *document_node(struct document *document, int index);

/* Nothing, ~ or null, without quotes. */
bool document_is_null(const yaml_node_t *node);

struct document_entries {
    unsigned n;
    struct document_entry {
        const yaml_node_t *key, *value;
        unsigned source; /* The same for entries that were written in the same mapping. */
    } list[DOCUMENT_ENTRIES_MAX];
};

/* The pairs of @map, followed by those that it merges with "<<". Of equal keys, the first one counts. */
int document_entries(struct document *document, const yaml_node_t *map, struct document_entries *ret_entries,
                     struct error *err);

/* For messages: "a list", "a mapping", or the start of a scalar in quotes, without control characters. */
const char *document_show(const yaml_node_t *node, char ret_text[DOCUMENT_SHOWN_SIZE]);

/* Returns ERR_INVALID with "file:line: message". @node NULL: the first line. */
int document_refuse(const struct document *document, const yaml_node_t *node, struct error *err,
                    const char *format, ...) __attribute__((format(printf, 4, 5)));

#endif
