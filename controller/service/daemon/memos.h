/* Replicated state of the reconcilers: one JSON value for each cluster and name. The core never reads it, so writing a
 * memo neither outdates a decision nor waits for one. Format 2. */
#ifndef DAEMON_MEMOS_H
#define DAEMON_MEMOS_H

#include <jansson.h>

#include "controller/service/daemon/clusters.h"

/* The member of a snapshot that holds them. No cluster can have this name. */
#define MEMOS_SNAPSHOT_KEY "$memos"

/* NULL if there is none. Valid until the next entry is applied. */
const json_t *memos_get(const struct clusters *clusters, const char *cluster, const char *name);

/* Commit @value, whose reference is taken over; null removes the memo. @done, unless NULL, is called once, perhaps
 * before this returns. On ERR_OK, memos_get() has the value. */
void memos_save(struct clusters *clusters, const char *cluster, const char *name, json_t *value,
                void (*done)(void *ctx, int code, struct problem answer), void *ctx);

bool memos_is_entry(const json_t *json);
int memos_apply(struct clusters *clusters, const json_t *json, struct error *err);

#endif
