/* The rules of a pg_hba.conf or pg_ident.conf, each in one spelling. Pure. */
#ifndef SNAPSHOT_RULES_H
#define SNAPSHOT_RULES_H

#include <jansson.h>

#include "base/names.h"

enum rule_file { FILE_HBA, FILE_IDENT, FILE_NR };
extern const char *const rule_sections[FILE_NR]; /* As in a declaration. */
extern const char *const rule_file_names[FILE_NR];

enum { FILE_RULES_MAX = 2000 }; /* Their order is compared pair by pair. */

struct access_rule {
    char *text;          /* Without the options. */
    char *options;       /* They may hold a password, and are never shown. */
    struct names fields; /* Of @text. An address and its mask are one. */
};
enum { HBA_TYPE, HBA_DATABASES, HBA_USERS, HBA_ADDRESS };

/* All zeroes is an empty one. */
struct access_rules {
    size_t n;
    struct access_rule *list;
    bool is_cut; /* There were more than FILE_RULES_MAX. */
};

/* Appends the rules on the lines of @text. One that repeats an earlier one can never match, and is left out. */
void rules_read(struct access_rules *rules, enum rule_file file, const char *text);
/* The same for the lines of @scope, which is a declaration or its part for one node. */
void rules_read_declared(struct access_rules *rules, enum rule_file file, const json_t *scope);
void rules_release(struct access_rules *rules);

/* NULL if there is none. */
const struct access_rule *rules_find(const struct access_rules *rules, const struct access_rule *rule);
/* For rules that were declared: PostgreSQL shows options in a spelling of its own. */
bool rules_have_text(const struct access_rules *rules, const char *text);

/* Might it matter which of two rules of pg_hba.conf comes first? */
bool rules_compete(const struct access_rule *a, const struct access_rule *b);

#endif
