/* What the reconcilers add to one cluster's status and metrics. */
#ifndef RECONCILE_REPORT_H
#define RECONCILE_REPORT_H

#include <jansson.h>

#include "controller/diagnosis/measurement.h"
#include "controller/diagnosis/problem_list.h"

/* The memo in which the agents' reconciler keeps what repairs have discarded, for `history`. */
#define DISCARDED_MEMO "discarded"
/* The table of conflicts reads these, too. */
#define SETTINGS_MEMO "settings"
#define SHUTDOWN_MEMO "shutdown"
#define RESTORE_MEMO  "restore"
#define UPGRADE_MEMO  "major_upgrade"
/* A restore removes the first, and the API lists the backups in the second. */
#define ARCHIVE_MEMO "archive"
#define BACKUPS_MEMO "backups"

struct reconciler_report {
    json_t *members;  /* Object: added to the cluster's JSON. */
    json_t *nodes;    /* Object: for each node's name, the members to add to its JSON. */
    json_t *problems; /* For problem_list_add(). */
    json_t *findings; /* Array, as in the answer of `check`. */
    json_t *gauges;   /* Array of {"name", "help", "labels", "value"}. The label `cluster` is implied. */
    struct kept_problem
        failover_doubt;   /* Why the application might not work after a failover; may be empty. */
    json_t *measurements; /* Array, as in the cluster's JSON. */
    /* Set by a caller that wants results from @since_ms or later, and waits for each for at most @patience_ms. */
    uint64_t since_ms, patience_ms;
    bool is_thorough; /* It also wants those that are costly. */
    bool is_awaited;  /* Some such result may yet come in time. */
};

/* What a measurement is of. */
struct source {
    const char *name;    /* Stable, and listed in docs/reference/api.md. */
    const char *subject; /* The node, pooler or controller; NULL: the cluster. */
    const char *what;    /* For a sentence: "the test of pooler db1". */
    const char *verdict; /* The one that is unknown without it (cluster/verdicts.h), or NULL. */
    uint64_t leeway_ms;  /* A result that is so much older than a caller wants will do. */
    bool is_explained;   /* It is late for a known reason, so it is neither waited for nor reported. */
};

void report_init(struct reconciler_report *report);
void report_release(struct reconciler_report *report);

/* These two take over the reference to @value. */
void report_member(struct reconciler_report *report, const char *key, json_t *value);
void report_node_member(struct reconciler_report *report, const char *node, const char *key, json_t *value);

/* Lists @measurement, asks for a new look if the caller wants one, and reports a result that has expired. Returns whether
 * the result is current. Nothing else may be reported from one that is not. */
bool report_measurement(struct reconciler_report *report, struct source source,
                        struct measurement *measurement);
/* Gives each problem without a time that of the oldest measurement of its subject, from index @first on. */
void report_date_problems(struct reconciler_report *report, size_t first);

/* A line of `pgregent check` about the cluster. REPORT_NOTICE: a check that passed. */
void report_finding(struct reconciler_report *report, enum report_level level, struct problem problem);

/* Takes over the reference to @labels: an object of strings, or NULL. @value must be finite. */
void report_gauge(struct reconciler_report *report, const char *name, const char *help, json_t *labels,
                  double value);

/* As the API has times; null for 0. */
json_t *report_time(int64_t wall_ms);

/* The start of a hint about a node's agent. A controller in a container has only containers for nodes. */
const char *report_how_to_see_agent(void);

#endif
