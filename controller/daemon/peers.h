/* What controllers tell each other outside the log: observations of nodes, calls for the leader's API, and
 * hooks that each of them runs for a frontend of its own. */
#ifndef DAEMON_PEERS_H
#define DAEMON_PEERS_H

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>

#include "controller/api/api.h"
#include "controller/core/core.h"

struct daemon;
struct peers;

struct peers *peers_new(struct daemon *daemon);

/* Open calls are answered with ERR_CANCELED's status first. */
void peers_free(struct peers *peers);

/* Takes over the reference to @json. Returns what raftlog_send() does, or ERR_NOMEM. */
int peers_send(struct peers *peers, uint32_t to_id, json_t *json);

/* To all others, unless this controller leads: whoever succeeds a leader does so without it, and a release
 * takes a report to mean that its sender does not lead (R8). */
void peers_tell_observation(struct peers *peers, const struct observation *observation);

/* With every tick: so that what the others observe does not count as newer than it is. */
void peers_tell_clock(struct peers *peers);

/* Have the leader answer @call; false where none is known. @done comes once, with
 * status 504 when it stays silent. */
bool peers_forward(struct peers *peers, const struct api_call *call,
                   void (*done)(void *ctx, int status, const char *body), void *ctx);

/* The leader or its term changed: whoever was asked before answers soon, or never. */
void peers_note_leader(struct peers *peers);

/* A message arrived. Whatever is not understood is passed over: the sender may be of another release. */
void peers_take(struct peers *peers, uint32_t from_id, const void *bytes, size_t length);

#endif
