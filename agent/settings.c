#include "agent/settings.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define BLANKS " \t\r"

/* @text follows a backslash. Returns the number of characters used. */
static size_t unescape(const char *text, char *ret_character)
{
    static const char letters[] = "bfnrt", meanings[] = "\b\f\n\r\t";
    unsigned code = 0;
    size_t digits = 0;
    while (digits < 3 && text[digits] >= '0' && text[digits] <= '7') {
        code = code * 8 + (unsigned)(text[digits++] - '0');
    }
    const char *letter = strchr(letters, *text);
    *ret_character = digits > 0 ? (char)code : letter != NULL ? meanings[letter - letters] : *text;
    return digits > 0 ? digits : 1;
}

/* @text begins with its quote. pg_hba.conf has double quotes, without escapes. */
static bool parse_quoted(const char *text, char ret_value[SETTING_VALUE_SIZE])
{
    char quote = *text++;
    for (size_t used = 0; *text != '\0' && *text != '\n' && used < SETTING_VALUE_SIZE; used++) {
        if (*text == quote && text[1] != quote) {
            ret_value[used] = '\0';
            return true;
        }
        if (quote == '\'' && *text == '\\' && text[1] != '\0' && text[1] != '\n') {
            text += 1 + unescape(text + 1, &ret_value[used]);
        } else {
            ret_value[used] = *text;
            text += *text == quote ? 2 : 1;
        }
    }
    return false;
}

bool setting_parse(const char *line, struct setting_line *ret_setting)
{
    size_t length = 0;
    for (line += strspn(line, BLANKS); isalnum((unsigned char)*line) || *line == '_' || *line == '.';
         line++) {
        if (length == sizeof ret_setting->name - 1) {
            return false;
        }
        ret_setting->name[length++] = (char)tolower((unsigned char)*line);
    }
    ret_setting->name[length] = '\0';
    if (length == 0) {
        return false;
    }
    line += strspn(line, BLANKS);
    line += *line == '=';
    line += strspn(line, BLANKS);
    if (*line == '\'' || *line == '"') {
        return parse_quoted(line, ret_setting->value);
    }
    length = strcspn(line, BLANKS "\n#'\"");
    (void)text_format(ret_setting->value, sizeof ret_setting->value, "%.*s", (int)length, line);
    return length > 0;
}

void setting_split_list(const char *value, struct names *items)
{
    char item[SETTING_VALUE_SIZE];
    while (*(value += strspn(value, BLANKS ",")) != '\0') {
        size_t used = 0, kept = 0; /* Blanks at the end count only inside quotes. */
        for (bool is_quoted = false; *value != '\0' && (is_quoted || *value != ','); value++) {
            bool is_escaped = is_quoted && value[0] == '"' && value[1] == '"';
            value += is_escaped;
            if (*value == '"' && !is_escaped) {
                is_quoted = !is_quoted;
            } else if (used < sizeof item - 1) {
                item[used++] = *value;
                kept = is_quoted || strchr(BLANKS, *value) == NULL ? used : kept;
            }
        }
        item[kept] = '\0';
        if (kept > 0) {
            names_add(items, item);
        }
    }
}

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
