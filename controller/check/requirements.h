/* What a server, and our role there, must be like. `pgregent check` and an adoption ask for all of it (check.c). */
#ifndef EXECUTOR_REQUIREMENTS_H
#define EXECUTOR_REQUIREMENTS_H

#include "controller/executor/executor.h"

struct requirement {
    enum finding_level level; /* When it is not met. */
    /* In SQL. Besides what the server knows of itself there are the columns `nodes` and `acks`, how many the
     * cluster has; `node`, the name of this one; `replicator`, the role of its standbys; `may_lead`, whether this
     * node may be promoted; and `version`, 150018. */
    const char *condition;
    const char *what; /* The same for people. */
    const char *mend; /* '@' stands for our role, '#' for the settings that it has to change. */
};

/* Each ends with a row without a condition. */
extern const struct requirement required_rights[];     /* From PostgreSQL 15 on. */
extern const struct requirement required_old_rights[]; /* Before. */
extern const struct requirement required_settings[];
extern const struct requirement required_files[]; /* To be asked with the rights only. */

/* Makes the role, for who cannot log in at all. */
extern const char role_script[];

#endif
