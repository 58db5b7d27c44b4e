/* A statement without a time limit, in a session of its own. A routine does other things meanwhile, and looks at it. */
#ifndef ACTION_ERRAND_H
#define ACTION_ERRAND_H

#include "base/pg_session.h"

/* It may be freed as soon as its session is closed. */
struct errand {
    struct pg_session *session; /* Set by the caller. */
    bool is_busy;
    char error[160]; /* Why the last statement failed; empty: it did not. */
};

void errand_send(struct errand *errand, const char *sql);
void errand_close(struct errand *errand);

#endif
