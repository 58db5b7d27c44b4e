/* Backups, restores and major upgrades. Their reconcilers check the orders. */
#include <stdlib.h>
#include <string.h>

#include "base/json_each.h"
#include "base/json_stream.h"
#include "controller/service/api/internal.h"

static void add_backups(json_t *list, const json_t *backups, bool is_earlier)
{
    JSON_EACH (backup, backups) {
        json_t *shown = json_deep_copy(backup);
        (void)json_object_set_new(shown, "started",
                                  report_time((int64_t)json_count_at(backup, "started_ms")));
        (void)json_object_set_new(shown, "finished",
                                  report_time((int64_t)json_count_at(backup, "finished_ms")));
        (void)json_object_set_new(shown, "is_earlier", json_boolean(is_earlier));
        (void)json_object_del(shown, "started_ms");
        (void)json_object_del(shown, "finished_ms");
        (void)json_array_append_new(list, shown);
    }
}

void view_backups(struct exchange *exchange)
{
    const struct api_source *source = &exchange->api->source;
    const json_t *catalog = json_object_get(read_memo(source, exchange->cluster, BACKUPS_MEMO), "catalog");
    json_t *list = json_array();
    JSON_EACH (era, json_object_get(catalog, "earlier")) {
        add_backups(list, json_object_get(era, "backups"), true);
    }
    add_backups(list, json_object_get(catalog, "backups"), false);
    answer_json(exchange, 200, list);
}

void change_backups(struct exchange *exchange)
{
    const struct api_source *source = &exchange->api->source;
    const char *names = exchange->route->arguments;
    int64_t at_ms;
    if (source->order_backups == NULL) {
        answer_error(exchange, ERR_REFUSED, NULL, NULL, "this controller takes no backups");
        return;
    }
    if (!take_time(exchange, &at_ms)) {
        return;
    }
    json_t *order = json_pack("{s:s, s:o, s:I, s:b}", "order", strrchr(exchange->route->path, '/') + 1,
                              "operator", SHOW_TEXT(exchange->call.caller), "at_ms", (json_int_t)at_ms,
                              "is_for_upgrade", strstr(exchange->route->path, "/upgrade") != NULL);
    for (; *names != '\0'; names += strspn(names, " ")) {
        const struct argument_type *type = argument_type_find(names, strcspn(names, " "));
        char value[TEXT_SIZE];
        if (*argument(exchange, type->name, value, sizeof value) != '\0') {
            (void)json_object_set_new(order, type->name,
                                      type->kind == ARGUMENT_TEXT ? json_string(value)
                                      : type->kind == ARGUMENT_BOOLEAN
                                          ? json_boolean(strcmp(value, "true") == 0)
                                          : json_integer(strtoll(value, NULL, 10)));
        }
        names += strlen(type->name);
    }
    source->order_backups(source->data, exchange_cluster(exchange), order, answer_reply, exchange);
    json_decref(order);
}
