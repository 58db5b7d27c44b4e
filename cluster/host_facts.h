/* What a node's data needs from its host, and what the host gives it (docs/reference/checks.md).
 *
 * The facts of a node are a JSON object with a member "KIND NAME" for each need. All of its members are optional:
 *
 *     "collation en_US.utf8": {"has": "2.41", "wants": "2.36", "database": "shop", "refresh": "ALTER DATABASE …"}
 *     "library $libdir/vector": {"error": "could not access file …", "database": "shop"}
 *
 * "wants" is what the catalog has recorded. Without it, only the primary's value can show a difference. What that means
 * for each kind is in controller/reconcilers/hosts/compare.c. */
#ifndef CLUSTER_HOST_FACTS_H
#define CLUSTER_HOST_FACTS_H

#include <jansson.h>
#include <stdbool.h>

/* The leader's copy: {"survey": 3, "nodes": {"db2": {"server": 17…, "digest": 42…, "pending": true, "facts": {…}}}}.
 * The agents visit all databases again when "survey" changes. */
#define HOSTS_MEMO "host_facts"

#define UNREAD_FACT "unread query" /* For a database that could not be visited. */

/* Put one of these before host_facts_sql. With "shared" it adds the needs that all databases share. With "record", a
 * primary before PostgreSQL 15 records the version of the database's collation if there is none yet. */
#define HOST_FACTS_SCOPE(words) "SET pgregent.survey = '" words "';"

/* Asks about the database of the session. Without a superuser, it leaves out libraries and files. */
extern const char host_facts_sql[];

/* Adds @more to @facts. Of two with one name, a faulty one stays. */
void host_facts_merge(json_t *facts, json_t *more);

/* The answer to host_facts_sql, or else the fact that @database could not be visited because of @failure. */
json_t *host_facts_read(const char *answer, const char *database, const char *failure);

/* Does the fact show by itself that the host lacks something? */
bool host_fact_is_faulty(const json_t *fact);

#endif
