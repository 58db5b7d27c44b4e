/* Would a candidate admit the logins that a primary needs: standbys, controllers and pg_rewind?
 *
 * Its pg_hba.conf is read if the role may do so. The file counts, not the loaded rules, because a failover
 * reloads it. A trial login as the replication role gives weaker evidence and needs no grant. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "controller/diagnosis/check/inspection.h"
#include "controller/diagnosis/check/requirements.h"

enum { TRIAL_TIMEOUT_MS = 2000 };

/* The rules whose database and user match each enum hba_login, in file order, and the lines with errors.
 * A regular expression or samerole is assumed to match unless the rule rejects. */
#define HBA_SQL                                                                                              \
    "SELECT login, type, address, netmask, auth_method = 'reject', error IS NOT NULL, line_number"           \
    " FROM pg_hba_file_rules() WITH ORDINALITY AS rule,"                                                     \
    " (VALUES (0, %s::text), (1, current_user::text), (2, %s::text)) AS given (login, who)"                  \
    " WHERE CASE WHEN error IS NOT NULL AND type IS NULL THEN login = 0 ELSE type <> 'local'"                \
    " AND EXISTS (SELECT FROM unnest(database) AS db WHERE CASE WHEN login = 0 THEN db = 'replication'"      \
    " ELSE db IN ('all', current_database()) OR (db = 'sameuser' AND who = current_database())"              \
    " OR (db ~ '^(/|samerole$|samegroup$)' AND auth_method <> 'reject') END)"                                \
    " AND EXISTS (SELECT FROM unnest(user_name) AS listed WHERE listed IN ('all', who)"                      \
    " OR (listed ~ '^/' AND auth_method <> 'reject') OR EXISTS (SELECT FROM pg_roles AS m, pg_roles AS g"    \
    " WHERE m.rolname = who AND '+' || g.rolname = listed AND pg_has_role(m.oid, g.oid, 'MEMBER')"           \
    " AND NOT (m.rolsuper AND auth_method = 'reject'))) END ORDER BY ordinality"

static void ask_for_rules(struct action *action, int next)
{
    const struct settings *settings = &action->record.settings;
    char replicator[2 * sizeof settings->replication_user + 8],
        rewinder[2 * sizeof settings->rewind_user + 8];
    (void)pg_literal_format(action->inspection->nodes[action->command.node].replicator, replicator,
                            sizeof replicator);
    (void)pg_literal_format(settings->rewind_user, rewinder, sizeof rewinder);
    action_ask(action, action->look, next, HBA_SQL, replicator, rewinder);
}

static void take_rules(struct action *action, struct hba *hba)
{
    hba->is_known = true;
    for (int row = 0; row < PQntuples(action->answer); row++) {
        const char *type = action_text(action, row, 1);
        if (action_true(action, row, 5) && type[0] == '\0') {
            hba->is_known = false; /* The server keeps its old rules, which nothing shows. */
            finding_set_fix(
                finding_add(action, FINDING(FINDING_WARNING, EFFECT_SHOWN, .code = "hba_invalid"),
                            action->command.node,
                            "pg_hba.conf has an error in line %s, so the server would not restart",
                            action_text(action, row, 6)),
                "Correct the line. SELECT * FROM pg_hba_file_rules WHERE error IS NOT NULL;");
            return;
        }
        hba_add(hba, (enum hba_login)strtoul(action_text(action, row, 0), NULL, 10), type,
                action_text(action, row, 2), action_text(action, row, 3), action_true(action, row, 4));
    }
}

/* The standbys' password file, if this host has it too. libpq ignores one that others may read. */
static bool has_standby_passfile(const struct action *action)
{
    const char *path = action->record.settings.replication_passfile;
    struct stat status;
    return stat(path, &status) == 0 && S_ISREG(status.st_mode) && (status.st_mode & 077) == 0 &&
           access(path, R_OK) == 0;
}

static bool has_tls(const struct facts *facts)
{
    return strcmp(facts->compared[COMPARED_SSL].running, "off") != 0;
}

/* False: the outcome is known, or would add nothing to the rules. */
static bool needs_trial(const struct action *action, struct facts *facts)
{
    const struct trial_login *logins = action->inspection->logins;
    const struct trial_login *last = logins == NULL ? NULL : &logins[action->command.node];
    if (facts->replicator[0] == '\0') {
        return false;
    }
    if (facts->hba.is_known) {
        return has_standby_passfile(action) &&
               !hba_refuses(&facts->hba, HBA_STANDBY, facts->controller_address, has_tls(facts));
    }
    if (last != NULL && last->outcome == LOGIN_NO_ENTRY && strcmp(last->node, facts->login.node) == 0 &&
        strcmp(last->loaded, facts->login.loaded) == 0) {
        facts->login.outcome = last->outcome;
        return false;
    }
    return true;
}

static void start_trial(struct action *action, int next)
{
    const struct settings *settings = &action->record.settings;
    struct pg_target target = action_target(action, action->spec, action->executor->probe_name);
    target.user = action->inspection->nodes[action->command.node].replicator;
    target.passfile = has_standby_passfile(action) ? settings->replication_passfile : "/nonexistent";
    target.dsn = "replication=true"; /* Physical, as a standby's. */
    action_open_target(action, &target, TRIAL_TIMEOUT_MS, next);
}

static enum login_outcome classify(const struct error *err)
{
    if (strcmp(err->sqlstate, "28P01") == 0) {
        return LOGIN_BAD_PASSWORD;
    }
    if (strcmp(err->sqlstate, "28000") == 0 && strstr(err->message, "pg_hba.conf") != NULL) {
        return LOGIN_NO_ENTRY;
    }
    return strstr(err->message, "no password supplied") != NULL ? LOGIN_NO_PASSWORD : LOGIN_UNKNOWN;
}

void run_access(struct action *action, int step)
{
    enum { START, RULES, TRY, ADMITTED, REFUSED };
    struct inspection *it = action->inspection;
    struct facts *facts = &it->nodes[action->command.node];
    switch (step) {
    case START:
        if (facts->may_read_hba) {
            ask_for_rules(action, RULES);
        } else {
            action_go(action, TRY);
        }
        return;
    case RULES:
        take_rules(action, &facts->hba);
        action_go(action, TRY);
        return;
    case TRY:
        if (needs_trial(action, facts)) {
            action_rescue(action, REFUSED);
            start_trial(action, ADMITTED);
            return;
        }
        break;
    case ADMITTED: facts->login.outcome = LOGIN_ADMITTED; break;
    case REFUSED: facts->login.outcome = classify(&action->error); break;
    default: return;
    }
    if (it->logins != NULL) {
        it->logins[action->command.node] = facts->login;
    }
    action_return(action);
}

/* --- After all nodes have answered */

/* The address at which other nodes reach @node. */
static const char *find_own_address(const struct action *action, uint32_t node)
{
    const struct node_spec *spec = &action->record.nodes[node].spec;
    return spec->replication_host[0] != '\0' ? spec->replication_host
                                             : action->inspection->nodes[node].server_address;
}

/* The address from which @node connects; "": unknown. The primary connects to no node, so its own address is
 * taken, provided that a standby connects from its own address too: there is no NAT then. */
static const char *find_client_address(const struct action *action, uint32_t node)
{
    const struct facts *nodes = action->inspection->nodes;
    for (uint32_t i = 0; node == action->record.primary && i < NODES_MAX; i++) {
        if (nodes[i].is_known && strcmp(nodes[i].standby_address, find_own_address(action, i)) == 0) {
            return find_own_address(action, node);
        }
    }
    return nodes[node].standby_address;
}

static void suggest_rule(struct finding *finding, const char *database, const char *user, const char *address)
{
    finding_set_fix(finding,
                    "Add a line like this to pg_hba.conf on %s, and reload: host %s %s %s/%d scram-sha-256",
                    finding->node, database, user, address, strchr(address, ':') == NULL ? 32 : 128);
}

static void judge_rules(struct action *action, uint32_t node)
{
    const struct settings *settings = &action->record.settings;
    const struct facts *facts = &action->inspection->nodes[node];
    unsigned n_before = action->inspection->n_findings;
    for (uint32_t other = 0; other < NODES_MAX; other++) {
        const char *name = action->record.nodes[other].spec.name,
                   *address = find_client_address(action, other);
        if (other == node || !action->inspection->nodes[other].is_known) {
            continue;
        }
        /* The rules were selected for this node's role, and say nothing about another. */
        bool has_same_role = facts->replicator[0] != '\0' &&
                             strcmp(facts->replicator, action->inspection->nodes[other].replicator) == 0;
        if (has_same_role && hba_refuses(&facts->hba, HBA_STANDBY, address, has_tls(facts))) {
            unsigned effects = is_candidate(action, node) ? effects_of_losing(action, other) : EFFECT_SHOWN;
            suggest_rule(
                finding_add(action, FINDING(FINDING_WARNING, effects, .code = "hba_refuses_standby"), node,
                            "pg_hba.conf refuses replication connections from %s (%s), which could not"
                            " follow this node",
                            name, address),
                "replication", facts->replicator, address);
        }
        if (settings->rewind_user[0] != '\0' &&
            hba_refuses(&facts->hba, HBA_REWIND, address, has_tls(facts))) {
            suggest_rule(finding_add(action,
                                     FINDING(FINDING_WARNING, EFFECT_SHOWN, .code = "hba_refuses_rewind"),
                                     node,
                                     "pg_hba.conf refuses pg_rewind from %s (%s), which could not be rewound"
                                     " from this node",
                                     name, address),
                         settings->login_dbname, settings->rewind_user, address);
        }
    }
    if (action->inspection->n_findings == n_before) {
        finding_add(action, PASSED, node, "no rule in pg_hba.conf is known to refuse another node");
    }
}

/* Without the rules, a candidate that treats the trial login differently from the primary is suspect. That is
 * no proof, so it does not refuse a switchover. */
static void judge_without_rules(struct action *action, uint32_t node)
{
    const struct facts *nodes = action->inspection->nodes;
    enum login_outcome at_primary = nodes[action->record.primary].login.outcome;
    struct finding *finding = NULL;
    if (nodes[node].login.outcome == LOGIN_NO_ENTRY && at_primary != LOGIN_NO_ENTRY &&
        at_primary != LOGIN_UNKNOWN) {
        finding = finding_add(
            action, FINDING(FINDING_WARNING, EFFECT_NO_FAILOVER_TO, .code = "hba_refuses_standby"), node,
            "pg_hba.conf refuses a replication connection that the primary's admits, so"
            " standbys may be unable to follow this node");
        finding_set_fix(finding,
                        "Copy the primary's replication lines and reload, or allow an exact check: ");
    } else if (!nodes[node].may_read_hba) {
        finding = finding_add(
            action, FINDING(FINDING_WARNING, 0, .code = "hba_unreadable"), node,
            "pg_hba.conf cannot be read, so it is unknown whether standbys could follow this node");
    }
    if (finding != NULL) {
        finding_add_script(finding, action, GRANT_HBA);
    }
}

/* Standbys stay connected after the role's password has changed, and fail only when they next log in. */
static void judge_password(struct action *action, uint32_t node)
{
    const struct settings *settings = &action->record.settings;
    const struct facts *nodes = action->inspection->nodes;
    bool is_used = false;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const char *conninfo = nodes[i].settings[SETTING_PRIMARY_CONNINFO].value;
        is_used |= nodes[i].in_recovery && strstr(conninfo, settings->replication_passfile) != NULL &&
                   strstr(conninfo, "password") == NULL && strstr(conninfo, "sslcert") == NULL;
    }
    if (is_used && nodes[node].login.outcome == LOGIN_BAD_PASSWORD) {
        finding_set_fix(
            finding_add(action, FINDING(FINDING_WARNING, EFFECT_UNFIT, .code = "replication_login_fails"),
                        node,
                        "the password of replication role \"%s\" in %.100s is rejected, so standbys"
                        " could not follow this node",
                        nodes[node].replicator, settings->replication_passfile),
            "Update that file on every host that has it.");
    }
}

/* Only a list of IP addresses can be judged; "*", "0.0.0.0", "::" and host names may cover the address. */
static bool may_listen_on(const char *listen_addresses, const struct hba_address *wanted)
{
    char list[TEXT_SIZE], *rest = NULL;
    (void)snprintf(list, sizeof list, "%s", listen_addresses);
    for (char *item = strtok_r(list, ", \"", &rest); item != NULL; item = strtok_r(NULL, ", \"", &rest)) {
        struct hba_address address;
        const struct hba_address any = {.length = wanted->length};
        if (strcmp(item, "localhost") != 0 &&
            (!hba_address_parse(item, &address) || memcmp(&address, wanted, sizeof address) == 0 ||
             memcmp(&address, &any, sizeof address) == 0)) {
            return true;
        }
    }
    return false;
}

static void judge_listening(struct action *action, uint32_t node)
{
    const struct facts *facts = &action->inspection->nodes[node];
    const char *host = action->record.nodes[node].spec.replication_host;
    const char *listening = facts->compared[COMPARED_LISTEN_ADDRESSES].running;
    struct hba_address wanted;
    if (hba_address_parse(host, &wanted) && strcmp(host, facts->server_address) != 0 &&
        !may_listen_on(listening, &wanted)) {
        finding_set_fix(
            finding_add(action, FINDING(FINDING_WARNING, EFFECT_UNFIT, .code = "listen_address_missing"),
                        node,
                        "listen_addresses lacks the replication address %.46s, so standbys could not"
                        " follow this node",
                        host),
            "Add the address to listen_addresses and restart the server.");
    }
}

void access_judge(struct action *action)
{
    const struct settings *settings = &action->record.settings;
    for (uint32_t node = 0; node < NODES_MAX; node++) {
        const struct facts *facts = &action->inspection->nodes[node];
        if (!facts->is_read) {
            continue;
        }
        if (hba_refuses(&facts->hba, HBA_CONTROLLER, facts->controller_address, has_tls(facts))) {
            suggest_rule(finding_add(action,
                                     FINDING(FINDING_WARNING, EFFECT_UNUSABLE | EFFECT_NO_LOGIN,
                                             .code = "hba_refuses_controller"),
                                     node, "pg_hba.conf will refuse controller %s after the next reload",
                                     action->executor->options.controller),
                         settings->login_dbname, settings->login_user, facts->controller_address);
        }
        if (facts->hba.is_known && (is_candidate(action, node) || node == action->record.primary)) {
            judge_rules(action, node);
        } else if (is_candidate(action, node)) {
            judge_without_rules(action, node);
        }
        if (is_candidate(action, node)) {
            judge_password(action, node);
            judge_listening(action, node);
        }
    }
}
