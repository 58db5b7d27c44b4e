#include "controller/reconcilers/drift/look.h"

#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "controller/act/action/action.h"
#include "controller/act/action/queue.h"
#include "controller/diagnosis/check/check.h"

enum { DEADLINE_MS = 2000 };

struct look {
    unsigned pending;
    struct record record;
    struct cluster_snapshot cluster;
    drift_look_cb done;
    void *ctx;
};

/* After an error in the files, pg_file_settings lists only a part of them, and none as applied. */
static const char parameters_sql[] =
    "SET statement_timeout = %d; WITH files AS (SELECT * FROM pg_file_settings)"
    " SELECT name, vartype, unit, context, boot_val, s.setting, source, f.setting, f.sourcefile,"
    " EXISTS (SELECT FROM files WHERE applied), has_function_privilege('pg_hba_file_rules()', 'EXECUTE'),"
    " has_function_privilege(coalesce(to_regproc('pg_ident_file_mappings')::oid,"
    " 'pg_read_binary_file(text)'::regprocedure::oid), 'EXECUTE')"
    " FROM (SELECT lower(name) AS name, vartype, unit, context, boot_val, setting, source FROM pg_settings) AS s"
    " FULL JOIN (SELECT DISTINCT ON (1) lower(name) AS name, setting, sourcefile FROM files WHERE name IS NOT NULL"
    " ORDER BY 1, seqno DESC) AS f USING (name)"
    " WHERE f.name IS NOT NULL OR source IN ('configuration file', 'command line') ORDER BY name";
enum {
    NAME,
    TYPE,
    UNIT,
    CONTEXT,
    BOOT,
    SETTING,
    SOURCE,
    FILE_VALUE,
    FILE_NAME,
    IS_SOUND,
    MAY_READ_HBA,
    MAY_READ_IDENT
};

/* A file's rules as lines with every word in quotes, and whether one has an error. Until then, chr(1) separates the
 * fields and chr(2) the elements of a list. The result is bytea, since a file has no particular encoding. */
static const char rules_sql[] =
    "SELECT textsend(string_agg('\"' || replace(replace(replace(concat_ws(chr(1), %s), '\"', '\"\"'),"
    " chr(1), '\" \"'), chr(2), '\",\"') || '\"', chr(10) ORDER BY ordinality)), bool_or(%s IS NULL)"
    " FROM %s() WITH ORDINALITY";
static const struct {
    const char *function, *first_column, *fields;
} views[FILE_NR] = {
    {"pg_hba_file_rules", "type",
     "type, array_to_string(database, chr(2)), array_to_string(user_name, chr(2)), address, netmask, auth_method,"
     " array_to_string(options, chr(1))"},
    {"pg_ident_file_mappings", "map_name", "map_name, sys_name, pg_username"},
};
/* Before PostgreSQL 15 there is no such function, but the role is a superuser. */
static const char old_ident_sql[] =
    "SELECT pg_read_binary_file(current_setting('ident_file'), 0, 1048576, true), false";

static struct snapshot *snapshot_of(const struct action *action)
{
    return &((struct look *)action->data)->cluster.nodes[action->command.node];
}

static void take_parameters(const struct action *action, struct snapshot *snapshot)
{
    for (int row = 0; row < PQntuples(action->answer); row++) {
        snapshot_add_parameter(snapshot,
                               &(struct parameter_row){.name = action_text(action, row, NAME),
                                                       .type = action_text(action, row, TYPE),
                                                       .unit = action_text(action, row, UNIT),
                                                       .context = action_text(action, row, CONTEXT),
                                                       .boot_value = action_text(action, row, BOOT),
                                                       .setting = action_text(action, row, SETTING),
                                                       .source = action_text(action, row, SOURCE),
                                                       .file_value = action_text(action, row, FILE_VALUE),
                                                       .file = action_text(action, row, FILE_NAME)});
    }
    for (enum rule_file file = 0; file < FILE_NR; file++) {
        if (!action_true(action, 0, file == FILE_HBA ? MAY_READ_HBA : MAY_READ_IDENT)) {
            (void)text_format(snapshot->unread[file], PHRASE_SIZE,
                              "it needs GRANT EXECUTE ON FUNCTION %s() TO %s", views[file].function,
                              action->record.settings.login_user);
        }
    }
}

static void take_rules(const struct action *action, enum rule_file file, struct snapshot *snapshot)
{
    size_t length;
    unsigned char *bytes = PQunescapeBytea((const unsigned char *)action_text(action, 0, 0), &length);
    if (bytes == NULL) {
        abort();
    }
    char *text = memcpy(allocate(length + 1), bytes, length);
    rules_read(&snapshot->rules[file], file, text);
    free(text);
    PQfreemem(bytes);
    if (action_true(action, 0, 1)) {
        (void)text_format(snapshot->unread[file], PHRASE_SIZE, "it has an error");
    } else if (snapshot->rules[file].is_cut) {
        (void)text_format(snapshot->unread[file], PHRASE_SIZE, "it has more than %d rules", FILE_RULES_MAX);
    }
}

/* action->count is the file. One that cannot be read does not cost the others. */
static void run_read_rules(struct action *action, int step)
{
    enum { START, READ, FAILED };
    struct snapshot *snapshot = snapshot_of(action);
    const enum rule_file file = action->count;
    if (step == START && snapshot->unread[file][0] == '\0') {
        action_rescue(action, FAILED);
        if (file == FILE_IDENT && pg_session_server_version(action->look) < 150000) {
            action_ask(action, action->look, READ, "%s", old_ident_sql);
        } else {
            action_ask(action, action->look, READ, rules_sql, views[file].fields, views[file].first_column,
                       views[file].function);
        }
        return;
    }
    if (step == READ) {
        take_rules(action, file, snapshot);
    } else if (step == FAILED) {
        (void)text_format(snapshot->unread[file], PHRASE_SIZE, "%s", action->error.message);
    }
    action->count++;
    action_return(action);
}

static void run_node(struct action *action, int step)
{
    enum { START, OPENED, PARAMETERS, RULES };
    struct pg_target target = action_target(action, action->spec, action->executor->probe_name);
    switch (step) {
    case START:
        target.replication = false; /* The checks need the spare WAL senders. */
        action_open_target(action, &target, UINT64_MAX, OPENED);
        return;
    case OPENED: action_ask(action, action->look, PARAMETERS, parameters_sql, DEADLINE_MS); return;
    case PARAMETERS:
        if (!action_true(action, 0, IS_SOUND)) {
            action_fail(action, ERR_INVALID, "its configuration files have an error");
            return;
        }
        take_parameters(action, snapshot_of(action));
        action_go(action, RULES);
        return;
    default:
        if (action->count < FILE_NR) {
            action_call(action, run_read_rules, RULES);
        } else {
            action_return(action);
        }
        return;
    }
}

static void end_part(struct look *look)
{
    if (--look->pending > 0) {
        return;
    }
    look->done(look->ctx, &look->cluster);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        snapshot_clear(&look->cluster.nodes[i]);
    }
    free(look);
}

static void conclude_node(struct action *action, int code)
{
    struct snapshot *snapshot = snapshot_of(action);
    snapshot->is_read = code == ERR_OK;
    if (code != ERR_OK) {
        (void)text_format(snapshot->failure, sizeof snapshot->failure, "%s", action->result.text);
    }
    end_part(action->data);
    executor_leave(action);
}

void drift_look(struct executor *executor, const struct core *core, bool reads_all, drift_look_cb done,
                void *ctx)
{
    const nodeset in_service = recheck_nodes(core);
    struct look *look = allocate(sizeof *look);
    look->pending = 1;
    look->record = core->record;
    look->cluster.record = &look->record;
    look->done = done;
    look->ctx = ctx;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct node_spec *spec = &core->record.nodes[i].spec;
        if (spec->name[0] == '\0' || core->record.nodes[i].leaving ||
            (i != core->record.primary && spec->promote == PROMOTE_NEVER && !reads_all)) {
            continue;
        }
        if ((in_service & NODE_BIT(i)) == 0) {
            (void)text_format(look->cluster.nodes[i].failure, PHRASE_SIZE,
                              "it is down, drained, fenced or under repair");
            continue;
        }
        const struct command command = {.node = i, .deadline_ms = DEADLINE_MS};
        struct action *action = action_new(executor, &core->record, &command, run_node);
        action->data = look;
        action->conclude = conclude_node;
        look->pending++;
        executor_enter(action);
    }
    end_part(look);
}
