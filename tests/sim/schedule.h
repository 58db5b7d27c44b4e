/* Which moves were made, in which order: drawn from a seed, replayed from a file, shrunk when it shows a
 * defect. */
#ifndef SIM_SCHEDULE_H
#define SIM_SCHEDULE_H

#include "tests/sim/moves.h"
#include "tests/sim/situation.h"

enum { SCHEDULE_MAX = 40000, GIVEN_MAX = 4096 };

struct schedule {
    struct options options;
    unsigned n;
    struct choice choices[SCHEDULE_MAX];
};

/* How a search draws them. */
struct plan {
    unsigned events;     /* Each move is one, and whatever a core is told. */
    const char *options; /* Those that are not drawn, as in a file: "servers=3 gone=0". */
    unsigned n_given;
    struct schedule *given[GIVEN_MAX]; /* To begin like one of them, whose events do not count. */
    struct situations
        *situations; /* NULL, or those that were seen: then most begin like the way to a rare one. */
};

/* Draw moves among those that can happen, and make them. All functions stop at the first violation, which is then in
 * world->violation. */
void schedule_draw(struct world *world, uint64_t seed, const struct plan *plan,
                   struct schedule *ret_schedule);

/* With no room for more moves. The caller frees it. */
struct schedule *schedule_copy(const struct schedule *schedule);

/* Make the moves of @schedule again; those that cannot happen are left out. */
void schedule_replay(struct world *world, const struct schedule *schedule);

/* Leave out what the violation does not need. */
void schedule_shrink(struct world *world, struct schedule *schedule);

/* As text, one move a line, and back. Returns 0, or ERR_IO, ERR_INVALID. */
int schedule_write(const struct schedule *schedule, const char *path, const char *title);
int schedule_read(struct schedule *schedule, const char *path);

#endif
