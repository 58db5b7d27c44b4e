#include "setup/patroni/settings.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cluster/declaration.h"
#include "cluster/permission.h"
#include "cluster/pool_settings.h"
#include "setup/host/text.h"
#include "setup/patroni/keys.h"
#include "setup/patroni/parse.h"

static void leave_out(json_t *left_out, const char *what, const char *why)
{
    (void)json_array_append_new(left_out, json_sprintf("%s (%s)", what, why));
}

static const char *explain_refusal(const struct error *err)
{
    if (strcmp(err->reason_code, "setting_secret") == 0) {
        return "contains a secret";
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

/* No test can tell whether a command holds a secret, and the plan and every viewer would show it. */
static void take(json_t *parameters, const char *name, const char *text, bool is_for_node, json_t *left_out)
{
    struct error err;
    const char *why = declaration_check_parameter(name, text, is_for_node, &err) != ERR_OK
                          ? explain_refusal(&err)
                      : ends_with(name, "_command") ? "a command may contain a secret"
                      : json_object_size(parameters) == DECLARATION_PARAMETERS_MAX ? "too many are declared"
                                                                                   : NULL;
    if (why != NULL) {
        leave_out(left_out, patroni_show_key(name), why);
    } else {
        (void)json_object_set_new(parameters, name, json_string(text));
    }
}

static json_t *select_parameters(json_t *given, const json_t *settings, json_t *left_out)
{
    json_t *parameters = json_object(), *value;
    const char *key;
    json_object_foreach(given, key, value)
    {
        const char *name = declaration_fold_name(text_printf("%s", key));
        const char *text = json_string_value(json_object_get(settings, name));
        if (text == NULL || !is_written_as(value, text)) {
            leave_out(left_out, patroni_show_key(name), "the server has another value");
        } else {
            take(parameters, name,
                 !json_is_boolean(value) ? text
                 : json_is_true(value)   ? "on"
                                         : "off",
                 false, left_out);
        }
    }
    return parameters;
}

json_t *patroni_select_overrides(const struct patroni_source *source, const json_t *declared,
                                 json_t *left_out)
{
    json_t *parameters = keep_json(json_object()), *value;
    json_t *given = patroni_get(source->dynamic, "postgresql.parameters");
    const char *key;
    json_object_foreach(given, key, value)
    {
        const char *name = declaration_fold_name(text_printf("%s", key));
        const char *text = json_string_value(json_object_get(source->settings, name));
        const json_t *common = json_object_get(json_object_get(declared, "parameters"), name);
        bool is_for_pools = false;
        for (size_t i = 0; i < POOL_PARAMETERS_NR; i++) {
            is_for_pools |= strcmp(name, pool_parameters[i]) == 0;
        }
        if (text != NULL && common != NULL && !is_written_as(value, text) && !is_written_as(common, text) &&
            !is_for_pools) {
            take(parameters, name, text, true, left_out);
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
    const json_t *section = json_object_get(source->dynamic, "postgresql");
    json_t *declaration;
    struct error err;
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
