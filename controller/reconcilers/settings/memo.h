/* The memo SETTINGS_MEMO. Format 3.
 *
 *     {"last": 5, "good": {"version": 3, "declaration": {…}},
 *      "trial": {"version": 5, "declaration": {…}, "state": "trying", "operator": "ann", "restarts": true, "at_ms": 0,
 *                "restart_id": 7, "parameters": {"shared_buffers": true}, "probed": {"db1": true}, "previous": {…}},
 *      "history": [{"version": 5, "operator": "ann", "time_ms": …, "changes": […], "state": "trying"}]}
 *
 *   last        The highest version that was given out.
 *   restarts    They were asked for. While rolling back: there may have been some.
 *   restart_id  Of the last rolling restart before this state.
 *   parameters  Those that need a restart.
 *   has_waited  It, or a version that it has superseded, was left in effect to wait for a restart.
 *   probed      The nodes that admitted the probe role before the trial.
 *   previous    An earlier trial that waited for its restart. It is taken up again if this one fails while trying.
 *
 * A good version that no operator has proposed, but that is what remains of a failed one, has "restores": true. */
#ifndef SETTINGS_MEMO_H
#define SETTINGS_MEMO_H

#include "controller/reconcilers/settings/decide.h"
#include "controller/reconcilers/settings/proposal.h"

extern const char *const version_state_names[VERSION_STATE_NR];

/* These borrow from @memo, which may be NULL. So may the results. */
const json_t *memo_trial(const json_t *memo);
/* What a failed trial goes back to; without a trial, the good version. */
const json_t *memo_fallback(const json_t *memo);
const json_t *memo_find_entry(const json_t *memo, int64_t version);

/* Of a trial, a fallback or an entry of the history. */
int64_t memo_version(const json_t *object);
enum version_state memo_state(const json_t *object);

/* What has to take up the version on trial before new clients see it. */
enum reach { REACH_SERVERS, REACH_POOLERS, REACH_POOLED_SESSIONS };
enum reach memo_trial_reach(const json_t *memo);

/* An entry of the history as the API shows it. */
json_t *memo_show_entry(const json_t *entry);

/* The rest returns a changed copy. */

struct new_trial {
    const struct settings_proposal *proposal;
    int64_t version, time_ms;
    uint64_t restart_id;
    const json_t *parameters, *probed;
};
json_t *memo_begin(const json_t *memo, const struct new_trial *given);

/* For the version on trial, which has not been restarted for. */
json_t *memo_ask_restart(const json_t *memo, const struct settings_proposal *proposal, uint64_t restart_id);

/* @reason says why the trial rolls back, why its restart is pending although it was asked for, or why the PgBouncer of
 * @node lacks a version that is applied. Both may be NULL. */
struct transition {
    enum version_state state;
    int64_t time_ms;
    uint64_t restart_id;
    bool meets_restart; /* An operator's rolling restart runs, or has failed, since the last transition. */
    const char *node, *reason;
};
json_t *memo_enter(const json_t *memo, const struct transition *to);

#endif
