/* The messages between the leader (delegation.h) and a controller that runs commands for it (delegate.h).
 *
 *     leader              delegate
 *     prepare   ───►      opens a session to the node, or tests the one that it has
 *               ◄───      offer: the ticket of that session
 *     grant     ───►      runs the command in that session
 *               ◄───      progress, with every tick
 *               ◄───      report
 *     cancel    ───►      only saves work: no proof rests on it
 *
 * Any of them may be lost or late. A grant carries the leader's own copy of the record, which holds committed entries
 * only (R1), so it does not matter how far the delegate's Raft log lags. */
#ifndef EXECUTOR_GRANT_H
#define EXECUTOR_GRANT_H

#include <jansson.h>

#include "base/fields.h"
#include "controller/core/core.h"

#define GRANT_MESSAGE "delegation"

#define GRANT_TYPE_MAP(X)                                                                                    \
    X(NONE, "none")                                                                                          \
    X(PREPARE, "prepare")                                                                                    \
    X(OFFER, "offer")                                                                                        \
    X(RUN, "grant")                                                                                          \
    X(PROGRESS, "progress")                                                                                  \
    X(REPORT, "report")                                                                                      \
    X(CANCEL, "cancel")
#define X(name, text) GRANT_##name,
enum grant_type { GRANT_TYPE_MAP(X) GRANT_TYPE_NR };
#undef X

struct grant_header {
    enum grant_type type;
    char cluster[NAME_SIZE];
    char node[NAME_SIZE];
    char controller[NAME_SIZE]; /* In an offer: the sender's name. */
    uint64_t term;
    uint64_t serial; /* Grows with each prepare and grant of a leader. Answers and a cancel repeat it. */
    uint64_t ticket; /* In an offer or grant; 0: there is no session. */
    uint32_t code;   /* In a report: enum error_code. */
};
extern const struct schema grant_header_schema;

struct grant_message {
    struct grant_header header;
    struct command *command; /* Of a grant, */
    struct record *record;   /* and so is this. Its history, ledger and notices are not sent. */
    struct result *result;   /* Of a report. */
};

struct grant_link {
    /* Takes over the reference to @json. ERR_OK does not mean that it arrives. */
    int (*send)(void *data, uint32_t to_id, json_t *json);
    void *data;
};

/* May a delegate run @command? Only the steps of a recovery qualify, for which clients wait. */
bool grant_allows(const struct record *record, const struct command *command);

int grant_send(const struct grant_link *link, uint32_t to_id, const struct grant_message *message);

/* After ERR_OK the message has the parts of its type, which grant_release() frees. */
int grant_decode(const json_t *json, struct grant_message *ret_message, struct error *err);
void grant_release(struct grant_message *message);

#endif
