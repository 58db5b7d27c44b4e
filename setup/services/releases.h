/* Root's part in `pgregent upgrade`, for one message of this host's agent (agent/upgrade/state.c):
 *
 *     {"action": "prepare", "version": 18}   answers {"old": SERVER, "new": SERVER}, and lets the agent run either
 *     {"action": "switch", "version": 18}    makes that one the host's server
 *     {"action": "reload"}                   lets systemd see Debian's start.conf
 *     {"action": "finish"}                   forgets the other one
 *
 * A SERVER has its version, and the keys under `postgres` in agent.yaml. The user postgres can send anything here. It chooses
 * only a number, and root derives every path and unit from the saved decisions. Each action can be repeated. */
#ifndef SETUP_SERVICES_RELEASES_H
#define SETUP_SERVICES_RELEASES_H

#include "setup/setup.h"

int releases_answer(struct setup *setup, const json_t *message, json_t *answer, struct error *err);

/* @path with the number @to for the last @from that stands by itself; NULL if it has none. */
const char *releases_renumber(const char *path, int from, int to);

#endif
