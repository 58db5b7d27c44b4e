/* One controller's verdict about one node, from what its connections come to (R12). Pure: time comes in.
 *
 * The question is whether a new session can log in and commit. It is put in four parts: a fresh login, a read on a
 * connection that is kept, a write to the WAL of a primary, and a test of the data (health/storage.h). Whether standbys
 * acknowledge the commit is for the core (controller/core/outcome.c).
 *
 * A node that is absent is down: at once if its port is closed, after down_after of silence, and after
 * crash_restart_grace while it starts. For a node that is present, each answer is one of three kinds:
 *
 *   a failure   any error, or a login that lost packets have delayed. Failures add up (cluster/downtime.h).
 *   a wait      An overload causes those too. So any progress begins a wait anew, and a known load extends its limit.
 *   excused     Credentials, a connection limit, a lock or a full disk. The node is up, with a message.
 *
 * A node is hung once failures or a wait reach their limit. For failures that applies only to a primary, and only while
 * another node could do better. A standby stays up, for its WAL may be needed. */
#ifndef HEALTH_DETECTOR_H
#define HEALTH_DETECTOR_H

#include "base/error.h"
#include "cluster/observation.h"
#include "cluster/downtime.h"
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

/* The logins that have met one kind of obstacle. */
struct lost_logins {
    struct downtime outage;
    bool is_lasting; /* It has reached its limit, and has not ended since. */
    char text[TEXT_SIZE];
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
    struct load wal_busy, data_busy; /* That disk gets much done, or may. */

    struct lost_logins lost[OBSTACLE_SERVER + 1];
    uint64_t login_asked_ms, login_ended_ms;
    uint64_t usual_login_ms; /* How long the last one took that lost no packet. */
    uint64_t loss_ms;        /* When the network was last seen to fail; 0: never. */
    uint64_t present_ms;     /* The end of its last silence of down_after. */
    uint64_t
        unread_ms; /* As waiting_ms[QUESTION_READ], but across kept connections that replace each other. */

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
void detector_answered(struct detector *detector, const struct settings *settings, enum question question,
                       const struct error *err, bool heard, uint64_t now_ms);

/* Packets to or from the node are being lost (health/transport.h). */
void detector_lost_packets(struct detector *detector, uint64_t now_ms);
bool detector_loses_packets(const struct detector *detector, const struct settings *settings,
                            uint64_t now_ms);

/* When the present run of lost logins began; 0: there is none. */
uint64_t detector_logins_lost_ms(const struct detector *detector);

/* How long logins may be lost to @obstacle. */
uint64_t detector_login_limit_ms(const struct detector *detector, const struct settings *settings,
                                 enum obstacle_kind obstacle);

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

/* Has it noted anything that a verdict does not show yet, such as one lost login? */
bool detector_has_doubts(const struct detector *detector, const struct settings *settings, uint64_t now_ms);

/* The kept connection is there, or gone. */
void detector_connected(struct detector *detector, bool connected);

/* --- verdict.c */

/* @ret_why: for observation.missing_data. */
bool detector_lacks_data(const struct detector *detector, const struct settings *settings, char *ret_why,
                         size_t size);

/* Its data has not responded for half of storage_hung_after. */
bool detector_is_stalled(const struct detector *detector, const struct settings *settings);

/* Whether @other is known to be free of the faults that the node of @detector may have. */
bool detector_does_better(const struct detector *other, const struct detector *detector,
                          const struct settings *settings);

/* Sets the message, the reason code and the members about the obstacle in @ret_seen. The code is empty unless the node is
 * suspect, down or hung. */
enum verdict detector_judge(const struct detector *detector, const struct settings *settings, uint64_t now_ms,
                            struct observation *ret_seen);

#endif
