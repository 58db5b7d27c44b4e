/* When a periodic look at something was made, when the next is due, and for how long its result may be shown.
 *
 * Every source of `status` other than the probes and the cluster state has one. A result expires when the next look is
 * overdue, and then counts as unknown. Times are those of clock_now_ms(), so a suspended host's results expire too. */
#ifndef DIAGNOSIS_MEASUREMENT_H
#define DIAGNOSIS_MEASUREMENT_H

#include <stdbool.h>
#include <stdint.h>

enum { MEASUREMENT_GRACE_MS = 20000 }; /* How late a look may be. Each has a shorter deadline. */

/* All zeroes: there is no result, and a look is due. */
struct measurement {
    uint64_t began_ms;  /* Of the newest look. */
    uint64_t taken_ms;  /* When the look began that has given the result; 0: there is none. */
    uint64_t due_ms;    /* Of the look that is to replace the result. It stands still once it has passed. */
    uint64_t asked_ms;  /* Since then a caller has waited for that look; 0: none does. */
    uint64_t polled_ms; /* The last call of measurement_is_due(). */
    uint64_t grace_ms;  /* 0: MEASUREMENT_GRACE_MS. */
    bool is_running;
    bool is_wanted; /* The next look does not wait for its period. */
};

/* Is it time for a look? Call it in each tick in which one could be made. @period_ms may change from call to call, as a
 * cluster comes to rest. */
bool measurement_is_due(struct measurement *it, uint64_t period_ms);
void measurement_begin(struct measurement *it);
/* @has_result false: the look has failed, and the last result goes on ageing. */
void measurement_end(struct measurement *it, bool has_result);
/* The result no longer holds. A look that is running goes on. */
void measurement_drop(struct measurement *it);

/* Asks for a look unless one has begun since @since_ms. Returns for how long callers have waited for its result, or -1 if
 * the result is that new. */
int64_t measurement_ask(struct measurement *it, uint64_t since_ms);

/* false: its source cannot look at present, for a reason that is reported anyway, such as a primary that is down. */
bool measurement_is_scheduled(const struct measurement *it);
/* 0: not scheduled yet. */
uint64_t measurement_expiry_ms(const struct measurement *it);
/* Also true if the first look is that late. */
bool measurement_has_expired(const struct measurement *it);
bool measurement_is_current(const struct measurement *it);

#endif
