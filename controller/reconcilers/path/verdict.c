#include "controller/reconcilers/path/verdict.h"

#include <string.h>

enum { ATTEMPTS_TO_CONFIRM = 3 };

#define X(name, text) text,
const char *const path_state_names[] = {PATH_STATE_MAP(X) NULL};
#undef X

static void count(struct path_streak *streak, bool goes_on, uint64_t began_ms)
{
    streak->since_ms = streak->n == 0 ? began_ms : streak->since_ms;
    streak->n = goes_on ? streak->n + 1 : 0;
}

void verdict_take(struct path_verdict *verdict, const struct path_outcome *outcome, uint64_t began_ms,
                  uint64_t now_ms, uint64_t patience_ms)
{
    bool traps = path_traps_clients(outcome->state);
    count(&verdict->failures, outcome->state != PATH_WORKING, began_ms);
    count(&verdict->traps, traps, began_ms);
    verdict->last = outcome->state;
    /* The time that a pooler was closed does not count against it when it starts and is slow at first. */
    const struct path_streak *streak = traps ? &verdict->traps : &verdict->failures;
    if (outcome->state == PATH_WORKING || outcome->state == verdict->outcome.state ||
        (streak->n >= ATTEMPTS_TO_CONFIRM && now_ms - streak->since_ms >= patience_ms)) {
        verdict->outcome = *outcome;
    }
}

bool verdict_is_settled(const struct path_verdict *verdict)
{
    return verdict->last != PATH_PENDING && verdict->last == verdict->outcome.state;
}

void verdict_forgive(struct path_verdict *verdict)
{
    if (!verdict_is_settled(verdict)) {
        verdict->last = verdict->outcome.state;
        verdict->failures.n = verdict->traps.n = 0;
    }
}

enum path_state path_classify(const struct error *err, bool was_reached)
{
    if (err->code == ERR_INVALID || err->code == ERR_NOMEM ||
        (err->sqlstate[0] == '\0' && strstr(err->message, "no password supplied") != NULL)) {
        return PATH_UNTESTABLE;
    }
    if (!was_reached || err->code == ERR_NOT_LISTENING || err->code == ERR_UNREACHABLE) {
        return PATH_CLOSED;
    }
    /* PgBouncer gives its own errors one SQLSTATE, but names the limit, and is not translated. */
    if (strcmp(err->sqlstate, "53300") == 0 || strstr(err->message, "(max_client_conn)") != NULL ||
        strstr(err->message, "client connections exceeded") != NULL) {
        return PATH_FULL;
    }
    return err->code == ERR_TIMEOUT ? PATH_HUNG : PATH_REFUSING;
}

bool path_is_role_denied(const struct error *err)
{
    /* Class 28 is for pg_hba.conf and passwords. libpq's own refusal of a method has no SQLSTATE. */
    return strncmp(err->sqlstate, "28", 2) == 0 || strcmp(err->sqlstate, "42501") == 0 ||
           strcmp(err->sqlstate, "3D000") == 0 || strcmp(err->sqlstate, "55000") == 0 ||
           (err->sqlstate[0] == '\0' && strstr(err->message, "channel binding") != NULL);
}
