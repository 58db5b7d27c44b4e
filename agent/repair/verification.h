/* Files that an operation has produced count only after integrity_check().
 *
 * They get a mark (cluster/unverified.h) before their server first starts. The repair that has started it runs the check.
 * If commits wait for that repair, or its worker is killed, the agent sees the mark and runs the check by itself. */
#ifndef AGENT_VERIFICATION_H
#define AGENT_VERIFICATION_H

#include "agent/repair/integrity.h"

/* For the agent itself. Its argument "primary" has the "host" and "port" of the primary, as far as the agent knows. */
#define VERB_VERIFY "verify"
void verb_verify(struct job *job);

/* Marks the stopped server in @directory, and remembers how the request lets the node log in to the primary. */
void verification_require(struct job *job, const char *directory);
void verification_remember_login(struct job *job);

/* Checks the running server if it has the mark, which is then removed or gets the finding. */
enum integrity verification_run(struct job *job, struct primary *primary, char ret_why[PHRASE_SIZE]);

/* Has a check found the node's files damaged? */
bool verification_has_failed(const struct job *job);

#endif
