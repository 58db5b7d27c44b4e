/* The replicated record: commands go in at the leader, come out of apply() in the same order on every
 * controller, and are on the disks of a majority before their submitter hears of it.
 *
 * Everything here runs on one libuv loop thread, callbacks included; only the log's own writer thread waits
 * for the disk. Callbacks may call any function below, and may come from within raftlog_open(); the one
 * exception: no raftlog_close() from apply, snapshot or restore.
 *
 * A controller takes part with what its directory holds. An empty directory never votes: either `bootstrap`
 * forms the group from `members`, once on each of them, or the controller draws a new id and waits until a
 * leader adds it. A damaged directory is refused with the sentence that says how to rejoin.
 *
 * Whoever holds a controller's key is trusted like one. Removing a controller ends its part in the group, not
 * the validity of its certificate: that is up to base/revoked.h. */
#ifndef RAFTLOG_RAFTLOG_H
#define RAFTLOG_RAFTLOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "base/error.h"
#include "raftlog/command.h"
#include "raftlog/member.h"

#define RAFTLOG_COMMAND_MAX (1u << 20) /* Bytes of one command, */
#define RAFTLOG_MESSAGE_MAX (1u << 20) /* and of one message between controllers. */

struct raftlog; /* On the heap, from raftlog_open() until `closed`. */

struct raftlog_callbacks {
    void *data;
    /* One committed command, in order, exactly once since the last restore. Total: it cannot fail. */
    void (*apply)(void *data, uint64_t index, const void *bytes, size_t length);
    /* The whole state as malloc()ed bytes, and its replacement by such bytes. */
    void *(*snapshot)(void *data, size_t *ret_length);
    void (*restore)(void *data, uint64_t index, const void *bytes, size_t length);
    /* is_leader: this controller leads and has applied everything committed before its term; only now may it
     * act. Called again when it no longer leads, and when the known leader or its term changes (leader_id 0:
     * none is known). */
    void (*role)(void *data, bool is_leader, uint64_t term, uint32_t leader_id);
    /* What another controller sent with raftlog_send(). */
    void (*message)(void *data, uint32_t from_id, const void *bytes, size_t length);
    /* raftlog_members() may answer something else than before. */
    void (*members)(void *data);
    /* The disk failed, or raftlog_halt() was called. This controller has stopped taking part, for good: close
     * and end the process. Nothing it had not synced was promised to anybody. */
    void (*failed)(void *data, const struct error *err);
};

struct raftlog_options {
    const char *directory;      /* Ours alone; created when missing. */
    struct raftlog_member self; /* Its id comes from the directory, from `members`, or is drawn. */
    struct raftlog_release release; /* Announced to the other controllers. */
    /* With bootstrap: the same list in the same order on all of them. */
    const struct raftlog_member *members;
    unsigned n_members;
    bool bootstrap;               /* Refused where there is a record already. */
    bool recover;                 /* Go on as a group of one. All others must be emptied before they start. */
    char *first_command;          /* With recover: text that is appended in the same write. May be NULL. */
    uint64_t election_timeout_ms; /* 0: 500 */
    uint64_t heartbeat_ms;        /* 0: 100 */
    uint64_t snapshot_entries;    /* Entries between two snapshots; 0: 4096 */
    uint64_t low_space_bytes;     /* A leader with less free space hands over; 0: 64 MiB */
    const char *listen;           /* "address:port", no name */
    const char *ca;               /* PEM files. */
    const char *certificate;      /* In self.name, with the controller role (base/certificates.h). */
    const char *key;
};

/* ERR_DAMAGED: the directory cannot be trusted; ERR_REFUSED: an option does not fit it, or another process
 * has it; ERR_INVALID: an address, name or certificate; ERR_IO. Strings in the options are copied. *ret is
 * set before the first callback. */
int raftlog_open(uv_loop_t *loop, const struct raftlog_options *options,
                 const struct raftlog_callbacks *callbacks, struct raftlog **ret, struct error *err);

/* Hand leadership over, which takes an election timeout at most, answer every request, write out what is
 * queued, close all handles; then `closed`. Until then only the functions that look may be called. */
void raftlog_close(struct raftlog *raftlog, void (*closed)(void *data));

/* Embedded by the caller; must live until done. */
struct raftlog_submit {
    void *data; /* The caller's. */
    /* Private. */
    void (*done)(struct raftlog_submit *req, int err);
    uint64_t index, term;
    struct raftlog_submit *next;
};

/* Append a command; @bytes are copied. A length of 0 is a barrier: done when everything before it is applied.
 *
 * Returns ERR_NOT_LEADER (also while leadership is being handed over) or ERR_INVALID (too long) and never
 * calls back; or ERR_OK, and calls back once: with ERR_OK after apply(), or with ERR_UNKNOWN when leadership
 * was lost, and the command may yet be applied, or not. */
int raftlog_submit(struct raftlog *raftlog, struct raftlog_submit *req, const void *bytes, size_t length,
                   void (*done)(struct raftlog_submit *req, int err));

/* The same for @n commands, none of them empty, in one write and one message. The callback is for the last. After
 * ERR_UNKNOWN, any prefix of them may be applied. */
int raftlog_submit_all(struct raftlog *raftlog, struct raftlog_submit *req,
                       const struct raftlog_command *commands, unsigned n,
                       void (*done)(struct raftlog_submit *req, int err));

/* Take a snapshot: from within apply(), after this entry, and otherwise within a heartbeat. A controller that starts
 * has what is in its snapshot at once; the rest waits for a leader, who alone knows what is committed. */
void raftlog_keep(struct raftlog *raftlog);

/* From within apply() or restore(): the log uses @format from here on. Controllers that announce a lower one can
 * no longer connect or be added. */
void raftlog_set_format(struct raftlog *raftlog, uint32_t format);

/* From within apply() or restore(): these bytes cannot be read. Nothing more is applied, no snapshot is taken,
 * and failed() is called with @why. */
void raftlog_halt(struct raftlog *raftlog, const struct error *why);

/* One way, in order, at most once: ERR_UNREACHABLE when it was dropped because the link is down or its queue
 * full, and it may still get lost after ERR_OK. ERR_INVALID: too long. */
int raftlog_send(struct raftlog *raftlog, uint32_t to_id, const void *bytes, size_t length);

/* A change of the group, one at a time. Embedded by the caller; must live until done. */
struct raftlog_change {
    void *data; /* The caller's. */
    /* For the caller to read, in done or when the call itself returned an error. */
    struct error error;           /* What went wrong, for a person. */
    struct raftlog_member member; /* Whom it was about. */
    /* Private. */
    void (*done)(struct raftlog_change *req, int err);
};

/* Each returns ERR_NOT_LEADER, ERR_REFUSED or ERR_INVALID and never calls back; or ERR_OK, and calls back
 * once with ERR_OK, ERR_REFUSED, ERR_UNREACHABLE, ERR_TIMEOUT, or ERR_UNKNOWN when leadership was lost.
 *
 * raftlog_add(): @member, whose id is asked for, is running with an empty directory. It copies the record
 * first and votes only then. Where it did not catch up in time, add it again: it goes on where it was. */
int raftlog_add(struct raftlog *raftlog, struct raftlog_change *req, const struct raftlog_member *member,
                void (*done)(struct raftlog_change *req, int err));

/* Also one that is dead, or the leader itself. Refused where too few of the others answer. */
int raftlog_remove(struct raftlog *raftlog, struct raftlog_change *req, uint32_t id,
                   void (*done)(struct raftlog_change *req, int err));

/* @to_id 0: whoever has the longest log. */
int raftlog_transfer(struct raftlog *raftlog, struct raftlog_change *req, uint32_t to_id,
                     void (*done)(struct raftlog_change *req, int err));

/* How many there are; fills at most @max. Members that still copy the record are among them. */
unsigned raftlog_members(struct raftlog *raftlog, struct raftlog_member *ret_members, unsigned max);

struct raftlog_status {
    uint32_t self_id, leader_id; /* 0: no leader known */
    bool is_leader;              /* As role() tells it. */
    uint64_t term, commit_index, applied_index, last_index, snapshot_index;
    unsigned n_peers;
    struct raftlog_peer_status {
        struct raftlog_member member;
        bool voter, connected;
        bool is_heard_of;              /* Outside Raft, since its last contact. For the caller to set. */
        uint64_t match_index;          /* What it has on disk; known at the leader only, else 0. */
        uint64_t last_contact_ms;      /* Since its engine said anything; UINT64_MAX: never. */
        int64_t certificate_expiry_ms; /* Wall clock; 0: not connected. */
        struct raftlog_release release; /* As last heard, also while it is down; all zero: never heard. */
    } peers[RAFTLOG_MEMBERS_MAX];      /* The others, not ourselves. */
    uint64_t sync_max_us;              /* The longest write to disk in the last minute or two. */
    uint64_t free_bytes;               /* In the directory's file system. */
    int64_t certificate_expiry_ms;     /* Wall clock. */
    char group[33];                    /* The group's id, from the certificate. */
    struct raftlog_release release;    /* Of this controller. */
    uint32_t group_format;             /* The format that the Raft log may use. */
};

void raftlog_status(struct raftlog *raftlog, struct raftlog_status *ret_status);

/* Would raftlog_open() take these files for the controller @name? */
int raftlog_check_certificates(const char *name, const char *ca, const char *certificate, const char *key,
                               struct error *err);

/* Where these files are others than those in use, all connections are made again with them within seconds. On an
 * error the old ones stay. */
int raftlog_reload_certificates(struct raftlog *raftlog, const char *ca, const char *certificate,
                                const char *key, struct error *err);

#endif
