/* Which declared settings an agent takes from a controller. One that names a program, a library or a path, or that
 * admits a client without a secret, would let a controller run programs as the server's user. It needs a word in
 * settings.allow of agent.yaml. Each function returns false after setting the word that is missing. */
#ifndef CLUSTER_PERMISSION_H
#define CLUSTER_PERMISSION_H

#include "base/names.h"

#define ALLOW_FILES      "files"           /* "@file" in a rule. */
#define ALLOW_PRIVILEGED "privileged_maps" /* A rule of pg_ident.conf that may lead to a privileged role. */

enum { ALLOWED_MAX = 32 };

/* settings.allow. All zeroes is the default. */
struct allowance {
    unsigned n;
    char words[ALLOWED_MAX][128];
};

/* The word is @name. */
bool permits_parameter(const struct allowance *allowed, const char *name, const char *value);

bool permits_hba_rule(const struct allowance *allowed, const char *rule, const char **ret_word);

/* Adds to @roles those that the caller has to find not to be GUARDED_ROLES_SQL. */
bool permits_ident_rule(const struct allowance *allowed, const char *rule, struct names *roles,
                        const char **ret_word);

#endif
