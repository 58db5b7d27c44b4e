/* Pointing a standby at its upstream, and what would keep it from streaming there. */
#ifndef STEPS_UPSTREAM_H
#define STEPS_UPSTREAM_H

#include "controller/act/action/action.h"

/* A standby asks for a message at half of this, and what it hears from its primary counts as evidence (R12). The second
 * applies while it has a backlog (reconcilers/fitness/timeouts.h). */
#define RECEIVER_TIMEOUT         "2s"
#define BACKLOG_RECEIVER_TIMEOUT "59s"

/* Does the node's own login name a superuser? The controllers could not end its walsenders (R9). */
void run_examine_login(struct action *action, int step);

/* For conninfo_compose(): @before, or settings that make the specification's role replace such a login. */
const struct settings *login_replaces(const struct action *action, const struct settings *before);

/* An SQL expression: does the node get WAL from @upstream? */
enum { STREAMING_SQL_SIZE = 512 };
char *streaming_format(const struct record *record, uint32_t upstream, char *ret_sql, size_t size);

/* Asks the source whether it has removed the WAL that follows @lsn. */
void ask_for_gap(struct action *action, uint64_t lsn, int next);

/* Sets notes->partial_end for a standby that has replayed all it holds. */
void run_examine_end(struct action *action, int step);

/* After run_examine_end() and run_lineage(): fails, with result.diverged, if the standby would skip WAL. */
void run_judge_end(struct action *action, int step);

/* The primary_conninfo that want_upstream() sets. */
char *upstream_format(const struct action *action, uint32_t upstream, const char *name, char *ret_text,
                      size_t size);

/* Point the node at @upstream under @name, with its own login. */
void want_upstream(struct action *action, uint32_t upstream, const char *name);

/* What a standby needs to follow @upstream under @name, through @slot ("": none). */
void want_following(struct action *action, uint32_t upstream, const char *name, const char *slot);

/* Fails with result.diverged. */
void refuse_diverged(struct action *action, const char *why);

#endif
