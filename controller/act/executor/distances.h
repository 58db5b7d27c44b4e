/* How far each controller is from one node, judged by how long its probes take. No proof rests on it.
 *
 * Load only makes a probe slower, so a distance is the least of the recent times. One quick probe shows that a
 * controller is near, but only a whole series of slow ones shows that it is far. */
#ifndef EXECUTOR_DISTANCES_H
#define EXECUTOR_DISTANCES_H

#include "controller/core/core.h"

enum {
    DISTANCE_OWN = 0, /* In place of this controller's Raft id. */
    DISTANCE_SAMPLES = 10,
};

/* Starts as zeroes. */
struct distances {
    struct distance {
        uint32_t id;
        bool is_up;          /* Its last verdict. */
        uint64_t expires_ms; /* Unless it reports again. */
        uint64_t sampled_ms; /* When the newest sample was begun. */
        uint64_t n_samples;
        uint64_t samples_ms[DISTANCE_SAMPLES]; /* A ring. */
    } own, others[CONTROLLERS_MAX];
};

void distances_note(struct distances *distances, uint32_t id, const struct settings *settings,
                    const struct observation *observation, uint64_t now_ms);

/* How much time each statement saves if controller @id sends it. 0 unless that one is clearly nearer. */
uint64_t distances_gain_ms(const struct distances *distances, uint32_t id, uint64_t now_ms);

/* The controller with the greatest gain, apart from @excluded_id; 0: none. @present_id is kept while it has any. */
uint32_t distances_choose(const struct distances *distances, uint32_t present_id, uint32_t excluded_id,
                          uint64_t now_ms);

/* Does the node answer this controller, but not controller @id? */
bool distances_is_cut_off(const struct distances *distances, uint32_t id);

#endif
