/* What the owner of an executor gives it. */
#ifndef ACTION_OPTIONS_H
#define ACTION_OPTIONS_H

#include <uv.h>

#include "cluster/hook_config.h"
#include "controller/core/core.h"

/* All borrowed for as long as the executor lives. */
struct executor_options {
    uv_loop_t *loop;
    const char *controller; /* Name of this one. */
    const char *group;      /* Id of the Raft group; stands in stamps. */
    const char *passfile;   /* "": libpq's own. */
    const char *sslmode;
    bool requires_binding;
    const struct hook_config *hooks;
    unsigned n_hooks;
    struct prepared_hooks *prepared; /* NULL: no hook is started ahead of its event. */
    void *data;
    /* What hooks read on standard input: the answer of GET /v1/clusters/{c}, for free() to release. NULL:
     * nothing. */
    char *(*describe)(void *data, const struct core *core);
    /* A command ended; @code is an enum error_code, @result is borrowed for the call. Comes exactly once for
     * each executor_run(), always from the loop. */
    void (*done)(void *data, const char *cluster, uint64_t id, int code, const struct result *result);
};

#endif
