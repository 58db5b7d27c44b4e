/* Which nodes and controllers are in which site, and whether a whole site is silent. */
#ifndef DIAGNOSIS_SITES_H
#define DIAGNOSIS_SITES_H

#include "controller/diagnosis/problems.h"

struct site {
    const char *name; /* Borrowed from the input. */
    nodeset nodes;
    unsigned controllers; /* Bit i stands for members->list[i]. */
    bool is_down;         /* Nothing in it answers. */
};

struct sites {
    unsigned n;
    struct site list[NODES_MAX + RAFTLOG_MEMBERS_MAX];
};

/* In the order of the nodes, then those with only controllers. There are none unless a node has a site: the
 * controllers may have theirs for the sake of another cluster. */
void sites_find(const struct diagnosis_input *input, struct sites *ret_sites);

/* The site of the first node or controller on @host that has one, or "". */
const char *site_of_host(const struct diagnosis_input *input, const char *host);

/* That of @placement, or else that of a node on the same host, or "". */
const char *site_of_controller(const struct record *record, const struct raftlog_member *member,
                               const struct placement *placement);

/* These two return bits like those of site.controllers. */
unsigned controllers_voting(const struct diagnosis_input *input);
unsigned controllers_up(const struct diagnosis_input *input);

/* "pg1, pg2". @ret_text holds PHRASE_SIZE bytes. */
char *nodes_format(const struct record *record, nodeset nodes, char *ret_text);
char *controllers_format(const struct members *members, unsigned controllers, char *ret_text);

#endif
