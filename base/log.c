#include "base/log.h"

#include <poll.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"

static enum log_level least = LOG_LEVEL_INFO;
static bool as_json;
static const char *const level_names[] = {"debug", "info", "warning", "error"};

void log_configure(enum log_level new_least, bool json)
{
    least = new_least;
    as_json = json;
}

bool log_enabled(enum log_level level)
{
    return level >= least;
}

enum {
    LINE_SIZE = 4096,  /* PIPE_BUF: lines of several processes that share a pipe do not mix. */
    VALUE_SIZE = 1536, /* A longer value is cut, so that the keys after it still fit. */
    KEY_SIZE = 64,
    FORMAT_SIZE = 1024,
    RESERVE = 32, /* For one escape sequence, "...", and whatever closes the value and the line. */
};

struct line {
    char text[LINE_SIZE];
    size_t used;
};

static void put_bytes(struct line *line, const char *bytes, size_t length)
{
    if (length <= sizeof line->text - line->used) {
        (void)memcpy(line->text + line->used, bytes, length);
        line->used += length;
    }
}

static void put(struct line *line, const char *text)
{
    put_bytes(line, text, strlen(text));
}

/* The length of the UTF-8 character at @text, or 0 if it is invalid. */
static size_t read_character(const char *text, size_t left, uint32_t *ret_code)
{
    static const uint32_t smallest[] = {0, 0, 0x80, 0x800, 0x10000};
    const unsigned char *bytes = (const unsigned char *)text;
    size_t length = bytes[0] < 0x80 ? 1 : bytes[0] < 0xC0 ? 0 : bytes[0] < 0xE0 ? 2 : bytes[0] < 0xF0 ? 3 : 4;
    if (length == 0 || length > left || bytes[0] > 0xF4) {
        return 0;
    }
    uint32_t code = length == 1 ? bytes[0] : bytes[0] & (0x7FU >> length);
    for (size_t i = 1; i < length; i++) {
        if ((bytes[i] & 0xC0) != 0x80) {
            return 0;
        }
        code = code << 6 | (bytes[i] & 0x3FU);
    }
    *ret_code = code;
    return code < smallest[length] || code > 0x10FFFF || (code >= 0xD800 && code <= 0xDFFF) ? 0 : length;
}

/* Control characters, line separators, and the characters that reorder text on a terminal. */
static bool is_control(uint32_t code)
{
    return code < 0x20 || (code >= 0x7F && code <= 0x9F) || (code >= 0x2028 && code <= 0x202E) ||
           (code >= 0x2066 && code <= 0x2069);
}

/* Both formats use JSON's escapes. Returns how many bytes of @text were consumed. */
static size_t put_character(struct line *line, const char *text, size_t left)
{
    uint32_t code = 0;
    size_t length = read_character(text, left, &code);
    char escape[sizeof "\\u10ffff"];
    if (length == 0) {
        put(line, "\\ufffd");
        return 1;
    }
    if (code == '"' || code == '\\') {
        put(line, code == '"' ? "\\\"" : "\\\\");
    } else if (code == '\n' || code == '\t') {
        put(line, code == '\n' ? "\\n" : "\\t");
    } else if (is_control(code)) {
        (void)snprintf(escape, sizeof escape, "\\u%04x", code);
        put(line, escape);
    } else {
        put_bytes(line, text, length);
    }
    return length;
}

static bool needs_quotes(const char *value, size_t length)
{
    for (size_t i = 0; i < length; i++) {
        unsigned char c = (unsigned char)value[i];
        if (c <= ' ' || c >= 0x7F || c == '"' || c == '\\' || c == '=') {
            return true;
        }
    }
    return false;
}

/* One `key=value` of a format string. */
struct pair {
    const char *key;
    size_t key_length;
    size_t begin, end; /* Of the value in the format string, without its quotes. */
    bool is_quoted;
};

static void put_pair(struct line *line, const struct pair *pair, const char *value, size_t length)
{
    if (line->used + KEY_SIZE + RESERVE > LINE_SIZE) {
        return;
    }
    const char *quote = as_json || pair->is_quoted || needs_quotes(value, length) ? "\"" : "";
    put(line, as_json ? ",\"" : " ");
    put_bytes(line, pair->key, pair->key_length);
    put(line, as_json ? "\":" : "=");
    put(line, quote);
    size_t limit =
        line->used + VALUE_SIZE < LINE_SIZE - RESERVE ? line->used + VALUE_SIZE : LINE_SIZE - RESERVE;
    size_t done = 0;
    while (done < length && line->used < limit) {
        done += put_character(line, value + done, length - done);
    }
    put(line, done < length ? "..." : "");
    put(line, quote);
}

static size_t key_length(const char *format)
{
    size_t length = strspn(format, "abcdefghijklmnopqrstuvwxyz0123456789_.");
    return format[length] == '=' && length < KEY_SIZE ? length : 0;
}

/* Read the pair at offset @at of @format, and return the offset after it. */
static size_t read_pair(const char *format, size_t at, struct pair *ret_pair)
{
    size_t length = key_length(format + at);
    if (length == 0) { /* The rest of a format without a key is one value. */
        *ret_pair = (struct pair){.key = "text", .key_length = 4, .begin = at, .end = strlen(format)};
        return ret_pair->end;
    }
    bool is_quoted = format[at + length + 1] == '"';
    size_t begin = at + length + 1 + is_quoted, end = begin;
    for (; format[end] != '\0'; end++) {
        /* A sentence may quote a name: only the quote before the next key, or the last one, closes it. */
        const char *next = format + end + 1;
        if (is_quoted ? format[end] == '"' && (*next == '\0' || (*next == ' ' && key_length(next + 1) > 0))
                      : format[end] == ' ') {
            break;
        }
    }
    *ret_pair = (struct pair){
        .key = format + at, .key_length = length, .begin = begin, .end = end, .is_quoted = is_quoted};
    return format[end] == '\0' ? end : end + 1;
}

/* Print the first @length bytes of @format. Returns the length of the whole result, like snprintf(). */
__attribute__((format(printf, 3, 0))) static size_t print_prefix(char *ret_text, size_t size, char *format,
                                                                 va_list args, size_t length)
{
    va_list copy;
    va_copy(copy, args);
    char kept = format[length];
    format[length] = '\0';
    int printed = vsnprintf(ret_text, size, format, copy);
    format[length] = kept;
    va_end(copy);
    return printed < 0 ? 0 : (size_t)printed;
}

/* A value begins and ends in the output where the format, cut at its beginning and its end, stops printing. So
 * nothing that an argument contains can move a boundary. */
static void put_pairs(struct line *line, const char *given, va_list args)
{
    char format[FORMAT_SIZE], text[4 * LINE_SIZE];
    (void)snprintf(format, sizeof format, "%s", given);
    size_t total = print_prefix(text, sizeof text, format, args, strlen(format));
    total = total < sizeof text ? total : sizeof text - 1;
    for (size_t at = strspn(format, " "); format[at] != '\0'; at += strspn(format + at, " ")) {
        struct pair pair;
        at = read_pair(format, at, &pair);
        size_t begin = print_prefix(NULL, 0, format, args, pair.begin);
        size_t end = print_prefix(NULL, 0, format, args, pair.end);
        end = end < total ? end : total;
        if (begin <= end) {
            put_pair(line, &pair, text + begin, end - begin);
        }
    }
}

/* False where standard error would have made us wait: nobody reads the pipe, or journald is stuck. */
static bool write_line(enum log_level level, const char *event, const char *format, va_list args)
{
    struct line line = {.used = 0};
    char now[CLOCK_TEXT_SIZE];
    clock_format(clock_wall_ms(), now, sizeof now);
    put(&line, as_json ? "{\"time\":\"" : "");
    put(&line, now);
    put(&line, as_json ? "\",\"level\":\"" : " ");
    put(&line, level_names[level]);
    put(&line, as_json ? "\",\"event\":\"" : " ");
    put(&line, event);
    put(&line, as_json ? "\"" : "");
    put_pairs(&line, format, args);
    put(&line, as_json ? "}\n" : "\n");
    struct pollfd ready = {.fd = STDERR_FILENO, .events = POLLOUT};
    return poll(&ready, 1, 0) > 0 && write(STDERR_FILENO, line.text, line.used) > 0;
}

__attribute__((format(printf, 1, 2))) static bool write_dropped(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    bool is_written = write_line(LOG_LEVEL_WARNING, "log.dropped", format, args);
    va_end(args);
    return is_written;
}

void log_line(enum log_level level, const char *event, const char *format, ...)
{
    static _Atomic unsigned long dropped; /* Threads that work on files log too. */
    if (!log_enabled(level)) {
        return;
    }
    if (dropped > 0 &&
        write_dropped("lines=%lu msg=\"log lines were lost because standard error was not being read\"",
                      dropped)) {
        dropped = 0;
    }
    va_list args;
    va_start(args, format);
    dropped += !write_line(level, event, format, args);
    va_end(args);
}
