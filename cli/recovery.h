/* A failover or switchover of the API, in plain words. web/timeline.js has the same. */
#ifndef CLI_RECOVERY_H
#define CLI_RECOVERY_H

#include <jansson.h>

#include "base/problem.h"

/* "failover", "switchover", "restart" or "restore" */
const char *recovery_kind(const json_t *recovery);
/* What has happened at @step: "standbys detached" for "revoked". */
const char *recovery_step_meaning(const json_t *recovery, const char *step);
/* How long writes stopped: "at most 2.1 s". */
const char *recovery_outage(const json_t *recovery, char ret_text[PHRASE_SIZE]);
/* Which acknowledged commits were lost: "none". */
const char *recovery_loss(const json_t *recovery);

#endif
