#include "controller/act/executor/distances.h"

enum {
    /* Probes come much faster during an incident, when the machines are busiest. Those within this time are one
     * sample. */
    SAMPLE_MS = 300,
    /* Below this, a step saves no more than the delegate's own claim and messages cost. */
    LEAST_GAIN_MS = 5,
};

static const struct distance *find(const struct distances *distances, uint32_t id)
{
    for (unsigned i = 0; id != 0 && i < CONTROLLERS_MAX; i++) {
        if (distances->others[i].id == id) {
            return &distances->others[i];
        }
    }
    return NULL;
}

/* A new controller takes the place of the one that has been silent longest. */
static struct distance *find_place(struct distances *distances, uint32_t id)
{
    struct distance *oldest = distances->others;
    for (struct distance *it = distances->others; it < distances->others + CONTROLLERS_MAX; it++) {
        if (it->id == id) {
            return it;
        }
        oldest = it->expires_ms < oldest->expires_ms ? it : oldest;
    }
    *oldest = (struct distance){.id = id};
    return oldest;
}

void distances_note(struct distances *distances, uint32_t id, const struct settings *settings,
                    const struct observation *observation, uint64_t now_ms)
{
    struct distance *it = id == DISTANCE_OWN ? &distances->own : find_place(distances, id);
    it->is_up = observation->verdict == VERDICT_UP && observation->answered;
    it->expires_ms = now_ms + 2 * settings->probe_interval_ms + settings->probe_timeout_ms;
    if (!it->is_up) {
        return;
    }
    const bool is_new = it->n_samples == 0 || now_ms - it->sampled_ms >= SAMPLE_MS;
    if (is_new) {
        it->n_samples++;
        it->sampled_ms = now_ms;
    }
    uint64_t *sample_ms = &it->samples_ms[(it->n_samples - 1) % DISTANCE_SAMPLES];
    if (is_new || observation->answer_took_ms < *sample_ms) {
        *sample_ms = observation->answer_took_ms;
    }
}

static uint64_t least_ms(const struct distance *distance)
{
    uint64_t least = UINT64_MAX;
    for (unsigned i = 0; i < DISTANCE_SAMPLES && i < distance->n_samples; i++) {
        least = distance->samples_ms[i] < least ? distance->samples_ms[i] : least;
    }
    return least;
}

uint64_t distances_gain_ms(const struct distances *distances, uint32_t id, uint64_t now_ms)
{
    const struct distance *other = find(distances, id);
    if (other == NULL || !other->is_up || now_ms > other->expires_ms ||
        distances->own.n_samples < DISTANCE_SAMPLES) {
        return 0;
    }
    const uint64_t own_ms = least_ms(&distances->own), other_ms = least_ms(other);
    return other_ms <= own_ms / 2 && own_ms - other_ms >= LEAST_GAIN_MS ? own_ms - other_ms : 0;
}

uint32_t distances_choose(const struct distances *distances, uint32_t present_id, uint32_t excluded_id,
                          uint64_t now_ms)
{
    uint32_t best_id = 0;
    uint64_t best_ms = 0;
    for (unsigned i = 0; i < CONTROLLERS_MAX; i++) {
        const uint32_t id = distances->others[i].id;
        const uint64_t gain_ms = id == excluded_id ? 0 : distances_gain_ms(distances, id, now_ms);
        if (gain_ms > 0 && id == present_id) {
            return id;
        }
        if (gain_ms > best_ms) {
            best_id = id;
            best_ms = gain_ms;
        }
    }
    return best_id;
}

bool distances_is_cut_off(const struct distances *distances, uint32_t id)
{
    const struct distance *other = find(distances, id);
    return distances->own.is_up && other != NULL && !other->is_up;
}
