/* The hands of the leader: carries the core's commands out on PostgreSQL and through hooks, and reports how
 * it went.
 *
 * Every command may be given again, by this leader or the next, and finds out by itself what is still to be
 * done. What changes a node goes through a claimed session and leaves a stamp there (R8, server.h): a leader
 * that was paused and resumes after somebody else took over reaches nothing. */
#ifndef EXECUTOR_EXECUTOR_H
#define EXECUTOR_EXECUTOR_H

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#include "base/fields.h"
#include "controller/check/check.h"
#include "controller/config/hook.h"
#include "controller/core/core.h"

/* All borrowed for as long as the executor lives. */
struct executor_options {
    uv_loop_t *loop;
    const char *controller; /* Name of this one. */
    const char *group;      /* Id of the Raft group; stands in stamps. */
    const char *passfile;   /* "": libpq's own. */
    const char *sslmode;
    const struct hook_config *hooks;
    unsigned n_hooks;
    void *data;
    /* What hooks read on standard input: the answer of GET /v1/clusters/{c}, for free() to release. NULL:
     * nothing. */
    char *(*describe)(void *data, const struct core *core);
    /* A command ended; @code is an enum error_code, @result is borrowed for the call. Comes exactly once for
     * each executor_run(), always from the loop. */
    void (*done)(void *data, const char *cluster, uint64_t id, int code, const struct result *result);
};

struct executor;
int executor_new(const struct executor_options *options, struct executor **ret_executor);

/* Carry out @command, which @core has decided on. Both are copied as far as needed. A command of a newer
 * epoch ends what is under way for older ones in the same cluster. */
void executor_run(struct executor *executor, const struct core *core, const struct command *command);

/* Look after a cluster that this controller leads and where nothing has to be done just now. Its nodes are
 * claimed, so that the next command finds its session open: a login takes longer than most of what follows
 * it. And who acknowledges commits under a standby's name without being that standby is ended (R9). Call it
 * often. */
void executor_attend(struct executor *executor, const struct core *core);

/* The configuration was read again: @hooks take the place of the former ones, for commands that come from now
 * on. */
void executor_set_hooks(struct executor *executor, const struct hook_config *hooks, unsigned n_hooks);

/* Leadership is lost: claimed sessions are closed, and what is under way ends with ERR_DEPOSED. */
void executor_deposed(struct executor *executor);

/* The cluster is not ours any more: the same for what concerns it, hooks included, with ERR_CANCELED. */
void executor_forget(struct executor *executor, const char *cluster);

/* Ends everything like executor_deposed(), then frees the executor and calls back from the loop. */
void executor_close(struct executor *executor, void (*closed)(void *data));

#endif
