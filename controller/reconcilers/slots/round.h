/* One round on one server: look at its slots, change what the plan says, and look again. */
#ifndef SLOTS_ROUND_H
#define SLOTS_ROUND_H

#include "controller/reconcilers/slots/plan.h"

/* action->data of run_slots_round(). */
struct slots_round {
    void *data;
    /* Takes over @view. Unless @ret_plan is NULL, fills it in. */
    void (*on_view)(struct action *action, struct slot_view *view, struct slots_plan *ret_plan);

    struct slots_plan plan;
    unsigned n_begun;        /* Changes. */
    bool is_changing;        /* The last view is outdated. */
    char failure[TEXT_SIZE]; /* The first change that the server refused; "": none. */
};

void run_slots_round(struct action *action, int step);

#endif
