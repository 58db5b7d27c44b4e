/* Counts the commits in the output of pg_waldump 13 to 18, and finds the tables that they changed. Without I/O. */
#ifndef AGENT_WALDUMP_H
#define AGENT_WALDUMP_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

enum { WALDUMP_RELATIONS_MAX = 16 };

struct waldump {
    uint64_t fork_lsn; /* Earlier records only tell what a later commit has changed. */
    uint64_t commits;
    int64_t first_ms, last_ms; /* Of those, by the server's clock. */
    uint64_t end_lsn;          /* Of the last record, give or take its page headers. */

    /* Private. */
    json_t *open;                 /* By xid. */
    json_t *prepared;             /* xids */
    json_t *commits_of, *created; /* By relation. */
    char *record;
    size_t length;
};

void waldump_init(struct waldump *dump, uint64_t fork_lsn);
void waldump_release(struct waldump *dump);

/* A line, or the next piece of a long one. pg_waldump must run with TZ=UTC. Call waldump_flush() after the last. */
void waldump_feed(struct waldump *dump, const char *line);
void waldump_flush(struct waldump *dump);

/* Adds to @report: "commits", "prepared", "first_ms", "last_ms", "relations" (those with the most commits) and
 * "more_relations". A relation has "tablespace", "database", "filenode", "commits" and perhaps "created". */
void waldump_describe(const struct waldump *dump, json_t *report);

#endif
