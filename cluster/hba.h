/* Finds the rule of pg_hba.conf that applies to a login, as PostgreSQL does.
 *
 * A rule is a row of pg_hba_file_rules as JSON. That view drops quotes, so a name such as "all" counts as the
 * keyword. */
#ifndef CLUSTER_HBA_H
#define CLUSTER_HBA_H

#include <jansson.h>
#include <stdbool.h>

#include "base/text.h"

/* For a client whose name is unknown: a rule with a host name applies to it, unless that rejects. */
#define HBA_ANY_NAME "*"

struct hba_client {
    const char *address;   /* NULL: the Unix socket. */
    const char *host_name; /* Of that address; may be NULL. */
    bool has_tls, is_same_host;
};

/* A new rule from one line; NULL for a comment. PostgreSQL judges whether it is valid. */
json_t *hba_parse(const char *line);
/* For messages: printable, and without options other than clientcert, since they may hold a password. */
char *hba_format(const json_t *rule, char ret_text[PHRASE_SIZE]);

/* Whether @rule can apply to @client, who is in one of the server's subnets. */
bool hba_has_client(const json_t *rule, const struct hba_client *client);
/* The same by its address alone. */
bool hba_has_address(const json_t *rule, const struct hba_client *client);
/* A new array of the rules that can apply. */
json_t *hba_filter(const json_t *rules, const struct hba_client *client);

/* @groups has the role and those that it is in. */
bool hba_has_role(const json_t *rule, const char *role, const json_t *groups);
bool hba_has_database(const json_t *rule, const char *database, const char *role, const json_t *groups);
/* The first of @rules that has both; NULL: none. */
const json_t *hba_find(const json_t *rules, const char *database, const char *role, const json_t *groups);

/* @field is "database" or "user_name". */
bool hba_lists(const json_t *rule, const char *field, const char *word);
/* Whether it has a regular expression that only PostgreSQL can evaluate. That matches nothing here. */
bool hba_has_foreign_pattern(const json_t *rule, const char *field);

/* The rule's address as "10.0.0.0/24", or else as it is. */
char *hba_subnet(const json_t *rule, char ret_text[PHRASE_SIZE]);
/* Whether each address of @inner is one of @outer. */
bool hba_covers(const json_t *outer, const json_t *inner);

/* "reject" for NULL. */
const char *hba_method(const json_t *rule);
bool hba_rejects(const json_t *rule);
/* Whether the role's password in PostgreSQL is all that a client needs. */
bool hba_takes_password(const json_t *rule);
bool hba_has_option(const json_t *rule, const char *start);

#endif
