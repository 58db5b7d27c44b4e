/* The part of `init` and `join` that takes a server over from Patroni. See docs/patroni.md. */
#ifndef SETUP_PATRONI_H
#define SETUP_PATRONI_H

#include "setup/setup.h"

struct patroni_wishes {
    const char *path;      /* --patroni-config, or NULL. */
    const char *leave_out; /* --leave-out, or NULL. */
    bool skips_import;
    /* For a joining host, as in keys.h. */
    const json_t *nodes, *declared;
    bool adopts; /* It is the first standby of a primary that has synchronous ones. */
};

/* Sets host.patroni and bundle.acks, and adds to host.imported. It comes after the other decisions. ERR_REFUSED. */
int patroni_survey(struct setup *setup, const struct patroni_wishes *wishes, struct error *err);

/* For `init` on a standby: replaces @err if Patroni has made its whole cluster one of standbys. */
void patroni_explain_standby(const struct setup *setup, struct error *err);

/* Lists in the plan what becomes of each key. */
void patroni_plan(struct setup *setup);

/* ", sync: false, priority: 2" for "node"; likewise for "durability", and for the agent's "health". */
const char *patroni_members(const struct host *host, const char *section);
/* The lines of the first specification, besides those. */
const char *patroni_sections(const struct host *host);

#endif
