#include "cluster/declaration.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/file.h"
#include "base/json_each.h"
#include "base/memory.h"
#include "cluster/nocancel.h"
#include "cluster/spec.h"

#define LETTERS "abcdefghijklmnopqrstuvwxyz_"
#define DIGITS  "0123456789"
#define BLANKS  " \t"

/* Every spelling that PostgreSQL takes for a Boolean. */
#define ON  "on t tr tru true y ye yes 1"
#define OFF "of off f fa fal fals false n no 0"

#define SET_LOCALLY "Set it in postgresql.conf on each node."

static const char *const rule_sections[] = {"hba", "ident"};
const char *const rule_role_names[ON_ANY] = {"primary", "standbys"};

enum scope {
    SCOPE_CLUSTER,
    SCOPE_ROLE,
    SCOPE_NODE,
    SCOPE_SETTINGS /* A result of declaration_for_node(). */
};

static const struct reserved {
    const char *pattern;
    const char *allowed; /* The values that do no harm. NULL: none. */
    const char *why, *hint;
} reserved[] = {
    {"pgregent.*", NULL, "pgregent sets it.", NULL},
    {"primary_conninfo", NULL, "pgregent sets it on each standby.",
     "Use the section replication of the specification."},
    {"primary_slot_name", NULL, "pgregent sets it on each standby.", NULL},
    {"synchronous_standby_names", NULL, "pgregent chooses the synchronous standbys.",
     "Use the section durability of the specification."},
    {"synchronized_standby_slots", NULL, "pgregent sets it on the primary.", NULL},
    {"default_transaction_read_only", NULL, "pgregent sets it on a former primary.",
     "Set it for a role or a database."},
    {"restore_command", NULL, "pgregent overrides it during a failover or a repair.", SET_LOCALLY},
    {"recovery_min_apply_delay", NULL, "pgregent overrides it during a failover or a repair.",
     "Set it in postgresql.conf on the delayed standby."},
    {"recovery_target*", NULL, "A standby would stop following its primary.", NULL},
    {"promote_trigger_file", NULL, "A standby could be promoted without pgregent.", NULL},
    {"port", NULL, "The controllers would lose the server.", NULL},
    {"unix_socket_directories", NULL, "The agent would lose the server.", SET_LOCALLY},
    {"data_directory", NULL, "It says where a node's files are.", NULL},
    {"config_file", NULL, "It says where a node's files are.", NULL},
    {"hba_file", NULL, "It says where a node's files are.", NULL},
    {"ident_file", NULL, "It says where a node's files are.", NULL},
    {"external_pid_file", NULL, "It says where a node's files are.", NULL},
    {"include", NULL, "It is a directive, not a parameter.", NULL},
    {"include_dir", NULL, "It is a directive, not a parameter.", NULL},
    {"include_if_exists", NULL, "It is a directive, not a parameter.", NULL},
    {"fsync", ON, "A crash could lose acknowledged commits.", NULL},
    {"data_sync_retry", OFF, "A failed write could lose acknowledged commits.", NULL},
    {"full_page_writes", ON, "A crash could damage the data.", NULL},
    {"synchronous_commit", "on remote_apply true yes 1", "A failover could lose acknowledged commits.",
     "Set it in the transactions that may be lost."},
    {"wal_level", "replica logical hot_standby archive", "The standbys could not stream.", NULL},
    {"hot_standby", ON, "The controllers could not log in to a standby.", NULL},
    {"wal_log_hints", ON, "Without data checksums, a former primary could not be rewound.", NULL},
    {"allow_alter_system", ON, "A failover needs ALTER SYSTEM.", NULL},
    {NOCANCEL_ENABLED, ON " " OFF, "It is on or off.", NULL},
    {"ssl", ON, "The controllers and the standbys could not log in over TLS.", NULL},
};

/* Its other values have spaces. */
static const struct reserved serializable = {.allowed = "",
                                             .why = "The standbys would refuse every query.",
                                             .hint = "Set it for the roles that write, with ALTER ROLE."};

/* @words are separated by single spaces. */
static bool is_among(const char *words, const char *word, size_t length)
{
    while (*words != '\0') {
        size_t n = strcspn(words, " ");
        if (n == length && strncasecmp(words, word, n) == 0) {
            return true;
        }
        words += n + (words[n] == ' ');
    }
    return false;
}

static int refuse_invalid(struct error *err, const char *subject, const char *message, const char *detail)
{
    return error_report(
        err, ERR_INVALID,
        PROBLEM(.code = "setting_invalid", .subject = subject, .message = message, .detail = detail));
}

/* --- Secrets */

static bool ends_in_secret_word(const char *text, size_t length)
{
    static const char *const words[] = {"password", "passwd",     "passphrase", "secret",  "secrets",
                                        "token",    "secret_key", "access_key", "api_key", "private_key"};
    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        size_t n = strlen(words[i]);
        if (length >= n && strncasecmp(text + length - n, words[i], n) == 0) {
            return true;
        }
    }
    return false;
}

/* As in "password = x". pg_hba.conf allows quotes anywhere in a word. */
static bool assigns_secret(const char *text)
{
    char *word = allocate(strlen(text) + 1);
    size_t length = 0;
    for (; *text != '\0' && (*text != '=' || !ends_in_secret_word(word, length)); text++) {
        if (strchr(BLANKS "\"'", *text) == NULL) {
            word[length++] = *text;
        }
    }
    free(word);
    return *text != '\0';
}

/* As in "scheme://user:password@host". */
static bool has_uri_password(const char *text)
{
    while ((text = strstr(text, "://")) != NULL) {
        text += strlen("://");
        size_t length = strcspn(text, "@/" BLANKS);
        if (text[length] == '@' && memchr(text, ':', length) != NULL) {
            return true;
        }
    }
    return false;
}

bool declaration_is_secret(const char *name, const char *value)
{
    /* A switch such as "ext.require_password" holds none. */
    bool is_switch = *value == '\0' || is_among("on off true false", value, strlen(value));
    return (name != NULL && !is_switch && ends_in_secret_word(name, strlen(name))) || assigns_secret(value) ||
           has_uri_password(value);
}

static int refuse_secret(struct error *err, const char *subject, const char *what, const char *file)
{
    return error_report(
        err, ERR_REFUSED,
        PROBLEM(.code = "setting_secret", .subject = subject,
                .message = PHRASE("%s cannot be declared, because it contains a password or a key", what),
                .detail = "Declared settings are stored in the Raft log, and every viewer can read them.",
                .hint = PHRASE("Put it into %s on each node.", file)));
}

/* --- One parameter or rule */

static bool is_identifier(const char *text, size_t length)
{
    return length > 0 && strchr(LETTERS, *text) != NULL && strspn(text, LETTERS DIGITS) == length;
}

char *declaration_fold_name(char *name)
{
    for (char *c = name; *c != '\0'; c++) {
        *c = isascii(*c) ? (char)tolower(*c) : *c;
    }
    return name;
}

/* A configuration file takes one dot at most. */
static bool is_parameter_name(const char *name)
{
    size_t length = strcspn(name, ".");
    return strlen(name) <= DECLARATION_NAME_MAX && is_identifier(name, length) &&
           (name[length] == '\0' || is_identifier(name + length + 1, strlen(name + length + 1)));
}

static int check_line(const char *subject, const char *what, const char *text, struct error *err)
{
    if (strlen(text) > DECLARATION_VALUE_MAX) {
        return refuse_invalid(err, subject, PHRASE("%s is longer than %d bytes", what, DECLARATION_VALUE_MAX),
                              NULL);
    }
    if (strstr(text, FILE_BAD_BYTE) != NULL) {
        return refuse_invalid(err, subject, PHRASE("%s is not valid UTF-8", what), NULL);
    }
    for (const unsigned char *c = (const unsigned char *)text; *c != '\0'; c++) {
        if ((*c < ' ' && *c != '\t') || *c == 0x7f) {
            return refuse_invalid(err, subject, PHRASE("%s has a line break or a control character", what),
                                  NULL);
        }
    }
    return ERR_OK;
}

static int refuse_reserved(const struct reserved *rule, const char *name, const char *value,
                           struct error *err)
{
    const char *message = rule->allowed == NULL
                              ? PHRASE("parameter %s cannot be declared", name)
                              : PHRASE("parameter %s cannot be declared as \"%.40s\"", name, value);
    return error_report(err, ERR_REFUSED,
                        PROBLEM(.code = "setting_reserved", .subject = name, .message = message,
                                .detail = rule->why, .hint = rule->hint));
}

int declaration_check_parameter(const char *name, const char *value, bool is_for_node, struct error *err)
{
    if (!is_parameter_name(name)) {
        /* What follows a wrong character may be a value. */
        int length = (int)strspn(name, LETTERS DIGITS ".-");
        return refuse_invalid(
            err, NULL,
            PHRASE("invalid parameter name \"%.*s%s\"", length, name, name[length] == '\0' ? "" : "..."),
            "A name has letters, digits and underscores, and one dot if it belongs to an extension.");
    }
    int rv = check_line(name, PHRASE("the value of %s", name), value, err);
    if (rv != ERR_OK) {
        return rv;
    }
    for (const struct reserved *rule = reserved; rule < reserved + sizeof reserved / sizeof *reserved;
         rule++) {
        if (fnmatch(rule->pattern, name, 0) == 0 &&
            (rule->allowed == NULL ||
             (!is_among(rule->allowed, value, strlen(value)) && !declaration_is_secret(name, value)))) {
            return refuse_reserved(rule, name, value, err);
        }
    }
    if (strcmp(name, "default_transaction_isolation") == 0 && strcasecmp(value, "serializable") == 0) {
        return refuse_reserved(&serializable, name, value, err);
    }
    if (!is_for_node && is_among("listen_addresses cluster_name", name, strlen(name))) {
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.code = "setting_reserved", .subject = name,
                                    .message = PHRASE("parameter %s cannot be declared for all nodes", name),
                                    .detail = "Each node has its own.", .hint = "Declare it for one node."));
    }
    return declaration_is_secret(name, value)
               ? refuse_secret(err, name, PHRASE("parameter %s", name), "postgresql.conf")
               : ERR_OK;
}

/* Fields before any comment; -1 if a quote is left open. */
static int count_fields(const char *rule)
{
    int n = 0;
    bool is_quoted = false, is_inside = false;
    for (; *rule != '\0' && (is_quoted || *rule != '#'); rule++) {
        bool is_blank = !is_quoted && strchr(BLANKS, *rule) != NULL;
        n += !is_blank && !is_inside;
        is_inside = !is_blank;
        is_quoted ^= *rule == '"';
    }
    return is_quoted ? -1 : n;
}

/* NULL if there is none. PostgreSQL checks the rest. */
static const char *find_rule_fault(bool is_hba, const char *rule)
{
    int n_fields = count_fields(rule);
    size_t length = strcspn(rule, BLANKS "#");
    if (*rule == '\0') {
        return "It is empty.";
    }
    if (strstr(rule, "# BEGIN pgregent") != NULL || strstr(rule, "# END pgregent") != NULL ||
        strstr(rule, RULE_ROLE_MARK) != NULL) {
        return "It looks like one of pgregent's marks.";
    }
    if (rule[strlen(rule) - 1] == '\\') {
        return "It ends with a backslash. Write each rule on one line.";
    }
    if (n_fields <= 0) {
        return n_fields == 0 ? NULL : "A double quote is not closed.";
    }
    if (!is_hba) {
        return n_fields < 3 ? "It needs a map name, a system user name and a role." : NULL;
    }
    if (!is_among("local host hostssl hostnossl hostgssenc hostnogssenc", rule, length)) {
        return "It must begin with local, host, hostssl, hostnossl, hostgssenc or hostnogssenc.";
    }
    return n_fields < (is_among("local", rule, length) ? 4 : 5)
               ? "It needs a type, a database, a role, an address unless the type is local, and a method."
               : NULL;
}

int declaration_check_rule(const char *section, const char *rule, struct error *err)
{
    const char *file = PHRASE("pg_%s.conf", section), *what = PHRASE("a rule for %s", file);
    if (declaration_is_secret(NULL, rule)) {
        return refuse_secret(err, file, what, file);
    }
    int rv = check_line(file, what, rule, err);
    if (rv != ERR_OK) {
        return rv;
    }
    const char *fault = find_rule_fault(strcmp(section, "hba") == 0, rule + strspn(rule, BLANKS));
    return fault == NULL ? ERR_OK
                         : refuse_invalid(err, file, PHRASE("invalid rule for %s: %s", file, rule), fault);
}

enum rule_role declaration_take_role(const char **line)
{
    enum rule_role role = 0;
    while (role < ON_ANY && !starts_with(*line, PHRASE("%s: ", rule_role_names[role]))) {
        role++;
    }
    *line += role == ON_ANY ? 0 : strlen(rule_role_names[role]) + strlen(": ");
    return role;
}

/* --- The whole */

/* jansson iterates only over objects that may be changed. */
static json_t *iterable(const json_t *json)
{
    return (union {
               const json_t *given;
               json_t *plain;
           }){json}
        .plain;
}

static bool is_absent(const json_t *json)
{
    return json == NULL || json_is_null(json);
}

static bool is_text(const json_t *json)
{
    return json_is_string(json) && strlen(json_string_value(json)) == json_string_length(json);
}

static void put_unless_empty(json_t *object, const char *key, json_t *value)
{
    if (json_object_size(value) + json_array_size(value) > 0) {
        (void)json_object_set(object, key, value);
    }
    json_decref(value);
}

/* A list stands for its items, separated by commas. NULL: it is neither text nor a list of texts. */
static json_t *read_value(const json_t *value)
{
    if (!json_is_array(value)) {
        return is_text(value) ? json_deep_copy(value) : NULL;
    }
    json_t *joined = json_string("");
    for (size_t i = 0; i < json_array_size(value) && json_string_length(joined) <= DECLARATION_VALUE_MAX;
         i++) {
        const json_t *item = json_array_get(value, i);
        json_t *longer = !is_text(item) ? NULL
                                        : json_sprintf("%s%s%s", json_string_value(joined),
                                                       i == 0 ? "" : ", ", json_string_value(item));
        json_decref(joined);
        joined = longer;
        if (joined == NULL) {
            break;
        }
    }
    return joined;
}

static int read_parameter(const char *key, const json_t *given, bool is_for_node, json_t *parameters,
                          struct error *err)
{
    char *name = declaration_fold_name(PHRASE("%s", key));
    json_t *value = read_value(given);
    int rv = value == NULL && is_parameter_name(name)
                 ? refuse_invalid(err, name, PHRASE("the value of %s is missing or is not text", name),
                                  "An empty value is written as ''.")
                 : declaration_check_parameter(name, json_string_value(value), is_for_node, err);
    if (rv == ERR_OK && json_object_get(parameters, name) != NULL) {
        rv = refuse_invalid(err, name, PHRASE("parameter %s is declared twice", name),
                            "Names are not case-sensitive.");
    }
    if (rv == ERR_OK) {
        (void)json_object_set(parameters, name, value);
    }
    json_decref(value);
    return rv;
}

static int read_parameters(const json_t *json, bool is_for_node, json_t *scope, struct error *err)
{
    if (!is_absent(json) && !json_is_object(json)) {
        return refuse_invalid(err, NULL, "\"parameters\" is not a mapping of names to values", NULL);
    }
    json_t *parameters = json_object(), *value;
    const char *key;
    int rv = ERR_OK;
    json_object_foreach(iterable(json), key, value)
    {
        rv = rv == ERR_OK ? read_parameter(key, value, is_for_node, parameters, err) : rv;
    }
    put_unless_empty(scope, "parameters", parameters);
    return rv;
}

static json_t *trim(const char *text)
{
    text += strspn(text, BLANKS);
    size_t length = strlen(text);
    while (length > 0 && strchr(BLANKS, text[length - 1]) != NULL) {
        length--;
    }
    return json_stringn_nocheck(text, length);
}

static int read_rules(const json_t *json, const char *section, bool has_roles, json_t *scope,
                      struct error *err)
{
    json_t *rules = json_array();
    bool is_list = is_absent(json) || json_is_array(json);
    int rv = ERR_OK;
    for (size_t i = 0; rv == ERR_OK && is_list && i < json_array_size(json); i++) {
        is_list = is_text(json_array_get(json, i));
        if (is_list) {
            (void)json_array_append_new(rules, trim(json_string_value(json_array_get(json, i))));
            const char *rule = json_string_value(json_array_get(rules, i));
            if (has_roles) {
                (void)declaration_take_role(&rule);
            }
            rv = declaration_check_rule(section, rule, err);
        }
    }
    put_unless_empty(scope, section, rules);
    return is_list
               ? rv
               : refuse_invalid(
                     err, NULL, PHRASE("\"%s\" is not a list of lines", section),
                     "In YAML, begin each line with \"- \", and quote one that has a colon before a space.");
}

/* Leaves out the cluster's members that are scopes themselves. */
static int read_scope(const json_t *json, enum scope kind, json_t *scope, struct error *err)
{
    if (!is_absent(json) && !json_is_object(json)) {
        return refuse_invalid(err, NULL, "the declared settings are not a mapping", NULL);
    }
    const char *key;
    json_t *value;
    int rv = ERR_OK;
    json_object_foreach(iterable(json), key, value)
    {
        if (strcmp(key, "hba") == 0) {
            rv = read_rules(value, key, kind == SCOPE_SETTINGS, scope, err);
        } else if (kind != SCOPE_ROLE && strcmp(key, "parameters") == 0) {
            rv = read_parameters(value, kind != SCOPE_CLUSTER, scope, err);
        } else if (kind != SCOPE_ROLE && strcmp(key, "ident") == 0) {
            rv = read_rules(value, key, false, scope, err);
        } else if (kind != SCOPE_CLUSTER || (strcmp(key, "nodes") != 0 && strcmp(key, "primary") != 0 &&
                                             strcmp(key, "standbys") != 0)) {
            rv = refuse_invalid(err, NULL, PHRASE("unknown key \"%.40s\" in the declared settings", key),
                                kind == SCOPE_CLUSTER
                                    ? "The keys are parameters, hba, ident, primary, standbys and nodes."
                                : kind == SCOPE_ROLE ? "The primary and the standbys have only hba."
                                                     : "A node has parameters, hba and ident.");
        }
        if (rv != ERR_OK) {
            break;
        }
    }
    return rv;
}

static size_t count_entries(const json_t *scope)
{
    return json_object_size(json_object_get(scope, "parameters")) +
           json_array_size(json_object_get(scope, "hba")) + json_array_size(json_object_get(scope, "ident"));
}

/* A node's settings have the parameters of two scopes, and longer lines. So their limits are multiplied by @factor. */
static int check_size(const json_t *declaration, size_t factor, struct error *err)
{
    const size_t parameters_max = factor * DECLARATION_PARAMETERS_MAX;
    size_t n_entries = count_entries(declaration) + count_entries(json_object_get(declaration, "primary")) +
                       count_entries(json_object_get(declaration, "standbys"));
    bool has_too_many = json_object_size(json_object_get(declaration, "parameters")) > parameters_max;
    const char *name;
    json_t *node;
    json_object_foreach(json_object_get(declaration, "nodes"), name, node)
    {
        n_entries += count_entries(node);
        has_too_many |= json_object_size(json_object_get(node, "parameters")) > parameters_max;
    }
    if (has_too_many || n_entries > DECLARATION_ENTRIES_MAX ||
        json_dumpb(declaration, NULL, 0, JSON_COMPACT) > factor * DECLARATION_BYTES_MAX) {
        return refuse_invalid(err, NULL, "too many settings are declared",
                              PHRASE("The limits are %d parameters for the cluster and for each node, and in "
                                     "all %d parameters and rules of %d bytes.",
                                     DECLARATION_PARAMETERS_MAX, DECLARATION_ENTRIES_MAX,
                                     DECLARATION_BYTES_MAX));
    }
    return ERR_OK;
}

static int read_nodes(const json_t *json, json_t *declaration, struct error *err)
{
    if (!is_absent(json) && (!json_is_object(json) || json_object_size(json) > NODES_MAX)) {
        return refuse_invalid(err, NULL, PHRASE("\"nodes\" is not a mapping of up to %d nodes", NODES_MAX),
                              NULL);
    }
    json_t *nodes = json_object(), *value;
    const char *name;
    int rv = ERR_OK;
    json_object_foreach(iterable(json), name, value)
    {
        size_t length = strspn(name, LETTERS DIGITS "-");
        json_t *scope = json_object();
        rv = length == 0 || length >= NAME_SIZE || name[length] != '\0'
                 ? refuse_invalid(err, NULL, PHRASE("invalid node name \"%.40s\"", name), NULL)
                 : read_scope(value, SCOPE_NODE, scope, err);
        put_unless_empty(nodes, name, scope);
        if (rv != ERR_OK) {
            break;
        }
    }
    put_unless_empty(declaration, "nodes", nodes);
    return rv;
}

int declaration_read(const json_t *json, json_t **ret_declaration, struct error *err)
{
    json_t *declaration = json_object();
    int rv = read_scope(json, SCOPE_CLUSTER, declaration, err);
    for (enum rule_role role = 0; rv == ERR_OK && role < ON_ANY; role++) {
        json_t *scope = json_object();
        rv = read_scope(json_object_get(json, rule_role_names[role]), SCOPE_ROLE, scope, err);
        put_unless_empty(declaration, rule_role_names[role], scope);
    }
    rv = rv == ERR_OK ? read_nodes(json_object_get(json, "nodes"), declaration, err) : rv;
    rv = rv == ERR_OK ? check_size(declaration, 1, err) : rv;
    if (rv != ERR_OK) {
        json_decref(declaration);
        return rv;
    }
    *ret_declaration = declaration;
    return ERR_OK;
}

int declaration_read_settings(const json_t *json, json_t **ret_settings, struct error *err)
{
    json_t *scope = json_object();
    int rv = read_scope(json, SCOPE_SETTINGS, scope, err);
    rv = rv == ERR_OK ? check_size(scope, 2, err) : rv;
    *ret_settings = rv == ERR_OK ? declaration_for_node(scope, "") : NULL;
    json_decref(scope);
    return rv;
}

json_t *declaration_for_node(const json_t *declaration, const char *node)
{
    const json_t *own = json_object_get(json_object_get(declaration, "nodes"), node);
    json_t *settings = json_pack("{s:{}, s:[], s:[]}", "parameters", "hba", "ident");
    json_t *parameters = json_object_get(settings, "parameters");
    (void)json_object_update(parameters, json_object_get(declaration, "parameters"));
    (void)json_object_update(parameters, json_object_get(own, "parameters"));
    for (size_t i = 0; i < sizeof rule_sections / sizeof *rule_sections; i++) {
        json_t *rules = json_object_get(settings, rule_sections[i]);
        (void)json_array_extend(rules, json_object_get(own, rule_sections[i]));
        for (enum rule_role role = 0; role < ON_ANY; role++) {
            JSON_EACH (rule, json_object_get(json_object_get(declaration, rule_role_names[role]),
                                             rule_sections[i])) {
                (void)json_array_append_new(
                    rules, json_sprintf("%s: %s", rule_role_names[role], json_string_value(rule)));
            }
        }
        (void)json_array_extend(rules, json_object_get(declaration, rule_sections[i]));
    }
    return settings;
}

bool declaration_has_roles(const json_t *declaration)
{
    bool has =
        json_object_get(declaration, "primary") != NULL || json_object_get(declaration, "standbys") != NULL;
    JSON_EACH (rule, json_object_get(declaration, "hba")) {
        has |=
            json_is_string(rule) && declaration_take_role(&(const char *){json_string_value(rule)}) != ON_ANY;
    }
    return has;
}

/* --- Differences */

static void add_difference(json_t *differences, const char *node, const char *section, const char *name,
                           json_t *from, json_t *to)
{
    (void)json_array_append_new(differences,
                                json_pack("{s:s?, s:s, s:s?, s:O?, s:O?}", "node", node, "section", section,
                                          "name", name, "from", from, "to", to));
}

static void compare_parameters(json_t *from, json_t *to, const char *node, json_t *differences)
{
    const char *name;
    json_t *value;
    json_object_foreach(from, name, value)
    {
        if (!json_equal(value, json_object_get(to, name))) {
            add_difference(differences, node, "parameters", name, value, json_object_get(to, name));
        }
    }
    json_object_foreach(to, name, value)
    {
        if (json_object_get(from, name) == NULL) {
            add_difference(differences, node, "parameters", name, NULL, value);
        }
    }
}

/* By the longest common subsequence, since the order of rules matters. */
static void compare_rules(const json_t *from, const json_t *to, const char *node, const char *section,
                          json_t *differences)
{
    size_t n_from = json_array_size(from), n_to = json_array_size(to), width = n_to + 1;
    uint16_t *common = allocate((n_from + 1) * width * sizeof *common); /* Of from[i..] and to[j..]. */
    for (size_t i = n_from; i-- > 0;) {
        for (size_t j = n_to; j-- > 0;) {
            uint16_t *cell = &common[i * width + j], longer = cell[1] > cell[width] ? cell[1] : cell[width];
            bool is_same = json_equal(json_array_get(from, i), json_array_get(to, j));
            *cell = is_same ? (uint16_t)(cell[width + 1] + 1) : longer;
        }
    }
    for (size_t i = 0, j = 0; i < n_from || j < n_to;) {
        if (json_equal(json_array_get(from, i), json_array_get(to, j))) {
            i++;
            j++;
        } else if (j == n_to || (i < n_from && common[(i + 1) * width + j] >= common[i * width + j + 1])) {
            add_difference(differences, node, section, NULL, json_array_get(from, i++), NULL);
        } else {
            add_difference(differences, node, section, NULL, NULL, json_array_get(to, j++));
        }
    }
    free(common);
}

static void compare_scopes(const json_t *from, const json_t *to, const char *node, json_t *differences)
{
    compare_parameters(json_object_get(from, "parameters"), json_object_get(to, "parameters"), node,
                       differences);
    for (size_t i = 0; i < sizeof rule_sections / sizeof *rule_sections; i++) {
        const char *section = rule_sections[i];
        compare_rules(json_object_get(from, section), json_object_get(to, section), node, section,
                      differences);
    }
}

json_t *declaration_differences(const json_t *from, const json_t *to)
{
    json_t *differences = json_array(), *scope;
    json_t *old_nodes = json_object_get(from, "nodes"), *new_nodes = json_object_get(to, "nodes");
    const char *node;
    compare_scopes(from, to, NULL, differences);
    for (enum rule_role role = 0; role < ON_ANY; role++) {
        const char *name = rule_role_names[role];
        size_t i = json_array_size(differences);
        compare_scopes(json_object_get(from, name), json_object_get(to, name), NULL, differences);
        for (; i < json_array_size(differences); i++) {
            (void)json_object_set_new(json_array_get(differences, i), "on", json_string(name));
        }
    }
    json_object_foreach(old_nodes, node, scope)
    {
        compare_scopes(scope, json_object_get(new_nodes, node), node, differences);
    }
    json_object_foreach(new_nodes, node, scope)
    {
        if (json_object_get(old_nodes, node) == NULL) {
            compare_scopes(NULL, scope, node, differences);
        }
    }
    return differences;
}
