/* Which controllers are up, as this one sees them. */
#ifndef DIAGNOSIS_QUORUM_H
#define DIAGNOSIS_QUORUM_H

#include "raftlog/raftlog.h"

bool peer_is_up(const struct raftlog_status *raft, const struct raftlog_peer_status *peer);
/* Both counts include this controller. */
void count_voters(const struct raftlog_status *raft, unsigned *ret_voters, unsigned *ret_up);

#endif
