#include "setup/postgres/client_access.h"

#include <string.h>

#include "base/container.h"
#include "base/json_stream.h"
#include "cluster/hba.h"
#include "cluster/lockout.h"
#include "cluster/policy.h"
#include "cluster/pooled_rules.h"
#include "setup/postgres/server.h"

static const char *rule_for(const char *subnet, const char *method)
{
    return text_printf("hostssl all all %s %s\n", subnet, method);
}

static char **list_clients(const struct bundle *bundle)
{
    return text_split(bundle->clients != NULL ? bundle->clients : "", ',');
}

const char *client_access_rules(const struct bundle *bundle)
{
    const char *poolers = *bundle->client_method != '\0' ? bundle->networks : "";
    struct text text;
    text_begin(&text);
    for (char **subnet = text_split(poolers, ','); *subnet != NULL; subnet++) {
        text_add(&text, "%s", rule_for(*subnet, bundle->client_method));
    }
    for (char **subnet = list_clients(bundle); *subnet != NULL; subnet++) {
        text_add(&text, "%s", text_lists(poolers, *subnet) ? "" : rule_for(*subnet, bundle->direct_method));
    }
    return text_end(&text);
}

json_t *client_access_read(PGconn *connection)
{
    struct error err;
    PGresult *result = pg_blocking_run(connection, policy_sql, NULL, NULL, &err);
    json_t *policy = keep_json(policy_read(result));
    PQclear(result);
    return json_object_get(policy, "rules") != NULL ? policy : NULL;
}

enum pool_access client_access_mode(const struct setup *setup)
{
    const json_t *const sources[] = {setup->bundle.settings, setup->host.settings, setup->bundle.declared};
    struct pool_settings settings = {0};
    char fault[PHRASE_SIZE];
    for (size_t i = 0; i < sizeof sources / sizeof sources[0]; i++) {
        if (json_object_get(sources[i], POOL_ACCESS) != NULL) {
            (void)pool_settings_set(&settings, POOL_ACCESS, json_text_at(sources[i], POOL_ACCESS), fault);
        }
    }
    return settings.access;
}

/* --- The survey */

static json_t *add_lines(json_t *rules, const char *text)
{
    for (char **line = text_split(text, '\n'); *line != NULL; line++) {
        (void)json_array_append_new(rules, hba_parse(*line));
    }
    return rules;
}

static bool admits_remote_clients(const json_t *rules)
{
    const json_t *pooled = keep_json(pooled_rules(rules, ACCESS_REJECTS));
    bool does = false;
    for (size_t i = 0; i < json_array_size(pooled); i++) {
        const json_t *rule = json_array_get(pooled, i);
        does |=
            json_object_get(rule, "source") != NULL && !hba_rejects(rule) && !pooled_rule_is_loopback(rule);
    }
    return does;
}

static void choose_mode(struct setup *setup, const json_t *rules)
{
    const bool is_listed = setup->bundle.clients != NULL || admits_remote_clients(rules);
    json_t *mode = setup->host.is_founder ? keep_json(json_string(is_listed ? "rules" : "open"))
                                          : json_object_get(setup->bundle.settings, POOL_ACCESS);
    if (*setup->bundle.client_method != '\0') {
        (void)json_object_set(setup->host.settings, POOL_ACCESS, mode);
    }
}

/* With pgregent's lines. A host that is not admitted yet cannot ask for the roles. */
static json_t *predict_policy(struct setup *setup, const char *primary_conninfo)
{
    const struct bundle *bundle = &setup->bundle;
    const bool is_kept = setup->host.fate == DATA_KEPT;
    struct session session = is_kept ? session_open(setup, "postgres", NULL)
                                     : (struct session){.conn = PQconnectdb(primary_conninfo)};
    json_t *policy = client_access_read(session.conn);
    (void)session_close(&session);
    policy = policy != NULL ? policy
                            : keep_json(json_pack("{s:o}", "rules", add_lines(json_array(), bundle->hba)));
    json_t *rules = json_object_get(policy, "rules");
    if (is_kept) {
        choose_mode(setup, rules);
        (void)add_lines(rules, client_access_rules(bundle));
    }
    if (setup->host.needs_admission) {
        const char *own =
            text_printf("%s/%d", bundle->address, strchr(bundle->address, ':') == NULL ? 32 : 128);
        (void)add_lines(rules, rule_for(own, bundle->client_method));
    }
    return policy;
}

static bool finds_hidden_clients(const struct setup *setup, const json_t *rules, struct kept_problem *ret_why)
{
    char text[PHRASE_SIZE];
    const json_t *plain = keep_json(pooled_rules(rules, ACCESS_REJECTS));
    for (char **subnet = list_clients(&setup->bundle); *subnet != NULL; subnet++) {
        const json_t *ours = keep_json(hba_parse(rule_for(*subnet, "md5"))), *rule;
        size_t i;
        json_array_foreach(plain, i, rule)
        {
            if (hba_covers(rule, ours) && hba_lists(rule, "database", "all") &&
                hba_lists(rule, "user_name", "all") && strcmp(json_text_at(rule, "type"), "hostnossl") != 0) {
                break;
            }
        }
        if (i < json_array_size(plain) && hba_rejects(json_array_get(plain, i))) {
            (void)hba_format(json_object_get(json_array_get(plain, i), "source"), text);
            problem_keep(
                ret_why,
                PROBLEM(.code = "clients_locked_out",
                        .message = PHRASE("the rule \"%s\" would hide the line for the clients in %s", text,
                                          *subnet),
                        .hint = "Remove that rule: PostgreSQL also refuses a client that no rule matches."));
            return true;
        }
    }
    return false;
}

static void warn_of(struct setup *setup, struct problem problem)
{
    problem.message = text_printf("In pg_hba.conf, %s.", problem.message);
    plan_warn(setup, problem);
}

int client_access_survey(struct setup *setup, const char *primary_conninfo, struct error *err)
{
    const struct host *host = &setup->host;
    const json_t *policy = predict_policy(setup, primary_conninfo), *rules = json_object_get(policy, "rules");
    struct kept_problem why;
    for (size_t i = 0; host->pooler == POOLER_NEW && i < json_array_size(rules); i++) {
        if (pooled_rule_is_lost(json_array_get(rules, i), client_access_mode(setup), &why)) {
            warn_of(setup, problem_borrow(&why));
        }
    }
    if (!(host->fate == DATA_KEPT && finds_hidden_clients(setup, rules, &why)) &&
        !(host->pooler == POOLER_NEW && !container_is_here() &&
          lockout_finds_pooler(policy, NULL, rules, setup->bundle.address, &why))) {
        return ERR_OK;
    }
    struct problem problem = problem_borrow(&why);
    if (setup->wishes.is_forced) {
        warn_of(setup, problem);
        return ERR_OK;
    }
    problem.hint =
        text_printf("%s %s To go on anyway, pass --force.", why.hint,
                    host->fate == DATA_KEPT ? text_printf("The file is %s.", host->hba_file)
                                            : "Use \"pgregent config set --hba\", then get a new token.");
    return error_report(err, ERR_REFUSED, problem);
}
