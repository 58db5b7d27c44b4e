/* What the core was told and what it commanded, one JSON object a line.
 *
 * The core is a function of its events, so a journal can be gone through again: tests/sim/replay
 * feeds the events to the same core and compares the commands. That makes a regression test of every
 * run, and a stepwise account of a bad night. What a process writes begins with an empty line, and of
 * each cluster with its record. A line holds whole specifications and observations but no secrets:
 * those never reach the core. */
#ifndef DAEMON_JOURNAL_H
#define DAEMON_JOURNAL_H

#include <jansson.h>
#include <stdint.h>
#include <stdio.h>

#include "base/error.h"
#include "controller/core/core.h"

struct journal {
    FILE *file; /* NULL: none is kept, or no longer. */
};

/* Go on with the file at @path; false, and errno, where it cannot be opened. */
bool journal_open(struct journal *journal, const char *path);

/* A story of its own begins with what the core knows: an empty cluster, or one from a snapshot. */
void journal_begin(struct journal *journal, const struct core *core);

/* @core was told of @event, and gave these commands. */
void journal_add(struct journal *journal, const struct core *core, const struct event *event,
                 const struct commands *commands);

/* Where an event's borrowed parts live after reading. */
struct journal_event {
    struct event event;
    struct entry entry;
    struct observation observation;
    struct result result;
    struct request request;
    struct record record;
    struct fitness fitness;
};

/* As they stand there: a new reference; NULL: out of memory. */
json_t *journal_write_commands(const struct commands *commands);

/* ERR_INVALID where it is not an event. */
int journal_read_event(const json_t *json, struct journal_event *ret_event, struct error *err);

#endif
