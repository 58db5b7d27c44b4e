/* Changes of the declared settings, for people. */
#include "cli/config.h"

static const char *visible(const char *value)
{
    return *value == '\0' ? "''" : value;
}

void config_show_differences(const char *indent, const json_t *differences)
{
    JSON_EACH (it, differences) {
        const char *node = text_of(it, "node"), *name = text_of(it, "name"), *on = text_of(it, "on");
        bool had = json_is_string(json_object_get(it, "from")),
             has = json_is_string(json_object_get(it, "to"));
        say("%s%c %s%s%s: %s", indent,
            had && has ? ' '
            : has      ? '+'
                       : '-',
            *name != '\0' ? name : text_of(it, "section"),
            *node != '\0' ? " on "
            : *on != '\0' ? " on the "
                          : "",
            *node != '\0' ? node : on, visible(text_of(it, had ? "from" : "to")));
        say("%s%s\n", had && has ? " -> " : "", had && has ? visible(text_of(it, "to")) : "");
    }
}

static void add_row(struct table *table, const json_t *node, const char *what, const char *from,
                    const char *to, const char *needs)
{
    table_add(table, "%s", text_of(node, "node"));
    table_add(table, "%s", what);
    table_add(table, "%s", from);
    table_add(table, "%s", to);
    table_add(table, "%s", needs);
}

void config_show_plan(const json_t *plan)
{
    struct table *table = table_new("NODE SETTING FROM TO NEEDS");
    JSON_EACH (node, json_object_get(plan, "nodes")) {
        const json_t *parameters = json_object_get(node, "parameters");
        JSON_EACH (it, parameters) {
            add_row(table, node, text_of(it, "name"), text_of(it, "from"), text_of(it, "to"),
                    is_set(it, "restart") ? "restart" : "reload");
            table_color(table, is_set(it, "restart") ? COLOR_YELLOW : COLOR_NONE);
        }
        if (is_set(node, "hba")) {
            add_row(table, node, "pg_hba.conf", "", "", "reload");
        }
        if (is_set(node, "ident")) {
            add_row(table, node, "pg_ident.conf", "", "", "reload");
        }
        if (json_array_size(parameters) == 0 && !is_set(node, "hba") && !is_set(node, "ident")) {
            add_row(table, node, is_set(node, "checked") ? "(no change)" : "(not checked)", "", "", "");
        }
    }
    table_print(table, "");
    JSON_EACH (it, json_object_get(plan, "warnings")) {
        say_problem(stdout, "warning", PROBLEM(.message = json_is_string(it) ? json_string_value(it) : ""));
    }
    (void)fflush(stdout);
}
