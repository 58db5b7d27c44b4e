/* Asks the servers what a switchover would do to them. It only reads, and never refuses: what it cannot find out in
 * time is reported as unknown. Both functions copy what they need of @core, and call back once. */
#ifndef RESTART_FORECAST_H
#define RESTART_FORECAST_H

#include <jansson.h>

#include "controller/core/core.h"

struct executor;

/* Which of @nodes are being backed up or dumped? Without any, it calls back at once. */
void forecast_backups(struct executor *executor, const struct core *core, nodeset nodes,
                      void (*done)(void *ctx, nodeset backed_up), void *ctx);

/* Appends to @problems (impact.h), which must last until @done. Also runs the `check` hooks, for their warnings. */
void forecast_switchover(struct executor *executor, const struct core *core, uint32_t target,
                         const char *skip_hooks, json_t *problems, void (*done)(void *ctx), void *ctx);

#endif
