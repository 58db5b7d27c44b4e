/* Only one worker at a time changes the node. The lock is a POSIX record lock: children do not inherit it, and
 * the kernel releases it when its holder dies. */
#ifndef AGENT_LOCK_H
#define AGENT_LOCK_H

#include <jansson.h>
#include <stdbool.h>
#include <sys/types.h>

#define PROGRESS_FILE "progress" /* In state_dir. */

/* False with errno EAGAIN: another worker holds it. @ret_was_broken: its last holder was killed. */
bool lock_try(const char *state_dir, bool *ret_was_broken);
void lock_release(void);

/* 0: nobody. Not for the holder: closing the file would release its lock. */
pid_t lock_holder(const char *state_dir);

/* The agent's own lock, which it holds until it ends. False with errno EAGAIN: another agent has it. */
bool lock_as_agent(const char *state_dir);
/* Not for the agent itself, for the same reason. */
pid_t lock_find_agent(const char *state_dir);

static inline bool lock_agent_is_running(const char *state_dir)
{
    return lock_find_agent(state_dir) != 0;
}

/* Any other lock, in the file @name. Closing the descriptor releases it. -1 with errno EAGAIN: it has a holder. */
int lock_take(const char *state_dir, const char *name);
/* 0: nobody; -1: a process that this one cannot see. */
pid_t lock_find_holder(const char *state_dir, const char *name);

/* What the holder last gave to job_progress(), or NULL. */
json_t *lock_read_progress(const char *state_dir);

#endif
