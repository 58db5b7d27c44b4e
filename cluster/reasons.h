/* The reason codes on which a program of ours acts. docs/problems.md lists all codes. */
#ifndef CLUSTER_REASONS_H
#define CLUSTER_REASONS_H

/* A finding of an agent's `check`, which bars a restart. It outranks the other warnings of the same answer. */
#define REASON_SERVER_WOULD_NOT_START "server_would_not_start"

#endif
