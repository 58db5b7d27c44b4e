/* Resets TCP connections of PgBouncer, which has no command for most of them. */
#ifndef AGENT_POOLER_SOCKETS_H
#define AGENT_POOLER_SOCKETS_H

#include <stdbool.h>
#include <sys/types.h>

/* Those of the process @pid that @selects. Returns their number, or -errno. */
int pooler_sockets_abort(pid_t pid, bool (*selects)(int fd, const void *data), const void *data);

#endif
