/* The declaration: the parameters and rules that the section "postgresql" of a specification gives the servers.
 *
 *     {"parameters": {"work_mem": "64MB"}, "hba": ["host all former all reject"], "ident": [],
 *      "primary": {"hba": ["host all report all reject"]}, "standbys": {"hba": []},
 *      "nodes": {"db2": {"parameters": {"work_mem": "8MB"}, "hba": [], "ident": []}}}
 *
 * A value is the text that PostgreSQL sees, without quotes or escapes. The normal form has names in lower case,
 * rules without blanks around them, and no empty members, so {} declares nothing and json_equal() compares two.
 * Whether a value suits its parameter is left to each node's PostgreSQL. NULL stands for {} everywhere. */
#ifndef CLUSTER_DECLARATION_H
#define CLUSTER_DECLARATION_H

#include <jansson.h>
#include <stdbool.h>

#include "base/error.h"

#define DECLARATION_KEY "postgresql"

enum {
    DECLARATION_NAME_MAX = 127,       /* Bytes of a parameter's name, */
    DECLARATION_VALUE_MAX = 2000,     /* and of a value or a rule. */
    DECLARATION_PARAMETERS_MAX = 128, /* For the cluster, and for each node. */
    DECLARATION_ENTRIES_MAX = 1000,   /* Parameters and rules in all, */
    DECLARATION_BYTES_MAX = 32768,    /* and their size as JSON. */
};

/* The servers that a rule of pg_hba.conf is for, whichever nodes those are. */
enum rule_role { ON_PRIMARY, ON_STANDBYS, ON_ANY };
extern const char *const rule_role_names[ON_ANY]; /* The members of a declaration. */

/* In pg_hba.conf, this and the role's name follow such a rule. */
#define RULE_ROLE_MARK " # pgregent: only on "

/* Each check gives the reason code setting_invalid (ERR_INVALID), or setting_reserved or setting_secret
 * (ERR_REFUSED). No message repeats a secret. */

/* Checks @json, and returns its normal form. Whether the nodes exist is left to the caller. */
int declaration_read(const json_t *json, json_t **ret_declaration, struct error *err);
/* Checks a result of declaration_for_node() that another program has sent, and returns it with normal names and rules. */
int declaration_read_settings(const json_t *json, json_t **ret_settings, struct error *err);
/* @name is in lower case. A few parameters can only be declared for a single node. */
int declaration_check_parameter(const char *name, const char *value, bool is_for_node, struct error *err);
/* @section is "hba" or "ident". */
int declaration_check_rule(const char *section, const char *rule, struct error *err);

/* Turns a parameter's name into lower case, in place. */
char *declaration_fold_name(char *name);

/* Whether a parameter's value, or a rule (@name NULL), looks as if it held a password or a key. */
bool declaration_is_secret(const char *name, const char *value);

/* A new object that always has "parameters", "hba" and "ident". The node's parameters override the cluster's, and
 * its rules come first. Those for both roles follow, as "primary: RULE" and "standbys: RULE", which an agent of release
 * 0.4.0 refuses. */
json_t *declaration_for_node(const json_t *declaration, const char *node);
/* For one of its lines of "hba". Moves @line past the role. */
enum rule_role declaration_take_role(const char **line);
/* Does a declaration, or such a result, have a rule for a role? */
bool declaration_has_roles(const json_t *declaration);

/* A new array of what turns @from into @to, which are in normal form or results of declaration_for_node():
 *
 *     {"node": null, "section": "parameters", "name": "work_mem", "from": "4MB", "to": null}
 *     {"node": "db2", "section": "hba", "name": null, "from": null, "to": "host all former all reject"}
 *
 * A rule for a role also has "on": "primary" or "standbys". A rule that has moved is removed in one place and added in another. */
json_t *declaration_differences(const json_t *from, const json_t *to);

#endif
