/* Raft, without sockets, files or clocks: what it wants done it asks of its host, what happened it is told.
 * The daemon and the simulator run this same object.
 *
 * The rules of the game are libraft's raft_step(); this file keeps the entries it knows only by term, hands
 * them to disk and network, applies what is committed, and takes and installs snapshots. */
#ifndef RAFTLOG_CONSENSUS_H
#define RAFTLOG_CONSENSUS_H

#include "raftlog/command.h"
#include "raftlog/logfile.h"

/* One write to the log file. After it everything up to entry @index is on disk, unless a later write took
 * some back. */
struct ticket {
    uint64_t sequence, index;
};

/* All of these are called from within the functions below, in the order in which they must take effect. */
struct consensus_host {
    void *data;
    uint64_t (*now)(void *data); /* Milliseconds of a clock that never goes back. */
    /* On disk when it returns true; on false the engine has stopped, for good. */
    bool (*vote)(void *data, const struct vote *vote);
    /* Queue records for the log file: behind the others, or as its whole new content. Then
     * consensus_stored(). Of several tickets finished at once only the last needs to be told. */
    void (*write)(void *data, const struct buffer *records, bool replace, const struct ticket *ticket);
    void (*send)(void *data, uint32_t to, const struct buffer *message); /* May get lost. */
    void (*apply)(void *data, uint64_t index, const struct history_entry *entry);
    void *(*snapshot)(void *data, size_t *ret_length); /* malloc()ed */
    void (*restore)(void *data, uint64_t index, const void *bytes, size_t length);
    /* The log contradicts the leader's, or libraft gave up: the engine has stopped, for good. */
    void (*failed)(void *data, const char *why);
};

struct consensus_options {
    unsigned election_timeout_ms, heartbeat_ms, seed;
    uint64_t snapshot_entries,
        trailing_entries; /* Take one every so many; keep so many for slow followers. */
};

struct consensus;

/* Start from what the disk held; @history is taken over and left empty. *ret is set before the host is
 * called, which may happen at once. */
void consensus_new(const struct consensus_options *options, const struct consensus_host *host,
                   const struct vote *vote, struct history *history, struct consensus **ret);
void consensus_free(struct consensus *consensus);

/* The host's disk failed: not another word. */
void consensus_stop(struct consensus *consensus);

/* When to call consensus_tick() next, in the host's clock. Changes with every call below. */
uint64_t consensus_deadline(const struct consensus *consensus);
void consensus_tick(struct consensus *consensus);
void consensus_stored(struct consensus *consensus, const struct ticket *ticket);

/* ERR_INVALID: no engine sends such bytes. */
int consensus_receive(struct consensus *consensus, uint32_t from, const void *bytes, size_t length);

/* Append an entry at the leader: ERR_NOT_LEADER, or ERR_OK and where it stands. It was committed if apply()
 * comes with this index and this term. */
int consensus_submit(struct consensus *consensus, enum history_type type, const void *bytes, size_t length,
                     uint64_t *ret_index, uint64_t *ret_term);

/* The same for @n entries, in one write and one message. @ret_index is that of the last. */
int consensus_submit_all(struct consensus *consensus, enum history_type type,
                         const struct raftlog_command *commands, unsigned n, uint64_t *ret_index,
                         uint64_t *ret_term);

/* The group, as the last entry about it says, committed or not. To change it, submit HISTORY_MEMBERS with a
 * group_encode()d one that differs in a single member. ERR_REFUSED until the last change is committed. */
const struct group *consensus_group(const struct consensus *consensus);

/* A member that does not vote gets the log only from here on. Poll. */
enum catch_up { CATCH_UP_RUNNING, CATCH_UP_FINISHED, CATCH_UP_FAILED };
void consensus_catch_up(struct consensus *consensus, uint32_t id);
enum catch_up consensus_catch_up_state(const struct consensus *consensus, uint32_t id);

/* Ask @id to take over as soon as it answers. Until then, or for one election timeout, nothing can be submitted. */
int consensus_transfer(struct consensus *consensus, uint32_t id);

/* Whether the election that the last transfer began may still be going on. */
bool consensus_awaits_successor(const struct consensus *consensus);

/* See raftlog_keep(). */
void consensus_keep(struct consensus *consensus);

void consensus_set_low_space(struct consensus *consensus, bool low);

struct consensus_state {
    bool leader; /* And everything that was committed before its term is applied. */
    bool transferring;
    uint32_t leader_id; /* 0: none known */
    uint64_t term, commit, applied, last, snapshot;
};

void consensus_state(struct consensus *consensus, struct consensus_state *ret_state);

/* What is known of another member. */
struct consensus_peer {
    uint64_t match;    /* At the leader: up to where it has the log on disk. Else 0. */
    uint64_t heard_ms; /* When its engine last said anything, in the host's clock; 0: never. */
    bool low_space;
};

void consensus_peer(const struct consensus *consensus, uint32_t id, struct consensus_peer *ret_peer);

/* Heard within the last election timeout; ourselves always. */
bool consensus_answers(const struct consensus *consensus, uint32_t id);

/* Who could lead at once: the longest log among the voters that answer and have space. 0: nobody. */
uint32_t consensus_successor(const struct consensus *consensus);

#endif
