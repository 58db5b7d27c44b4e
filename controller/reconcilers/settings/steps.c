/* What a trial asks of one server. */
#include <string.h>

#include "base/failpoint.h"
#include "controller/reconcilers/restart/configure.h"
#include "controller/reconcilers/restart/logins.h"
#include "controller/reconcilers/settings/state.h"

enum { PROOF_PATIENCE_MS = 15000, LOOK_AGAIN_MS = 200 };

/* The last line of the files for each parameter, and what is wrong with it. The first statement updates the flags
 * pending_restart, without which a value that waits for a restart looks like an invalid one. */
static const char values_sql[] =
    "SELECT count(*) FROM pg_file_settings;"
    "SELECT DISTINCT ON (1) lower(f.name), f.setting, CASE"
    " WHEN s.source = 'command line' THEN 'the command line of the server overrides it'"
    " WHEN s.pending_restart THEN NULL"
    " WHEN s.name IS NULL AND f.error IS NOT NULL THEN 'the server and its extensions have no such parameter'"
    " WHEN NOT f.applied THEN coalesce(f.error, 'the configuration files have an error')"
    " WHEN s.source = 'default' AND s.context <> 'postmaster' THEN 'the server has not read it' END, f.sourcefile"
    " FROM pg_file_settings AS f LEFT JOIN pg_settings AS s ON lower(s.name) = lower(f.name) ORDER BY 1, seqno DESC";
enum { NAME, VALUE, FAULT, FILE_NAME };

void run_check_settings(struct action *action, int step)
{
    enum { START, CHECKED, DONE };
    switch (step) {
    case START: action_call(action, run_agent_configure, CHECKED); return;
    case CHECKED:
        action_rescue(action, DONE);
        action_call(action, run_prove_logins, DONE);
        return;
    default: action_return(action); return;
    }
}

/* Returns false if all of @parameters are in force. */
static bool find_fault(const struct action *action, json_t *parameters, char *ret_text, size_t size)
{
    const char *name;
    json_t *value;
    json_object_foreach(parameters, name, value)
    {
        int row = 0;
        while (row < PQntuples(action->answer) && strcmp(action_text(action, row, NAME), name) != 0) {
            row++;
        }
        const char *fault = action_text(action, row, FAULT);
        if (row == PQntuples(action->answer)) {
            (void)text_format(ret_text, size, "%s is in none of its files", name);
        } else if (strcmp(action_text(action, row, VALUE), json_string_value(value)) != 0) {
            (void)text_format(ret_text, size, "%s overrides %s", action_text(action, row, FILE_NAME), name);
        } else if (*fault != '\0') {
            (void)text_format(ret_text, size, "%s: %s", name, fault);
        } else {
            continue;
        }
        return true;
    }
    return false;
}

static void doubt(struct action *action, int again, const char *fault)
{
    const char *node = action->spec->name;
    if (uv_now(action->executor->options.loop) - action->since < PROOF_PATIENCE_MS) {
        action_wait(action, LOOK_AGAIN_MS, again, "the settings are not in force");
    } else {
        action_report(action, ERR_REFUSED,
                      PROBLEM(.code = REASON_SETTING_NOT_IN_FORCE, .subject = node,
                              .message = PHRASE("the settings do not work on %s: %s", node, fault)));
    }
}

void run_prove_settings(struct action *action, int step)
{
    enum { START, LOGGED_IN, READ, VALUES, LOOK, STREAM, CONFIRM, DONE };
    const struct node_job *work = job_notes(action);
    char fault[PHRASE_SIZE];
    switch (step) {
    case START: action_call(action, run_prove_logins, LOGGED_IN); return;
    case LOGGED_IN:
        action->since = uv_now(action->executor->options.loop);
        action_go(action, work->parameters == NULL ? DONE : READ);
        return;
    case READ: action_ask(action, action->look, VALUES, "%s", values_sql); return;
    case VALUES:
        if (find_fault(action, work->parameters, fault, sizeof fault)) {
            doubt(action, READ, fault);
        } else {
            action_go(action, work->must_stream ? LOOK : CONFIRM);
        }
        return;
    case LOOK:
        action_ask(action, action->look, STREAM, "SELECT status = 'streaming' FROM pg_stat_wal_receiver");
        return;
    case STREAM:
        if (action_true(action, 0, 0)) {
            action_go(action, CONFIRM);
        } else {
            doubt(action, LOOK, "it no longer streams. Its PostgreSQL log has the cause");
        }
        return;
    case CONFIRM:
        (void)FAILPOINT("settings.proven");
        action_call(action, run_agent_configure, DONE);
        return;
    default: action_return(action); return;
    }
}
