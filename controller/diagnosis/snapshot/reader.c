#include "controller/diagnosis/snapshot/reader.h"

#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "cluster/nocancel.h"

/* The columns are the members of the two structs. This comes first, because it updates the session's flags pending_restart.
 * The agent's file is left out: it only adds its library to those of the line that it overrides. */
static const char lines_sql[] =
    "SELECT lower(name), setting, sourcefile, sourceline, error,"
    " applied OR (" IS_PRELOAD_SQL " AND error IS NULL AND bool_or(applied) OVER ()) FROM pg_file_settings"
    " WHERE (" IS_NOCANCEL_FILE_SQL ") IS NOT true OR error IS NOT NULL ORDER BY seqno";

static const char parameters_sql[] =
    "SELECT lower(name), vartype, unit, context, boot_val, setting, source, pending_restart,"
    " context = 'postmaster' AND %s FROM pg_settings ORDER BY name";

static const char grants_sql[] = "SELECT has_function_privilege('pg_hba_file_rules()', 'EXECUTE'),"
                                 " has_function_privilege(coalesce(to_regproc('pg_ident_file_mappings')::oid,"
                                 " 'pg_read_binary_file(text)'::regprocedure::oid), 'EXECUTE')";

/* A file's rules as lines with every word in quotes, and its first error. Until then, chr(1) separates the fields and
 * chr(2) the elements of a list. The result is bytea, since a file has no particular encoding. */
static const char rules_sql[] =
    "SELECT textsend(string_agg('\"' || replace(replace(replace(concat_ws(chr(1), %s), '\"', '\"\"'),"
    " chr(1), '\" \"'), chr(2), '\",\"') || '\"', chr(10) ORDER BY ordinality)), bool_or(is_bad),"
    " (array_agg(line_number ORDER BY ordinality) FILTER (WHERE is_bad))[1],"
    " (array_agg(error ORDER BY ordinality) FILTER (WHERE is_bad))[1]"
    " FROM (SELECT *, %s IS NULL AS is_bad FROM %s() WITH ORDINALITY) AS rule";
enum { RULES, HAS_ERROR, ERROR_LINE, ERROR_TEXT };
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
    "SELECT pg_read_binary_file(current_setting('ident_file'), 0, 1048576, true)";

void reader_free(struct action *action)
{
    if (action->snapshot != NULL) {
        snapshot_clear(action->snapshot);
        free(action->snapshot);
        action->snapshot = NULL;
    }
}

struct snapshot reader_take_snapshot(struct action *action)
{
    const struct snapshot snapshot = *action->snapshot;
    *action->snapshot = (struct snapshot){0};
    return snapshot;
}

static bool is_before_15(const struct action *action)
{
    return pg_session_server_version(action->look) < 150000;
}

#define CELL(column) action_text(action, row, column)

void run_read_parameters(struct action *action, int step)
{
    enum { START, LINES, PARAMETERS };
    switch (step) {
    case START:
        reader_free(action);
        action->snapshot = allocate(sizeof *action->snapshot);
        action_ask(action, action->look, LINES, "%s", lines_sql);
        return;
    case LINES:
        for (int row = 0; row < PQntuples(action->answer); row++) {
            snapshot_add_line(action->snapshot, (struct file_line){CELL(0), CELL(1), CELL(2), CELL(3),
                                                                   CELL(4), *CELL(5) == 't'});
        }
        action_ask(action, action->look, PARAMETERS, parameters_sql,
                   is_before_15(action) ? "current_setting('is_superuser')::bool"
                                        : "has_parameter_privilege(name, 'ALTER SYSTEM')");
        return;
    default:
        for (int row = 0; row < PQntuples(action->answer); row++) {
            snapshot_add_parameter(
                action->snapshot, (struct parameter_row){CELL(0), CELL(1), CELL(2), CELL(3), CELL(4), CELL(5),
                                                         CELL(6), *CELL(7) == 't', *CELL(8) == 't', NULL});
        }
        action_return(action);
        return;
    }
}

/* --- Access rules */

static void note_fault(struct snapshot *snapshot, enum rule_file file, const char *line, const char *error)
{
    if (file == FILE_HBA) {
        (void)text_format(snapshot->hba_fault_line, sizeof snapshot->hba_fault_line, "%s", line);
        (void)text_format(snapshot->hba_fault, PHRASE_SIZE, "pg_hba.conf%s%s: %s", *line == '\0' ? "" : ":",
                          line, error);
    }
}

static void take_rules(const struct action *action, enum rule_file file)
{
    struct snapshot *snapshot = action->snapshot;
    size_t length;
    unsigned char *bytes = PQunescapeBytea((const unsigned char *)action_text(action, 0, RULES), &length);
    if (bytes == NULL) {
        abort();
    }
    char *text = memcpy(allocate(length + 1), bytes, length);
    rules_read(&snapshot->rules[file], file, text);
    free(text);
    PQfreemem(bytes);
    if (action_true(action, 0, HAS_ERROR)) {
        (void)text_format(snapshot->unread[file], PHRASE_SIZE, "it has an error");
        note_fault(snapshot, file, action_text(action, 0, ERROR_LINE), action_text(action, 0, ERROR_TEXT));
    } else if (snapshot->rules[file].is_cut) {
        (void)text_format(snapshot->unread[file], PHRASE_SIZE, "it has more than %d rules", FILE_RULES_MAX);
    }
}

/* A file that the server cannot read does not cost the rest of the snapshot. */
static void read_rules(struct action *action, enum rule_file file, int step)
{
    enum { START, READ, FAILED };
    struct snapshot *snapshot = action->snapshot;
    if (step == START && snapshot->may_read[file]) {
        action_rescue(action, FAILED);
        if (file == FILE_IDENT && is_before_15(action)) {
            action_ask(action, action->look, READ, "%s", old_ident_sql);
        } else {
            action_ask(action, action->look, READ, rules_sql, views[file].fields, views[file].first_column,
                       views[file].function);
        }
        return;
    }
    if (step == START) {
        (void)text_format(snapshot->unread[file], PHRASE_SIZE,
                          "it needs GRANT EXECUTE ON FUNCTION %s() TO %s", views[file].function,
                          action->record.settings.login_user);
    } else if (step == READ) {
        take_rules(action, file);
    } else if (action->error.code == ERR_REJECTED) {
        (void)text_format(snapshot->unread[file], PHRASE_SIZE, "%s", action->error.message);
        note_fault(snapshot, file, "", action->error.message);
    } else {
        action_fail_again(action);
        return;
    }
    action_return(action);
}

static void run_read_hba(struct action *action, int step)
{
    read_rules(action, FILE_HBA, step);
}

static void run_read_ident(struct action *action, int step)
{
    read_rules(action, FILE_IDENT, step);
}

void run_read_snapshot(struct action *action, int step)
{
    enum { START, ASK_GRANTS, GRANTS, IDENT };
    switch (step) {
    case START: action_call(action, run_read_parameters, ASK_GRANTS); return;
    case ASK_GRANTS: action_ask(action, action->look, GRANTS, "%s", grants_sql); return;
    case GRANTS:
        for (enum rule_file file = 0; file < FILE_NR; file++) {
            action->snapshot->may_read[file] = action_true(action, 0, (int)file);
        }
        action_call(action, run_read_hba, IDENT);
        return;
    default: action_become(action, run_read_ident); return;
    }
}
