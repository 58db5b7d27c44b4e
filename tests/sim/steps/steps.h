/* What controller/act/steps does for each command, statement by statement. A command's function takes one step of it,
 * the first being the claim. */
#ifndef SIM_STEPS_H
#define SIM_STEPS_H

#include "tests/sim/commands.h"

enum { FREEZE_STEPS = 4 };

/* --- pieces.c */
int step_refuse_diverged(const struct server *server, const char *why);
bool step_is_forgotten(const struct world *world, const struct run *run);
bool step_came_by_another_promotion(const struct run *run, const struct server *server);
bool step_has_newer_orders(const struct run *run, const struct server *server);
int step_claim(struct world *world, struct run *run, struct server *server);
int step_identify(const struct server *server);
int step_write_stamp(struct world *world, const struct run *run, struct server *server);
int step_identify_and_stamp(struct world *world, const struct run *run, struct server *server);
int step_write_place(struct world *world, struct run *run, struct server *server);
int step_checkpoint(struct world *world, unsigned at);
void step_write_list(const struct world *world, struct settings_file *file, uint16_t list);
int step_reload(struct world *world, struct run *run, struct server *server);
uint16_t step_add_list(struct world *world, const struct record *record, const struct rule *rule);
int step_write_following(const struct world *world, const struct run *run, struct server *server,
                         uint32_t epoch, bool has_slot);

/* --- standby.c */
int step_freeze(struct world *world, struct run *run, struct server *server, unsigned step);
int step_follow(struct world *world, struct run *run, struct server *server);
int step_cascade(struct world *world, const struct run *run, struct server *server);
int step_freeze_again(struct world *world, struct run *run, struct server *server);
int step_forward(struct world *world, struct run *run, struct server *server);

/* --- promotion.c */
int step_install(struct world *world, struct run *run, struct server *server);
int step_promote(const struct run *run, struct server *server);
int step_prove(struct world *world, struct run *run, struct server *server);

/* --- old_primary.c */
int step_fence(struct world *world, struct run *run, struct server *server);
int step_prepare_switchover(struct world *world, struct run *run);
int step_halt(struct world *world, struct run *run, struct server *server);
int step_lift(struct world *world, struct run *run, struct server *server);

/* --- repair.c */
int step_rejoin(struct world *world, struct run *run, struct server *server);

/* --- hooks.c */
int step_give_up(const char *why);
int step_serve_epoch(const struct world *world, const struct run *run, enum hook_event event,
                     struct server *server);
int step_hooks(struct world *world, struct run *run);

/* --- adoption.c */
int step_release(struct world *world, struct run *run, struct server *server);
int step_survey(struct world *world, const struct run *run);

#endif
