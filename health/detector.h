/* One controller's verdict about one node, from what its connections come to (R12). Pure: time comes in.
 *
 * Three questions are put to every node: a read on a connection that is kept, a fresh login, and a test of its
 * data. A primary also has to write WAL.
 * What is clear counts at once, silence by time, and each kind of silence by its own:
 *
 *   fault                      read       login         write     verdict
 *   postmaster or host gone    ended      refused                 down, at once
 *   one backend crashed        ended      starting up             suspect; down after crash_restart_grace
 *   all stopped, or cut off    silent     silent                  down after down_after
 *   postmaster stopped         answered   silent                  hung after postmaster_hung_after
 *   primary shuts down         ended      shutting down           down; hung 2 s after crash_restart_grace
 *   storage hangs              answered   answered      silent    hung after storage_hung_after
 *   storage is slow            answered   answered      silent    up while it progresses: detector_storage()
 *   no slot left, bad password,
 *   locked catalog, disk full  answered   an error, or half a login          up, with a message
 *
 * A node lacks data if the test of its data (health/storage.h) finds a fault or hangs, or if reads or logins fail
 * because the server is broken. It stays up, for its WAL may be needed. Only a primary is hung then, and only while
 * another node could do better. */
#ifndef HEALTH_DETECTOR_H
#define HEALTH_DETECTOR_H

#include "base/error.h"
#include "cluster/observation.h"
#include "health/storage.h"

enum question { QUESTION_READ, QUESTION_LOGIN, QUESTION_WRITE, QUESTION_DATA, QUESTION_NR };

enum { FAULT_CONFIRMED_MS = 400 }; /* A fault counts once it was seen twice, so far apart. */

/* Answers in a row that say that the server is broken. */
struct fault {
    uint64_t first_ms, last_ms; /* 0: the last answer did not. */
    char text[TEXT_SIZE];
};

/* A load that can stall healthy storage. Only a read tells of it, and the same load can stall the reads. So it holds
 * until a read says otherwise. */
struct load {
    bool is_present;  /* At the last answer. */
    uint64_t seen_ms; /* The last answer that showed it, or showed its end. */
};

struct detector {
    uint64_t since_ms;                /* Watching without a gap of our own. */
    uint64_t alive_ms;                /* Last sign of life; 0: none yet. */
    uint64_t starting_ms;             /* Since when it only says that it is starting up; 0: it does not. */
    uint64_t waiting_ms[QUESTION_NR]; /* Since when no such question was answered; 0: none is open. */
    struct error complaints[QUESTION_NR]; /* The last answer, if it was an error; code 0: it was not. */
    bool connected;                       /* There is a kept connection. */
    bool refused;                         /* Nobody listened at the last login. */
    bool given_up;                        /* The last login was not answered in its time. */
    bool is_standby;                      /* At its last answer. */
    bool was_serving;                /* It accepted a login, and its postmaster has listened ever since. */
    uint64_t flush_lsn;              /* Of a primary, at its last answer. */
    uint64_t flushed_ms;             /* When that position last advanced. */
    struct load bulk_io;             /* A forced checkpoint, a base backup or a rewind. */
    struct load wal_busy, data_busy; /* That disk gets much done. */

    struct fault faults[QUESTION_NR];
    uint64_t logged_in_ms;          /* When a login last succeeded. */
    uint64_t cured_ms;              /* Since when the tests no longer find the fault of its data. */
    bool is_tested;                 /* A test of its data has come to an end. */
    char tested_place[PLACE_SIZE];  /* What QUESTION_DATA is about. */
    char stalled_place[PLACE_SIZE]; /* What its agent waits for, */
    uint64_t stalled_ms;            /* and for how long by now. */
    /* Set by the caller, who sees the other candidates: when none did better, and when all stalled. The node's time
     * counts from there, for it may recover from a common fault a moment after the others. */
    uint64_t unmatched_ms, all_stalled_ms;
};

void detector_start(struct detector *detector, uint64_t now_ms);

/* We ourselves were not running for a while: what seems to be silence may be ours. */
void detector_forgive(struct detector *detector, uint64_t now_ms);

void detector_asked(struct detector *detector, enum question question, uint64_t now_ms);

/* @err: what base/pg_session.h gave, NULL for success. @heard: pg_session_heard(). */
void detector_answered(struct detector *detector, enum question question, const struct error *err, bool heard,
                       uint64_t now_ms);

/* Nobody asks it any more, and what came last says nothing now. */
void detector_withdraw(struct detector *detector, enum question question);

/* What a read said about the server's role and storage. @is_loaded: a forced checkpoint, a base backup or
 * pg_rewind is running, which can stall WAL writes on healthy storage. */
void detector_storage(struct detector *detector, bool is_standby, uint64_t flush_lsn, bool is_loaded,
                      uint64_t now_ms);

/* What a read said about the throughput of its disks. */
void detector_disks(struct detector *detector, bool is_wal_busy, bool is_data_busy, uint64_t now_ms);

/* A statement of @round was sent; it was answered with @outcome. */
void detector_testing(struct detector *detector, const struct storage_round *round, uint64_t now_ms);
void detector_tested(struct detector *detector, const struct storage_round *round,
                     enum storage_outcome outcome, uint64_t now_ms);

/* The last test found a fault for the first time. It may have met a DROP halfway, so another has to confirm it. */
bool detector_wants_retest(const struct detector *detector);

/* @ret_why: for observation.missing_data. */
bool detector_lacks_data(const struct detector *detector, const struct settings *settings, char *ret_why,
                         size_t size);

/* Its data has not responded for half of storage_hung_after. */
bool detector_is_stalled(const struct detector *detector, const struct settings *settings);

/* Whether @other is known to be free of the faults that the node of @detector may have. */
bool detector_does_better(const struct detector *other, const struct detector *detector,
                          const struct settings *settings);

/* The kept connection is there, or gone. */
void detector_connected(struct detector *detector, bool connected);

/* @ret_why: what a person should know, empty when there is nothing. @ret_code: its reason code, a constant;
 * empty unless the node is suspect, down or hung. */
enum verdict detector_judge(const struct detector *detector, const struct settings *settings, uint64_t now_ms,
                            const char **ret_code, char *ret_why, size_t size);

#endif
