/* What a rotation does next, from what the leader has heard. No I/O and no clock. */
#ifndef PASSWORDS_PLAN_H
#define PASSWORDS_PLAN_H

#include "base/text.h"
#include "controller/core/core.h"

enum console_progress {
    CONSOLE_CURRENT, /* Or the host has none. */
    CONSOLE_DUE,
    CONSOLE_KEPT, /* No agent writes its auth_file. */
};

/* A controller or an agent: whatever keeps a passfile. */
struct holder {
    char name[NAME_SIZE]; /* Empty: unused. */
    bool is_controller;
    bool is_needed;     /* Its server runs, and may have to log in. */
    bool is_heard;      /* Lately. Otherwise the rest means nothing. */
    bool holds;         /* The newest passwords are on its disk. */
    int64_t generation; /* In force there. */
    enum console_progress console;
    char trouble[PHRASE_SIZE]; /* Why it cannot take new passwords. */
};

struct rotation_facts {
    int64_t newest, generation; /* Of the leader's passfile. */
    bool is_paused;
    bool is_leader_new; /* A holder that is not heard may yet answer. */
    bool knows_roles;   /* The primary's agent has told their generation: */
    int64_t applied;
    unsigned n_holders;
    struct holder holders[CONTROLLERS_MAX + NODES_MAX];
};

enum rotation_step {
    ROTATION_DONE,
    ROTATION_DISTRIBUTE,
    ROTATION_APPLY,
    ROTATION_FINISH,
    ROTATION_UNKNOWN, /* The new passwords are in force, but the primary's agent does not say whether it has them. */
};

struct rotation_plan {
    enum rotation_step step;
    bool activates;              /* The newest passwords can be put in force now. */
    char waits_for[PHRASE_SIZE]; /* Otherwise why not, or why the step is not over. */
};

struct rotation_plan rotation_decide(const struct rotation_facts *facts);

/* Would a rotation have to wait for an operator? @ret_why then says why. */
bool rotation_find_obstacle(const struct rotation_facts *facts, char ret_why[PHRASE_SIZE]);

/* Later than all that any holder or the roles have, and at least @now_ms. */
int64_t rotation_choose_generation(const struct rotation_facts *facts, int64_t now_ms);

#endif
