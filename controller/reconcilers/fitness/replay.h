/* How long a standby would need to replay the WAL that it has received, which its promotion waits for. Pure. */
#ifndef FITNESS_REPLAY_H
#define FITNESS_REPLAY_H

#include "cluster/observation.h"

enum { REPLAY_SAMPLES = 24 };

struct replay_sample {
    uint64_t at_ms, received, replayed;
};

/* All zero when empty. */
struct replay_meter {
    uint64_t seen_ms; /* Of the last answer. */
    unsigned n;
    struct replay_sample samples[REPLAY_SAMPLES]; /* Oldest first. Replay has been busy since the first. */
    uint64_t moved_ms;                            /* When replay was last seen to advance, or to be idle. */
    bool is_stalled;
};

enum replay_state {
    REPLAY_KEEPS_UP,
    REPLAY_BEHIND,
    REPLAY_HELD,    /* By something that a freeze removes. */
    REPLAY_STALLED, /* By something else. */
};

struct replay_outlook {
    enum replay_state state;
    bool is_held_by_session;
    uint64_t ms;
    char obstacle[TEXT_SIZE]; /* Empty if it keeps up. */
};

/* Takes in an answer that the standby gave at @at_ms. One that is not newer than the last changes nothing. */
void replay_measure(struct replay_meter *meter, const struct observation *seen, uint64_t at_ms,
                    struct replay_outlook *ret_outlook);

#endif
