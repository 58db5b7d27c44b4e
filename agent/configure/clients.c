/* JSON and texts are left to the end of the worker's process. */
#include "agent/configure/clients.h"

#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "agent/configure/role_rules.h"
#include "agent/declared.h"
#include "agent/local_pooler.h"
#include "agent/worker/local.h"
#include "base/clock.h"
#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/pg_blocking.h"
#include "base/problem_json.h"
#include "cluster/hba.h"
#include "cluster/lockout.h"
#include "cluster/policy.h"
#include "cluster/pooled_rules.h"
#include "cluster/probe_role.h"

enum { CONSOLE_MS = 5000, REFRESH_MS = 12000, LOOK_EVERY_MS = 20 };

struct review {
    struct job *job;
    const char *ini; /* "" unless the agent keeps PgBouncer's lists. */
    bool has_pooler, keeps_rules, has_roles;
    char address[NI_MAXHOST]; /* Of this host; "": unknown. */
    json_t *policy;
    struct {
        struct pool_settings pools;
        json_t *rules, *rules_on[ON_ANY]; /* As this server has them, and as it would in each role. */
    } before, after;
};

static void warn(const struct review *review, struct problem problem)
{
    (void)json_array_append_new(json_object_get(review->job->result, "warnings"), problem_encode(problem));
}

/* --- The pools */

static void require_effect(const struct review *review, const char *name)
{
    char text[PATH_MAX];
    struct job *job = review->job;
    const bool is_access = strcmp(name, POOL_ACCESS) == 0;
    const char *key = strcmp(name, POOL_CLIENTS) == 0 ? "max_client_conn" : "default_pool_size";
    if (is_access ? !review->keeps_rules : *pooler_limits_path(job->config, review->ini, text) == '\0') {
        job_refuse(
            job, PROBLEM(.code = SETTINGS_REJECTED,
                         .message = PHRASE("%s would have no effect on this host's PgBouncer", name),
                         .hint = "If pgregent has configured it, run \"pgregent init\" or \"pgregent join\" "
                                 "there again. Otherwise edit its own files."));
    }
    if (!is_access && *pooler_setting(review->ini, key, text) != '\0') {
        job_refuse(job, PROBLEM(.code = SETTINGS_REJECTED,
                                .message = PHRASE("%s sets %s = %.20s, which would override %s",
                                                  job->config->pooler_settings, key, text, name),
                                .hint = "Remove that line."));
    }
}

static void require_room(const struct review *review)
{
    char fault[PHRASE_SIZE];
    const struct pool_settings *before = &review->before.pools, *after = &review->after.pools;
    if (pool_settings_fit(before, fault) && !pool_settings_fit(after, fault)) {
        job_refuse(review->job, PROBLEM(.code = SETTINGS_REJECTED, .message = fault));
    }
    const long n_files =
        after->max_clients > before->max_clients ? pooler_raise_file_limit(review->job->config, 0) : 0;
    if (n_files != 0 && n_files < pool_files_needed(after)) {
        job_refuse(review->job,
                   PROBLEM(.code = SETTINGS_REJECTED,
                           .message = PHRASE("PgBouncer may open only %ld files, and %ld clients need %ld",
                                             n_files, after->max_clients, pool_files_needed(after)),
                           .hint = "Raise LimitNOFILE with \"systemctl edit pgbouncer\", and restart it."));
    }
}

static void read_pool_settings(struct job *job, struct pool_settings *settings)
{
    char fault[PHRASE_SIZE];
    for (size_t i = 0; i < POOL_PARAMETERS_NR; i++) {
        PGresult *result = local_ask(
            job, TEXT("SELECT current_setting('%s', true), " POOL_CONNECTIONS_SQL, pool_parameters[i]));
        (void)pool_settings_set(settings, pool_parameters[i], PQgetvalue(result, 0, 0), fault);
        settings->connections = strtol(PQgetvalue(result, 0, 1), NULL, 10);
        PQclear(result);
    }
}

static void check_pools(struct review *review, const json_t *parameters)
{
    char fault[PHRASE_SIZE];
    read_pool_settings(review->job, &review->before.pools);
    review->after.pools = review->before.pools;
    JSON_EACH (change, json_object_get(review->job->result, "changes")) {
        const char *name = json_text_at(change, "name"), *to = json_text_at(change, "to");
        const bool is_declared = json_object_get(parameters, name) != NULL;
        if (starts_with(name, POOL_PREFIX)) {
            /* An unset variable of the shell must not mean the default. */
            if (!pool_settings_set(&review->after.pools, name, is_declared && *to == '\0' ? " " : to,
                                   fault) &&
                is_declared) {
                job_refuse(review->job, PROBLEM(.code = SETTINGS_REJECTED, .message = fault));
            }
            if (review->has_pooler && is_declared) {
                require_effect(review, name);
            }
        } else if (strstr(" max_connections reserved_connections superuser_reserved_connections ",
                          PHRASE(" %s ", name)) != NULL) {
            const long growth = strtol(to, NULL, 10) - strtol(json_text_at(change, "from"), NULL, 10);
            review->after.pools.connections += starts_with(name, "max_") ? growth : -growth;
        }
    }
    if (*review->ini != '\0') {
        require_room(review);
    }
}

/* --- The rules */

static json_t *parse_lines(char *text)
{
    json_t *rules = json_array();
    while (text != NULL) {
        (void)json_array_append_new(rules, hba_parse(strsep(&text, "\n")));
    }
    return rules;
}

/* pg_hba_file_rules shows only the file in place, so the declared rules are exchanged in its result. */
static json_t *predict_rules(struct job *job, json_t *rules, const char *path, const json_t *present,
                             const json_t *settings, enum rule_role role)
{
    static const char begin[] = "# BEGIN pgregent " DECLARED_BLOCK "\n";
    char *old = declared_format(present, DECLARED_HBA, role_rules_find_role(job->data));
    json_t *predicted = json_copy(rules), *new = parse_lines(declared_format(settings, DECLARED_HBA, role));
    char *texts[2] = {file_load(path)};
    size_t places[2];
    job_require(job, texts[0] != NULL, "read", path);
    texts[1] = declared_block_put(texts[0], "\n", false);
    for (size_t i = 0; i < 2; i++) {
        char *block = texts[i] != NULL ? strstr(texts[i], begin) : NULL;
        if (block != NULL) {
            *block = '\0';
        }
        places[i] = json_array_size(parse_lines(texts[i]));
        free(texts[i]);
    }
    for (size_t n = json_array_size(parse_lines(old)); n > 0; n--) {
        (void)json_array_remove(predicted, places[0]);
    }
    for (size_t i = 0; i < json_array_size(new); i++) {
        (void)json_array_insert(predicted, places[1] + i, json_array_get(new, i));
    }
    return predicted;
}

static void find_address(struct review *review)
{
    json_t *cluster =
        json_load_file(TEXT("%s/" CLUSTER_MEMORY_FILE, review->job->config->state_dir), 0, NULL);
    const char *server = json_text_at(cluster, "server");
    struct addrinfo *found;
    if (*server != '\0' &&
        getaddrinfo(TEXT("%.*s", (int)strcspn(server, " "), server), NULL, NULL, &found) == 0) {
        (void)getnameinfo(found->ai_addr, found->ai_addrlen, review->address, sizeof review->address, NULL, 0,
                          NI_NUMERICHOST);
        freeaddrinfo(found);
    }
}

/* The trial proves pgregent's own logins. A logical walsender passes the rules for its database. */
static json_t *list_sessions(struct job *job)
{
    json_t *logins = json_object();
    PGresult *result = local_ask(
        job, "SELECT DISTINCT usename, datname, host(client_addr), ssl FROM pg_stat_activity"
             " LEFT JOIN pg_stat_ssl USING (pid) WHERE backend_type IN ('client backend', 'walsender')"
             " AND datname IS NOT NULL AND usename !~ '^pgregent(_|$)' AND application_name !~ '^pgregent'");
    for (int row = 0; row < PQntuples(result); row++) {
        lockout_add_login(logins, PQgetvalue(result, row, 0), PQgetvalue(result, row, 1),
                          PQgetvalue(result, row, 2), *PQgetvalue(result, row, 3) == 't');
    }
    PQclear(result);
    return logins;
}

static json_t *list_pooled_clients(const struct agent_config *config, json_t *readers)
{
    char directory[PATH_SIZE_MAX];
    uint32_t port = 0;
    uint64_t deadline_ms = clock_now_ms() + CONSOLE_MS;
    (void)socket_path_parse(config->pooler_socket, directory, &port);
    PGconn *console = PQconnectdbParams(
        (const char *[]){"host", "port", "user", "dbname", "connect_timeout", NULL},
        (const char *[]){directory, TEXT("%u", port), "pgbouncer", "pgbouncer", "3", NULL}, 0);
    json_t *logins = lockout_read_clients(console, readers, pg_until, &deadline_ms);
    PQfinish(console);
    return logins;
}

static bool finds_lockout(const struct review *review, struct kept_problem *ret_why)
{
    struct lockouts others = {0}, named = {0};
    const json_t *before = review->before.rules, *after = review->after.rules;
    if (*review->ini != '\0' && *review->address != '\0' &&
        lockout_finds_pooler(review->policy, before, after, review->address, ret_why)) {
        return true;
    }
    lockout_find_clients(review->policy, before, after, list_sessions(review->job), &others, &named);
    if (review->keeps_rules) {
        json_t *readers = json_object(),
               *clients = list_pooled_clients(review->job->config, review->has_roles ? readers : NULL);
        if (*review->address !=
            '\0') { /* The controllers' test stands for the clients that are not connected now. */
            lockout_add_login(clients, PROBE_ROLE, PROBE_DATABASE, review->address, true);
        }
        for (enum rule_role role = 0; role < ON_ANY; role++) {
            lockout_find_clients(review->policy,
                                 pooled_rules(review->before.rules_on[role], review->before.pools.access),
                                 pooled_rules(review->after.rules_on[role], review->after.pools.access),
                                 role == ON_PRIMARY ? clients : readers, &others, &named);
        }
    }
    if (named.n > 0) {
        warn(review, PROBLEM(.code = "clients_locked_out",
                             .message = PHRASE("these clients of %s cannot log in again: %s",
                                               review->job->node, named.list)));
    }
    problem_keep(ret_why, PROBLEM(.code = "clients_locked_out",
                                  .message = PHRASE("these clients of %s could not log in again: %s",
                                                    review->job->node, others.list),
                                  .hint = "Add a rule that admits them."));
    return others.n > 0;
}

static bool admits_probe(const struct review *review, const json_t *rules)
{
    const struct hba_client client = {.address = review->address, .host_name = HBA_ANY_NAME, .has_tls = true};
    return !hba_rejects(hba_find(hba_filter(rules, &client), PROBE_DATABASE, PROBE_ROLE, NULL));
}

static void check_rules(const struct review *review)
{
    struct kept_problem why;
    for (size_t i = 0; review->keeps_rules && i < json_array_size(review->after.rules); i++) {
        if (pooled_rule_is_lost(json_array_get(review->after.rules, i), review->after.pools.access, &why)) {
            warn(review, problem_borrow(&why));
        }
    }
    if (review->has_pooler && !review->keeps_rules) {
        warn(review, PROBLEM(.code = "rule_not_pooled",
                             .message = PHRASE(
                                 "the PgBouncer of %s has rules of its own, and does not apply these to "
                                 "its clients",
                                 review->job->node)));
    }
    if (!finds_lockout(review, &why)) {
        return;
    }
    if (admits_probe(review, review->before.rules) && !admits_probe(review, review->after.rules)) {
        warn(review, problem_borrow(&why)); /* The trial rolls that back, even if the operator insists. */
    } else {
        (void)json_object_set_new(review->job->result, "lockout", problem_encode(problem_borrow(&why)));
    }
}

void clients_check_change(struct job *job, const char *hba_path, const json_t *present,
                          const json_t *settings)
{
    char path[PATH_MAX];
    if (!local_is_running(job)) {
        return;
    }
    char *ini = *job->config->pooler_users != '\0' ? file_load(job->config->pooler_settings) : NULL;
    struct review review = {
        .job = job, .ini = ini != NULL ? ini : "", .has_pooler = *job->config->pooler_routes != '\0'};
    review.keeps_rules = *pooler_rules_path(review.ini, path) != '\0';
    (void)json_object_set_new(job->result, "warnings", json_array());
    check_pools(&review, json_object_get(settings, "parameters"));
    if (json_is_true(json_object_get(job->result, "hba")) ||
        review.before.pools.access != review.after.pools.access) {
        PGresult *result = local_ask(job, policy_sql);
        review.policy = policy_read(result);
        review.before.rules = json_object_get(review.policy, "rules");
        PQclear(result);
    }
    if (review.before.rules != NULL) {
        for (enum rule_role role = 0; role < ON_ANY; role++) {
            review.before.rules_on[role] =
                predict_rules(job, review.before.rules, hba_path, present, present, role);
            review.after.rules_on[role] =
                predict_rules(job, review.before.rules, hba_path, present, settings, role);
        }
        review.after.rules = review.after.rules_on[role_rules_find_role(job->data)];
        review.has_roles = declaration_has_roles(present) || declaration_has_roles(settings);
        find_address(&review);
        check_rules(&review);
    }
    free(ini);
}

/* --- refresh */

void clients_refresh_pooler(struct job *job)
{
    char obstacle[PHRASE_SIZE];
    const char *asked = TEXT("%s/" REFRESH_ASKED_FILE, job->config->run_dir);
    const char *taken = TEXT("%s/" REFRESH_TAKEN_FILE, job->config->run_dir);
    const bool renews = json_is_true(json_object_get(job->arguments, "renews"));
    if (*job->config->pooler_users == '\0') {
        return;
    }
    job_require(job, file_replace(asked, renews ? REFRESH_RENEWS : "", false), "write", asked);
    for (uint64_t end_ms = clock_now_ms() + REFRESH_MS; path_exists(asked) || path_exists(taken);
         uv_sleep(LOOK_EVERY_MS)) {
        if (clock_now_ms() >= end_ms) {
            job_refuse(job, PROBLEM(.code = "pool_lists_stale",
                                    .message = *file_head(taken, obstacle, sizeof obstacle) != '\0'
                                                   ? obstacle
                                                   : "PgBouncer was not reloaded in time"));
        }
    }
}
