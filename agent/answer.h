/* A problem in an answer to a controller (cluster/agent_protocol.h): in parts, and as a line of the output. */
#ifndef AGENT_ANSWER_H
#define AGENT_ANSWER_H

#include <jansson.h>

#include "base/problem.h"
#include "cluster/agent_protocol.h"

/* "message. Detail. Hint", as a hook script would print it. */
char *answer_format_line(struct problem problem, char *ret_line, size_t size);

/* The member "problem", about @node and in printable ASCII like the output. NULL if there is no message. */
json_t *answer_encode_problem(const char *node, struct problem problem);

/* The whole answer to a request that no worker has answered. */
json_t *answer_encode_failure(const char *node, enum agent_code code, struct problem problem);

#endif
