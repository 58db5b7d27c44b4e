/* Which sessions of a node could report a commit as done after a cancel request, although no standby has it. */
#include "cluster/nocancel.h"

#include <string.h>

#include "controller/diagnosis/check/inspection.h"

#define PACKAGED "/usr/lib/pgregent/" NOCANCEL_LIBRARY
#define RISK     "a cancel request makes a waiting commit succeed, and a failover can lose it"

// clang-format off
static const char question[] =
    "SELECT is_loaded, is_enabled, failure, is_fenced, is_altered,"
    " (SELECT count(*) FROM pg_stat_activity WHERE " IS_APPLICATION_SQL " AND backend_start < since), since,"
    " (SELECT string_agg(concat_ws(' in ', 'role ' || quote_ident(rolname), 'database ' || quote_ident(datname),"
    "   CASE WHEN setrole = 0 AND setdatabase = 0 THEN 'all roles' END), ', ')"
    "  FROM pg_db_role_setting CROSS JOIN unnest(setconfig) AS item LEFT JOIN pg_roles AS r ON r.oid = setrole"
    "  LEFT JOIN pg_database AS d ON d.oid = setdatabase WHERE item ~* '^session_preload_libraries='"
    "  AND item !~ '" NOCANCEL_NAME "' AND rolname IS DISTINCT FROM session_user)"
    " FROM (SELECT " NOCANCEL_LOADED_SQL ", " NOCANCEL_ENABLED_SQL ","
    LAST_SETTING_SQL("setting", "name = '" NOCANCEL_FAILURE "'") ","
    LAST_SETTING_SQL("setting ~ 'pgregent_fenced'", IS_PRELOAD_SQL) ","
    LAST_SETTING_SQL("sourcefile ~ '/postgresql.auto.conf$'", IS_PRELOAD_SQL) ", " NOCANCEL_SINCE_SQL
    " FROM pg_file_settings) AS files (is_loaded, is_enabled, failure, is_fenced, is_altered, since)";
// clang-format on
enum column { IS_LOADED, IS_ENABLED, FAILURE, IS_FENCED, IS_ALTERED, N_OLDER, SINCE, OVERRIDES };

static struct finding *warn(struct action *action, unsigned effects, const char *where)
{
    return finding_add(action, FINDING(FINDING_WARNING, effects, .code = "commits_cancellable"),
                       action->command.node, "%.140s: " RISK, where);
}

static void judge_sessions(struct action *action)
{
    if (*action_text(action, 0, OVERRIDES) != '\0') {
        finding_set_fix(warn(action, EFFECT_SHOWN,
                             PHRASE("session_preload_libraries lacks " NOCANCEL_NAME " for %s",
                                    action_text(action, 0, OVERRIDES))),
                        "Reset it there, or add the library as SHOW session_preload_libraries has it.");
    }
    const char *n_older = action_text(action, 0, N_OLDER);
    if (*n_older != '0') {
        finding_set_fix(warn(action, 0,
                             PHRASE("%s session%s began before " NOCANCEL_NAME " was loaded", n_older,
                                    strcmp(n_older, "1") == 0 ? "" : "s")),
                        "Let them reconnect. In pg_stat_activity their backend_start is before %s.",
                        action_text(action, 0, SINCE));
    }
}

static void judge(struct action *action, bool is_primary)
{
    const char *failure = action_text(action, 0, FAILURE);
    if (action_true(action, 0, IS_LOADED)) {
        finding_add(action, PASSED, action->command.node,
                    "a commit's wait for a standby cannot be cancelled");
        if (is_primary) {
            judge_sessions(action);
        }
    } else if (*failure != '\0') {
        finding_set_fix(warn(action, EFFECT_SHOWN, NOCANCEL_NAME " cannot be loaded"),
                        "The agent tries again every 10 s. Its last error: %s", failure);
    } else if (action_true(action, 0, IS_ENABLED)) {
        finding_set_fix(
            warn(action, action_true(action, 0, IS_ALTERED) ? EFFECT_SHOWN : 0,
                 NOCANCEL_NAME " is enabled, but not loaded"),
            "%s",
            action_true(action, 0, IS_ALTERED)
                ? "Move session_preload_libraries from postgresql.auto.conf to postgresql.conf."
                : "See the log of the node's agent, or restart it. Without an agent, add " PACKAGED
                  " to session_preload_libraries.");
    } else if (is_primary) {
        finding_set_fix(warn(action, 0, NOCANCEL_NAME " is off"),
                        "Run \"pgregent config set " NOCANCEL_ENABLED
                        "=on\". On nodes without an agent, add " PACKAGED " to session_preload_libraries.");
    }
}

void run_nocancel(struct action *action, int step)
{
    enum { START, SEEN };
    if (step == START && action->record.settings.acks > 0) {
        action_ask(action, action->look, SEEN, "%s", question);
        return;
    }
    if (step == SEEN && !action_true(action, 0, IS_FENCED)) {
        judge(action, !action->inspection->nodes[action->command.node].in_recovery);
    }
    action_return(action);
}
