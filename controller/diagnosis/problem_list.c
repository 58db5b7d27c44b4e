#include "controller/diagnosis/problem_list.h"

#include <string.h>

#include "base/problem_json.h"

static const char *const level_names[] = {"error", "warning", "notice"};

void problem_list_add(json_t *list, enum report_level level, const char *node, struct problem problem)
{
    json_t *element = json_pack("{s:s, s:s?}", "level", level_names[level], "node", node);
    (void)json_object_update_new(element, problem_encode(problem));
    (void)json_object_set_new(element, "cause", json_null());
    (void)json_array_append_new(list, element);
}

enum report_level problem_level(const json_t *element)
{
    const char *name = json_string_value(json_object_get(element, "level"));
    enum report_level level = REPORT_ERROR;
    while (level < REPORT_NOTICE && (name == NULL || strcmp(name, level_names[level]) != 0)) {
        level++;
    }
    return level;
}

void problem_set_level(json_t *element, enum report_level level)
{
    (void)json_object_set_new(element, "level", json_string(level_names[level]));
}

char *problem_format_time(int64_t wall_ms, char ret_text[CLOCK_TEXT_SIZE])
{
    char text[CLOCK_TEXT_SIZE];
    (void)clock_format(wall_ms, text, sizeof text);
    return text_format(ret_text, CLOCK_TEXT_SIZE, "%.10s %.8s UTC", text, text + sizeof "2026-01-31");
}

json_t *problem_show_time(uint64_t at_ms)
{
    char text[CLOCK_TEXT_SIZE];
    return at_ms == 0 ? json_null() : json_string(clock_format(clock_to_wall_ms(at_ms), text, sizeof text));
}
