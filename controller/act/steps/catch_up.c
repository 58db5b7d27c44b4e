#include "controller/act/steps/catch_up.h"

#include <string.h>

#include "cluster/archive_reader.h"
#include "controller/act/steps/configure.h"
#include "controller/act/steps/freeze.h"
#include "controller/act/steps/notes.h"
#include "controller/act/steps/upstream.h"
#include "hooks/agent_hook.h"

enum { AGENT_TIMEOUT_MS = 7000 };

bool is_archive_reader(const char *restore_command)
{
    return strstr(restore_command, ARCHIVE_READER_OPTION) != NULL;
}

static void on_answer(struct agent_call *call)
{
    struct action *action = call->data;
    struct archive_offer *it = &action->notes->archive;
    struct error err;
    (void)text_format(it->command, sizeof it->command, "%s", json_text_at(call->result, "command"));
    (void)text_format(it->error, sizeof it->error, "%s", json_text_at(call->result, "error"));
    it->lacks_wal = *json_text_at(call->result, "lacks") != '\0';
    (void)error_set(&err, ERR_UNREACHABLE,
                    "it needs WAL from the archive, which its agent cannot open: %.150s", call->output);
    action_arrived(action, call->code == AGENT_TRY_LATER && !it->has_own_command ? &err : NULL);
}

void run_ask_for_archive(struct action *action, int step)
{
    enum { START, DONE };
    const struct record *record = &action->record;
    char conninfo[CONNINFO_SIZE], route[CONNINFO_SIZE];
    if (step == START && action_has_agent(action)) {
        const char *binding = action->executor->options.requires_binding ? " channel_binding='require'" : "";
        (void)conninfo_format(record, action->command.upstream, action->spec->name, conninfo,
                              sizeof conninfo);
        (void)conninfo_route(record, action->command.upstream, action->spec->name, route, sizeof route);
        const struct hook_context context = {.settings = &record->settings,
                                             .primary = &record->nodes[action->command.upstream].spec,
                                             .primary_conninfo = TEXT("%s%s", conninfo, binding),
                                             .primary_route = TEXT("%s%s", route, binding)};
        json_t *arguments = agent_hook_compose_arguments(&context, action->spec);
        (void)json_object_set_new(arguments, "timeline", json_integer(action->notes->timeline));
        action_call_agent(action, AGENT_READ_ARCHIVE, arguments, AGENT_TIMEOUT_MS, on_answer, DONE);
    } else if (step == START && action->ticket != 0) { /* The leader takes the command back. */
        action_fail(action, ERR_UNREACHABLE, "it lacks WAL, and this controller does not use agents");
    } else {
        action_return(action);
    }
}

void run_catch_up(struct action *action, int step)
{
    enum { START, FAILED, OPENED };
    const struct archive_offer *it = &action->notes->archive;
    switch (step) {
    case START:
        want(action, SETTING_RESTORE_COMMAND, it->command);
        action_rescue(action, FAILED);
        if (settings_need_writing(action)) {
            action_call(action, run_write, OPENED);
        } else {
            action_go(action, OPENED);
        }
        return;
    case FAILED: /* insufficient_privilege: the grant is in the WAL that it lacks. A repair writes the file itself. */
        if (strcmp(action->error.sqlstate, "42501") == 0 &&
            !record_is_bystander(&action->record, action->command.node)) {
            refuse_diverged(action, "it needs a restart to read the WAL archive");
        } else {
            action_fail_again(action);
        }
        return;
    case OPENED:
        action_report(
            action, ERR_TIMEOUT,
            *it->error != '\0'
                ? PROBLEM(.code = REASON_ARCHIVE_UNREADABLE,
                          .message = PHRASE("it cannot read the WAL archive: %.200s", it->error),
                          .hint = "Check the archive. To do without it, run `pgregent node reclone`.")
                : PROBLEM(.code = REASON_CATCHING_UP, .message = "it is catching up from the WAL archive"));
        return;
    default: return;
    }
}

void run_restore_own_command(struct action *action, int step)
{
    enum { START, DONE };
    if (step == DONE) {
        action_return(action);
    } else if (is_archive_reader(action->notes->settings[SETTING_RESTORE_COMMAND].value)) {
        want_reset(action, SETTING_RESTORE_COMMAND);
        action_call(action, run_write, DONE);
    } else {
        action_call(action, run_unfreeze_archive, DONE);
    }
}
