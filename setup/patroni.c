#include "setup/patroni.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cluster/declaration.h"
#include "cluster/permission.h"
#include "cluster/privileged_roles.h"
#include "setup/server.h"

#define LAST_VALUES_SQL                                                                                      \
    "SELECT DISTINCT ON (lower(name)) lower(name) || '=' || setting FROM pg_file_settings"                   \
    " WHERE name IS NOT NULL AND setting IS NOT NULL ORDER BY lower(name), seqno DESC"

static void leave_out(json_t *left_out, const char *what, const char *why)
{
    (void)json_array_append_new(left_out, json_sprintf("%s (%s)", what, why));
}

static const char *explain_refusal(const struct error *err)
{
    if (strcmp(err->reason_code, "setting_secret") == 0) {
        return "holds a secret";
    }
    return err->code == ERR_REFUSED ? "cannot be declared" : "is malformed";
}

/* Patroni writes a Boolean as True or False. */
static bool is_written_as(const json_t *value, const char *text)
{
    char *end;
    if (json_is_boolean(value)) {
        return strcasecmp(text, json_is_true(value) ? "true" : "false") == 0 ||
               strcasecmp(text, json_is_true(value) ? "on" : "off") == 0;
    }
    if (json_is_number(value)) {
        return strtod(text, &end) == json_number_value(value) && end > text && *end == '\0';
    }
    return json_is_string(value) && strcmp(json_string_value(value), text) == 0;
}

static json_t *select_parameters(json_t *given, const json_t *settings, json_t *left_out)
{
    json_t *parameters = json_object(), *value;
    const char *key;
    json_object_foreach(given, key, value)
    {
        const char *name = declaration_fold_name(text_printf("%s", key));
        const char *text = json_string_value(json_object_get(settings, name));
        struct error err;
        if (text == NULL || !is_written_as(value, text)) {
            leave_out(left_out, name, "the server has another value");
            continue;
        }
        text = !json_is_boolean(value) ? text : json_is_true(value) ? "on" : "off";
        if (declaration_check_parameter(name, text, false, &err) == ERR_OK) {
            (void)json_object_set_new(parameters, name, json_string(text));
        } else {
            leave_out(left_out, name, explain_refusal(&err));
        }
    }
    return parameters;
}

static bool is_rule(const char *line)
{
    return *line != '\0' && *line != '#';
}

/* One rule that an agent refuses would make it refuse the whole import. */
static bool is_permitted(const struct patroni_source *source, const char *section, const char *rule)
{
    static const struct allowance by_default;
    struct names roles = {0};
    const char *word;
    bool is = strcmp(section, "hba") == 0 ? permits_hba_rule(&by_default, rule, &word)
                                          : permits_ident_rule(&by_default, rule, &roles, &word);
    for (const char *const *role = source->guarded_roles; role != NULL && *role != NULL; role++) {
        is &= !names_have(&roles, *role);
    }
    names_release(&roles);
    return is;
}

/* Declared rules go above the others, and the first match decides. So none can be taken after one that is left out. */
static json_t *select_rules(const struct patroni_source *source, const json_t *given, const char *section,
                            json_t *left_out)
{
    json_t *rules = json_array();
    char **line = text_split(strcmp(section, "hba") == 0 ? source->hba : source->ident, '\n');
    for (size_t i = 0; i < json_array_size(given); i++) {
        const char *text = json_string_value(json_array_get(given, i)),
                   *rule = text_trim(text == NULL ? "" : text);
        struct error err;
        if (!is_rule(rule)) {
            continue;
        }
        while (*line != NULL && !is_rule(text_trim(*line))) {
            line++;
        }
        const char *why = *line == NULL || strcmp(text_trim(*line++), rule) != 0
                              ? "the server has other rules"
                          : declaration_check_rule(section, rule, &err) != ERR_OK ? explain_refusal(&err)
                          : !is_permitted(source, section, rule) ? "needs settings.allow in agent.yaml"
                                                                 : NULL;
        if (why != NULL) {
            leave_out(left_out, text_printf("pg_%s from rule %zu on", section, i + 1), why);
            break;
        }
        (void)json_array_append_new(rules, json_string(rule));
    }
    return rules;
}

json_t *patroni_select(const struct patroni_source *source, json_t *left_out)
{
    json_t *dynamic = keep_json(json_loads(source->dynamic, 0, NULL)), *declaration;
    const json_t *section = json_object_get(dynamic, "postgresql");
    struct error err;
    if (!json_is_object(dynamic)) {
        leave_out(left_out, "everything", "the file is not a JSON object");
    }
    json_t *parameters =
        select_parameters(json_object_get(section, "parameters"), source->settings, left_out);
    json_t *hba = select_rules(source, json_object_get(section, "pg_hba"), "hba", left_out);
    json_t *ident = select_rules(source, json_object_get(section, "pg_ident"), "ident", left_out);
    json_t *whole =
        keep_json(json_pack("{s:o, s:o, s:o}", "parameters", parameters, "hba", hba, "ident", ident));
    if (declaration_read(whole, &declaration, &err) != ERR_OK) {
        leave_out(left_out, "everything", err.message);
        declaration = json_object();
    }
    return keep_json(declaration);
}

static void warn_of_omissions(struct setup *setup, const json_t *left_out)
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
                                 .detail = "What each server's own files say of these stays in force."));
    }
}

int patroni_survey(struct setup *setup, struct error *err)
{
    struct host *host = &setup->host;
    struct patroni_source source = {.settings = keep_json(json_object())};
    int rv = file_get_as(&setup->postgres, text_printf("%s/patroni.dynamic.json", host->data_dir),
                         &source.dynamic, err);
    if (rv != ERR_OK) {
        return rv == ERR_NOT_FOUND ? ERR_OK : rv;
    }
    /* The rules of a file that cannot be read are left out. */
    if (file_get_as(&setup->postgres, host->hba_file, &source.hba, NULL) != ERR_OK) {
        source.hba = "";
    }
    if (file_get_as(&setup->postgres, host->ident_file, &source.ident, NULL) != ERR_OK) {
        source.ident = "";
    }
    struct session session = session_open(setup, "postgres", err);
    for (const char **pair = session_column(&session, LAST_VALUES_SQL); *pair != NULL; pair++) {
        size_t length = strcspn(*pair, "=");
        (void)json_object_set_new(source.settings, text_printf("%.*s", (int)length, *pair),
                                  json_string(*pair + length + ((*pair)[length] == '=')));
    }
    source.guarded_roles = session_column(&session, GUARDED_ROLES_SQL);
    (void)json_object_update(source.settings, host->settings);
    json_t *left_out = keep_json(json_array()), *declaration = patroni_select(&source, left_out);
    host->imported = json_object_size(declaration) == 0 ? NULL : declaration;
    warn_of_omissions(setup, left_out);
    return session_close(&session);
}
