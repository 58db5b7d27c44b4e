/* How the API proposes a declaration (cluster/declaration.h), and reads what has become of it. */
#ifndef SETTINGS_PROPOSAL_H
#define SETTINGS_PROPOSAL_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "controller/reconcilers/report.h"

enum { BASED_ON_ANY = -1 };

/* For api_source.declare(), at the leader. All of it is borrowed for the call.
 *
 * Every node's agent checks the declaration before the answer, which on ERR_OK is this JSON text:
 *
 *     {"message": "…", "version": 4, "needs_restart": true, "warnings": ["…"],
 *      "nodes": [{"node": "db1", "checked": true, "hba": false, "ident": false,
 *                 "parameters": [{"name": "work_mem", "from": "4MB", "to": "64MB", "restart": false}]}]}
 *
 * "version" is null after a dry run, and if the declaration is the present one and there is nothing to do. "hba" and
 * "ident" say whether those lines change. A node that is away is not "checked". */
struct settings_proposal {
    const json_t *declaration; /* The whole of it, and valid. */
    const char *operator_name;
    int64_t based_on; /* It is refused unless settings_version() is still this; or BASED_ON_ANY. */
    bool is_dry_run;
    bool is_forced; /* Even if its rules lock clients out. */
    bool restarts;  /* Restart the servers that need it, */
    int64_t at_ms;  /* but not before this time of the wall clock; 0: at once. */
};

/* These read the memo SETTINGS_MEMO, which may be NULL. Every controller has it. */

/* What is declared now: the version on trial, or else the last good one. Borrowed. NULL: nothing ever was. */
const json_t *settings_declaration(const json_t *memo);
/* Its number; 0: nothing ever was declared. */
int64_t settings_version(const json_t *memo);

/* A new array of the latest versions, oldest first:
 *
 *     {"version": 4, "operator": "ann", "time": "…", "changes": […], "state": "rolled_back", "node": "db2", "reason": "…"}
 *
 * "changes" are the differences from the version before. "node" and "reason" say where and why it failed, or are null.
 * Unless it is rolled back, a "node" is one whose PgBouncer did not take it. The states are:
 *
 *     trying           it goes from node to node
 *     restart_pending  every node has it, and it stays on trial until the operator restarts them
 *     scheduled        likewise, until the time that was asked for
 *     restarting       the rolling restart runs
 *     rolling_back     it has failed, and the nodes return to the last good version
 *     applied, rolled_back, superseded    these are final
 *
 * A command follows its version until the state is final, restart_pending or scheduled.
 *
 * The cluster's JSON has the member "settings": null, or the newest of these objects without "changes", and with
 * "good_version", "restart_at" and "waits_for" (a text or null). Each node has "settings_version". */
json_t *settings_history(const json_t *memo);

#endif
