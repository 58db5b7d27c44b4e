/* STATE_DIR/revoked: the leader's last list of revoked certificates (base/revoked.h). The file keeps it in force after a
 * restart, until a leader is heard again. */
#ifndef AGENT_REVOCATIONS_H
#define AGENT_REVOCATIONS_H

#include <jansson.h>

#include "agent/config.h"

void revocations_load(const struct agent_config *config);

/* From the leader's orders. An older controller sends no list, which changes nothing. */
void revocations_hear_leader(const struct agent_config *config, json_t *list);

#endif
