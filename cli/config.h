/* `pgregent config`: the declared settings (cluster/declaration.h). Results are exit codes, after a message unless
 * they are EXIT_DONE. */
#ifndef CLI_CONFIG_H
#define CLI_CONFIG_H

#include "base/error.h"
#include "cli/cli.h"

/* --- config_show.c */

/* One line for each result of declaration_differences(). */
void config_show_differences(const char *indent, const json_t *differences);
/* What the leader's answer to a proposal says of each node. */
void config_show_plan(const json_t *plan);

/* --- config_follow.c */

/* Reports on @version until it is applied, is rolled back or waits for a restart. @ret_outcome is its entry in the
 * history, for the caller to release, or NULL if that is not known. */
int config_follow(struct cli *cli, const char *cluster, int64_t version, json_t **ret_outcome);

/* --- config_change.c */

/* Checks CLUSTER, --node and --on, and gets the answer of GET /v1/clusters/{cluster}/settings. */
int config_read(struct cli *cli, json_t **ret_answer);

/* Checks --at, and adds it and --restart to @target. */
int config_add_restart(const struct cli *cli, char *target, size_t size);

/* Changes @declaration in place. The result need not be in normal form. */
typedef int (*config_edit_cb)(const struct cli *cli, json_t *declaration, void *data);

/* Proposes what @edit makes of the declaration of cli->arguments[0], and follows it. If another operator comes first,
 * @edit is called again with the new declaration. Heeds --dry-run, --restart, --at and --json. */
int config_change(struct cli *cli, config_edit_cb edit, void *data);

/* Complains of an error from cluster/declaration.h or yaml/tree.h. */
int config_refuse(const struct error *err);

/* --- config_values.c, which does no I/O */

/* "NAME=VALUE" as a new object with one member. A value in single quotes is read as in postgresql.conf. NULL:
 * @text has no such form, or is not UTF-8. */
json_t *config_parse_assignment(const char *text);
/* The index of the first rule that differs from @rule at most in its spacing; the size of @rules if there is none. */
size_t config_find_rule(const json_t *rules, const char *rule);
/* Makes the changes from @base to @ours in @theirs too. false: both have changed the same parameter or list. */
bool config_merge(json_t *base, json_t *ours, json_t *theirs);

/* --- Commands: config.c, and config_edit.c */

int run_config_set(struct cli *cli);
int run_config_unset(struct cli *cli);
int run_config_get(struct cli *cli);
int run_config_edit(struct cli *cli);
int run_config_diff(struct cli *cli);
int run_config_history(struct cli *cli);

#endif
