/* Single values as people write them in configuration files: what each kind accepts, and how it is shown
 * again. */
#ifndef YAML_VALUE_H
#define YAML_VALUE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum value_kind {
    VALUE_TEXT,     /* char[]: printable, one line */
    VALUE_NAME,     /* char[]: [a-z0-9_-]{1,40}; "pgregent…" is reserved */
    VALUE_HOST,     /* char[]: name or address */
    VALUE_ADDRESS,  /* char[]: "host:port" or "[addr]:port" */
    VALUE_PATH,     /* char[] */
    VALUE_NUMBER,   /* uint32_t */
    VALUE_BOOL,     /* bool */
    VALUE_WORD,     /* an enum: the position of one of .words */
    VALUE_CHOICE,   /* char[]: one of .words */
    VALUE_DURATION, /* uint64_t, milliseconds */
    VALUE_SIZE,     /* uint64_t, bytes */
};

struct value_type {
    enum value_kind kind;
    size_t size;              /* Of the member. CHOICE: 0 where the only word is not kept. */
    uint64_t least, most;     /* NUMBER, DURATION; most 0: no limit. WORD: the first that may be given */
    const char *const *words; /* WORD, CHOICE: terminated by NULL */
    /* PATH: 0: it need not be there; else a file that can be read, and whose mode has none of these bits. */
    unsigned barred_mode;
    bool is_remote_path; /* TEXT: a path on a database host, where nothing expands "~". */
};

#define VALUE_TEXT_SIZE 1024 /* Enough for every value and description. */

/* false: @text is not of this type, and @ret_value holds nothing of use. */
bool value_parse(const struct value_type *type, const char *text, void *ret_value);

/* Text that value_parse() reads back. */
char *value_format(const struct value_type *type, const void *value, char *ret_text, size_t size);

/* "a duration from 10ms to 1min" */
char *value_describe(const struct value_type *type, char *ret_text, size_t size);

/* How to correct @text, which value_parse() refused: "add the port". Empty where there is no advice. */
char *value_advise(const struct value_type *type, const char *text, char *ret_text, size_t size);

#endif
