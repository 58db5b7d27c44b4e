#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "controller/executor/action.h"
#include "controller/check/requirements.h"

/* Could this cluster be taken care of? All nodes are asked at the same time for what requirements.h lists, and then
 * compared with each other. An adoption looks in the same way, and refuses where there is an error (R15). */

enum {
    NODE_TIMEOUT_MS = 5000,    /* All are asked at the same time, while somebody waits for the answer. */
    CHECK_DEADLINE_MS = 60000, /* Hooks have a say, too. */
};

/* --- Findings */

struct inspection {
    struct action *owner; /* Waits for the actions that look at one node each. */
    struct facts {
        bool is_known;
        bool in_recovery;
        uint64_t system_identifier;
        char started[32]; /* Tells servers apart that share an identifier. */
        struct stamp stamp;
        struct setting_value settings[SETTING_NR];
    } nodes[NODES_MAX];
    unsigned n_findings;
    unsigned n_allocated;
    struct finding *findings;
    executor_check_cb cb;
    void *data;
};

void check_free(struct action *action)
{
    if (action->inspection != NULL) {
        free(action->inspection->findings);
        free(action->inspection);
    }
}

/* Copy @template with the role in place of '@', and the settings in place of '#'. */
static void fill_in(const char *template, const char *role, char *ret_text, size_t size)
{
    FILE *out = fmemopen(ret_text, size, "w");
    assert(out != NULL);
    bool is_plain = role[strspn(role, "abcdefghijklmnopqrstuvwxyz0123456789_")] == '\0';
    for (const char *c = template; *c != '\0'; c++) {
        if (*c == '@') {
            (void)fprintf(out, is_plain ? "%s" : "\"%s\"", role);
        } else if (*c == '#') {
            for (unsigned i = 0; i < SETTING_RESTORE_COMMAND; i++) {
                (void)fprintf(out, "%s%s", i > 0 ? ", " : "", setting_names[i]);
            }
        } else {
            (void)fputc(*c, out);
        }
    }
    (void)fclose(out); /* Ends the text. */
}

static struct finding *add_finding(struct action *action, enum finding_level level, const char *node,
                                   const char *what, const char *mend)
{
    struct inspection *it = action->inspection;
    if (it->n_findings == it->n_allocated) {
        it->n_allocated += 64;
        it->findings = realloc(it->findings, it->n_allocated * sizeof *it->findings);
        assert(it->findings != NULL);
    }
    struct finding *finding = &it->findings[it->n_findings++];
    (void)memset(finding, 0, sizeof *finding);
    finding->level = level;
    (void)snprintf(finding->node, sizeof finding->node, "%s", node);
    (void)snprintf(finding->what, sizeof finding->what, "%s", what);
    if (level != FINDING_OK) {
        fill_in(mend, action->record.settings.login_user, finding->mend, sizeof finding->mend);
    }
    return finding;
}

static unsigned count_nodes(const struct record *record)
{
    unsigned n = 0;
    for (unsigned i = 0; i < NODES_MAX; i++) {
        n += record->nodes[i].spec.name[0] != '\0';
    }
    return n;
}

/* One row, a column for each requirement. */
static void ask(struct action *action, const struct requirement *table, int next)
{
    const struct record *record = &action->record;
    char sql[SQL_SIZE / 2], replicator[2 * sizeof record->settings.replication_user + 8];
    size_t used = 0;
    for (const struct requirement *it = table; it->condition != NULL; it++) {
        used +=
            (size_t)snprintf(sql + used, sizeof sql - used, "%s%s", it == table ? "" : ", ", it->condition);
    }
    assert(used < sizeof sql);
    (void)pg_literal_format(record->settings.replication_user, replicator, sizeof replicator);
    action_ask(action, action->look, next,
               "SELECT %s FROM (SELECT %u AS nodes, %" PRIu32
               " AS acks, '%s' AS node, %s::name AS replicator, %s AS may_lead,"
               " current_setting('server_version_num')::int AS version) AS given",
               sql, count_nodes(record), record->settings.acks, action->spec->name, replicator,
               action->spec->promote == PROMOTE_NEVER ? "false" : "true");
}

static void add_answers(struct action *action, const struct requirement *table)
{
    for (int i = 0; table[i].condition != NULL; i++) {
        add_finding(action, action_true(action, 0, i) ? FINDING_OK : table[i].level, action->spec->name,
                    table[i].what, table[i].mend);
    }
}

/* PostgreSQL does not tell a wrong password from a role that is missing, so the script for the latter comes
 * second. */
static void explain_password(struct action *action)
{
    const struct inspection *it = action->inspection;
    struct finding *finding = &it->findings[it->n_findings - 1];
    const struct settings *login = &action->record.settings;
    const char *passfile = action->executor->options.passfile;
    bool is_missing = strstr(action->error.message, "no password supplied") != NULL;
    char text[640];
    (void)snprintf(
        text, sizeof text,
        is_missing ? "-- %s has no line for %s:%" PRIu32 ":%s:%s. Add one on every controller.\n"
                   : "-- The password is wrong, or the role is missing. It was taken from the first line of\n"
                     "-- %s that fits %s:%" PRIu32 ":%s:%s. Is it right, on every controller?\n",
        *passfile == '\0' ? "The .pgpass of this controller's user" : passfile, action->spec->host,
        action->spec->port, login->login_dbname, login->login_user);
    size_t length = strlen(text);
    (void)memmove(finding->mend + length, finding->mend, sizeof finding->mend - length);
    (void)memcpy(finding->mend, text, length);
    finding->mend[sizeof finding->mend - 1] = '\0';
}

static void add_failure(struct action *action)
{
    const struct error *err = &action->error;
    /* Without an SQLSTATE it is libpq that refuses, for want of a password. */
    bool is_login =
        err->code == ERR_REJECTED && (err->sqlstate[0] == '\0' || strncmp(err->sqlstate, "28", 2) == 0);
    bool is_hba = is_login && strstr(err->message, "pg_hba") != NULL;
    /* There is no such database, or not for this role. */
    bool is_database = strcmp(err->sqlstate, "3D000") == 0 || strcmp(err->sqlstate, "42501") == 0;
    char what[TEXT_SIZE];
    (void)snprintf(what, sizeof what, "%s: %.200s", is_login || is_database ? "login refused" : "no answer",
                   err->message);
    struct finding *finding = add_finding(
        action, FINDING_ERROR, action->spec->name, what,
        is_hba ? "Add a line for every controller to pg_hba.conf: host DATABASE @ ADDRESS/32 scram-sha-256"
        : is_login    ? role_script
        : is_database ? "Correct `login.dbname` of the specification, or GRANT CONNECT ON DATABASE ... TO @;"
                      : "See that PostgreSQL runs, that `listen_addresses` covers this address, and that no "
                        "firewall is in between.");
    finding->is_silent = !is_login && !is_database;
    if (is_login && !is_hba) {
        explain_password(action);
    }
}

static void take_facts(struct action *action)
{
    struct facts *facts = &action->inspection->nodes[action->command.node];
    facts->is_known = true;
    facts->in_recovery = action_true(action, 0, 1);
    facts->system_identifier = strtoull(action_text(action, 0, 2), NULL, 10);
    (void)snprintf(facts->started, sizeof facts->started, "%s", action_text(action, 0, 3));
    char what[TEXT_SIZE];
    if (!stamp_parse(action_text(action, 0, 4), &facts->stamp) || is_foreign(action, &facts->stamp)) {
        (void)snprintf(what, sizeof what, "another controller group has its stamp there: %.200s",
                       action_text(action, 0, 4));
        add_finding(action, FINDING_ERROR, action->spec->name, what,
                    "If those controllers are gone for good: pgregent apply --take-over GROUP, with the first"
                    " word of that stamp");
    } else if (is_of_another_cluster(action, &facts->stamp)) {
        (void)snprintf(what, sizeof what, "it belongs to cluster %s", facts->stamp.cluster);
        add_finding(
            action, FINDING_ERROR, action->spec->name, what,
            "Let go of that one: pgregent forget CLUSTER --release. If it is gone already: ALTER SYSTEM"
            " SET pgregent.stamp = 'none'; SELECT pg_reload_conf();");
    }
}

static void run_inspection(struct action *action, int step)
{
    enum { START, ASK, SEEN, RIGHTS, OLD_RIGHTS, SETTINGS, FILES, READ, FAILED };
    action_rescue(action, FAILED);
    switch (step) {
    case START: action_open(action, action->spec, ASK); return;
    case ASK:
        action_ask(action, action->look, SEEN,
                   "SELECT current_setting('server_version_num')::int >= 150000, pg_is_in_recovery(),"
                   " system_identifier, pg_postmaster_start_time(),"
                   " coalesce(nullif(current_setting('pgregent.stamp', true), ''), 'none')"
                   " FROM pg_control_system()");
        return;
    case SEEN:
        take_facts(action);
        if (action_true(action, 0, 0)) {
            ask(action, required_rights, RIGHTS);
        } else {
            ask(action, required_old_rights, OLD_RIGHTS);
        }
        return;
    case RIGHTS:
    case OLD_RIGHTS:
        add_answers(action, step == RIGHTS ? required_rights : required_old_rights);
        ask(action, required_settings, SETTINGS);
        return;
    case SETTINGS:
        add_answers(action, required_settings);
        ask(action, required_files, FILES);
        return;
    case FILES:
        add_answers(action, required_files);
        action_ask(action, action->look, READ, "%s", settings_sql);
        return;
    case READ:
        (void)settings_read(action, action->inspection->nodes[action->command.node].settings);
        action_return(action);
        return;
    case FAILED:
        /* Without the right to read the files, which was told above; but that may be the one to log in. */
        if (strcmp(action->error.sqlstate, "42501") != 0 ||
            !action->inspection->nodes[action->command.node].is_known) {
            add_failure(action);
        }
        action_return(action);
        return;
    default: return;
    }
}

/* --- All nodes */

/* What an adoption changes at once: found out by the functions that change it. */
static void announce_changes(struct action *action, uint32_t node)
{
    const struct record *record = &action->record;
    const struct facts *facts = &action->inspection->nodes[node];
    const char *name = record->nodes[node].spec.name;
    char slot[64] = "", standby[64], text[TEXT_SIZE], lost[TEXT_SIZE / 2];
    struct finding *finding =
        add_finding(action, FINDING_OK, name, "adopting the cluster changes settings", "");
    FILE *out = fmemopen(finding->mend, sizeof finding->mend - 1, "w");
    assert(out != NULL);
    (void)fprintf(out, "pgregent.stamp from 'none' to the mark of these controllers\n");
    if (!facts->in_recovery) {
        (void)fprintf(out, "synchronous_standby_names from '%s' to a list that pgregent keeps up to date\n%s",
                      facts->settings[SETTING_SYNCHRONOUS_STANDBY_NAMES].value,
                      record_needs_slots(record) ? "a replication slot for each standby: pgregent_NAME" : "");
        (void)fclose(out);
        return;
    }
    if (record_needs_slots(record)) {
        (void)slot_format(record, node, slot, sizeof slot);
    }
    (void)memcpy(action->settings, facts->settings, sizeof action->settings);
    want_following(action, record->primary, standby_name_format(record, node, 1, standby, sizeof standby),
                   slot);
    settings_show_changes(action, out);
    (void)fclose(out);
    if (conninfo_lost(facts->settings[SETTING_PRIMARY_CONNINFO].value,
                      action->settings[SETTING_PRIMARY_CONNINFO].wanted, lost, sizeof lost)[0] != '\0') {
        (void)snprintf(text, sizeof text, "its primary_conninfo will be without %s", lost);
        add_finding(
            action, FINDING_WARNING, name, text,
            "Standbys log in as `replication` of the specification says. Put the password into its passfile,"
            " and certificates where libpq looks for them: ~postgres/.postgresql");
    }
}

/* Whose copies the others have to be: the primary, as far as there is one. */
static const struct facts *find_original(const struct facts *nodes)
{
    const struct facts *original = NULL;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (nodes[i].is_known && (original == NULL || (original->in_recovery && !nodes[i].in_recovery))) {
            original = &nodes[i];
        }
    }
    return original;
}

static void judge_cluster(struct action *action)
{
    struct record *record = &action->record;
    const struct facts *nodes = action->inspection->nodes;
    const struct facts *original = find_original(nodes);
    unsigned n_primaries = 0, n_unknown = 0;
    bool is_adopted = false;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const char *name = record->nodes[i].spec.name;
        if (name[0] == '\0' || !nodes[i].is_known) {
            n_unknown += name[0] != '\0';
            continue;
        }
        if (!nodes[i].in_recovery) {
            n_primaries++;
            record->primary = i; /* For the hooks. */
        }
        is_adopted |= nodes[i].stamp.epoch != 0;
        if (nodes[i].system_identifier != original->system_identifier) {
            add_finding(action, FINDING_ERROR, name,
                        "this is no copy of the other nodes: system identifiers differ",
                        "Correct its address, or clone it with pg_basebackup");
        }
        for (unsigned j = 0; j < i; j++) {
            if (nodes[j].is_known && strcmp(nodes[i].started, nodes[j].started) == 0) {
                add_finding(action, FINDING_ERROR, name,
                            "its address leads to the same server as that of another node",
                            "Correct its address");
            }
            char slot[64], other[64];
            if (record_needs_slots(record) && strcmp(slot_format(record, i, slot, sizeof slot),
                                                     slot_format(record, j, other, sizeof other)) == 0) {
                add_finding(action, FINDING_ERROR, name, "its replication slot would be that of another node",
                            "Give it a name that differs in more than - and _");
            }
        }
    }
    if (n_primaries > 1 || (n_primaries == 0 && n_unknown == 0)) {
        add_finding(action, FINDING_ERROR, "", "exactly one node must be out of recovery",
                    "Stop the ones that are not the primary, and clone them with pg_basebackup");
    }
    for (uint32_t i = 0; n_primaries == 1 && !is_adopted && i < NODES_MAX; i++) {
        if (nodes[i].is_known) {
            announce_changes(action, i);
        }
    }
}

/* Nodes answered in any order; people read them in that of the specification, and what is about none at last.
 */
static void sort_findings(struct action *action)
{
    struct inspection *it = action->inspection;
    struct finding *sorted = allocate(it->n_findings * sizeof *sorted);
    unsigned n = 0;
    for (uint32_t i = 0; i <= NODES_MAX; i++) {
        for (unsigned f = 0; f < it->n_findings; f++) {
            if (record_find(&action->record, it->findings[f].node) == (i < NODES_MAX ? i : NO_NODE)) {
                sorted[n++] = it->findings[f];
            }
        }
    }
    free(it->findings);
    it->findings = sorted;
    it->n_allocated = n;
}

static void conclude_inspection(struct action *action, int code)
{
    struct action *owner = action->inspection->owner;
    action->inspection = NULL; /* The owner's. */
    executor_leave(action);
    action_arrived(owner, code == ERR_OK ? NULL : &action->error);
}

static void inspect(struct action *owner, uint32_t node)
{
    const struct command command = {.node = node, .deadline_ms = NODE_TIMEOUT_MS};
    struct action *action = action_new(owner->executor, &owner->record, &command, run_inspection);
    action->inspection = owner->inspection;
    action->conclude = conclude_inspection;
    executor_enter(action);
}

void run_check(struct action *action, int step)
{
    enum { START, SEEN };
    if (step == SEEN) {
        judge_cluster(action);
        sort_findings(action);
        action_return(action);
        return;
    }
    if (action->inspection == NULL) {
        action->inspection = allocate(sizeof *action->inspection);
    }
    action->inspection->owner = action;
    action_go(action, SEEN); /* Where there is no node. */
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (action->record.nodes[i].spec.name[0] != '\0') {
            action_expect(action, SEEN);
            inspect(action, i);
        }
    }
}

/* COMMAND_SURVEY: take the cluster over as it is, if nothing is in the way (R15). */
void run_survey(struct action *action, int step)
{
    enum { START, SEEN };
    if (step == START) {
        action_call(action, run_check, SEEN);
        return;
    }
    const struct inspection *it = action->inspection;
    for (unsigned i = 0; i < it->n_findings; i++) {
        const struct finding *finding = &it->findings[i];
        if (finding->level == FINDING_ERROR) {
            action_fail(action, ERR_REFUSED, "%s%s%s. %s", finding->node,
                        finding->node[0] == '\0' ? "" : ": ", finding->what, finding->mend);
            return;
        }
    }
    struct survey *survey = &action->result.survey;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct facts *facts = &it->nodes[i];
        if (facts->is_known && !facts->in_recovery) {
            survey->node = i;
            survey->system_identifier = facts->system_identifier;
        }
        survey->epoch = facts->stamp.epoch > survey->epoch ? facts->stamp.epoch : survey->epoch;
        survey->rule_number =
            facts->stamp.rule_number > survey->rule_number ? facts->stamp.rule_number : survey->rule_number;
    }
    action_return(action);
}

/* --- `pgregent check` */

/* The nodes, then what the `check` hooks say. */
static void run_preflight(struct action *action, int step)
{
    enum { START, ASK_HOOKS, DONE };
    switch (step) {
    case START: action_call(action, run_check, ASK_HOOKS); return;
    case ASK_HOOKS:
        action->spec = NULL;
        if (action->record.primary == NO_NODE) {
            action_return(action); /* They would have nothing to compare with. */
        } else {
            action_hooks(action, HOOK_CHECK, NULL, DONE);
        }
        return;
    case DONE:
        for (unsigned i = 0; i < action->result.n_hooks; i++) {
            const struct hook_result *result = &action->result.hooks[i];
            char what[TEXT_SIZE];
            (void)snprintf(what, sizeof what, "hook %s: %.*s", result->name,
                           (int)strcspn(result->output, "\n"), result->output);
            add_finding(action, result->done ? FINDING_OK : FINDING_ERROR, "", what, "See hooks/README.md");
        }
        action_return(action);
        return;
    default: return;
    }
}

static void conclude_check(struct action *action, int code)
{
    const struct inspection *it = action->inspection;
    if (code != ERR_OK) {
        add_finding(action, FINDING_ERROR, "", action->result.text, "Try again");
    }
    it->cb(it->data, it->findings, it->n_findings);
    executor_leave(action);
}

void executor_check(struct executor *executor, const struct spec *spec, bool is_leading, executor_check_cb cb,
                    void *data)
{
    struct record record;
    record_init(&record);
    record.settings = spec->settings;
    for (unsigned i = 0; i < spec->n_nodes; i++) {
        record.nodes[i].spec = spec->nodes[i];
    }
    const struct command command = {.node = NO_NODE, .deadline_ms = CHECK_DEADLINE_MS};
    struct action *action = action_new(executor, &record, &command, run_preflight);
    action->inspection = allocate(sizeof *action->inspection);
    action->inspection->cb = cb;
    action->inspection->data = data;
    action->conclude = conclude_check;
    action->is_leading = is_leading;
    executor_enter(action);
}

#define X(name, text) text,
static const char *const level_names[] = {FINDING_LEVEL_MAP(X) NULL};
#undef X
static const struct field finding_fields[] = {
    FIELD_TEXT(struct finding, node),      FIELD_ENUM(struct finding, level, level_names),
    FIELD_BOOL(struct finding, is_silent), FIELD_TEXT(struct finding, what),
    FIELD_TEXT(struct finding, mend),      FIELD_END,
};
const struct schema finding_schema = SCHEMA("finding", struct finding, finding_fields);
