/* What `pgregent check` and an adoption ask: could this cluster be taken care of? */
#ifndef CHECK_CHECK_H
#define CHECK_CHECK_H

#include <stdbool.h>

#include "base/fields.h"
#include "controller/core/core.h"

struct executor;

#define FINDING_LEVEL_MAP(X)                                                                                 \
    X(OK, "ok")                                                                                              \
    X(WARNING, "warning")                                                                                    \
    X(ERROR, "error")
#define X(name, text) FINDING_##name,
enum finding_level { FINDING_LEVEL_MAP(X) };
#undef X

struct finding {
    char node[NAME_SIZE]; /* Empty: about the cluster. */
    enum finding_level level;
    bool is_silent; /* The node is down or cut off, whatever role we log in as. */
    char what[TEXT_SIZE];
    char mend[2048]; /* What to do about it, mostly SQL to be run there as a superuser; empty where that is
                        plain. Where nothing is wrong: the details. */
};
extern const struct schema finding_schema;

/* @findings are borrowed for the call, in the order of the nodes. */
typedef void (*executor_check_cb)(void *data, const struct finding *findings, unsigned n_findings);

/* Look at every node of @spec, which is copied, and report all their problems at once. Changes nothing. Who
 * @is_leading also runs the `check` hooks that only the leader has. Calls back exactly once, from the loop. */
void executor_check(struct executor *executor, const struct spec *spec, bool is_leading, executor_check_cb cb,
                    void *data);

#endif
