/* The three answers with which `status` begins: are writes accepted, are commits protected, would a failover work?
 *
 * A controller adds them to a cluster's status, and the command line, the page, the metrics and the alerts only show
 * them. They are a function of the rest of that status, so the command line can supply them for an earlier release. */
#ifndef CLUSTER_VERDICTS_H
#define CLUSTER_VERDICTS_H

#include <jansson.h>

enum answer { ANSWER_YES, ANSWER_PARTLY, ANSWER_NO, ANSWER_UNKNOWN };

extern const char *const verdict_subjects[]; /* The members of "verdicts". Ends with NULL. */
extern const char *const verdict_states[];   /* Likewise, their "state" for each enum answer. */

/* A new object, as in openapi.yaml. A verdict is "yes" only if all that it rests on has a current measurement. */
json_t *verdicts_judge(const json_t *cluster);

#endif
