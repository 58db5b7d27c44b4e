#include "controller/act/action/errand.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/memory.h"

static void on_answer(struct pg_query *query, const struct error *err)
{
    struct errand *errand = query->data;
    if (err == NULL || err->code != ERR_CANCELED) {
        errand->is_busy = false;
        (void)snprintf(errand->error, sizeof errand->error, "%.159s", err == NULL ? "" : err->message);
    }
    free(query);
}

void errand_send(struct errand *errand, const char *sql)
{
    struct pg_query *query = allocate(sizeof *query);
    query->data = errand;
    errand->is_busy = true;
    if (errand->session == NULL || pg_session_query(errand->session, query, sql, 0, on_answer) != ERR_OK) {
        on_answer(query, &(struct error){.code = ERR_CLOSED, .message = "the session has ended"});
    }
}

void errand_close(struct errand *errand)
{
    if (errand->session != NULL) {
        pg_session_close(errand->session);
    }
    *errand = (struct errand){0};
}
