/* What controllers tell each other outside the log: observations of nodes, calls for the leader's API, and
 * hooks that each of them runs for a frontend of its own. */
#ifndef DAEMON_PEERS_H
#define DAEMON_PEERS_H

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>

#include "controller/core/core.h"
#include "controller/service/api/api.h"
#include "controller/service/daemon/membership.h"
#include "health/health.h"

struct peers;

struct peers_options {
    uv_loop_t *loop;
    const struct membership *membership;
    void *data;
    /* Another controller's observation, which was under way for @late_ms at most. */
    void (*observed)(void *data, uint32_t from_id, uint64_t late_ms, const struct observation *observation);
    void (*probed)(void *data, uint32_t from_id,
                   const struct turn *turn); /* Its age includes the way here. */
    /* A call that a follower has passed on; like api_handle(). */
    void (*called)(void *data, const struct api_call *call, api_answer_cb done, void *ctx);
    /* A message of any other kind: what another part sent with peers_send(), or a later release. */
    void (*other)(void *data, uint32_t from_id, const char *kind, const json_t *json);
};

struct peers *peers_new(const struct peers_options *options);

/* Open calls are answered with ERR_CANCELED's status first. */
void peers_free(struct peers *peers);

/* Takes over the reference to @json. Returns what raftlog_send() does, or ERR_NOMEM. */
int peers_send(struct peers *peers, uint32_t to_id, json_t *json);

/* To all others, unless this controller leads: whoever succeeds a leader does so without it, and a release
 * takes a report to mean that its sender does not lead (R8). At rest only to the leader: its loss ends the rest. */
void peers_tell_observation(struct peers *peers, const struct observation *observation, bool is_at_rest);

/* To all others. An earlier release passes it over, and probes by itself. */
void peers_tell_turn(struct peers *peers, const struct turn *turn);

/* With every tick: so that what the others observe does not count as newer than it is. */
void peers_tell_clock(struct peers *peers);

/* Sets is_heard_of in a leader's @status, so that a broken link is not taken for a controller that is down. */
void peers_add_hearsay(const struct peers *peers, struct raftlog_status *status);

/* Have the leader answer @call; false where none is known. @done comes once, with
 * status 504 when it stays silent. */
bool peers_forward(struct peers *peers, const struct api_call *call,
                   void (*done)(void *ctx, int status, const char *body), void *ctx);

/* The leader or its term changed: whoever was asked before answers soon, or never. */
void peers_note_leader(struct peers *peers);

/* A message arrived. Whatever is not understood is passed over: the sender may be of another release. */
void peers_take(struct peers *peers, uint32_t from_id, const void *bytes, size_t length);

#endif
