/* What the agent and the set-up commands agree on about PgBouncer's lists of users, databases and rules. */
#ifndef CLUSTER_POOL_LISTS_H
#define CLUSTER_POOL_LISTS_H

/* The lines around the agent's part of each file. An auth_file has no comments that begin with #. */
#define USERS_BEGIN     "; BEGIN pgregent roles"
#define USERS_END       "; END pgregent roles"
#define DATABASES_BEGIN "# BEGIN pgregent databases"
#define DATABASES_END   "# END pgregent databases"
#define RULES_BEGIN     "# BEGIN pgregent rules"
#define RULES_END       "# END pgregent rules"

/* No password has these keys, whatever the salt. */
#define ZERO_KEY        "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="
#define ZERO_SALT       "AAAAAAAAAAAAAAAAAAAAAA"
#define BEFORE_SALT     "SCRAM-SHA-256$4096:"
#define BARRED_KEYS     "==$" ZERO_KEY ":" ZERO_KEY
#define BARRED_VERIFIER BEFORE_SALT ZERO_SALT BARRED_KEYS

/* A reload keeps a `*` that has left the file. One with an unknown option serves nothing. The hook skips this line. */
#define NO_WILDCARD "* = no_such_database=1\n"

#endif
