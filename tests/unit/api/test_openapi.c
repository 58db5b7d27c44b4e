/* openapi.yaml describes exactly the routes, roles and arguments that the API has. tests/integration/monitoring
 * compares its schemas with real answers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>

#include "controller/service/api/internal.h"
#include "tests/unit/api/feeding.h"

static void on_answer(void *ctx, int status, const char *body)
{
    assert_int_equal(status, 200);
    *(json_t **)ctx = json_loads(body, 0, NULL);
}

static const char *text_of(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text == NULL ? "" : text;
}

static void expect_type(const char *name, const json_t *schema)
{
    const struct argument_type *type = argument_type_find(name, strlen(name));
    assert_non_null(type);
    if (type->kind != ARGUMENT_LIST || json_object_get(schema, "oneOf") == NULL) {
        assert_string_equal(text_of(schema, "type"), type->kind == ARGUMENT_BOOLEAN   ? "boolean"
                                                     : type->kind == ARGUMENT_INTEGER ? "integer"
                                                                                      : "string");
    }
}

static void append(char *list, const char *name)
{
    size_t used = strlen(list);
    (void)snprintf(list + used, TEXT_SIZE - used, "%s%s", used == 0 ? "" : " ", name);
}

static void expect_parameters(const struct route *route, const json_t *parameters)
{
    char in_query[TEXT_SIZE] = "";
    const char *placeholder = strchr(route->path, '{');
    for (size_t i = 0; i < json_array_size(parameters); i++) {
        const json_t *parameter = json_array_get(parameters, i);
        const char *name = text_of(parameter, "name");
        if (strcmp(text_of(parameter, "in"), "query") == 0) {
            append(in_query, name);
            expect_type(name, json_object_get(parameter, "schema"));
        } else if (strcmp(text_of(parameter, "in"), "path") == 0) {
            assert_true(placeholder != NULL && strncmp(placeholder + 1, name, strlen(name)) == 0);
            placeholder = strchr(placeholder + 1, '{');
        }
    }
    assert_null(placeholder);
    assert_string_equal(in_query, route->arguments);
}

static void expect_body(const struct route *route, json_t *operation)
{
    char in_body[TEXT_SIZE] = "";
    const char *name;
    json_t *properties = NULL, *schema;
    (void)json_unpack(operation, "{s:{s:{s:{s:{s:o}}}}}", "requestBody", "content", "application/json",
                      "schema", "properties", &properties);
    assert_int_equal(json_object_get(properties, "specification") != NULL, route_takes_specification(route));
    json_object_foreach(properties, name, schema)
    {
        if (strcmp(name, "specification") != 0) {
            append(in_body, name);
            expect_type(name, schema);
        }
    }
    assert_string_equal(in_body, strcmp(route->method, "POST") == 0 ? route->arguments : "");
}

static void test_the_description_agrees_with_the_routes(void **state)
{
    static const char *const roles[] = {
        [ACCESS_ANYONE] = "none", [ACCESS_VIEWER] = "any", [ACCESS_OPERATOR] = "operator"};
    struct world *world = *state;
    json_t *description = NULL;
    api_handle(world->api, &(struct api_call){.method = "GET", .path = "/v1/openapi.json", .role = "viewer"},
               on_answer, (void *)&description);
    const json_t *paths = json_object_get(description, "paths");
    size_t n = 0;
    for (const struct route *route = routes; route->method != NULL; route++, n++) {
        const json_t *path = json_object_get(paths, route->path);
        json_t *operation = json_object_get(path, strcmp(route->method, "GET") == 0 ? "get" : "post");
        if (operation == NULL || json_object_size(path) != 1) {
            fail_msg("openapi.yaml must describe %s %s, and no other method", route->method, route->path);
        }
        assert_string_equal(text_of(operation, "x-certificate-role"), roles[route->access]);
        expect_parameters(route, json_object_get(operation, "parameters"));
        expect_body(route, operation);
    }
    assert_int_equal(json_object_size(paths), n);
    json_decref(description);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_the_description_agrees_with_the_routes, feeding_open,
                                        world_close),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
