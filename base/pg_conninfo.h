/* Connection strings that a server's libpq reads or wrote. That libpq may be newer than ours, and
 * PQconninfoParse() rejects a whole string for one unknown keyword. This parser keeps every option. */
#ifndef BASE_PG_CONNINFO_H
#define BASE_PG_CONNINFO_H

#include <stdbool.h>
#include <stddef.h>

enum {
    PG_CONNINFO_OPTIONS_MAX = 96,
    PG_CONNINFO_TEXT_SIZE = 4096, /* A WAL receiver takes 1024 bytes. */
};

/* Options in the order of their first appearance. All zeroes is an empty list; it may be copied. */
struct pg_conninfo {
    unsigned n;
    struct {
        size_t keyword, value; /* Offsets into @text. */
    } options[PG_CONNINFO_OPTIONS_MAX];
    size_t used;
    char text[PG_CONNINFO_TEXT_SIZE];
};

/* Reads the keyword/value form or a URI. As in libpq, the last value of a keyword counts. Returns false if
 * @text is malformed or too long; @ret_conninfo then has the options that could be read. */
bool pg_conninfo_parse(const char *text, struct pg_conninfo *ret_conninfo);

const char *pg_conninfo_keyword(const struct pg_conninfo *conninfo, unsigned index);
const char *pg_conninfo_value(const struct pg_conninfo *conninfo, unsigned index);

/* NULL if the option is absent. */
const char *pg_conninfo_get(const struct pg_conninfo *conninfo, const char *keyword);

/* Returns false if there is no room. */
bool pg_conninfo_set(struct pg_conninfo *conninfo, const char *keyword, const char *value);
void pg_conninfo_remove(struct pg_conninfo *conninfo, const char *keyword);

/* libpq's default for an option that pg_basebackup -R spells out; NULL for any other option. */
const char *pg_conninfo_default(const char *keyword);

/* Removes the options that have such a default, unless a service file may say otherwise. */
void pg_conninfo_drop_defaults(struct pg_conninfo *conninfo);

/* Whether the value of this option must stay out of logs and output. */
bool pg_conninfo_is_secret(const char *keyword);

/* Writes keyword='value' pairs. Returns false if the text was cut to fit. */
bool pg_conninfo_format(const struct pg_conninfo *conninfo, char *ret_text, size_t size);

/* The application name in pg_stat_wal_receiver.conninfo, or the fallback name there; "" if it has neither. */
char *pg_conninfo_application_name(const char *text, char *ret_name, size_t size);

#endif
