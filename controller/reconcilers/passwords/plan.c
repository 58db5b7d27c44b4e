#include "controller/reconcilers/passwords/plan.h"

#define PAUSED "the cluster is paused"

static bool blame(const struct holder *holder, const char *what, const char *more, char ret_why[PHRASE_SIZE])
{
    (void)text_format(ret_why, PHRASE_SIZE, "the %s of %s %s%s",
                      holder->is_controller ? "controller" : "agent", holder->name, what, more);
    return true;
}

bool rotation_find_obstacle(const struct rotation_facts *facts, char ret_why[PHRASE_SIZE])
{
    if (facts->is_paused) {
        (void)text_format(ret_why, PHRASE_SIZE, PAUSED);
        return true;
    }
    for (const struct holder *it = facts->holders; it < facts->holders + facts->n_holders; it++) {
        if (it->is_heard && *it->trouble != '\0') {
            return blame(it, "cannot take new passwords: ", it->trouble, ret_why);
        }
        if (!it->is_heard && it->is_needed && !facts->is_leader_new) {
            return blame(it, "does not answer, although that server runs", "", ret_why);
        }
    }
    return false;
}

/* Any later leader is elected by a majority, so it reaches a controller that has the new passwords. */
static bool is_distributed(const struct rotation_facts *facts, char ret_why[PHRASE_SIZE])
{
    unsigned n_controllers = 0, n_holding = 0;
    if (rotation_find_obstacle(facts, ret_why)) {
        return false;
    }
    for (const struct holder *it = facts->holders; it < facts->holders + facts->n_holders; it++) {
        if (it->is_heard ? !it->holds : facts->is_leader_new) {
            return !blame(it, "has not stored them yet", "", ret_why);
        }
        n_controllers += it->is_controller;
        n_holding += it->is_controller && it->is_heard;
    }
    if (n_holding <= n_controllers / 2) {
        (void)text_format(ret_why, PHRASE_SIZE, "only %u of %u controllers have stored them", n_holding,
                          n_controllers);
        return false;
    }
    return true;
}

static bool is_finished(const struct rotation_facts *facts, char ret_why[PHRASE_SIZE])
{
    for (const struct holder *it = facts->holders; it < facts->holders + facts->n_holders; it++) {
        if (it->is_heard && it->generation < facts->generation) {
            return !blame(it,
                          *it->trouble != '\0' ? "cannot take new passwords: " : "still uses the old ones",
                          it->trouble, ret_why);
        }
        if (it->is_heard && it->console == CONSOLE_DUE) {
            (void)text_format(ret_why, PHRASE_SIZE,
                              "PgBouncer on %s has not loaded the new password of its console", it->name);
            return false;
        }
        if (!it->is_heard && facts->is_leader_new) {
            return !blame(it, "has not answered yet", "", ret_why);
        }
    }
    return true;
}

struct rotation_plan rotation_decide(const struct rotation_facts *facts)
{
    struct rotation_plan plan = {.step = ROTATION_DONE};
    if (facts->newest > facts->generation) {
        plan.step = ROTATION_DISTRIBUTE;
        plan.activates = is_distributed(facts, plan.waits_for);
    } else if (facts->generation == 0) {
        return plan;
    } else if (!facts->knows_roles) {
        plan.step = ROTATION_UNKNOWN;
        (void)text_format(plan.waits_for, PHRASE_SIZE, "the primary or its agent does not answer");
    } else if (facts->applied < facts->generation) {
        plan.step = ROTATION_APPLY;
        if (!rotation_find_obstacle(facts, plan.waits_for)) {
            (void)text_format(plan.waits_for, PHRASE_SIZE,
                              "the primary's agent has not changed the roles yet");
        }
    } else if (!is_finished(facts, plan.waits_for)) {
        plan.step = ROTATION_FINISH;
    }
    return plan;
}

static int64_t later(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

int64_t rotation_choose_generation(const struct rotation_facts *facts, int64_t now_ms)
{
    enum { GAP = 2 };                 /* Leaves room for an operator's password (base/passfile.c). */
    const int64_t most = 10 * now_ms; /* No clock is that wrong. An agent cannot use the numbers up. */
    int64_t known = facts->knows_roles && facts->applied < most ? facts->applied : 0;
    for (const struct holder *it = facts->holders; it < facts->holders + facts->n_holders; it++) {
        known = it->is_heard && it->generation < most ? later(known, it->generation) : known;
    }
    return later(later(known, facts->newest) + GAP, now_ms);
}
