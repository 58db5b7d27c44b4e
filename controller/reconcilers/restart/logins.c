#include "controller/reconcilers/restart/logins.h"

#include <string.h>

#include "cluster/probe_role.h"
#include "controller/act/action/frontend_login.h"

enum { LOGIN_TIMEOUT_MS = 5000 };

bool logins_were_refused(const struct job *job)
{
    return job->code != ERR_OK && strcmp(job->problem.code, REASON_LOGINS_REFUSED) == 0;
}

static bool has_state(const struct action *action, const char *sqlstate)
{
    return action->error.code == ERR_REJECTED && strcmp(action->error.sqlstate, sqlstate) == 0;
}

/* That must not stand in the way of raising max_connections. */
static bool is_full(const struct action *action)
{
    return has_state(action, "53300");
}

static void fail_login(struct action *action, const char *user)
{
    const char *node = action->spec->name;
    if (action->error.code != ERR_REJECTED || is_full(action) || has_state(action, "57P03")) {
        action_fail(action, ERR_UNREACHABLE, "a login to %s failed: %s", node, action->error.message);
        return;
    }
    action_report(
        action, ERR_REJECTED,
        PROBLEM(.code = REASON_LOGINS_REFUSED, .subject = node,
                .message = PHRASE("%s refuses new logins of %s: %s", node, user, action->error.message)));
}

static void log_in(struct action *action, bool is_probe, int next, int refused)
{
    struct restart_notes *notes = job_notes(action);
    struct pg_target target = action_target(action, action->spec, action->executor->probe_name);
    target.replication = false;
    if (is_probe) {
        target.user = PROBE_ROLE;
        target.dbname = PROBE_DATABASE;
        target.passfile = notes->passfile;
    }
    action_rescue(action, refused);
    action_open_target(action, &target, LOGIN_TIMEOUT_MS, next);
}

void run_prove_logins(struct action *action, int step)
{
    enum { START, PROBE_IN, PROBE_OUT, ORDINARY, ORDINARY_OUT, OWN, OWN_OUT, DONE };
    struct restart_notes *notes = job_notes(action);
    const struct settings *settings = &action->record.settings;
    switch (step) {
    case START:
        notes->has_probe = false;
        if (probe_role_find_passfile(&action->executor->options, settings->cluster, notes->passfile,
                                     sizeof notes->passfile)) {
            log_in(action, true, PROBE_IN, PROBE_OUT);
        } else {
            action_go(action, ORDINARY);
        }
        return;
    case PROBE_IN:
        notes->has_probe = true;
        action_go(action, ORDINARY);
        return;
    case PROBE_OUT: /* A wrong password comes from a rotation, not from the files. */
        if (notes->needs_probe && !is_full(action) && !has_state(action, "28P01")) {
            fail_login(action, PROBE_ROLE);
        } else {
            action_go(action, ORDINARY);
        }
        return;
    case ORDINARY: log_in(action, false, OWN, ORDINARY_OUT); return;
    case ORDINARY_OUT:
        if (is_full(action)) {
            action_go(action, OWN);
        } else {
            fail_login(action, settings->login_user);
        }
        return;
    case OWN:
        action_rescue(action, OWN_OUT);
        action_open(action, action->spec, DONE);
        return;
    case OWN_OUT: fail_login(action, settings->login_user); return;
    default: action_return(action); return;
    }
}
