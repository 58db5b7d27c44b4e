/* The state of a node, as the cluster state and the probes show it together. */
#ifndef DIAGNOSIS_NODES_H
#define DIAGNOSIS_NODES_H

#include <jansson.h>

#include "controller/core/core.h"

struct node_status node_status_of(const struct core *core, uint32_t slot);

/* primary, standby, down, unknown, fenced or quarantined */
const char *node_role(const struct core *core, uint32_t slot, const struct node_status *status);

/* How far it is behind the primary, as both last answered. false: one of them never did. */
bool node_lag(const struct core *core, const struct node_status *status, uint64_t *ret_bytes);

/* NULL: the node has not answered any controller within the last two probes. */
const struct observation *node_recent_answer(const struct core *core, uint32_t slot);

/* {GROUP: NODE}: that node has shown the stamp of a group which has taken over from that one (R16). */
#define TAKEOVER_MEMO "takeover"

/* The name of such a node for @group, by @memo, which may be NULL, or else by its last answer. NULL: there is none. */
const char *nodes_find_taken_over(const struct core *core, const char *group, const json_t *memo);

/* Down or hung, by the majority. */
bool node_is_down(const struct core *core, uint32_t slot);

/* Does it answer, while something keeps new sessions from working? core_node_obstacle() says what. */
bool node_is_stalled(const struct core *core, uint32_t slot);

/* The newest complaint of any controller about it, or NULL. */
const struct opinion *node_complaint(const struct core *core, uint32_t slot);

/* Is it down without even a refusal from its host? That is so without power or network. */
bool node_is_silent(const struct core *core, uint32_t slot);

/* How many standbys are in service, stream, and may be synchronous without a fallback to the primary's site. */
unsigned nodes_count_able(const struct core *core);

/* The progress of a rewind or re-clone. A failed one is not retried until an operator asks. */
enum repair { REPAIR_NONE, REPAIR_WAITING, REPAIR_RUNNING, REPAIR_RETRYING, REPAIR_FAILED };
/* It has no duty, and catches up from the WAL archive. */
bool node_reads_archive(const struct core *core, uint32_t slot);
/* It runs until the node streams, also from the archive. @ret_failure: why the last attempt failed, or "". */
enum repair node_repair(const struct core *core, uint32_t slot, const char **ret_failure);

#endif
