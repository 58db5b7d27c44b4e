#include "controller/act/action/ahead.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"

static void drop_announced(struct ahead *ahead)
{
    while (ahead->n_announced > 0) {
        free(ahead->announced[--ahead->n_announced]);
    }
}

static void drop_sent(struct ahead *ahead)
{
    for (unsigned i = 0; i < ahead->n_sent; i++) {
        free(ahead->sent[i]);
        PQclear(ahead->answers[i]);
        ahead->answers[i] = NULL;
    }
    ahead->n_sent = ahead->next = 0;
}

void ahead_announce(struct ahead *ahead, const char *sql)
{
    if (ahead->n_announced < AHEAD_MAX) {
        ahead->announced[ahead->n_announced++] = allocate_copy(sql, strlen(sql) + 1);
    }
}

const PGresult *ahead_take(struct ahead *ahead, const struct pg_session *session, const char *sql)
{
    for (unsigned i = ahead->next; session != NULL && session == ahead->session && i < ahead->n_sent; i++) {
        if (ahead->answers[i] != NULL && strcmp(ahead->sent[i], sql) == 0) {
            drop_announced(ahead);
            ahead->next = i + 1;
            return ahead->answers[i];
        }
    }
    return NULL;
}

/* ALTER SYSTEM and replication commands must come alone. */
static bool takes_company(const char *sql)
{
    return strncmp(sql, "SELECT ", strlen("SELECT ")) == 0 && strchr(sql, ';') == NULL;
}

int ahead_send(struct ahead *ahead, struct pg_session *session, struct pg_query *query, const char *sql,
               uint64_t deadline_ms, pg_query_cb cb)
{
    char *joined = NULL;
    size_t length = 0;
    FILE *out = open_memstream(&joined, &length);
    if (out == NULL) {
        return ERR_NOMEM;
    }
    drop_sent(ahead);
    (void)fputs(sql, out);
    for (unsigned i = 0; takes_company(sql) && i < ahead->n_announced; i++) {
        if (strcmp(ahead->announced[i], sql) != 0) {
            (void)fprintf(out, "; %s", ahead->announced[i]);
            ahead->sent[ahead->n_sent++] = ahead->announced[i];
            ahead->announced[i] = NULL;
        }
    }
    drop_announced(ahead);
    int code = fclose(out) != 0 ? ERR_NOMEM : pg_session_query(session, query, joined, deadline_ms, cb);
    free(joined);
    if (code == ERR_OK) {
        pg_query_keep_others(query, ahead->answers, ahead->n_sent);
        ahead->session = session;
    }
    return code;
}

void ahead_outdate(struct ahead *ahead)
{
    ahead->session = NULL;
}

void ahead_release(struct ahead *ahead)
{
    drop_announced(ahead);
    drop_sent(ahead);
}
