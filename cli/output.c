/* All text for people goes through here. It may quote a pause reason, a hook's output or a server's message, so
 * control characters are escaped before they reach the terminal. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/problem_json.h"
#include "cli/cli.h"

enum { INDENT = 2 };

static json_t *complaint; /* The last one. */
static bool has_printed_json;

/* The length of the UTF-8 sequence at @text, or 0 if it is invalid. */
static size_t decode(const unsigned char *text, uint32_t *ret_code)
{
    static const uint32_t least[] = {0, 0, 0x80, 0x800, 0x10000};
    size_t length = *text < 0x80   ? 1
                    : *text < 0xc0 ? 0
                    : *text < 0xe0 ? 2
                    : *text < 0xf0 ? 3
                    : *text < 0xf8 ? 4
                                   : 0;
    *ret_code = length == 1 ? *text : *text & (0x7fU >> length);
    for (size_t i = 1; i < length; i++) {
        if ((text[i] & 0xc0) != 0x80) {
            return 0;
        }
        *ret_code = *ret_code << 6 | (text[i] & 0x3fU);
    }
    return *ret_code < least[length] ? 0 : length;
}

/* C1 controls, line separators, and the marks that reorder the text around them. */
static bool is_unicode_control(uint32_t code)
{
    return (code >= 0x7f && code <= 0x9f) || (code >= 0x2028 && code <= 0x202e) ||
           (code >= 0x2066 && code <= 0x2069);
}

void put_escaped(FILE *out, const char *text, bool keeps_lines)
{
    for (const unsigned char *at = (const unsigned char *)text; *at != '\0';) {
        uint32_t code;
        size_t length = decode(at, &code);
        if (length == 0 || (code < 0x20 && !(keeps_lines && (code == '\n' || code == '\t')))) {
            (void)fprintf(out, "\\x%02x", *at);
        } else if (is_unicode_control(code)) {
            (void)fprintf(out, "\\u%04x", code);
        } else {
            (void)fwrite(at, 1, length, out);
        }
        at += length == 0 ? 1 : length;
    }
}

/* https://no-color.org */
static bool takes_color(FILE *out)
{
    const char *no_color = getenv("NO_COLOR"), *terminal = getenv("TERM");
    return (no_color == NULL || *no_color == '\0') && (terminal == NULL || strcmp(terminal, "dumb") != 0) &&
           isatty(fileno(out));
}

void color_begin(FILE *out, enum color color)
{
    static const char *const codes[] = {
        [COLOR_BOLD] = "1", [COLOR_GREEN] = "32", [COLOR_YELLOW] = "33", [COLOR_RED] = "1;31"};
    if (color != COLOR_NONE && takes_color(out)) {
        (void)fprintf(out, "\033[%sm", codes[color]);
    }
}

void color_end(FILE *out, enum color color)
{
    if (color != COLOR_NONE && takes_color(out)) {
        (void)fputs("\033[0m", out);
    }
}

__attribute__((format(printf, 1, 0))) static char *format_text(const char *format, va_list args)
{
    char *text = NULL;
    size_t size;
    FILE *stream = open_memstream(&text, &size);
    if (stream == NULL || vfprintf(stream, format, args) < 0 || fclose(stream) != 0) {
        abort();
    }
    return text;
}

__attribute__((format(printf, 3, 0))) static void say_list(FILE *out, enum color color, const char *format,
                                                           va_list args)
{
    char *text = format_text(format, args);
    if (out != stdout) {
        (void)fflush(stdout);
    }
    color_begin(out, color);
    put_escaped(out, text, true);
    color_end(out, color);
    free(text);
}

void say(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    say_list(stdout, COLOR_NONE, format, args);
    va_end(args);
}

void say_in(FILE *out, enum color color, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    say_list(out, color, format, args);
    va_end(args);
}

void say_exactly(const char *text)
{
    if (isatty(STDOUT_FILENO)) {
        say("%s", text);
    } else {
        (void)fputs(text, stdout);
    }
}

static void say_indented(FILE *out, int indent, const char *text)
{
    do {
        size_t length = strcspn(text, "\n");
        const char *next = text + length + (text[length] != '\0');
        say_in(out, COLOR_NONE, "%.*s\n%*s", (int)length, text, *next == '\0' ? 0 : indent, "");
        text = next;
    } while (*text != '\0');
}

void say_lines(FILE *out, const char *text)
{
    say_indented(out, INDENT, text);
}

static void say_labeled(FILE *out, int indent, const char *label, const char *text)
{
    if (text != NULL && *text != '\0') {
        say_in(out, COLOR_NONE, "%*s%s: ", indent, "", label);
        say_indented(out, indent, text);
    }
}

void say_hint(FILE *out, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    char *text = format_text(format, args);
    va_end(args);
    say_labeled(out, INDENT, "HINT", text);
    free(text);
}

void say_parts_at(FILE *out, int column, struct problem problem)
{
    say_indented(out, column + INDENT, problem.message);
    say_labeled(out, column + INDENT, "DETAIL", problem.detail);
    say_labeled(out, column + INDENT, "HINT", problem.hint);
}

void say_parts(FILE *out, struct problem problem)
{
    say_parts_at(out, 0, problem);
}

enum color level_color(const char *level)
{
    return strcmp(level, "error") == 0     ? COLOR_RED
           : strcmp(level, "warning") == 0 ? COLOR_YELLOW
           : strcmp(level, "ok") == 0      ? COLOR_GREEN
                                           : COLOR_BOLD;
}

void say_problem(FILE *out, const char *level, struct problem problem)
{
    say_in(out, level_color(level), "%s:", level);
    say_in(out, COLOR_NONE, " ");
    say_parts(out, problem);
}

int complain_of(enum exit_code code, struct problem problem)
{
    say_in(stderr, COLOR_RED, "pgregent:");
    say_in(stderr, COLOR_NONE, " ");
    say_parts(stderr, problem);
    json_decref(complaint);
    bool has_code = problem.code != NULL && *problem.code != '\0';
    complaint = has_code || code != EXIT_USAGE ? problem_encode(problem) : NULL;
    return (int)code;
}

int complain(enum exit_code code, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    char *text = format_text(format, args);
    va_end(args);
    (void)complain_of(code, PROBLEM(.message = text));
    free(text);
    return (int)code;
}

void print_json_as(const json_t *json, size_t flags)
{
    char *text = json_dumps(json, flags);
    /* The library escapes C0 controls. The others come out as \uXXXX, which is the same JSON. */
    put_escaped(stdout, text == NULL ? "null" : text, true);
    (void)putchar('\n');
    has_printed_json = true;
    free(text);
}

void print_json(const json_t *json)
{
    print_json_as(json, JSON_INDENT(2));
}

bool print_answer(const struct cli *cli, const json_t *answer)
{
    if (cli->output == OUTPUT_JSON) {
        print_json(answer);
    }
    return cli->output == OUTPUT_JSON;
}

void print_complaint(const struct cli *cli)
{
    if (complaint != NULL && !has_printed_json) {
        (void)print_answer(cli, complaint);
    }
}
