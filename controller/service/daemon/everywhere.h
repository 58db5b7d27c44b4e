/* Hooks with `run_on: every`: each controller runs them for a frontend of its own. The leader asks the others
 * to do so and ends the command when all have answered. A witness has no frontend, and is not asked. */
#ifndef DAEMON_EVERYWHERE_H
#define DAEMON_EVERYWHERE_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "controller/act/executor/executor.h"
#include "controller/service/daemon/clusters.h"
#include "controller/service/daemon/peers.h"
#include "controller/service/daemon/placements.h"

struct everywhere;

struct everywhere_options {
    uv_loop_t *loop;
    const struct membership *membership;
    const struct config *config;
    struct clusters *clusters;
    struct peers *peers;
    const struct placements *placements;
    struct executor *executor;
};

struct everywhere *everywhere_new(const struct everywhere_options *options);
void everywhere_free(struct everywhere *everywhere);

/* True: the leader must not run @command now. That happens here, once its hooks are ready (pause_start.h). */
bool everywhere_delay(struct everywhere *everywhere, const struct core *core, const struct command *command);

/* Has that controller been silent for so long that its answer is not worth waiting for? */
bool everywhere_is_silent(const struct everywhere_options *options, uint32_t controller_id);

/* The leader is about to run @command here; ask the others too, if such a hook is configured for its event.
 */
void everywhere_ask(struct everywhere *everywhere, const struct core *core, const struct command *command);

/* A command ended on this controller. True: it was run for the leader, or others are still at it, so that the
 * core hears of it later or not at all. */
bool everywhere_done(struct everywhere *everywhere, const char *cluster, uint64_t id, int code,
                     const struct result *result);

/* The record of this controller may have changed: run what the leader decided on its present state. */
void everywhere_go_on(struct everywhere *everywhere, const struct core *core);

/* Messages of the others: "hooks" from the leader, "hooks-done" to it, and those of pause_start.h. */
void everywhere_take(struct everywhere *everywhere, uint32_t from_id, const char *kind, const json_t *json);

#endif
