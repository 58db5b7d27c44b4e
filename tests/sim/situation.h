/* Which situations a search has come to, and the shortest way to each, so that it can go on from the rare ones.
 *
 * A situation is that of one server: what it is, what the record takes it for, and how far a recovery has come. Defects lie where the
 * first two differ. Those of all servers together would be so many that nearly each is new, and none stands out. */
#ifndef SIM_SITUATION_H
#define SIM_SITUATION_H

#include "tests/sim/world.h"

struct schedule;

enum { SITUATIONS_MAX = 1 << 19 }; /* Further ones are not noticed. */

struct situation_set {
    unsigned n;
    struct situation {
        uint64_t traits;
        unsigned visits;
        unsigned events; /* On @way. */
        struct schedule *way;
    } list[SITUATIONS_MAX];
    uint32_t places[2 * SITUATIONS_MAX]; /* A hash table: 1 + the place in @list; 0: free. */
};

/* All zeros: none was seen yet. Owns its schedules, for as long as the process lives. */
struct situations {
    struct situation_set near_misses; /* Few, and chosen far more often: one more step may lose a commit. */
    struct situation_set others;
};

/* The moves of @schedule have led to @world. */
void situations_visit(struct situations *situations, const struct world *world,
                      const struct schedule *schedule);

/* The way to one that was seldom visited, valid until the next visit; NULL: none was seen yet. */
const struct schedule *situations_choose(struct situations *situations, uint64_t *random);

#endif
