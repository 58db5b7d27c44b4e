/* Would a candidate admit the logins that a primary needs: standbys, controllers and pg_rewind?
 *
 * Its pg_hba.conf is read if the role may do so. The file counts, not the loaded rules, because a failover
 * reloads it. A trial login as the replication role gives weaker evidence and needs no grant. */
#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/reasons.h"
#include "controller/diagnosis/check/hba.h"
#include "controller/diagnosis/check/inspection.h"
#include "controller/diagnosis/check/requirements.h"

enum { TRIAL_TIMEOUT_MS = 2000 };

enum login_kind { AS_STANDBY, AS_CONTROLLER, AS_REWIND, LOGIN_KIND_NR };

/* For each enum login_kind, its role and those that it is in. Not pg_has_role(), for which a superuser is in all. */
#define GROUPS_SQL                                                                                            \
    "WITH RECURSIVE membership (kind, id) AS (SELECT kind, oid FROM pg_roles"                                 \
    " JOIN (VALUES (0, %s::name), (1, current_user), (2, %s::name)) AS given (kind, rolname) USING (rolname)" \
    " UNION SELECT kind, roleid FROM pg_auth_members JOIN membership ON member = id)"                         \
    " SELECT kind, pg_get_userbyid(id) FROM membership"

/* The roles that an application may have, each with those that it is in. */
enum { CLIENT_ROLES_MAX = 50 };
#define CLIENTS_SQL                                                                                          \
    "WITH RECURSIVE membership (login, id) AS ((SELECT rolname, oid FROM pg_roles WHERE rolcanlogin"         \
    " AND oid <> 10 AND NOT rolreplication AND rolname NOT LIKE 'pgregent%%' LIMIT %d)"                      \
    " UNION SELECT login, roleid FROM pg_auth_members JOIN membership ON member = id)"                       \
    " SELECT login, pg_get_userbyid(id) FROM membership"

static bool knows_rules(const struct facts *facts)
{
    return facts->groups != NULL;
}

static void ask_for_groups(struct action *action, int next)
{
    const struct settings *settings = &action->record.settings;
    char replicator[2 * sizeof settings->replication_user + 8],
        rewinder[2 * sizeof settings->rewind_user + 8];
    (void)pg_literal_format(action->inspection->nodes[action->command.node].replicator, replicator,
                            sizeof replicator);
    (void)pg_literal_format(settings->rewind_user, rewinder, sizeof rewinder);
    action_ask(action, action->look, next, "SET jit = off; " GROUPS_SQL, replicator, rewinder);
}

static void take_groups(const struct action *action, struct facts *facts)
{
    facts->groups = json_pack("[[], [], []]");
    for (int row = 0; row < PQntuples(action->answer); row++) {
        (void)json_array_append_new(
            json_array_get(facts->groups, (size_t)(*action_text(action, row, 0) - '0')),
            json_string_nocheck(action_text(action, row, 1)));
    }
}

static bool has_rejects(const struct access_rules *rules)
{
    bool has = false;
    for (size_t i = 0; i < rules->n; i++) {
        has |= names_have(&rules->list[i].fields, "reject");
    }
    return has;
}

/* The tests of the routes log in as pgregent's probe role, which a rule can treat better or worse than the others. */
static void judge_clients(struct action *action, const struct facts *facts)
{
    json_t *roles = json_object(), *groups;
    for (int row = 0; row < PQntuples(action->answer); row++) {
        const char *role = action_text(action, row, 0);
        if (json_object_get(roles, role) == NULL) {
            (void)json_object_set_new_nocheck(roles, role, json_array());
        }
        (void)json_array_append_new(json_object_get(roles, role),
                                    json_string_nocheck(action_text(action, row, 1)));
    }
    bool bans_all = json_object_size(roles) > 0 && json_object_size(roles) < CLIENT_ROLES_MAX;
    const char *role;
    json_object_foreach(roles, role, groups)
    {
        bans_all = bans_all && hba_bans(&facts->snapshot.rules[FILE_HBA], role, groups);
    }
    if (bans_all) {
        finding_set_fix(
            finding_add(action, FINDING(FINDING_WARNING, EFFECT_SHOWN, .code = REASON_CLIENTS_REFUSED),
                        action->command.node, "pg_hba.conf rejects every role that an application could use"),
            "Remove the reject line or put a line for the application before it, and reload.");
    }
    json_decref(roles);
}

/* The server keeps its old rules, which nothing shows. */
static void report_invalid_rules(struct action *action, const char *line)
{
    if (*line != '\0') {
        finding_set_fix(finding_add(action, FINDING(FINDING_WARNING, EFFECT_SHOWN, .code = "hba_invalid"),
                                    action->command.node,
                                    "pg_hba.conf has an error in line %s, so the server would not restart",
                                    line),
                        "Correct the line. SELECT * FROM pg_hba_file_rules WHERE error IS NOT NULL;");
    }
}

static bool refuses(const struct action *action, const struct facts *facts, enum login_kind kind,
                    const char *address)
{
    const struct settings *settings = &action->record.settings;
    const char *const roles[LOGIN_KIND_NR] = {facts->replicator, settings->login_user, settings->rewind_user};
    const struct hba_login login = {.database = kind == AS_STANDBY ? NULL : settings->login_dbname,
                                    .role = roles[kind],
                                    .groups = json_array_get(facts->groups, kind),
                                    .address = address,
                                    .has_tls =
                                        strcmp(snapshot_row(&facts->snapshot, "ssl").setting, "off") != 0};
    return knows_rules(facts) && hba_refuses(&facts->snapshot.rules[FILE_HBA], login);
}

/* The standbys' password file, if this host has it too. libpq ignores one that others may read. */
static bool has_standby_passfile(const struct action *action)
{
    const char *path = action->record.settings.replication_passfile;
    struct stat status;
    return stat(path, &status) == 0 && S_ISREG(status.st_mode) && (status.st_mode & 077) == 0 &&
           access(path, R_OK) == 0;
}

/* False: the outcome is known, or would add nothing to the rules. */
static bool needs_trial(const struct action *action, struct facts *facts)
{
    const struct trial_login *logins = action->inspection->logins;
    const struct trial_login *last = logins == NULL ? NULL : &logins[action->command.node];
    if (facts->replicator[0] == '\0') {
        return false;
    }
    if (knows_rules(facts)) {
        return has_standby_passfile(action) && !refuses(action, facts, AS_STANDBY, facts->controller_address);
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
    enum { START, RULES, CLIENTS, TRY, ADMITTED, REFUSED };
    struct inspection *it = action->inspection;
    struct facts *facts = &it->nodes[action->command.node];
    switch (step) {
    case START:
        report_invalid_rules(action, facts->snapshot.hba_fault_line);
        if (facts->snapshot.unread[FILE_HBA][0] == '\0') {
            ask_for_groups(action, RULES);
        } else {
            action_go(action, TRY);
        }
        return;
    case RULES:
        take_groups(action, facts);
        if (!facts->in_recovery && has_rejects(&facts->snapshot.rules[FILE_HBA])) {
            action_ask(action, action->look, CLIENTS, CLIENTS_SQL, CLIENT_ROLES_MAX);
        } else {
            action_go(action, TRY);
        }
        return;
    case CLIENTS:
        judge_clients(action, facts);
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
        if (has_same_role && refuses(action, facts, AS_STANDBY, address)) {
            unsigned effects = is_candidate(action, node) ? effects_of_losing(action, other) : EFFECT_SHOWN;
            suggest_rule(
                finding_add(action, FINDING(FINDING_WARNING, effects, .code = "hba_refuses_standby"), node,
                            "pg_hba.conf refuses replication connections from %s (%s), which could not"
                            " follow this node",
                            name, address),
                "replication", facts->replicator, address);
        }
        if (settings->rewind_user[0] != '\0' && refuses(action, facts, AS_REWIND, address)) {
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
    } else if (!nodes[node].snapshot.may_read[FILE_HBA]) {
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

struct ip_address {
    int family;
    unsigned char bytes[16];
};

static bool parse_address(const char *text, struct ip_address *ret_address)
{
    *ret_address = (struct ip_address){.family = strchr(text, ':') == NULL ? AF_INET : AF_INET6};
    return inet_pton(ret_address->family, text, ret_address->bytes) == 1;
}

/* Only a list of IP addresses can be judged; "*", "0.0.0.0", "::" and host names may cover the address. */
static bool may_listen_on(const char *listen_addresses, const struct ip_address *wanted)
{
    char list[TEXT_SIZE], *rest = NULL;
    (void)snprintf(list, sizeof list, "%s", listen_addresses);
    for (char *item = strtok_r(list, ", \"", &rest); item != NULL; item = strtok_r(NULL, ", \"", &rest)) {
        struct ip_address address;
        const struct ip_address any = {.family = wanted->family};
        if (strcmp(item, "localhost") != 0 &&
            (!parse_address(item, &address) || memcmp(&address, wanted, sizeof address) == 0 ||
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
    const char *listening = snapshot_row(&facts->snapshot, "listen_addresses").setting;
    struct ip_address wanted;
    if (parse_address(host, &wanted) && strcmp(host, facts->server_address) != 0 &&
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
        if (refuses(action, facts, AS_CONTROLLER, facts->controller_address)) {
            suggest_rule(finding_add(action,
                                     FINDING(FINDING_WARNING, EFFECT_UNUSABLE | EFFECT_NO_LOGIN,
                                             .code = "hba_refuses_controller"),
                                     node, "pg_hba.conf will refuse controller %s after the next reload",
                                     action->executor->options.controller),
                         settings->login_dbname, settings->login_user, facts->controller_address);
        }
        if (knows_rules(facts) && (is_candidate(action, node) || node == action->record.primary)) {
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
