/* Claiming a node for this leader, and its stamp (R8). */
#ifndef STEPS_CLAIM_H
#define STEPS_CLAIM_H

#include "controller/act/action/action.h"
#include "controller/act/steps/settings.h"

/* What this command writes as pgregent.stamp on its node: the present epoch, and the rule by which the node
 * got its place. Only that tells apart two promotions to one timeline number (R10), so whoever merely
 * detaches or fences a node leaves it as it is. */
char *action_stamp(const struct action *action, char *ret_text, size_t size);

/* The node is verified and gets its place by the command's own rule. */
void action_place(struct action *action);

/* Left by another group of controllers, and no operator has said that this one is to take over. */
bool is_foreign(const struct action *action, const struct stamp *stamp);
bool is_of_another_cluster(const struct action *action, const struct stamp *stamp);

/* Copy what the files say, as settings_sql asks for it; later lines win. @ret_settings has SETTING_NR elements.
 * False: a reload would change nothing. */
extern const char settings_sql[];
bool settings_read(const struct action *action, struct setting_value *ret_settings);

/* Get the claimed session ready, read the node's settings and see that its stamp allows the command (R8).
 * Whatever changes a node begins with it. */
void run_claim(struct action *action, int step);

/* Only the login of run_claim(): a new session in action->server, which every other controller's claim will end. */
void claim_log_in(struct action *action, int next);

/* Does the node, which is claimed, have the stamp of another one? Then it is a copy of that, or its address leads
 * there. */
bool has_stamp_of_another(const struct action *action);
/* Which of the two it is: the other one has to answer at its own address, as another server. */
void run_tell_apart(struct action *action, int step);

#endif
