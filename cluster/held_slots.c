#include "cluster/held_slots.h"

#include <string.h>

#include "base/mutant.h"

const char *const slot_prefixes[SLOT_STATE_NR] = {[SLOT_OPEN] = STANDBY_SLOT_PREFIX,
                                                  [SLOT_HELD] = STANDBY_SLOT_PREFIX "_held_",
                                                  [SLOT_LATE] = STANDBY_SLOT_PREFIX "_late_",
                                                  [SLOT_AHEAD] = STANDBY_SLOT_PREFIX "_ahead_",
                                                  [SLOT_DIVERGED] = STANDBY_SLOT_PREFIX "_diverged_"};

enum slot_state slot_state_parse(const char *name, const char **ret_node)
{
    enum slot_state state = SLOT_DIVERGED;
    while (state != SLOT_MISSING && strncmp(name, slot_prefixes[state], strlen(slot_prefixes[state])) != 0) {
        state--;
    }
    *ret_node = state == SLOT_MISSING ? name : name + strlen(slot_prefixes[state]);
    return state;
}

static bool has_state(const enum slot_state *states, unsigned n, enum slot_state state)
{
    while (n > 0 && states[n - 1] != state) {
        n--;
    }
    return n > 0;
}

void held_slots_start(enum slot_state *states, unsigned n)
{
    const bool has_served = has_state(states, n, SLOT_OPEN);
    for (unsigned i = 0; i < n && !MUTANT("r18-not-held"); i++) {
        if (states[i] == SLOT_OPEN) {
            states[i] = SLOT_HELD;
        } else if (slot_state_is_held(states[i]) && has_served && !MUTANT("r18-late-forgotten")) {
            states[i] = SLOT_LATE;
        }
    }
}

void held_slots_decide(enum slot_state *states, const enum comparison *comparisons, unsigned n)
{
    const bool has_served = has_state(states, n, SLOT_OPEN) && !MUTANT("r18-served-primary-replaced");
    for (unsigned i = 0; i < n; i++) {
        if (states[i] == SLOT_AHEAD && comparisons[i] == WAL_SAME) { /* An operator has replaced its files. */
            states[i] = SLOT_HELD;
        } else if (states[i] == SLOT_AHEAD ||
                   (slot_state_is_held(states[i]) && comparisons[i] == WAL_DIFFERS)) {
            const bool is_first = states[i] == SLOT_HELD || states[i] == SLOT_AHEAD;
            states[i] = is_first && !has_served ? SLOT_AHEAD : SLOT_DIVERGED;
        }
    }
    /* The leader may already be replacing this primary. */
    const bool is_replaced = has_state(states, n, SLOT_AHEAD) && !MUTANT("r18-ahead-admits-others");
    for (unsigned i = 0; i < n && !is_replaced; i++) {
        if (slot_state_is_held(states[i]) && comparisons[i] == WAL_SAME) {
            states[i] = SLOT_OPEN;
        }
    }
}
