/* The actions under way, in order of arrival. Each starts when the policy lets it. */
#ifndef ACTION_QUEUE_H
#define ACTION_QUEUE_H

#include <stdbool.h>
#include <stdint.h>

struct action;
struct executor;

/* Put it in line. */
void executor_enter(struct action *action);
void executor_leave(struct action *action);

/* Ends what was begun in another term. */
void executor_enter_term(struct executor *executor, uint64_t term);

/* Leadership is lost: claimed sessions are closed, and what is under way ends with ERR_DEPOSED. */
void executor_deposed(struct executor *executor);

/* The cluster is not ours any more: the same for what concerns it, hooks included, with ERR_CANCELED. */
void executor_forget(struct executor *executor, const char *cluster);

/* Ends everything like executor_deposed(), then frees the executor and calls back from the loop. */
void executor_close(struct executor *executor, void (*closed)(void *data));

/* The failpoint that is named after the action's command, with @suffix. At a delegate, "delegate." precedes it. */
bool reach_failpoint(const struct action *action, const char *suffix);

#endif
