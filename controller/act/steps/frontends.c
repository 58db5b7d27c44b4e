#include "controller/act/steps/frontends.h"

#include <stdio.h>
#include <string.h>

#include "cluster/skip_list.h"
#include "controller/act/action/frontend_login.h"
#include "controller/act/steps/ledger.h"

/* A hook may say that it moved the clients, and be wrong. So the leader goes in through each front door
 * itself and looks at the stamp of the server it meets. The outcome stands in the ledger like that of a hook.
 */

/* A pooler that has no server yet holds its clients. It is asked again soon, and others come after it. */
enum { DOOR_TIMEOUT_MS = 2000 };

/* As the exit codes of a hook. */
enum outcome { OUTCOME_DONE, OUTCOME_RETRY, OUTCOME_FINAL };

/* Whether `switchover --skip-hook` names the frontend, with or without the prefix that `pgregent hooks` shows. */
static bool is_skipped(const struct action *action, const struct frontend_spec *frontend)
{
    const char *list = action->command.skip_hooks;
    return skip_list_has(list, frontend->name) ||
           skip_list_has(list, PHRASE(FRONTEND_PREFIX "%s", frontend->name));
}

static void report(struct action *action, enum outcome outcome, const char *problem)
{
    const struct frontend_spec *frontend = &action->record.settings.frontends[action->count++];
    char name[HOOK_NAME_SIZE];
    (void)snprintf(name, sizeof name, FRONTEND_PREFIX "%s", frontend->name);
    hooks_report(action, name, action->command.hook, NULL, (int)outcome, 0,
                 outcome == OUTCOME_DONE ? "" : problem);
}

/* Clients move on from a pooler that admits nobody, and a guarded one opens only with the right route. */
static bool is_harmlessly_closed(const struct action *action)
{
    bool is_guarded = false;
    for (unsigned i = 0; i < action->executor->options.n_hooks; i++) {
        const struct hook_config *hook = &action->executor->options.hooks[i];
        is_guarded |= hook->guarded && hook_serves(hook, action->record.settings.cluster, HOOK_SWITCH);
    }
    return is_guarded && action->error.code != ERR_REJECTED && action->error.code != ERR_INVALID;
}

static struct pg_target choose_login(const struct action *action, struct frontend_login *ret_login)
{
    const struct settings *settings = &action->record.settings;
    return frontend_login_choose(&action->executor->options, settings, &settings->frontends[action->count],
                                 true, ret_login);
}

static void log_in(struct action *action, int next)
{
    struct frontend_login login;
    const struct pg_target target = choose_login(action, &login);
    action_open_target(action, &target, DOOR_TIMEOUT_MS, next);
}

/* While hosts are converted or get new passwords, this controller may have no way in. `status` reports that. */
static bool lacks_probe_role(const struct action *action)
{
    struct frontend_login login;
    (void)choose_login(action, &login);
    return login.is_from_init && frontend_login_was_denied(&action->error);
}

void run_frontends(struct action *action, int step)
{
    enum { START, ASK, SEEN, NO_LOGIN, FAILED };
    const struct record *record = &action->record;
    switch (step) {
    case START:
        while (action->count < record->settings.n_frontends &&
               is_skipped(action, &record->settings.frontends[action->count])) {
            action->count++;
        }
        if (action->count == record->settings.n_frontends) {
            action_return(action);
            return;
        }
        action_rescue(action, NO_LOGIN);
        log_in(action, ASK);
        return;
    case ASK:
        action_rescue(action, FAILED);
        action_ask(
            action, action->look, SEEN,
            "SELECT pg_catalog.current_setting('pgregent.stamp', true), pg_catalog.pg_is_in_recovery()");
        return;
    case SEEN: {
        const char *stamp = action_text(action, 0, 0);
        char expected[STAMP_SIZE], problem[TEXT_SIZE];
        int length =
            snprintf(expected, sizeof expected, "%s/%s/%s/", action->executor->options.group,
                     record->settings.cluster, record->nodes[record_acting_primary(record)].spec.name);
        bool is_there = strncmp(stamp, expected, (size_t)length) == 0 && !action_true(action, 0, 1);
        (void)snprintf(
            problem, sizeof problem,
            "leads to %s with the stamp \"%.100s\", not to the primary. Check the hook that routes it.",
            action_true(action, 0, 1) ? "a standby" : "a server", stamp);
        report(action, is_there ? OUTCOME_DONE : OUTCOME_RETRY, problem);
        action_go(action, START);
        return;
    }
    case NO_LOGIN:
    case FAILED:
        if (step == NO_LOGIN && (is_harmlessly_closed(action) || lacks_probe_role(action))) {
            report(action, OUTCOME_DONE, "");
            action_go(action, START);
            return;
        }
        /* The specification does not say which hook serves which frontend. So once an operator has skipped a
         * hook, a frontend that is down is reported but does not keep the switchover open. */
        report(action, action->command.skip_hooks[0] == '\0' ? OUTCOME_RETRY : OUTCOME_FINAL,
               action->error.code == ERR_INVALID
                   ? "its dsn is invalid or contains a password, which belongs in the passfile"
                   : action->error.message);
        action_go(action, START);
        return;
    default: return;
    }
}
