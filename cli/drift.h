/* Drift: how the servers differ from the primary, and from what is declared. */
#ifndef CLI_DRIFT_H
#define CLI_DRIFT_H

#include "cli/cli.h"

/* For `config diff`: adds "drift" to @result, with only the differences of --node. It is null, after a warning, if the
 * leader cannot tell. */
void drift_add(struct cli *cli, json_t *result);
void drift_show(const struct cli *cli, const json_t *result);

/* Before a switchover that has had no dry run. It never fails: an earlier release has no such route. */
void drift_warn(struct cli *cli);

int run_config_adopt(struct cli *cli);

#endif
