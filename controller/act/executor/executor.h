/* The hands of the leader: carries the core's commands out on PostgreSQL and through hooks, and reports how
 * it went.
 *
 * Every command may be given again, by this leader or the next, and finds out by itself what is still to be
 * done. What changes a node goes through a claimed session and leaves a stamp there (R8, claim.c): a leader
 * that was paused and resumes after somebody else took over reaches nothing. The steps of a recovery may run
 * at another controller (delegation.h). */
#ifndef EXECUTOR_EXECUTOR_H
#define EXECUTOR_EXECUTOR_H

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#include "base/fields.h"
#include "controller/act/action/action.h"
#include "controller/act/action/options.h"
#include "controller/act/action/queue.h"
#include "controller/core/core.h"
#include "controller/diagnosis/check/check.h"

struct executor;
int executor_new(const struct executor_options *options, struct executor **ret_executor);

/* Carry out @command, which @core has decided on. Both are copied as far as needed. A command of a newer
 * epoch ends what is under way for older ones in the same cluster. */
void executor_run(struct executor *executor, const struct core *core, const struct command *command);
/* The same, but the hooks are told that @replicas are the readable standbys. */
void executor_run_with(struct executor *executor, const struct core *core, const struct command *command,
                       nodeset replicas);
/* Those that are readable by this controller's own view. */
nodeset executor_find_replicas(const struct core *core);

/* Look after a cluster that this controller leads and where nothing has to be done just now. Its nodes are
 * claimed, so that the next command finds its session open: a login takes longer than most of what follows
 * it. And who acknowledges commits under a standby's name without being that standby is ended (R9). Call it
 * often. */
void executor_attend(struct executor *executor, const struct core *core);

/* What carries out commands of this @kind. */
routine executor_routine(enum command_kind kind);

/* The configuration was read again: @hooks take the place of the former ones, for commands that come from now
 * on. */
void executor_set_hooks(struct executor *executor, const struct hook_config *hooks, unsigned n_hooks);

#endif
