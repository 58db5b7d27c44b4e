/* What a rollback leaves of the settings that decide who gets in: the rules, and the parameters of TLS and passwords.
 * Taking those back could admit a client whom an operator has shut out, so they go only if they may be at fault. */
#ifndef CLUSTER_WAY_BACK_H
#define CLUSTER_WAY_BACK_H

#include <jansson.h>
#include <stdbool.h>

/* A set of kinds of those settings. */
enum { GUARDS_RULES = 1 << 0, GUARDS_PARAMETERS = 1 << 1, GUARDS_ALL = GUARDS_RULES | GUARDS_PARAMETERS };

/* @name is in lower case. None of these needs a restart. */
bool way_back_is_guard(const char *name);

/* The kinds that a server's reason for a failed start or login points to. */
unsigned way_back_blames(const char *reason);

/* A new copy of @good that has the kinds @kept as @failed has them. Of other rules it keeps the changes that only shut
 * out roles which pgregent does not use, and which @reason does not name. Both are declarations, or both results of
 * declaration_for_node(). The copy is not in normal form. */
json_t *way_back_compose(const json_t *good, const json_t *failed, unsigned kept, const char *reason);

#endif
