#include "controller/act/steps/frontends.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "base/pg_limits.h"
#include "cluster/skip_list.h"
#include "controller/act/action/frontend_login.h"
#include "controller/act/steps/hooks.h"
#include "controller/act/steps/ledger.h"
#include "controller/act/steps/notes.h"

/* A hook may say that it moved the clients, and be wrong. So the leader goes in through each front door
 * itself and looks at the stamp of the server it meets. The outcome stands in the ledger like that of a hook.
 *
 * All are checked at once. Otherwise those of a lost site would use up the time of the others. */

/* A pooler that has no server yet holds its clients. It is asked again soon. */
enum { DOOR_TIMEOUT_MS = 2000, LEAST_ANSWER_MS = 1000 };

/* As the exit codes of a hook. */
enum outcome { OUTCOME_DONE, OUTCOME_RETRY, OUTCOME_FINAL };

struct frontend_check {
    struct action *action;      /* NULL: the frontend is skipped. */
    struct pg_session *session; /* One callback is pending on it. NULL: it has ended, or was cancelled. */
    struct pg_query query;
    bool is_from_init;
    enum outcome outcome;
    char problem[sizeof((struct error *)0)->message];
};

/* Whether `switchover --skip-hook` names the frontend, with or without the prefix that `pgregent hooks` shows. */
static bool is_skipped(const struct action *action, const struct frontend_spec *frontend)
{
    const char *list = action->command.skip_hooks;
    return skip_list_has(list, frontend->name) ||
           skip_list_has(list, PHRASE(FRONTEND_PREFIX "%s", frontend->name));
}

/* Clients move on from a pooler that admits nobody, and a guarded one opens only with the right route. */
static bool is_harmlessly_closed(const struct action *action, const struct error *err)
{
    bool is_guarded = false;
    for (unsigned i = 0; i < action->executor->options.n_hooks; i++) {
        const struct hook_config *hook = &action->executor->options.hooks[i];
        is_guarded |= hook->guarded && hook_serves(hook, action->record.settings.cluster, HOOK_SWITCH);
    }
    /* Any client can fill the pooler, or the server behind it. */
    const bool is_full =
        strstr(err->message, "(max_client_conn)") != NULL || pg_mentions_lack_of_connections(err->message);
    return is_guarded && (is_full || (err->code != ERR_REJECTED && err->code != ERR_INVALID));
}

/* The specification does not say which hook serves which frontend. So once an operator has skipped a hook, a
 * frontend that is down is reported but does not keep the switchover open. */
static void judge_failure(struct frontend_check *check, const struct error *err)
{
    check->outcome = check->action->command.skip_hooks[0] == '\0' ? OUTCOME_RETRY : OUTCOME_FINAL;
    (void)snprintf(check->problem, sizeof check->problem, "%s",
                   err->code == ERR_INVALID
                       ? "its dsn is invalid or contains a password, which belongs in the passfile"
                       : err->message);
}

static void judge_failed_login(struct frontend_check *check, const struct error *err)
{
    /* While hosts are converted or get new passwords, this controller may have no way in. `status` reports that. */
    bool lacks_probe_role = check->is_from_init && frontend_login_was_denied(err);
    if (!lacks_probe_role && !is_harmlessly_closed(check->action, err)) {
        judge_failure(check, err);
    } else { /* It keeps no recovery open, but must not look confirmed: see hook_is_unconfirmed(). */
        (void)snprintf(check->problem, sizeof check->problem, "%s", err->message);
    }
}

static void judge_answer(struct frontend_check *check, const PGresult *answer)
{
    const struct record *record = &check->action->record;
    bool is_whole = PQntuples(answer) > 0 && PQnfields(answer) > 1;
    bool is_standby = is_whole && *PQgetvalue(answer, 0, 1) == 't';
    const char *stamp = is_whole ? PQgetvalue(answer, 0, 0) : "";
    const char *expected =
        PHRASE("%s/%s/%s/", check->action->executor->options.group, record->settings.cluster,
               record->nodes[record_acting_primary(record)].spec.name);
    if (is_standby || !starts_with(stamp, expected)) {
        check->outcome = OUTCOME_RETRY;
        (void)snprintf(
            check->problem, sizeof check->problem,
            "leads to %s with the stamp \"%.100s\", not to the primary. Check the hook that routes it.",
            is_standby ? "a standby" : "a server", stamp);
    }
}

static void hang_up(struct frontend_check *check)
{
    if (check->session != NULL) {
        pg_session_close(check->session);
        check->session = NULL;
    }
}

static void finish(struct frontend_check *check)
{
    hang_up(check);
    action_arrived(check->action, NULL);
}

static void on_answer(struct pg_query *query, const struct error *err)
{
    if (err != NULL) {
        judge_failure(query->data, err);
    } else {
        judge_answer(query->data, query->result);
    }
    finish(query->data);
}

static void on_login(struct pg_session *session, void *data, const struct error *err)
{
    struct frontend_check *check = data;
    struct error unsent;
    if (err != NULL) {
        judge_failed_login(check, err);
        finish(check);
        return;
    }
    uint64_t remaining_ms = action_remaining_ms(check->action);
    int code = pg_session_query(
        session, &check->query,
        "SELECT pg_catalog.current_setting('pgregent.stamp', true), pg_catalog.pg_is_in_recovery()",
        remaining_ms < LEAST_ANSWER_MS ? LEAST_ANSWER_MS : remaining_ms, on_answer);
    if (code != ERR_OK) {
        (void)error_set(&unsent, code, "%s", error_text(code));
        judge_failure(check, &unsent);
        finish(check);
    }
}

static void start_check(struct action *action, const struct frontend_spec *frontend,
                        struct frontend_check *check, int next)
{
    const struct executor_options *options = &action->executor->options;
    struct frontend_login login;
    struct error err;
    const struct pg_target target =
        frontend_login_choose(options, &action->record.settings, frontend, true, &login);
    /* `init` and `join` name a pooler after its host's node. */
    const uint32_t node = record_find(&action->record, frontend->name);
    const bool is_off = login.is_from_init && node != NO_NODE && (action->silent & NODE_BIT(node)) != 0;
    const uint64_t limit_ms = is_off ? SILENT_HOST_PATIENCE_MS : DOOR_TIMEOUT_MS;
    uint64_t timeout_ms = action_remaining_ms(action);
    timeout_ms = timeout_ms < limit_ms ? timeout_ms : limit_ms;
    *check =
        (struct frontend_check){.action = action, .query.data = check, .is_from_init = login.is_from_init};
    int code = timeout_ms == 0
                   ? ERR_TIMEOUT
                   : pg_session_open(options->loop, &target, timeout_ms, on_login, check, &check->session);
    if (code == ERR_OK) {
        action_expect(action, next);
    } else {
        check->session = NULL;
        (void)error_set(&err, code, "%s", error_text(code));
        judge_failed_login(check, &err);
    }
}

void run_frontends(struct action *action, int step)
{
    enum { START, CHECKED };
    const struct settings *settings = &action->record.settings;
    switch (step) {
    case START:
        action->notes->frontend_checks = allocate(FRONTENDS_MAX * sizeof(struct frontend_check));
        action_go(action, CHECKED); /* Unless a login is started. */
        for (unsigned i = 0; i < settings->n_frontends; i++) {
            if (!is_skipped(action, &settings->frontends[i])) {
                start_check(action, &settings->frontends[i], &action->notes->frontend_checks[i], CHECKED);
            }
        }
        return;
    case CHECKED:
        for (unsigned i = 0; i < settings->n_frontends; i++) {
            const struct frontend_check *check = &action->notes->frontend_checks[i];
            if (check->action != NULL) {
                hooks_report(action, PHRASE(FRONTEND_PREFIX "%s", settings->frontends[i].name),
                             action->command.hook, NULL, (int)check->outcome, 0, check->problem);
            }
        }
        action_return(action);
        return;
    default: return;
    }
}

void frontends_cancel(struct action *action)
{
    for (unsigned i = 0; action->notes->frontend_checks != NULL && i < FRONTENDS_MAX; i++) {
        hang_up(&action->notes->frontend_checks[i]);
    }
}

void frontends_free(struct action *action)
{
    free(action->notes->frontend_checks);
}
