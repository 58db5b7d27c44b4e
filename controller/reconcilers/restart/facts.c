#include "controller/reconcilers/restart/facts.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cluster/pending_restart.h"
#include "controller/act/action/action.h"
#include "controller/reconcilers/restart/plan.h"

/* Reading pg_file_settings updates this session's pending_restart flags. It also calls a valid value that waits for a
 * restart an error, in the same words as an invalid one, and only the flag tells them apart. */
static const char summary_sql[] =
    "SELECT count(*) FROM pg_file_settings;"
    "SELECT " STARTED_US_SQL ", (extract(epoch FROM pg_last_xact_replay_timestamp()) * 1000000)::bigint,"
    " (SELECT string_agg(name, ',' ORDER BY name) FROM pg_settings"
    "  WHERE " PENDING_RESTART_SQL " AND source <> 'command line'),"
    " (SELECT concat(sourcefile || ':' || sourceline || ': ', CASE WHEN error = 'setting could not be applied'"
    "   THEN 'invalid value for ' || name ELSE error END) FROM pg_file_settings"
    "  WHERE error NOT LIKE '%without restarting%' AND (error <> 'setting could not be applied'"
    "   OR lower(name) NOT IN (SELECT lower(name) FROM pg_settings WHERE pending_restart)) ORDER BY seqno LIMIT 1),"
    " has_table_privilege('pg_hba_file_rules', 'SELECT') AND has_function_privilege('pg_hba_file_rules()', 'EXECUTE')";
enum { STARTED_US, REPLAYED_US, PENDING, FILE_ERROR, MAY_READ_HBA };

#define X(name, text) "'" text "', "
static const char settings_sql[] =
    "SELECT name, s.setting, CASE WHEN source = 'command line' OR NOT pending_restart THEN s.setting"
    " ELSE coalesce(f.setting, boot_val) END, f.sourcefile LIKE '%%postgresql.auto.conf', %s FROM pg_settings AS s"
    " LEFT JOIN (SELECT DISTINCT ON (1) lower(name) AS name, setting, sourcefile FROM pg_file_settings"
    " ORDER BY 1, seqno DESC) AS f USING (name) WHERE name IN (" LIMIT_MAP(
        X) "'superuser_reserved_connections', 'reserved_connections', 'port', 'hot_standby', 'wal_level')";
#undef X
enum { NAME, RUNNING, CONFIGURED, IS_IN_AUTO_CONF, MAY_ALTER };

/* As PostgreSQL reads an integer setting: 100, 0x64, 1e2 or 99.6. */
static long read_integer(const char *text)
{
    char *end;
    long number = strtol(text, &end, 0);
    return *end == '.' || *end == 'e' || *end == 'E' ? (long)(strtod(text, NULL) + 0.5) : number;
}

static bool is_off(const char *text)
{
    return strncasecmp(text, "of", 2) == 0 || (*text != '\0' && strchr("fFnN0", *text) != NULL);
}

static void note_fault(struct restart_facts *facts, const char *text)
{
    if (facts->fault[0] == '\0') {
        (void)snprintf(facts->fault, sizeof facts->fault, "%s", text);
    }
}

static void read_settings(const struct action *action, struct restart_facts *facts)
{
    long reserved = 0;
    for (int row = 0; row < PQntuples(action->answer); row++) {
        const char *name = action_text(action, row, NAME), *configured = action_text(action, row, CONFIGURED);
        const struct limit_value value = {.running = read_integer(action_text(action, row, RUNNING)),
                                          .configured = read_integer(configured),
                                          .is_in_auto_conf = action_true(action, row, IS_IN_AUTO_CONF),
                                          .may_alter = action_true(action, row, MAY_ALTER)};
        for (unsigned i = 0; i < LIMIT_NR; i++) {
            facts->limits[i] = strcmp(name, limit_names[i]) == 0 ? value : facts->limits[i];
        }
        if (strstr(name, "reserved_connections") != NULL) {
            reserved += value.configured;
        } else if (strcmp(name, "port") == 0 && value.configured != value.running) {
            note_fault(facts, "its port would change, so the controllers and standbys could not reach it");
        } else if (strcmp(name, "hot_standby") == 0 && is_off(configured)) {
            note_fault(facts, "hot_standby would be off");
        } else if (strcmp(name, "wal_level") == 0 && strcasecmp(configured, "minimal") == 0) {
            note_fault(facts, "wal_level would be minimal, which allows no standbys");
        }
    }
    if (reserved >= facts->limits[LIMIT_CONNECTIONS].configured) {
        note_fault(facts, "max_connections would not exceed the reserved connections");
    }
    if (facts->limits[LIMIT_WAL_SENDERS].configured == 0) {
        note_fault(facts, "max_wal_senders would be 0, which allows no standbys");
    }
}

void run_read_restart_facts(struct action *action, int step)
{
    enum { START, SUMMARY, HBA, SETTINGS, READ };
    struct restart_facts *facts = action->data;
    switch (step) {
    case START: action_ask(action, action->look, SUMMARY, "%s", summary_sql); return;
    case SUMMARY:
        facts->started_us = strtoull(action_text(action, 0, STARTED_US), NULL, 10);
        facts->replayed_us = strtoull(action_text(action, 0, REPLAYED_US), NULL, 10);
        (void)snprintf(facts->pending, sizeof facts->pending, "%s", action_text(action, 0, PENDING));
        note_fault(facts, action_text(action, 0, FILE_ERROR));
        if (action_true(action, 0,
                        MAY_READ_HBA)) { /* A reload ignores a broken pg_hba.conf, and a start does not. */
            action_ask(action, action->look, HBA,
                       "SELECT concat('pg_hba.conf:', line_number, ': ', error) FROM pg_hba_file_rules"
                       " WHERE error IS NOT NULL AND type IS NULL LIMIT 1");
        } else {
            action_go(action, SETTINGS);
        }
        return;
    case HBA:
        note_fault(facts, action_text(action, 0, 0));
        action_go(action, SETTINGS);
        return;
    case SETTINGS:
        action_ask(action, action->look, READ, settings_sql,
                   pg_session_server_version(action->look) >= 150000
                       ? "has_parameter_privilege(name, 'ALTER SYSTEM')"
                       : "current_setting('is_superuser')::bool");
        return;
    case READ:
        read_settings(action, facts);
        facts->is_read = true;
        action_return(action);
        return;
    default: return;
    }
}
