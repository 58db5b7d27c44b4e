#include "cluster/permission.h"

#include <fnmatch.h>
#include <string.h>

#include "base/json_each.h"
#include "base/text.h"
#include "cluster/hba_fields.h"

#define WORD "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-"

/* By PostgreSQL's naming, so that the parameters of later releases are covered. */
static const char *const core_patterns[] = {"*_command",     "*_library",    "*_libraries", "*_path",
                                            "*file",         "*_filename",   "*dir",        "*_directory",
                                            "*_directories", "jit_provider", NULL};
/* An extension can call its parameters anything, so their values are limited too. */
static const char *const extension_patterns[] = {
    "*.*command*", "*.*cmd*",  "*.*program*", "*.*script*", "*.*exec*",   "*.*init*", "*.*proc",
    "*.*path*",    "*.*file*", "*.*dir*",     "*.*librar*", "*.*driver*", NULL};

/* These ask for no secret, or ask a server or a module that the rule itself names. */
static const char *const open_methods[] = {"trust", "ident", "ldap", "radius", "pam",
                                           "bsd",   "gss",   "sspi", "oauth",  NULL};

static const char *find_match(const char *const *patterns, const char *text)
{
    while (*patterns != NULL && fnmatch(*patterns, text, 0) != 0) {
        patterns++;
    }
    return *patterns;
}

static bool has_only(const char *text, const char *characters)
{
    return text[strspn(text, characters)] == '\0';
}

static bool is_listed(const struct allowance *allowed, const char *word)
{
    for (unsigned i = 0; i < allowed->n; i++) {
        if (strcmp(allowed->words[i], word) == 0) {
            return true;
        }
    }
    return false;
}

bool permits_parameter(const struct allowance *allowed, const char *name, const char *value)
{
    if (is_listed(allowed, name) || strcmp(name, "search_path") == 0) {
        return true;
    }
    if (strchr(name, '.') != NULL) {
        return find_match(extension_patterns, name) == NULL && has_only(value, WORD ".,+ ");
    }
    if (ends_with(name, "_preload_libraries")) { /* A bare name is one that root has installed. */
        return has_only(value, WORD "\", ");
    }
    return find_match(core_patterns, name) == NULL;
}

/* Without telling a list from the next field. */
static void split_rule(const char *rule, struct names *ret_words)
{
    json_t *fields = hba_split(rule);
    *ret_words = (struct names){0};
    JSON_EACH (field, fields) {
        JSON_EACH (word, field) {
            names_add(ret_words, json_string_value(word));
        }
    }
    json_decref(fields);
}

bool permits_hba_rule(const struct allowance *allowed, const char *rule, const char **ret_word)
{
    enum { FIRST_METHOD = 3 }; /* After the type, a database and a role. */
    struct names words;
    split_rule(rule, &words);
    *ret_word = NULL;
    for (size_t i = 0; i < words.n && *ret_word == NULL; i++) {
        const char *needed = *words.list[i] == '@' ? ALLOW_FILES
                             : i >= FIRST_METHOD   ? find_match(open_methods, words.list[i])
                                                   : NULL;
        *ret_word = needed == NULL || is_listed(allowed, needed) ? NULL : needed;
    }
    names_release(&words);
    return *ret_word == NULL;
}

bool permits_ident_rule(const struct allowance *allowed, const char *rule, struct names *roles,
                        const char **ret_word)
{
    enum { FIRST_ROLE = 2 }; /* After the map and the system user. */
    struct names words;
    split_rule(rule, &words);
    *ret_word = NULL;
    for (size_t i = 0; i < words.n && *ret_word == NULL; i++) {
        const char *word = words.list[i];
        if (*word == '@' && !is_listed(allowed, ALLOW_FILES)) {
            *ret_word = ALLOW_FILES;
        } else if (i >= FIRST_ROLE && !is_listed(allowed, ALLOW_PRIVILEGED)) {
            bool is_open = strcmp(word, "all") == 0 || strpbrk(word, "/+@\\") != NULL;
            *ret_word = is_open ? ALLOW_PRIVILEGED : NULL;
            names_add(roles, word);
        }
    }
    names_release(&words);
    return *ret_word == NULL;
}
