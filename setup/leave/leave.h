/* Undoes the set-up of one host: `pgregent leave`.
 *
 * The command first takes the host out of its cluster, and then saves what becomes of its server. The steps here
 * follow. Each can be repeated from any point, and the last one moves the saved state away, so a run that was killed
 * is continued by running all of them again. */
#ifndef SETUP_LEAVE_H
#define SETUP_LEAVE_H

#include "setup/setup.h"

/* These numbers are saved. */
enum outcome {
    OUTCOME_UNTOUCHED, /* The data directory is no copy of the cluster: a join or a clone was interrupted. */
    OUTCOME_ALONE,     /* The primary, and the last node. */
    OUTCOME_STANDBY,
    OUTCOME_DEMOTED, /* A primary that another may have replaced. It becomes a standby. */
};

struct leave {
    struct setup setup;
    bool has_state;       /* false: ETC_DIR is gone, and the host is known only from its other files. */
    bool has_unused_unit; /* An interrupted set-up has written it. The server does without. */
    enum outcome outcome;
};

struct leave_step {
    const char *name;                  /* The failpoint leave.NAME. */
    bool (*plan)(struct leave *leave); /* As in struct step. */
    int (*run)(struct leave *leave, struct error *err);
};

/* --- host.c */

/* ERR_NOT_FOUND: the host is not set up. @ret_is_begun: an earlier run has saved the outcome. */
int leave_load(struct leave *leave, bool *ret_is_begun, struct error *err);
int leave_save(const struct leave *leave, struct error *err);
/* Writes the servers' certificate and key to STEM.crt and STEM.key, for the user of PostgreSQL. */
int leave_copy_certificate(const struct leave *leave, const char *stem, struct error *err);

/* --- server.c: what the server shows, also while no controller answers. */

bool leave_has_copy(const struct leave *leave);
bool leave_is_standby(const struct leave *leave);
/* Do its settings or slots name other nodes, or a fence? */
bool leave_knows_other_nodes(const struct leave *leave);
/* The addresses that stream from it as pgregent's role; "" if none does. */
const char *leave_find_followers(const struct leave *leave);
/* Does a standby depend on pgregent for its primary_conninfo? */
bool leave_owns_upstream(const struct leave *leave);

/* The steps, in their order. */
extern const struct leave_step leave_services_step, leave_settings_step, leave_pooler_step, leave_access_step,
    leave_objects_step, leave_files_step;

#endif
