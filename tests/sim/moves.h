/* Everything that can happen in the simulated world, one move at a time. */
#ifndef SIM_MOVES_H
#define SIM_MOVES_H

#include <stddef.h>

#include "tests/sim/world.h"

struct choice {
    uint8_t move;
    uint8_t values[3]; /* What it is about, by the move's domains. */
};

/* Returns false, and changes nothing, where it cannot happen now. Afterwards the invariants are checked. */
bool move_make(struct world *world, const struct choice *choice);

enum pace {
    PACE_STEPS, /* Statement by statement: to every race, and to few recoveries. */
    PACE_STRIDES, /* Some moves are many steps of a system that works. Faults are aimed at the primary or the candidate. */
    PACE_LEAPS, /* From one entry of a recovery to another, with an accident at most of them: to long chains of lost candidates. */
    PACE_CLOCK, /* Seconds pass between accidents, and all that works does so in time: to promises with a deadline. */
};

/* How often each move is tried, and with which values. Swarm: every seed leaves out some of what can go wrong,
 * and weighs the rest anew. */
struct odds {
    unsigned n[2];         /* Lots: for the moves of a system that works, and for all others. */
    uint8_t lots[2][1280]; /* Each move has as many as it weighs. */
    unsigned fault_every; /* One in so many moves is of the second sort; more after an entry was committed. */
    enum pace pace;
    struct {
        uint8_t n;
        uint8_t values[32];
    } domains[14];
};
void odds_draw(uint64_t *random, const struct options *options, enum pace pace, struct odds *ret_odds);

/* A candidate for the next move. */
struct choice move_draw(const struct world *world, const struct odds *odds, bool after_entry,
                        uint64_t *random);

/* Likewise, but every second one goes wrong, mends something or is asked for. */
struct choice move_draw_accident(const struct world *world, const struct odds *odds, uint64_t *random);

/* NULL: there are no more. */
const char *move_name(unsigned move);

/* "run c1 freeze pg2", and back. */
char *move_format(const struct choice *choice, char *ret_text, size_t size);
bool move_parse(const char *text, struct choice *ret_choice);

/* xorshift64*; @random is never 0. */
unsigned random_below(uint64_t *random, unsigned limit);

#endif
