/* What the failovers and switchovers since `switchover.preferred_site` was set mean for the return to that site. The
 * history holds only the last few, so the leader sums them up in the memo RETURN_MEMO. Format 3. Pure. */
#ifndef RETURN_PAST_H
#define RETURN_PAST_H

#include <jansson.h>

#include "controller/core/record.h"

#define RETURN_MEMO "return"
/* The operator of the switchovers that this reconciler asks for. */
#define RETURN_OPERATOR "switchover.preferred_site"

enum { RETURN_SETBACKS_MAX = 3 };

struct return_past {
    char site[NAME_SIZE];
    uint64_t recovery_id;         /* The last one that is summed up here. */
    char moved_by[OPERATOR_SIZE]; /* The operator who has put the primary elsewhere; empty: none has. */
    int64_t arrived_ms; /* Wall clock: when it last got to the site without an operator; 0: never. */
    /* Returns that were rolled back, or undone by a failover within a day, and the last of those in words. */
    unsigned n_setbacks;
    char setback[TEXT_SIZE];
};

/* @memo, with the recoveries that have settled since. It may be NULL, or about another site. */
void return_past_read(const json_t *memo, const struct record *record, struct return_past *ret_past);

bool return_past_is_stored(const struct return_past *past, const json_t *memo);
json_t *return_past_encode(const struct return_past *past);

/* For so long the site has to be healthy: switchover.return_after, and four times more after each setback. */
uint64_t return_past_wait_ms(const struct return_past *past, const struct settings *settings);

/* Those of the preferred site. */
nodeset return_nodes(const struct record *record);

#endif
