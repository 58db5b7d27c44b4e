/* Prints what only the compiler knows for tools/reference.py: one fact a line, its kind first, with tabs between cells. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cluster/waits.h"
#include "controller/service/api/internal.h"
#include "controller/service/config/config.h"
#include "controller/service/config/specification.h"
#include "yaml/keys.h"

static const char *describe_value(const struct value_type *type, char *buffer)
{
    static const char *const kinds[] = {
        [VALUE_TEXT] = "text",         [VALUE_NAME] = "name",        [VALUE_HOST] = "host",
        [VALUE_ADDRESS] = "host:port", [VALUE_PATH] = "path",        [VALUE_BOOL] = "boolean",
        [VALUE_SIZE] = "size",         [VALUE_DURATION] = "duration"};
    if (kinds[type->kind] != NULL && (type->kind != VALUE_DURATION || type->most == 0)) {
        return kinds[type->kind];
    }
    /* A range or a list of words says enough. */
    const char *text = value_describe(type, buffer, VALUE_TEXT_SIZE), *range = strstr(text, " from ");
    if (range != NULL) {
        return range + strlen(" from ");
    }
    return strncmp(text, "one of ", strlen("one of ")) == 0 ? text + strlen("one of ") : text;
}

static void print_key(const char *kind, const char *path, const struct key *key)
{
    char buffer[VALUE_TEXT_SIZE];
    printf("%s\t%s\t%s\t", kind, path, key_default(key));
    switch (key->shape) {
    case KEY_SINGLE: puts(describe_value(&key->type, buffer)); break;
    case KEY_SET: printf("any of %s\n", describe_value(&key->type, buffer)); break;
    case KEY_LIST: printf("list of up to %zu\n", key->elements_most); break;
    case KEY_PAIRS: printf("mapping of up to %zu\n", key->elements_most); break;
    case KEY_MAP:
    case KEY_TREE: puts("mapping"); break;
    }
}

static void print_figures(const char *path, const struct key *key)
{
    uint64_t ms;
    if (key->type.kind == VALUE_DURATION && value_parse(&key->type, key_default(key), &ms)) {
        printf("figure\t%s\t%" PRIu64 "\n", path, ms);
    } else if (key->type.kind <= VALUE_PATH && key->type.size > 0 && key->keys == NULL) {
        printf("figure\t%s.bytes\t%zu\n", path, key->type.size - 1);
    }
}

static void print_keys(const char *kind, const struct key *keys, const char *prefix)
{
    for (const struct key *key = keys; key->name != NULL; key++) {
        char path[160];
        (void)snprintf(path, sizeof path, "%s%s%s", prefix, *prefix == '\0' ? "" : ".", key->name);
        if (key->shape != KEY_MAP) {
            print_key(kind, path, key);
            print_figures(path, key);
        }
        if (key->keys != NULL) {
            print_keys(kind, key->keys, path);
        }
    }
}

static void print_routes(void)
{
    static const char *const roles[] = {
        [ACCESS_ANYONE] = "anyone", [ACCESS_VIEWER] = "viewers", [ACCESS_OPERATOR] = "operators"};
    for (const struct route *route = routes; route->method != NULL; route++) {
        printf("route\t%s\t%s %s\t%s\n", roles[route->access], route->method, route->path, route->arguments);
    }
}

#define PRINT_WAIT(function) printf("figure\t" #function "\t%" PRIu64 "\n", function(settings))

static void print_waits(const struct settings *settings)
{
    PRINT_WAIT(wait_network_ms);
    PRINT_WAIT(wait_rearrange_ms);
    PRINT_WAIT(wait_doubt_ms);
    PRINT_WAIT(wait_boot_ms);
    PRINT_WAIT(wait_lost_host_ms);
}

int main(void)
{
    static const char least[] = "{cluster: main, nodes: [{name: db1, host: db1}]}";
    static struct spec defaults;
    struct error err;
    if (spec_parse(least, strlen(least), "defaults", &defaults, &err) != ERR_OK) {
        (void)fprintf(stderr, "%s\n", err.message);
        return 1;
    }
    print_waits(&defaults.settings);
    print_keys("controller keys", config_keys, "");
    print_keys("cluster keys", spec_keys, "");
    print_routes();
    return 0;
}
