/* Whatever reads bytes that somebody else wrote, or a disk kept, gets any bytes at all here. Each function
 * decodes one input and, where that was accepted, asserts what the decoder's header promises about it.
 *
 * `./dev verify fuzz` looks for new inputs with libFuzzer. Those in corpus/ are a unit test with any
 * compiler. */
#ifndef TESTS_FUZZ_FUZZ_H
#define TESTS_FUZZ_FUZZ_H

#include <libpq-fe.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "base/fields.h"

void fuzz_message(const uint8_t *bytes, size_t length); /* Between the Raft engines of two controllers. */
void fuzz_log(const uint8_t *bytes, size_t length);     /* The log file, as a disk returns it. */
void fuzz_vote(const uint8_t *bytes, size_t length);    /* The vote beside it. */
void fuzz_group(const uint8_t *bytes, size_t length);   /* The members of the Raft group, in the log. */

void fuzz_json(const uint8_t *bytes, size_t length); /* The core's structs: log, peers, journal. */
void fuzz_apply(const uint8_t *bytes,
                size_t length); /* Entries of the record, one a line, on an empty one. */
void fuzz_format1(const uint8_t *bytes, size_t length); /* Entries of release 0.1.0, a line each. */
void fuzz_config(const uint8_t *bytes, size_t length); /* pgregent.yaml */
void fuzz_spec(const uint8_t *bytes, size_t length);   /* A cluster's specification. */
void fuzz_words(const uint8_t *bytes,
                size_t length); /* LSNs, stamps, timeline histories, conninfos, addresses, units. */

void fuzz_declaration(const uint8_t *bytes, size_t length); /* Declared settings, from any source. */
void fuzz_conninfo(const uint8_t *bytes, size_t length); /* A node's primary_conninfo. */
void fuzz_passfile(const uint8_t *bytes, size_t length); /* A password file, or its spares as JSON. */
void fuzz_agent(const uint8_t *bytes, size_t length);    /* What pgregent-agent reads. */
void fuzz_setup(const uint8_t *bytes, size_t length);    /* A token, a bundle, or pgbouncer.ini. */
void fuzz_drift(const uint8_t *bytes, size_t length);    /* Access rules, or a value of a parameter. */
void fuzz_timestamp(const uint8_t *bytes, size_t length); /* The time of a scheduled switchover. */
void fuzz_wal_tail(const uint8_t *bytes, size_t length);  /* The last WAL of a standby, in small pages. */
/* A line each for --repo and the stanza, and then the file of --repo-config. */
void fuzz_repository(const uint8_t *bytes, size_t length);
void fuzz_pgbackrest(const uint8_t *bytes, size_t length);
/* Separated by "|": pgBackRest's info, its listing of the archive, a timeline, and its history file. */
void fuzz_catalog(const uint8_t *bytes, size_t length);
void fuzz_wal_scan(const uint8_t *bytes, size_t length);
void fuzz_probe(const uint8_t *bytes,
                size_t length); /* What a server answers to a probe, as COPY writes it. */
void fuzz_answers(const uint8_t *bytes,
                  size_t length); /* What servers answer while a command is carried out. */
void fuzz_hello(const uint8_t *bytes, size_t length); /* How two controllers begin, before either of these. */
void fuzz_peers(const uint8_t *bytes, size_t length); /* Between controllers, outside the log: one a line. */
void fuzz_api(const uint8_t *bytes, size_t length);   /* "METHOD /path?query", a line end, and the body. */
void fuzz_cli(const uint8_t *bytes, size_t length);   /* What a controller answers `pgregent`: one a line. */

/* Rows as COPY writes them: "\N" is NULL. All have as many columns as the first. @text is used up. */
PGresult *make_result(char *text);

/* Runs @loop until no session waits for its server. Outside fuzz_answers() each closes at the first statement. */
void servers_go_on(uv_loop_t *loop);

/* Changes an input that has an object of @schema in each line, in place and by random(). Returns its new length. A schema
 * without fields stands for any JSON. */
size_t mutate_lines(const struct schema *schema, uint8_t *bytes, size_t length, size_t room);

/* What the lines of fuzz_peers() and fuzz_json() may have. */
extern const struct schema fuzz_peers_schema, fuzz_json_schema;

#endif
