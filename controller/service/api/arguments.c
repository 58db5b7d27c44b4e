/* The arguments of a call. They may come in the query string, a JSON body or a form body. All are checked and
 * rewritten into one canonical query, which is the only form that the handlers and an older leader read. */
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/units.h"
#include "base/zone.h"
#include "cluster/reasons.h"
#include "controller/service/api/internal.h"

enum {
    /* Release 0.1.0 silently truncates a longer query that is forwarded to it. */
    FORWARDED_QUERY_MAX = 511,
    FILE_NAME_MAX = 400,
    TARGET_MAX = 100,
    ADDRESS_MAX = sizeof((struct raftlog_member *)0)->peer - 1,
};

static const struct argument_type types[] = {
    {"accept_data_loss", ARGUMENT_BOOLEAN, 0},
    {"accept_loss", ARGUMENT_BOOLEAN, 0},
    {"address", ARGUMENT_TEXT, ADDRESS_MAX},
    {"after", ARGUMENT_TEXT, EVENT_ID_SIZE - 1},
    {"api", ARGUMENT_TEXT, ADDRESS_MAX},
    {"at", ARGUMENT_TEXT, NAME_SIZE - 1},
    {"backup", ARGUMENT_TEXT, NAME_SIZE - 1},
    {"beside", ARGUMENT_BOOLEAN, 0},
    {"cluster", ARGUMENT_TEXT, NAME_SIZE - 1},
    {"committed_epoch", ARGUMENT_INTEGER, 0},
    {"confirmed", ARGUMENT_BOOLEAN, 0},
    {"deadline", ARGUMENT_DURATION, 0},
    {"dry_run", ARGUMENT_BOOLEAN, 0},
    {"fresh", ARGUMENT_BOOLEAN, 0},
    {"event", ARGUMENT_TEXT, NAME_SIZE - 1},
    {"every", ARGUMENT_DURATION, 0},
    {"file", ARGUMENT_TEXT, FILE_NAME_MAX},
    {"for", ARGUMENT_DURATION, 0},
    {"force", ARGUMENT_BOOLEAN, 0},
    {"full", ARGUMENT_BOOLEAN, 0},
    {"full_every", ARGUMENT_DURATION, 0},
    {"id", ARGUMENT_TEXT, NAME_SIZE - 1},
    {"if_revision", ARGUMENT_TEXT, REVISION_SIZE - 1},
    {"if_version", ARGUMENT_INTEGER, 0},
    {"in_place", ARGUMENT_BOOLEAN, 0},
    {"issued_since", ARGUMENT_INTEGER, 0},
    {"keep", ARGUMENT_TEXT, NAME_SIZE - 1},
    {"keeps", ARGUMENT_TEXT, UNITS_TEXT_SIZE - 1},
    {"lag", ARGUMENT_TEXT, UNITS_TEXT_SIZE - 1},
    {"min_lsn", ARGUMENT_TEXT, UNITS_TEXT_SIZE - 1},
    {"node", ARGUMENT_TEXT, NAME_SIZE - 1},
    {"peer", ARGUMENT_TEXT, ADDRESS_MAX},
    {"pending", ARGUMENT_BOOLEAN, 0},
    {"plan", ARGUMENT_TEXT, TEXT_SIZE - 1},
    {"prove_every", ARGUMENT_DURATION, 0},
    {"reason", ARGUMENT_TEXT, TEXT_SIZE - 1},
    {"release", ARGUMENT_BOOLEAN, 0},
    {"repository", ARGUMENT_TEXT, NAME_SIZE - 1},
    {"restart", ARGUMENT_BOOLEAN, 0},
    {"skip_hooks", ARGUMENT_LIST, TEXT_SIZE - 1},
    {"source", ARGUMENT_TEXT, NAME_SIZE - 1},
    {"staging", ARGUMENT_BOOLEAN, 0},
    {"take_over", ARGUMENT_TEXT, NAME_SIZE - 1},
    {"target", ARGUMENT_TEXT, TARGET_MAX},
    {"task", ARGUMENT_TEXT, NAME_SIZE - 1},
    {"time_zone", ARGUMENT_TEXT, ZONE_SIZE - 1},
    {"timeline", ARGUMENT_INTEGER, 0},
    {"to", ARGUMENT_TEXT, NAME_SIZE - 1},
    {"undo", ARGUMENT_BOOLEAN, 0},
    {"witness", ARGUMENT_BOOLEAN, 0},
};

static const char *const expectations[] = {
    [ARGUMENT_TEXT] = "a string",
    [ARGUMENT_LIST] = "names, separated by commas or as an array of strings",
    [ARGUMENT_BOOLEAN] = "true or false",
    [ARGUMENT_INTEGER] = "a number from 0 to 4294967295",
    [ARGUMENT_DURATION] = "a duration such as 500ms, 30s or 5min",
};

/* The canonical query while it is being built. */
struct reader {
    const struct route *route;
    json_t *values; /* Name to canonical text. */
    json_t *named;  /* The names met so far in the query, or in the body. */
    struct error *err;
};

const struct argument_type *argument_type_find(const char *name, size_t length)
{
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (strlen(types[i].name) == length && strncmp(types[i].name, name, length) == 0) {
            return &types[i];
        }
    }
    return NULL;
}

/* NULL: the route has no such argument, and reader->err says so. */
static const struct argument_type *find_type(const struct reader *reader, const char *name)
{
    const char *known = reader->route->arguments;
    for (const char *at = known; *at != '\0'; at += strspn(at, " ")) {
        size_t length = strcspn(at, " ");
        if (length == strlen(name) && strncmp(at, name, length) == 0) {
            return argument_type_find(at, length);
        }
        at += length;
    }
    (void)error_report(reader->err, ERR_INVALID,
                       PROBLEM(.code = REASON_UNKNOWN_ARGUMENT,
                               .message = PHRASE("unknown argument \"%.60s\"; this route takes %s", name,
                                                 *known == '\0' ? "none" : known)));
    return NULL;
}

static int refuse_value(const struct reader *reader, const struct argument_type *type, const char *value)
{
    return error_set(reader->err, ERR_INVALID, "%s: expected %s, not \"%.60s\"", type->name,
                     expectations[type->kind], value);
}

/* NULL: @value is not of that kind. */
static json_t *normalize(enum argument_kind kind, const char *value)
{
    uint64_t number = 0;
    size_t length = strlen(value);
    switch (kind) {
    case ARGUMENT_BOOLEAN:
        return strcasecmp(value, "true") == 0    ? json_string("true")
               : strcasecmp(value, "false") == 0 ? json_string("false")
                                                 : NULL;
    case ARGUMENT_INTEGER:
        number = length > 0 && strspn(value, "0123456789") == length ? strtoull(value, NULL, 10) : UINT64_MAX;
        return number <= UINT32_MAX ? json_sprintf("%" PRIu64, number) : NULL;
    case ARGUMENT_DURATION: /* The core takes zero for "not given". */
        return duration_parse(value, &number) ? json_sprintf("%" PRIu64 "ms", number) : NULL;
    case ARGUMENT_LIST:
        if (length == 0 || *value == ',' || value[length - 1] == ',' || strstr(value, ",,") != NULL) {
            return NULL;
        }
        break;
    case ARGUMENT_TEXT: break;
    }
    return json_string(value);
}

static int add_value(const struct reader *reader, const struct argument_type *type, const char *value)
{
    if (json_object_get(reader->named, type->name) != NULL) {
        return error_set(reader->err, ERR_INVALID, "%s is given more than once", type->name);
    }
    (void)json_object_set_new(reader->named, type->name, json_true());
    if (type->most != 0 && strlen(value) > type->most) {
        return error_set(reader->err, ERR_INVALID, "%s is too long: %zu bytes, and the limit is %zu",
                         type->name, strlen(value), type->most);
    }
    if (strpbrk(value, "\r\n") != NULL) {
        return error_set(reader->err, ERR_INVALID, "%s must be a single line", type->name);
    }
    /* An empty min_lsn, such as an unset variable, must not pass for no condition. */
    if (type->kind != ARGUMENT_BOOLEAN && *value == '\0' && strcmp(type->name, "min_lsn") != 0) {
        return ERR_OK; /* Not given, as in release 0.1.0. */
    }
    json_t *canonical = normalize(type->kind, value);
    if (canonical == NULL) {
        return type->kind == ARGUMENT_TEXT
                   ? error_set(reader->err, ERR_INVALID, "%s must be UTF-8", type->name)
                   : refuse_value(reader, type, value);
    }
    const json_t *earlier = json_object_get(reader->values, type->name);
    if (earlier != NULL && !json_equal(earlier, canonical)) {
        json_decref(canonical);
        return error_set(reader->err, ERR_INVALID,
                         "%s has different values in the query string and in the body", type->name);
    }
    (void)json_object_set_new(reader->values, type->name, canonical);
    return ERR_OK;
}

/* Decodes application/x-www-form-urlencoded text in place. */
static bool decode_form_text(char *text)
{
    char *out = text;
    for (const char *in = text; *in != '\0'; in++, out++) {
        if (*in != '%') {
            *out = (char)(*in == '+' ? ' ' : *in);
            continue;
        }
        if (!isxdigit((unsigned char)in[1]) || !isxdigit((unsigned char)in[2])) {
            return false;
        }
        const char digits[] = {in[1], in[2], '\0'};
        *out = (char)strtoul(digits, NULL, 16);
        if (*out == '\0') {
            return false;
        }
        in += 2;
    }
    *out = '\0';
    return true;
}

/* "name=value" pairs: one per line in a query, which is already decoded, or separated by "&" in a form. */
static int read_pairs(const struct reader *reader, const char *text, size_t length, bool is_form)
{
    char *copy = strndup(text, length), *rest = copy;
    int rv = copy == NULL ? error_set(reader->err, ERR_NOMEM, "%s", error_text(ERR_NOMEM)) : ERR_OK;
    while (rv == ERR_OK && rest != NULL) {
        char *value = strsep(&rest, is_form ? "&" : "\n");
        if (*value == '\0') {
            continue;
        }
        char *name = strsep(&value, "=");
        if (is_form && (value == NULL || !decode_form_text(name) || !decode_form_text(value))) {
            rv = error_set(reader->err, ERR_INVALID,
                           "the body is neither a JSON object nor a URL-encoded form");
            break;
        }
        const struct argument_type *type = find_type(reader, name);
        rv = type == NULL ? ERR_INVALID : add_value(reader, type, value == NULL ? "" : value);
    }
    free(copy);
    return rv;
}

/* NULL: not an array of names. */
static json_t *join_names(const json_t *array)
{
    json_t *joined = json_string("");
    for (size_t i = 0; joined != NULL && i < json_array_size(array); i++) {
        const char *name = json_string_value(json_array_get(array, i));
        json_t *longer =
            name == NULL ? NULL : json_sprintf("%s%s%s", json_string_value(joined), i == 0 ? "" : ",", name);
        json_decref(joined);
        joined = longer;
        if (json_string_length(joined) > FORWARDED_QUERY_MAX) {
            break; /* add_value() refuses it. */
        }
    }
    return joined;
}

static int add_json_value(const struct reader *reader, const struct argument_type *type, json_t *value)
{
    bool is_list = type->kind == ARGUMENT_LIST && json_is_array(value);
    /* A null flag is refused: {"dry_run": null} must not decide whether the primary moves. */
    if ((json_is_null(value) && type->kind != ARGUMENT_BOOLEAN) || (is_list && json_array_size(value) == 0)) {
        return ERR_OK;
    }
    json_t *text = NULL;
    if (type->kind == ARGUMENT_BOOLEAN) {
        text = json_is_boolean(value) ? json_string(json_is_true(value) ? "true" : "false") : NULL;
    } else if (type->kind == ARGUMENT_INTEGER) {
        text =
            json_is_integer(value) ? json_sprintf("%" JSON_INTEGER_FORMAT, json_integer_value(value)) : NULL;
    } else {
        text = is_list ? join_names(value) : json_is_string(value) ? json_incref(value) : NULL;
    }
    int rv = text == NULL ? error_set(reader->err, ERR_INVALID, "%s has the wrong JSON type: expected %s",
                                      type->name, expectations[type->kind])
                          : add_value(reader, type, json_string_value(text));
    json_decref(text);
    return rv;
}

static int read_object(const struct reader *reader, json_t *object)
{
    const char *name;
    json_t *value;
    json_object_foreach(object, name, value)
    {
        const struct argument_type *type = find_type(reader, name);
        int rv = type == NULL ? ERR_INVALID : add_json_value(reader, type, value);
        if (rv != ERR_OK) {
            return rv;
        }
    }
    return ERR_OK;
}

/* Drops a byte-order mark and surrounding white space. */
static void trim(const char **text, size_t *length)
{
    static const char mark[] = "\xef\xbb\xbf";
    if (*length >= strlen(mark) && memcmp(*text, mark, strlen(mark)) == 0) {
        *text += strlen(mark);
        *length -= strlen(mark);
    }
    for (; *length > 0 && isspace((unsigned char)**text); --*length) {
        ++*text;
    }
    while (*length > 0 && isspace((unsigned char)(*text)[*length - 1])) {
        --*length;
    }
}

/* The body is a specification, or a JSON object that has one as "specification" next to the arguments. */
static int read_specification_body(const struct reader *reader, struct exchange *exchange, json_t *json)
{
    json_t *specification = json_object_get(json, "specification");
    if (specification == NULL) {
        return ERR_OK; /* The specification's parser refuses any argument in it as an unknown key. */
    }
    if (!json_is_string(specification)) {
        return error_set(reader->err, ERR_INVALID,
                         "specification: expected the text of the file as a string");
    }
    exchange->body = json_incref(specification);
    exchange->call.body = json_string_value(specification);
    exchange->call.length = json_string_length(specification);
    (void)json_object_del(json, "specification");
    return read_object(reader, json);
}

/* The content decides, not Content-Type: "curl -d" labels JSON as a form, and followers do not forward headers. */
static int read_body(const struct reader *reader, struct exchange *exchange)
{
    const char *text = exchange->call.body;
    size_t length = exchange->call.length;
    json_error_t problem;
    trim(&text, &length);
    bool is_json = length > 0 && (*text == '{' || *text == '[');
    json_t *json = is_json ? json_loadb(text, length, JSON_REJECT_DUPLICATES, &problem) : NULL;
    int rv = ERR_OK;
    if (route_takes_specification(reader->route)) {
        rv = read_specification_body(reader, exchange, json);
        json_decref(json);
        return rv;
    }
    if (json_is_object(json)) {
        rv = read_object(reader, json);
    } else if (json != NULL) {
        rv = error_set(reader->err, ERR_INVALID, "the body must be a JSON object, not an array");
    } else if (is_json) {
        rv = error_set(reader->err, ERR_INVALID, "the body is not valid JSON: line %d: %s", problem.line,
                       problem.text);
    } else if (length > 0 && (length != strlen("null") || memcmp(text, "null", length) != 0)) {
        rv = read_pairs(reader, text, length, true);
    }
    json_decref(json);
    exchange->call.body = "";
    exchange->call.length = 0;
    return rv;
}

static int write_query(const struct reader *reader, struct api_call *call)
{
    const char *name;
    json_t *value;
    size_t used = 0;
    call->query[0] = '\0';
    json_object_foreach(reader->values, name, value)
    {
        used += (size_t)snprintf(call->query + used, sizeof call->query - used, "%s%s=%s",
                                 used == 0 ? "" : "\n", name, json_string_value(value));
        if (used > FORWARDED_QUERY_MAX) {
            return error_set(reader->err, ERR_INVALID,
                             "the arguments are too long: the limit is %d bytes in all", FORWARDED_QUERY_MAX);
        }
    }
    return ERR_OK;
}

int arguments_read(struct exchange *exchange, struct error *err)
{
    struct api_call *call = &exchange->call;
    const struct reader reader = {
        .route = exchange->route, .values = json_object(), .named = json_object(), .err = err};
    int rv = reader.values == NULL || reader.named == NULL
                 ? error_set(err, ERR_NOMEM, "%s", error_text(ERR_NOMEM))
                 : read_pairs(&reader, call->query, strlen(call->query), false);
    if (rv == ERR_OK && strcmp(exchange->route->path, "/v1/certificates") != 0) { /* It passes its body on. */
        (void)json_object_clear(reader.named);
        rv = read_body(&reader, exchange);
    }
    if (rv == ERR_OK) {
        rv = write_query(&reader, call);
    }
    json_decref(reader.values);
    json_decref(reader.named);
    return rv;
}

const char *argument(const struct exchange *exchange, const char *name, char *ret_value, size_t size)
{
    size_t length = strlen(name);
    *ret_value = '\0';
    for (const char *line = exchange->call.query; *line != '\0'; line += strspn(line, "\n")) {
        size_t n = strcspn(line, "\n");
        if (strncmp(line, name, length) == 0 && line[length] == '=') {
            (void)snprintf(ret_value, size, "%.*s", (int)(n - length - 1), line + length + 1);
        }
        line += n;
    }
    return ret_value;
}

bool argument_is_true(const struct exchange *exchange, const char *name)
{
    char value[8];
    return strcmp(argument(exchange, name, value, sizeof value), "true") == 0;
}

bool route_takes_specification(const struct route *route)
{
    return strcmp(route->path, "/v1/apply") == 0 || strcmp(route->path, "/v1/check") == 0 ||
           ends_with(route->path, "/settings/apply");
}
