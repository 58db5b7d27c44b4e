/* Finds the rule of pg_hba.conf that applies to a login, as PostgreSQL does.
 *
 * A rule is a row of pg_hba_file_rules as JSON. That view drops quotes, so a name such as "all" counts as the
 * keyword. */
#ifndef SETUP_HBA_H
#define SETUP_HBA_H

#include <jansson.h>
#include <stdbool.h>

struct hba_client {
    const char *address;   /* NULL: the Unix socket. */
    const char *host_name; /* Of that address; may be NULL. */
    bool has_tls, is_same_host;
};

/* Those of @rules that can apply to @client, who is in one of the server's subnets. */
json_t *hba_filter(json_t *rules, const struct hba_client *client);
/* The first of @rules for that database and role; NULL: none. @groups has the role and those that it is in. */
const json_t *hba_find(const json_t *rules, const char *database, const char *role, const json_t *groups);

/* "reject" for NULL. */
const char *hba_method(const json_t *rule);
bool hba_has_option(const json_t *rule, const char *start);

/* The first rule in the text @theirs that the text @ours lacks, pgregent's aside; NULL: none. */
const char *hba_find_missing(const char *theirs, const char *ours);

#endif
