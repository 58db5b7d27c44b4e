/* What a trial asks of one server. */
#include <string.h>

#include "base/failpoint.h"
#include "controller/diagnosis/snapshot/reader.h"
#include "controller/reconcilers/restart/configure.h"
#include "controller/reconcilers/restart/logins.h"
#include "controller/reconcilers/settings/state.h"

enum { PROOF_PATIENCE_MS = 15000, LOOK_AGAIN_MS = 200 };

void run_check_settings(struct action *action, int step)
{
    enum { START, CHECKED, DONE };
    switch (step) {
    case START: action_call(action, run_agent_call, CHECKED); return;
    case CHECKED:
        action_rescue(action, DONE);
        action_call(action, run_prove_logins, DONE);
        return;
    default: action_return(action); return;
    }
}

/* Why the line that wins is not in force; NULL: it is, or only waits for a restart. */
static const char *explain_line(struct parameter_row row, struct file_line line)
{
    if (strcmp(row.source, "command line") == 0) {
        return "the command line of the server overrides it";
    }
    if (row.is_pending) {
        return NULL;
    }
    if (*row.type == '\0' && *line.error != '\0') {
        return "the server and its extensions have no such parameter";
    }
    if (!line.is_applied) {
        return *line.error != '\0' ? line.error : "the configuration files have an error";
    }
    const bool is_unread = strcmp(row.source, "default") == 0 && strcmp(row.context, "postmaster") != 0;
    return is_unread ? "the server has not read it" : NULL;
}

/* Returns false if all of @parameters are in force. */
static bool find_fault(const struct snapshot *snapshot, json_t *parameters, char *ret_text, size_t size)
{
    const char *name;
    json_t *value;
    json_object_foreach(parameters, name, value)
    {
        const struct file_line line = snapshot_line(snapshot, name);
        const char *fault = explain_line(snapshot_row(snapshot, name), line);
        if (*line.file == '\0') {
            (void)text_format(ret_text, size, "%s is in none of its files", name);
        } else if (strcmp(line.value, json_string_value(value)) != 0) {
            (void)text_format(ret_text, size, "%s overrides %s", line.file, name);
        } else if (fault != NULL) {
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
    case READ: action_call(action, run_read_parameters, VALUES); return;
    case VALUES:
        if (find_fault(action->snapshot, work->parameters, fault, sizeof fault)) {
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
        action_call(action, run_agent_call, DONE);
        return;
    default: action_return(action); return;
    }
}
