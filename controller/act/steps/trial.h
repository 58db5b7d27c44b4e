/* What rollout.c and trial.c share. Nodes are numbered as in the new specification. */
#ifndef STEPS_TRIAL_H
#define STEPS_TRIAL_H

#include "controller/act/action/action.h"
#include "controller/act/steps/rollout.h"
#include "controller/act/steps/settings.h"

struct rollout {
    struct action *owner;
    bool is_managed;        /* The cluster is adopted. */
    struct settings before; /* In force; valid if @is_managed. */
    uint32_t primary;
    uint32_t node;              /* Being worked on. */
    nodeset left;               /* Still to be visited in the present step. */
    nodeset managed;            /* In the specification in force. */
    nodeset usable;             /* May be contacted. */
    nodeset readdressed;        /* Their replication address is new. */
    nodeset streaming;          /* Standbys that can make a trial. */
    nodeset proven;             /* Standbys whose new primary_conninfo differs from the old one, and works. */
    char sample[CONNINFO_SIZE]; /* The first streaming standby's new primary_conninfo; may hold secrets. */
    rollout_cb cb;
    void *data;

    /* Of the node that is being worked on. */
    char name[64];                /* Its application_name. */
    char previous[CONNINFO_SIZE]; /* Its primary_conninfo. */
    char wanted[CONNINFO_SIZE];
    char trial[CONNINFO_SIZE];
    bool has_connected;
    struct error failure;
};

/* Lets the standby stream from command.upstream with the new settings, and restores the old ones. */
void run_trial(struct action *action, int step);
/* Gives the standby the settings that it has tried. */
void run_keep(struct action *action, int step);
/* Stores a login in the primary's primary_conninfo, which it ignores until it is a standby. */
void run_prepare_primary(struct action *action, int step);

#endif
