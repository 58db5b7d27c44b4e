/* What controllers and agents say to each other: one JSON object per line, over mutual TLS.
 *
 *     {"verb": "demote", "cluster": "main", "node": "pg2", "epoch": 7, "stamp": "…", "timeout_ms": 30000,
 *      "system_identifier": "7268616322854375442", "arguments": {"asynchronous": false}}
 *     {"code": 0, "output": "", "result": {}}
 *
 * An answer that failed or has a "warning: " line in its output also has the member "problem" (base/problem_json.h):
 * the cause of the failure, or else the gravest warning. Its subject is the node. Release 0.2.0 sends none.
 *
 * A connection carries one request at a time. Unknown members are ignored, so that either side may be newer. */
#ifndef CLUSTER_AGENT_PROTOCOL_H
#define CLUSTER_AGENT_PROTOCOL_H

#define AGENT_PROTOCOL "pgregent-agent/1" /* ALPN, for controllers. */
/* ALPN, for the other agents of the cluster. They can send nothing, and receive the server's role and position. */
#define AGENT_PEER_PROTOCOL "pgregent-peer/1"

enum { AGENT_PORT = 7433 };

/* The exit codes of hooks. */
enum agent_code {
    AGENT_DONE = 0,
    AGENT_TRY_LATER = 1,
    AGENT_REFUSED = 2, /* Repeating the request does not help. */
    AGENT_HELD = 256,  /* A repair waits for an operator (rejoin.on_loss). No program can exit with this. */
};

/* In the result of a refused `rejoin`. False: the refusal does not ask for a clone, as a hook's would. */
#define AGENT_NEEDS_CLONE "needs_clone"

#endif
