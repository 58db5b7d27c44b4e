/* What a switchover or restart would interrupt or leave behind, in words. Pure.
 *
 * Each function appends to @problems, a list of problems (diagnosis/problem_list.h) that also have a "kind". */
#ifndef RESTART_IMPACT_H
#define RESTART_IMPACT_H

#include <jansson.h>

#include "cluster/agent_messages.h"
#include "controller/act/steps/slot_view.h"
#include "controller/diagnosis/check/check.h"
#include "controller/reconcilers/restart/facts.h"

/* What would be done to a node. */
enum fate { FATE_DEMOTED, FATE_PROMOTED, FATE_FROZEN, FATE_RESTARTED };

void impact_of_activities(json_t *problems, const char *node, enum fate fate,
                          const struct activity activities[ACTIVITY_NR]);

/* Of the old or the new primary. */
void impact_of_settings(json_t *problems, const char *node, enum fate fate,
                        const struct restart_facts *facts);

void impact_of_slots(json_t *problems, const char *primary, const struct slot_view *originals,
                     const char *target, const struct slot_view *copies);

/* @names: some of the @count unlogged tables of @database. */
void impact_of_unlogged(json_t *problems, const char *primary, const char *database, unsigned count,
                        const char *names);

/* The lines of @output with which a `check` hook warns. */
void impact_of_hook(json_t *problems, const char *primary, const char *hook, const char *output);

/* What `status` would show about @node. */
void impact_of_findings(json_t *problems, const char *cluster, const char *node,
                        const struct finding *findings, unsigned n_findings);

/* @obstacle: what would hold up the freeze of the standby @node. */
void impact_of_impairment(json_t *problems, const char *node, const char *obstacle);
void impact_of_host(json_t *problems, const char *node, const char *fault);

/* Of the new primary, by its agent's @status. */
void impact_of_capacity(json_t *problems, const char *node, const struct agent_status *status);

/* @what could not be looked for. @node may be NULL. */
void impact_unknown(json_t *problems, const char *node, const char *what, const char *why);

#endif
