#include "agent/settings.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define BLANKS " \t\r"

char *settings_find(const char *path, const char *name, char ret_value[SETTING_VALUE_SIZE])
{
    struct setting_line setting;
    char *line = NULL;
    size_t size = 0;
    FILE *file = fopen(path, "re");
    ret_value[0] = '\0';
    while (file != NULL && getline(&line, &size, file) > 0) {
        if (setting_parse(line, &setting) && strcmp(setting.name, name) == 0) {
            (void)text_format(ret_value, SETTING_VALUE_SIZE, "%s", setting.value);
        }
    }
    free(line);
    if (file != NULL) {
        (void)fclose(file);
    }
    return ret_value;
}

struct stamp settings_read_stamp(const char *directory)
{
    struct stamp stamp;
    char value[SETTING_VALUE_SIZE];
    return stamp_parse(settings_find(TEXT("%s/" AUTO_CONF, directory), "pgregent.stamp", value), &stamp)
               ? stamp
               : (struct stamp){0};
}

static bool is_replaced(const char *line, const struct setting_edit *edits)
{
    struct setting_line setting;
    for (bool is_setting = setting_parse(line, &setting); is_setting && edits->name != NULL; edits++) {
        if (strcmp(edits->name, setting.name) == 0 &&
            (edits->only_if == NULL || strcmp(edits->only_if, setting.value) == 0)) {
            return true;
        }
    }
    return false;
}

void setting_write(FILE *out, const char *name, const char *value)
{
    (void)fprintf(out, "%s = '", name);
    for (; *value != '\0'; value++) {
        if (*value == '\n') {
            (void)fputs("\\n", out);
        } else {
            (void)fprintf(out, "%.*s%c", *value == '\'' || *value == '\\', value, *value);
        }
    }
    (void)fputs("'\n", out);
}

static bool copy_other_lines(const char *from, FILE *out, const struct setting_edit *edits)
{
    char *line = NULL;
    size_t size = 0;
    FILE *in = fopen(from, "re");
    if (in == NULL) {
        return errno == ENOENT;
    }
    while (getline(&line, &size, in) > 0) {
        if (!is_replaced(line, edits)) {
            (void)fprintf(out, "%s%s", line, ends_with(line, "\n") ? "" : "\n");
        }
    }
    bool is_read = ferror(in) == 0;
    free(line);
    (void)fclose(in);
    return is_read;
}

bool settings_edit(const char *from, const char *to, const struct setting_edit *edits)
{
    char *text = NULL;
    size_t length = 0;
    FILE *out = open_memstream(&text, &length);
    if (out == NULL) {
        return false;
    }
    bool is_read = copy_other_lines(from, out, edits);
    for (; edits->name != NULL; edits++) {
        if (edits->value != NULL) {
            setting_write(out, edits->name, edits->value);
        }
    }
    bool is_written = fclose(out) == 0 && is_read && file_replace(to, text, true);
    free(text);
    return is_written;
}

unsigned settings_count_acks(const char *names)
{
    char *end;
    names += strspn(names, BLANKS);
    if (*names == '\0') {
        return 0;
    }
    names += strncasecmp(names, "ANY", 3) == 0 ? 3 : strncasecmp(names, "FIRST", 5) == 0 ? 5 : 0;
    unsigned long count = strtoul(names, &end, 10);
    return count > 0 && count < UINT16_MAX && end[strspn(end, BLANKS)] == '(' ? (unsigned)count : 1;
}
