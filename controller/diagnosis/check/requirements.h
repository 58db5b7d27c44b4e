/* What one server, and the controllers' role on it, must be like. */
#ifndef CHECK_REQUIREMENTS_H
#define CHECK_REQUIREMENTS_H

#include "controller/diagnosis/check/check.h"
#include "controller/diagnosis/snapshot/snapshot.h"

#define GRANT_HBA "GRANT EXECUTE ON FUNCTION pg_hba_file_rules() TO @;"

/* The spellings of synchronous_commit that wait for a standby's flush. */
#define DURABLE_VALUES "('on', 'true', 'yes', '1', 'remote_apply')"

enum outcome { UNMET, MET, MOOT };

struct files {
    const struct snapshot *snapshot;
    const struct node_spec *node;
    const char *parameter; /* Of the requirement. */
};

struct requirement {
    enum finding_level level; /* When it is not met. */
    unsigned effects;         /* Likewise; enum finding_effect. */
    /* In SQL; NULL as its value means that it does not apply. It may use these columns: `nodes` and `acks`, the
     * cluster's numbers; `node`, this one's name; `replicator` and `rewinder`, roles; `may_lead` and `may_sync`,
     * from the specification; and `version`, such as 150018. */
    const char *condition;
    const char *passed, *failed;
    const char *fix; /* '@' stands for the controllers' role, '#' for the settings that it has to change. */
    const char *code;
    enum outcome (*judge)(struct files files); /* In place of @condition. */
    const char *parameter;
};

/* Each ends with a row of zeroes. */
extern const struct requirement required_rights[];     /* From PostgreSQL 15 on. */
extern const struct requirement required_old_rights[]; /* Before. */
extern const struct requirement required_settings[];
extern const struct requirement required_files[]; /* These are judged by the snapshot. */

/* Creates the role. */
extern const char role_script[];

#endif
