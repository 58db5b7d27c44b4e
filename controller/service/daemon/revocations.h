/* The list of base/revoked.h as replicated state. It belongs to the group, so it outlasts a cluster. Format 3. */
#ifndef DAEMON_REVOCATIONS_H
#define DAEMON_REVOCATIONS_H

#include <jansson.h>

#include "controller/service/daemon/clusters.h"

/* The member of a snapshot that holds it. No cluster can have this name. */
#define REVOCATIONS_SNAPSHOT_KEY "$revoked"

/* Commits that the certificates of @name are refused if they were issued up to @until_s. @done is called once, perhaps
 * before this returns. */
void revocations_save(struct clusters *clusters, const char *name, int64_t until_s,
                      void (*done)(void *ctx, int code, struct problem answer), void *ctx);

bool revocations_is_entry(const json_t *json);
int revocations_apply(struct clusters *clusters, const json_t *json, struct error *err);

#endif
