#include "yaml/document.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { SHOWN_BYTES_MAX = 60 };

/* --- Messages */

static bool ends_line(const char *text)
{
    return *text == '\n' || (*text == '\r' && text[1] != '\n');
}

/* Lines count from 0, as in libyaml. */
static const char *find_line(const struct document *document, size_t line)
{
    const char *text = document->text;
    for (; line > 0 && *text != '\0'; text++) {
        line -= ends_line(text);
    }
    return text;
}

/* YAML reads an unquoted [fd00::11]:7431 as a list. */
static bool has_bare_ipv6(const char *line)
{
    for (const char *c = line; *c != '\0' && strchr("\r\n#", *c) == NULL; c++) {
        size_t length = *c == '[' ? strspn(c + 1, "0123456789abcdefABCDEF:.") : 0;
        bool is_quoted = c > line && (c[-1] == '"' || c[-1] == '\'');
        const char *colon = memchr(c, ':', length + 1);
        if (!is_quoted && length > 0 && (c[1 + length] == ']' || c[1 + length] == '%') && colon != NULL &&
            colon + 1 + strcspn(colon + 1, ":") <= c + length) {
            return true;
        }
    }
    return false;
}

static bool line_has(const char *line, const char *text)
{
    const char *found = strstr(line, text);
    return found != NULL && (size_t)(found - line) < strcspn(line, "\r\n");
}

/* Causes that are hard to see. Most come with text pasted from a web page or a chat. */
static const char *advise(const char *line)
{
    if (has_bare_ipv6(line)) {
        return "; an IPv6 address in brackets needs quotes, as in \"[fd00::11]:7431\"";
    }
    if (line_has(line, "\u00a0")) {
        return "; replace the no-break space in this line by an ordinary one";
    }
    if (line_has(line, "\u201c") || line_has(line, "\u2018")) {
        return "; replace the curly quotes in this line by straight ones";
    }
    return strncmp(line, "```", 3) == 0 ? "; remove the Markdown fence" : "";
}

static int refuse_line(const struct document *document, size_t line, struct error *err, const char *what)
{
    return error_set(err, ERR_INVALID, "%s:%zu: %s%s", document->name, line + 1, what,
                     advise(find_line(document, line)));
}

int document_refuse(const struct document *document, const yaml_node_t *node, struct error *err,
                    const char *format, ...)
{
    char what[sizeof err->message];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(what, sizeof what, format, args);
    va_end(args);
    return refuse_line(document, node == NULL ? 0 : node->start_mark.line, err, what);
}

static int refuse_syntax(const struct document *document, const yaml_parser_t *parser, struct error *err)
{
    char what[sizeof err->message];
    size_t line = parser->problem_mark.line;
    if (parser->error == YAML_MEMORY_ERROR) {
        return error_set(err, ERR_NOMEM, "%s: %s", document->name, error_text(ERR_NOMEM));
    }
    if (parser->error == YAML_READER_ERROR) { /* It has an offset instead of a line. */
        line = 0;
        for (size_t i = 0; i < parser->problem_offset && i < document->length; i++) {
            line += ends_line(document->text + i);
        }
        (void)snprintf(what, sizeof what, "not YAML: %s; save the file as UTF-8 text", parser->problem);
        return refuse_line(document, line, err, what);
    }
    const char *text = find_line(document, line);
    if (text[strspn(text, " -")] == '\t') {
        return refuse_line(document, line, err, "not YAML: the line is indented with a tab; use spaces");
    }
    if (line > 0 && line_has(find_line(document, line - 1), "\u00a0")) { /* libyaml stumbles a line later. */
        return refuse_line(document, line - 1, err, "not YAML");
    }
    size_t used = (size_t)snprintf(what, sizeof what, "not YAML: %s", parser->problem);
    if (parser->context != NULL && parser->context_mark.line != line && used < sizeof what) {
        (void)snprintf(what + used, sizeof what - used, " (%s, line %zu)", parser->context,
                       parser->context_mark.line + 1);
    }
    return refuse_line(document, line, err, what);
}

const char *document_show(const yaml_node_t *node, char ret_text[DOCUMENT_SHOWN_SIZE])
{
    if (node->type != YAML_SCALAR_NODE) {
        return node->type == YAML_MAPPING_NODE ? "a mapping" : "a list";
    }
    const char *text = (const char *)node->data.scalar.value;
    size_t length = strnlen(text, SHOWN_BYTES_MAX);
    while (length > 0 && ((unsigned char)text[length] & 0xc0U) == 0x80) { /* Inside a UTF-8 character. */
        length--;
    }
    (void)snprintf(ret_text, DOCUMENT_SHOWN_SIZE, "\"%.*s%s\"", (int)length, text,
                   text[length] == '\0' ? "" : "...");
    for (char *c = ret_text; *c != '\0'; c++) {
        if ((unsigned char)*c < ' ' || *c == '\x7f') {
            *c = '?';
        }
    }
    return ret_text;
}

/* --- Loading */

/* YAML allows tabs on blank lines and before comments, but libyaml does not. */
static void replace_harmless_tabs(char *text)
{
    while (*text != '\0') {
        size_t blanks = strspn(text, " \t");
        if (strchr("\r\n#", text[blanks]) != NULL) {
            (void)memset(text, ' ', blanks);
        }
        text += strcspn(text, "\r\n");
        text += strspn(text, "\r\n");
    }
}

static int depth_change(yaml_token_type_t type)
{
    if (type == YAML_BLOCK_SEQUENCE_START_TOKEN || type == YAML_BLOCK_MAPPING_START_TOKEN ||
        type == YAML_FLOW_SEQUENCE_START_TOKEN || type == YAML_FLOW_MAPPING_START_TOKEN) {
        return 1;
    }
    bool ends = type == YAML_BLOCK_END_TOKEN || type == YAML_FLOW_SEQUENCE_END_TOKEN ||
                type == YAML_FLOW_MAPPING_END_TOKEN;
    return ends ? -1 : 0;
}

static size_t text_length(const yaml_token_t *token)
{
    if (token->type == YAML_TAG_DIRECTIVE_TOKEN) { /* libyaml copies the prefix for each use. */
        return strlen((const char *)token->data.tag_directive.prefix);
    }
    return token->type == YAML_SCALAR_TOKEN ? token->data.scalar.length : 0;
}

/* libyaml takes quadratic time in the depth and in the number of anchors, so the tokens are counted before a
 * tree is built. Syntax errors are left to the loader, which may find an earlier one. */
static int check_limits(struct document *document, yaml_parser_t *parser, struct error *err)
{
    int depth = 0;
    yaml_token_t token;
    for (unsigned n = 1; yaml_parser_scan(parser, &token) != 0 && token.type != YAML_NO_TOKEN; n++) {
        size_t line = token.start_mark.line + 1;
        size_t length = text_length(&token);
        depth = (depth < 0 ? 0 : depth) + depth_change(token.type);
        yaml_token_delete(&token);
        if (depth > DOCUMENT_DEPTH_MAX) {
            return error_set(err, ERR_INVALID, "%s:%zu: nested too deeply: the depth limit is %d levels",
                             document->name, line, DOCUMENT_DEPTH_MAX);
        }
        if (length > DOCUMENT_SCALAR_MAX) {
            return error_set(err, ERR_INVALID, "%s:%zu: a value is longer than the limit of %d bytes",
                             document->name, line, DOCUMENT_SCALAR_MAX);
        }
        if (n > DOCUMENT_TOKENS_MAX) {
            return error_set(err, ERR_INVALID,
                             "%s:%zu: too many keys and values: the limit is %d YAML tokens", document->name,
                             line, DOCUMENT_TOKENS_MAX);
        }
    }
    return ERR_OK;
}

/* Keeps the one document that has content. Templates often leave empty ones around it. */
static int load(struct document *document, yaml_parser_t *parser, struct error *err)
{
    for (;;) {
        yaml_document_t tree;
        if (yaml_parser_load(parser, &tree) == 0) {
            return refuse_syntax(document, parser, err);
        }
        const yaml_node_t *root = yaml_document_get_root_node(&tree);
        bool is_last = root == NULL;
        bool is_empty = is_last || document_is_null(root);
        if (!is_empty && document_root(document) == NULL) {
            document->tree = tree;
            continue;
        }
        int rv = is_empty ? ERR_OK
                          : document_refuse(document, root, err, "expected the end, not a second document");
        yaml_document_delete(&tree);
        if (is_last || rv != ERR_OK) {
            return rv;
        }
    }
}

static int run_pass(struct document *document,
                    int (*pass)(struct document *, yaml_parser_t *, struct error *), struct error *err)
{
    yaml_parser_t parser;
    if (yaml_parser_initialize(&parser) == 0) {
        return error_set(err, ERR_NOMEM, "%s: %s", document->name, error_text(ERR_NOMEM));
    }
    yaml_parser_set_input_string(&parser, (const unsigned char *)document->text, document->length);
    int rv = pass(document, &parser, err);
    yaml_parser_delete(&parser);
    return rv;
}

int document_open(struct document *ret_document, const char *text, size_t length, const char *name,
                  struct error *err)
{
    *ret_document = (struct document){.name = name, .text = calloc(1, length + 1), .length = length};
    if (ret_document->text == NULL) {
        return error_set(err, ERR_NOMEM, "%s: %s", name, error_text(ERR_NOMEM));
    }
    if (length > 0) {
        (void)memcpy(ret_document->text, text, length);
    }
    replace_harmless_tabs(ret_document->text);
    int rv = run_pass(ret_document, check_limits, err);
    rv = rv == ERR_OK ? run_pass(ret_document, load, err) : rv;
    if (rv != ERR_OK) {
        document_close(ret_document);
    }
    return rv;
}

void document_close(struct document *document)
{
    if (document_root(document) != NULL) {
        yaml_document_delete(&document->tree);
    }
    free(document->text);
    document->text = NULL;
}

/* --- The tree */

const yaml_node_t *document_root(struct document *document)
{
    return yaml_document_get_root_node(&document->tree);
}

const yaml_node_t *document_node(struct document *document, int index)
{
    return yaml_document_get_node(&document->tree, index);
}

static bool is_plain(const yaml_node_t *node, const char *text)
{
    return node->type == YAML_SCALAR_NODE && node->data.scalar.style == YAML_PLAIN_SCALAR_STYLE &&
           strcmp((const char *)node->data.scalar.value, text) == 0;
}

bool document_is_null(const yaml_node_t *node)
{
    return is_plain(node, "") || is_plain(node, "~") || is_plain(node, "null") || is_plain(node, "Null") ||
           is_plain(node, "NULL");
}

/* An alias may point to its own ancestor, or double the work on each level, so every step is counted. */
struct expansion {
    struct document *document;
    struct document_entries *entries;
    unsigned n_steps, n_sources;
    struct error *err;
};

static int take_step(struct expansion *expansion, const yaml_node_t *node)
{
    return ++expansion->n_steps <= DOCUMENT_ENTRIES_MAX
               ? ERR_OK
               : document_refuse(expansion->document, node, expansion->err,
                                 "too many keys in one mapping: the limit is %d, merged ones included",
                                 DOCUMENT_ENTRIES_MAX);
}

/* Adds the pairs of @map other than "<<". */
static int add_own(struct expansion *expansion, const yaml_node_t *map)
{
    unsigned source = expansion->n_sources++;
    for (const yaml_node_pair_t *pair = map->data.mapping.pairs.start; pair < map->data.mapping.pairs.top;
         pair++) {
        const yaml_node_t *key = document_node(expansion->document, pair->key);
        if (take_step(expansion, key) != ERR_OK) {
            return ERR_INVALID;
        }
        if (!is_plain(key, "<<")) {
            expansion->entries->list[expansion->entries->n++] =
                (struct document_entry){key, document_node(expansion->document, pair->value), source};
        }
    }
    return ERR_OK;
}

/* @node is a mapping, or the list of mappings after a "<<". */
/* NOLINTNEXTLINE(misc-no-recursion): bounded by DOCUMENT_DEPTH_MAX. */
static int expand(struct expansion *expansion, const yaml_node_t *node, unsigned depth)
{
    struct document *document = expansion->document;
    int rv = ERR_OK;
    if (depth > DOCUMENT_DEPTH_MAX) {
        return document_refuse(document, node, expansion->err,
                               "merge keys (<<) are circular or nested deeper than the limit of %d levels",
                               DOCUMENT_DEPTH_MAX);
    }
    if (node->type == YAML_SEQUENCE_NODE) {
        for (const yaml_node_item_t *item = node->data.sequence.items.start;
             rv == ERR_OK && item < node->data.sequence.items.top; item++) {
            rv = take_step(expansion, node);
            rv = rv == ERR_OK ? expand(expansion, document_node(document, *item), depth + 1) : rv;
        }
        return rv;
    }
    if (node->type != YAML_MAPPING_NODE) {
        return document_refuse(
            document, node, expansion->err,
            "a merge key (<<) takes a mapping or a list of mappings, as in \"<<: *defaults\"");
    }
    rv = add_own(expansion, node);
    for (const yaml_node_pair_t *pair = node->data.mapping.pairs.start;
         rv == ERR_OK && pair < node->data.mapping.pairs.top; pair++) {
        if (is_plain(document_node(document, pair->key), "<<")) {
            rv = expand(expansion, document_node(document, pair->value), depth + 1);
        }
    }
    return rv;
}

int document_entries(struct document *document, const yaml_node_t *map, struct document_entries *ret_entries,
                     struct error *err)
{
    struct expansion expansion = {.document = document, .entries = ret_entries, .err = err};
    ret_entries->n = 0;
    return expand(&expansion, map, 0);
}
