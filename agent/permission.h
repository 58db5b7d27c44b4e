/* Which declared settings this node takes from a controller. One that names a program, a library or a path, or that
 * admits a client without a secret, would let a controller run programs as the server's user. It needs a word in
 * settings.allow of agent.yaml. Each function returns false after setting the word that is missing. */
#ifndef AGENT_PERMISSION_H
#define AGENT_PERMISSION_H

#include "agent/config.h"
#include "base/names.h"

#define ALLOW_FILES      "files"           /* "@file" in a rule. */
#define ALLOW_PRIVILEGED "privileged_maps" /* A rule of pg_ident.conf that may lead to a privileged role. */

bool permission_is_listed(const struct agent_config *config, const char *word);

/* The word is @name. */
bool permits_parameter(const struct agent_config *config, const char *name, const char *value);

bool permits_hba_rule(const struct agent_config *config, const char *rule, const char **ret_word);

/* Adds to @roles those that the caller has to find unprivileged. */
bool permits_ident_rule(const struct agent_config *config, const char *rule, struct names *roles,
                        const char **ret_word);

#endif
