#include "base/setting.h"

#include <ctype.h>
#include <string.h>

#include "base/text.h"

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
