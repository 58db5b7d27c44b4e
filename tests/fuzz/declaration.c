/* Declared settings: as YAML, as an argument of `config set`, and as Patroni's files. */
#include <assert.h>
#include <string.h>

#include "cli/config.h"
#include "cluster/declaration.h"
#include "setup/host/text.h"
#include "setup/patroni/keys.h"
#include "setup/patroni/parse.h"
#include "setup/patroni/settings.h"
#include "setup/patroni/unit.h"
#include "tests/fuzz/fuzz.h"
#include "yaml/tree.h"

/* What one program accepts and writes, the next reads as the same. */
static void check_accepted(json_t *declaration)
{
    const char *text = keep_memory(tree_write(declaration));
    json_t *json = NULL, *again = NULL, *merged = keep_json(json_object());
    struct error err;
    assert(tree_read(text, strlen(text), "again", NULL, &json, &err) == ERR_OK);
    assert(declaration_read(keep_json(json), &again, &err) == ERR_OK &&
           json_equal(keep_json(again), declaration));
    assert(json_array_size(keep_json(declaration_differences(declaration, again))) == 0);
    assert((json_array_size(keep_json(declaration_differences(NULL, again))) == 0) ==
           (json_object_size(again) == 0));
    assert(config_merge(NULL, declaration, merged) && json_equal(merged, declaration));
    json_t *settings = keep_json(declaration_for_node(declaration, "db2"));
    assert(declaration_read_settings(settings, &again, &err) == ERR_OK &&
           json_equal(keep_json(again), settings));
    assert(declaration_has_roles(settings) == declaration_has_roles(declaration));
}

static void check(const json_t *json)
{
    json_t *declaration;
    struct error err;
    if (declaration_read(json, &declaration, &err) == ERR_OK) {
        check_accepted(keep_json(declaration));
    }
}

void fuzz_declaration(const uint8_t *bytes, size_t length)
{
    const char *text = text_printf("%.*s", (int)length, (const char *)bytes);
    for (int is_section = 0; is_section < 2; is_section++) {
        json_t *json;
        struct error err;
        if (tree_read((const char *)bytes, length, "input", is_section ? DECLARATION_KEY : NULL, &json,
                      &err) == ERR_OK) {
            check(keep_json(json));
        }
    }
    check(keep_json(json_pack("{s:o?}", "parameters", config_parse_assignment(text))));
    json_t *rules = keep_json(json_pack("[s]", text));
    assert(config_find_rule(rules, text) == 0);

    size_t line;
    struct patroni_unit unit;
    json_t *config = patroni_parse(text, &line);
    patroni_overlay(keep_json(json_deep_copy(config)), config);
    (void)patroni_read_unit("/dev/null/", "patroni@main.service", text, &unit);
    for (int is_founder = 0; is_founder < 2; is_founder++) {
        (void)patroni_translate(&(struct patroni_facts){
            .local = config, .dynamic = keep_json(json_deep_copy(config)), .is_founder = is_founder});
    }
    const struct patroni_source source = {.dynamic = config,
                                          .hba = "local all all peer\n",
                                          .ident = "",
                                          .settings =
                                              keep_json(json_pack("{s:s, s:s}", "a", "1", "jit", "True"))};
    check_accepted(patroni_select(&source, keep_json(json_array())));
    keep_nothing();
}
