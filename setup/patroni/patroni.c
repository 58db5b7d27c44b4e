#include "setup/patroni/patroni.h"

#include <stdlib.h>
#include <string.h>

#include "base/json_stream.h"
#include "cluster/privileged_roles.h"
#include "setup/patroni/keys.h"
#include "setup/patroni/local.h"
#include "setup/patroni/parse.h"
#include "setup/patroni/settings.h"
#include "setup/postgres/server.h"
#include "setup/postgres/tuning.h"

#define DYNAMIC_FILE    "patroni.dynamic.json"
#define RESTORE_COMMAND "postgresql.recovery_conf.restore_command"

#define LAST_VALUES_SQL                                                                                      \
    "SELECT DISTINCT ON (lower(name)) lower(name) || '=' || setting FROM pg_file_settings"                   \
    " WHERE name IS NOT NULL AND setting IS NOT NULL ORDER BY lower(name), seqno DESC"
/* Before PostgreSQL 17 the view has no such column. */
#define FAILOVER_SLOTS_SQL                                                                                   \
    "SELECT slot_name FROM pg_replication_slots s WHERE (to_jsonb(s) ->> 'failover')::bool"

enum { PLAN_WIDTH = 100 };

/* What this host has of Patroni. */
struct remains {
    struct patroni_local local;
    struct patroni_source source;
    json_t *failover_slots;
    long n_standbys;
};

/* --- Reading */

/* Patroni keeps this copy up to date on each member. @ret_dynamic is NULL if there is none. */
static int read_dynamic(const struct setup *setup, json_t **ret_dynamic, struct error *err)
{
    const char *path = text_printf("%s/" DYNAMIC_FILE, setup->host.data_dir), *text;
    size_t line;
    struct error why;
    int rv = file_get_as(&setup->postgres, path, &text, &why);
    *ret_dynamic = NULL;
    if (rv == ERR_OK) {
        json_t *json = keep_json(json_loads(text, 0, NULL));
        *ret_dynamic = json_is_object(json) ? json : patroni_parse(text, &line);
    }
    if (rv == ERR_NOT_FOUND || (*ret_dynamic != NULL && *text_trim(text) != '\0')) {
        return ERR_OK;
    }
    *ret_dynamic = NULL;
    return setup->host.fate != DATA_KEPT
               ? ERR_OK
               : error_report(
                     err, ERR_REFUSED,
                     PROBLEM(.code = "patroni_config_unreadable",
                             .message = text_printf("could not read Patroni's configuration %s", path),
                             .detail = rv == ERR_OK ? "It is damaged." : text_printf("%s.", why.message),
                             .hint = "Replace it by the output of \"patronictl show-config\"."));
}

static int read_server(const struct setup *setup, struct remains *remains, struct error *err)
{
    struct patroni_source *source = &remains->source;
    /* The rules of a file that cannot be read are left out. */
    source->hba = file_text_as(&setup->postgres, setup->host.hba_file);
    source->ident = file_text_as(&setup->postgres, setup->host.ident_file);
    struct session session = session_open(setup, "postgres", err);
    (void)json_object_update(source->settings, read_pairs(session_column(&session, LAST_VALUES_SQL)));
    for (const char **name = session_column(&session, FAILOVER_SLOTS_SQL); *name != NULL; name++) {
        (void)json_object_set_new(remains->failover_slots, *name, json_true());
    }
    source->guarded_roles = session_column(&session, GUARDED_ROLES_SQL);
    remains->n_standbys = strtol(session_run(&session, "SELECT count(*) " FROM_STANDBYS), NULL, 10);
    return session_close(&session);
}

/* Tags decide between members, so a server without any other has none that could have mattered. */
static int miss_local(struct setup *setup, const struct remains *remains, struct error *err)
{
    struct problem problem = PROBLEM(
            .code = "patroni_config_missing",
            .message = text_printf("found no local configuration of Patroni for %s", setup->host.data_dir),
            .detail = "It may have tags such as nofailover and nosync, or a pre_promote script.",
            .hint =
                "Name its file or directory with --patroni-config, or go on without it with --patroni-config none.");
    if (setup->host.fate == DATA_KEPT && (!setup->host.is_founder || remains->n_standbys > 0)) {
        return error_report(err, ERR_REFUSED, problem);
    }
    problem.message =
        text_printf("Patroni's local configuration for %s was not found.", setup->host.data_dir);
    plan_warn(setup, problem);
    return ERR_OK;
}

static int check_owner(const struct setup *setup, const struct patroni_local *local, struct error *err)
{
    const char *data_dir = patroni_data_dir(local);
    return setup->host.fate != DATA_KEPT || *data_dir != '/' || path_is_same(data_dir, setup->host.data_dir)
               ? ERR_OK
               : error_report(err, ERR_REFUSED,
                              PROBLEM(.code = "patroni_config_missing",
                                      .message = text_printf("%s is for another data directory than %s",
                                                             local->origin, setup->host.data_dir),
                                      .hint = "Check --patroni-config and --data-dir."));
}

/* ERR_NOT_FOUND: Patroni has not run this server. */
static int read_remains(struct setup *setup, const char *path, struct remains *remains, struct error *err)
{
    struct error why;
    int rv = read_dynamic(setup, &remains->source.dynamic, err);
    if (rv != ERR_OK) {
        return rv;
    }
    bool is_declined = path != NULL && strcmp(path, "none") == 0;
    int found = is_declined ? ERR_NOT_FOUND
                            : patroni_find_local("", path, setup->host.data_dir, &remains->local, &why);
    if (found == ERR_REFUSED) {
        return error_report(err, ERR_REFUSED, error_problem(&why));
    }
    if (found != ERR_OK && remains->source.dynamic == NULL) {
        return ERR_NOT_FOUND;
    }
    rv = setup->host.fate == DATA_KEPT ? read_server(setup, remains, err) : ERR_OK;
    return rv != ERR_OK || is_declined ? rv
           : found == ERR_OK           ? check_owner(setup, &remains->local, err)
                                       : miss_local(setup, remains, err);
}

void patroni_explain_standby(const struct setup *setup, struct error *err)
{
    json_t *dynamic;
    if (read_dynamic(setup, &dynamic, NULL) == ERR_OK && patroni_is_standby_cluster(dynamic)) {
        (void)error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "server_unsupported",
                    .message =
                        "Patroni has standby_cluster, and pgregent manages only clusters with a primary",
                    .hint = "Promote the cluster with Patroni first, or migrate the one that it follows."));
    }
}

/* --- Deciding */

static void warn_of_omissions(struct setup *setup, const json_t *left_out, const char *consequence)
{
    struct text text;
    text_begin(&text);
    for (size_t i = 0; i < json_array_size(left_out); i++) {
        text_add(&text, "%s%s", i == 0 ? "" : ", ", json_string_value(json_array_get(left_out, i)));
    }
    const char *list = text_end(&text);
    if (*list != '\0') {
        plan_warn(setup, PROBLEM(.code = "settings_not_imported",
                                 .message = text_printf("Not imported from Patroni: %s.", list),
                                 .detail = consequence));
    }
}

static void list_as_declined(const json_t *dynamic, struct patroni_account *account)
{
    static const char why[] = "not declared (--no-import); each server's own files stay in force";
    json_t *parameters = patroni_get(dynamic, "postgresql.parameters"), *value;
    const char *name;
    json_object_foreach(parameters, name, value)
    {
        patroni_note(account, PATRONI_LEFT_OUT,
                     text_printf("postgresql.parameters.%s", patroni_show_key(name)), why);
    }
    for (char **path = text_split("postgresql.pg_hba,postgresql.pg_ident", ','); *path != NULL; path++) {
        if (patroni_get(dynamic, *path) != NULL) {
            patroni_note(account, PATRONI_LEFT_OUT, *path, why);
        }
    }
}

static void choose_import(struct setup *setup, const struct patroni_wishes *wishes,
                          const struct patroni_source *source, struct patroni_account *account)
{
    struct host *host = &setup->host;
    json_t *left_out = keep_json(json_array());
    if (wishes->skips_import) {
        list_as_declined(host->is_founder ? source->dynamic : NULL, account);
    } else if (host->is_founder) {
        (void)json_object_update(source->settings, host->settings);
        json_t *declaration = patroni_select(source, left_out);
        host->imported = json_object_size(declaration) == 0 ? NULL : declaration;
        warn_of_omissions(setup, left_out, "What each server's own files say of these stays in force.");
    } else {
        (void)json_object_update(source->settings,
                                 host->carried); /* The command line has overridden the files. */
        json_t *own = patroni_select_overrides(source, wishes->declared, left_out);
        if (json_object_size(own) > 0) {
            host->imported = host->imported != NULL ? host->imported : keep_json(json_object());
            (void)json_object_set_new(host->imported, "nodes",
                                      json_pack("{s:{s:O}}", setup->bundle.name, "parameters", own));
        }
        warn_of_omissions(setup, left_out, "The cluster's declared values override this server's own.");
    }
}

/* "slots" also stands for "slots.orders". */
static bool is_named(const char *list, const char *key)
{
    bool is = false;
    for (char **item = text_split(list == NULL ? "" : list, ','); *item != NULL; item++) {
        is |= strcmp(key, *item) == 0 || starts_with(key, text_printf("%s.", *item));
    }
    return is;
}

/* --yes only skips a question, so it cannot stand for a decision about keys that a script's author never saw. */
static int require_consent(json_t *at_risk, const char *given, struct error *err)
{
    const char *why, *key, *list = "", *detail = "";
    json_t *keys, *value;
    json_object_foreach(at_risk, why, keys)
    {
        const char *before = list;
        json_object_foreach(keys, key, value)
        {
            list = is_named(given, key) ? list : text_printf("%s,%s", list, key);
        }
        detail = list == before ? detail
                                : text_printf("%s Without %s, %s.", detail, list + strlen(before) + 1, why);
    }
    if (*list == '\0') {
        return ERR_OK;
    }
    return error_report(
        err, ERR_REFUSED,
        PROBLEM(.code = "patroni_protection_lost",
                .message = text_printf("these keys of Patroni cannot be translated: %s", list + 1),
                .detail = detail + 1,
                .hint = text_printf(
                    "To go on without them, pass --leave-out '%s%s'. See docs/reference/patroni.md.",
                    given == NULL ? "" : given, given == NULL ? list + 1 : list)));
}

/* The adoption drops the other standbys from synchronous_standby_names. */
static int check_order(const struct setup *setup, const struct patroni_account *account, struct error *err)
{
    bool is_asynchronous = setup->host.is_delayed || patroni_get(account->sections, "node.sync") != NULL;
    return !is_asynchronous || setup->wishes.is_forced
               ? ERR_OK
               : error_report(
                     err, ERR_REFUSED,
                     PROBLEM(.code = "patroni_protection_lost", .subject = setup->bundle.name,
                             .message = "commits must not wait for this standby, so it cannot join first",
                             .detail = "The primary would be left without a synchronous standby.",
                             .hint = "Join a synchronous standby first. If there is none, pass --force."));
}

static void warn_of_balancers(struct setup *setup, const struct patroni_local *local)
{
    const char *variable = json_text_at(local->variables, "PATRONI_RESTAPI_LISTEN");
    const char *port = strrchr(
        *variable != '\0' ? variable : json_text_at(json_object_get(local->config, "restapi"), "listen"),
        ':');
    if (patroni_get(local->config, "restapi.certfile") != NULL ||
        json_object_get(local->variables, "PATRONI_RESTAPI_CERTFILE") != NULL ||
        (port != NULL && strtol(port + 1, NULL, 10) != HEALTH_PORT)) {
        plan_warn(setup,
                  PROBLEM(.code = "health_checks_moved",
                          .message =
                              "Patroni's REST API has TLS or another port, so a balancer's checks will fail.",
                          .hint = text_printf(
                              "Point them at plain HTTP on port %d, or change health in " AGENT_FILE ".",
                              HEALTH_PORT)));
    }
}

int patroni_survey(struct setup *setup, const struct patroni_wishes *wishes, struct error *err)
{
    struct host *host = &setup->host;
    struct remains remains = {.source.settings = keep_json(json_object()),
                              .failover_slots = keep_json(json_object())};
    int rv = read_remains(setup, wishes->path, &remains, err);
    if (rv != ERR_OK) {
        return rv == ERR_NOT_FOUND ? ERR_OK : rv;
    }
    const struct patroni_facts facts = {.local = remains.local.config,
                                        .variables = remains.local.variables,
                                        .dynamic = remains.source.dynamic,
                                        .is_founder = host->is_founder,
                                        .is_delayed = host->is_delayed && !host->is_founder,
                                        .settings = remains.source.settings,
                                        .failover_slots = remains.failover_slots,
                                        .nodes = wishes->nodes,
                                        .declared = wishes->declared};
    struct patroni_account account = patroni_translate(&facts);
    if (facts.dynamic == NULL && host->is_founder) {
        patroni_note(
            &account, PATRONI_AT_RISK, DYNAMIC_FILE,
            "which the data directory lacks, synchronous_mode and all other dynamic keys are unknown");
    }
    rv = require_consent(account.keys[PATRONI_AT_RISK], wishes->leave_out, err);
    rv = rv == ERR_OK && wishes->adopts ? check_order(setup, &account, err) : rv;
    if (rv != ERR_OK) {
        return rv;
    }
    /* Patroni gives it only to the standbys, but the primary has to grant what a failover needs there. */
    host->has_archive |= json_string_length(patroni_get(facts.local, RESTORE_COMMAND)) > 0 ||
                         json_string_length(patroni_get(facts.dynamic, RESTORE_COMMAND)) > 0;
    choose_import(setup, wishes, &remains.source, &account);
    warn_of_balancers(setup, &remains.local);
    setup->bundle.acks = host->is_founder ? account.acks : setup->bundle.acks;
    const char *origin = remains.local.origin == NULL ? DYNAMIC_FILE " alone"
                         : facts.dynamic == NULL      ? remains.local.origin
                                                 : text_printf("%s and " DYNAMIC_FILE, remains.local.origin);
    host->patroni = keep_json(json_pack(
        "{s:o?, s:o?, s:O, s:O, s:O, s:O}", "option", json_string(wishes->path), "origin",
        json_printable(origin), "sections", account.sections, "translated", account.keys[PATRONI_TRANSLATED],
        "left_out", account.keys[PATRONI_LEFT_OUT], "at_risk", account.keys[PATRONI_AT_RISK]));
    return ERR_OK;
}

/* --- The saved decisions */

/* Each outcome, with its keys below it. */
static const char *list_keys(json_t *outcomes)
{
    struct text text;
    const char *outcome, *key;
    json_t *keys, *value;
    text_begin(&text);
    json_object_foreach(outcomes, outcome, keys)
    {
        size_t column = PLAN_WIDTH;
        text_add(&text, "\n- %s", outcome);
        json_object_foreach(keys, key, value)
        {
            bool breaks = column + strlen(key) >= PLAN_WIDTH;
            text_add(&text, "%s %s", breaks ? "\n   " : "", key);
            column = (breaks ? strlen("   ") : column) + 1 + strlen(key);
        }
    }
    return text_end(&text);
}

void patroni_plan(struct setup *setup)
{
    const json_t *saved = setup->host.patroni;
    const char *const parts[][2] = {
        {"left_out", "Leave out these keys of Patroni"},
        {"at_risk", "GIVE UP these protections of Patroni, as --leave-out says"},
        {"translated", text_printf("Translate Patroni's keys, from %s", json_text_at(saved, "origin"))},
    };
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        const char *list = list_keys(json_object_get(saved, parts[i][0]));
        if (*list != '\0') {
            plan_add(setup, "%s:%s", parts[i][1], list);
        }
    }
}

static const char *list_members(const struct host *host, const char *section)
{
    json_t *members = json_object_get(json_object_get(host->patroni, "sections"), section), *value;
    const char *name, *list = "";
    json_object_foreach(members, name, value)
    {
        list = text_printf("%s, %s: %s", list, name, json_text_at(members, name));
    }
    return list;
}

const char *patroni_members(const struct host *host, const char *section)
{
    if (strcmp(section, "health") != 0) {
        return list_members(host, section);
    }
    const char *tags = list_members(host, "tags");
    return *tags == '\0' ? "" : text_printf(", tags: {%s}", tags + strlen(", "));
}

const char *patroni_sections(const struct host *host)
{
    const char *lines = "";
    for (char **name = text_split("failover,reads,rejoin,slots", ','); *name != NULL; name++) {
        const char *members = list_members(host, *name);
        lines = *members == '\0' ? lines : text_printf("%s%s: {%s}\n", lines, *name, members + strlen(", "));
    }
    return lines;
}
