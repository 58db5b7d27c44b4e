/* The connections to the other controllers. Each controller dials every other one and only writes on what it
 * dialled, so that there is nothing to agree on when both try at once. Raft and our own messages have
 * connections of their own ("pgregent-raft", "pgregent-rpc"), on one port.
 *
 * Both sides prove by certificate that they are controllers of this group and have the name they give; the id
 * that belongs to the name comes with the first frame, and must be the one the log has for it. */
#ifndef RAFTLOG_LINKS_H
#define RAFTLOG_LINKS_H

#include "base/tls.h"
#include "raftlog/bytes.h"
#include "raftlog/member.h"

enum lane { LANE_RAFT, LANE_RPC, LANES };

/* By lane, for the TLS context. */
extern const char *const links_protocols[];

struct links;

struct links_callbacks {
    void *data;
    /* False: no controller of ours sends such bytes. It costs the sender this connection. */
    bool (*received)(void *data, enum lane lane, uint32_t from, const void *bytes, size_t length);
    /* The answer to links_ask(): its id, or 0 and why there is none. */
    void (*asked)(void *data, uint32_t id, const struct error *why);
};

struct links_options {
    struct raftlog_member self;
    struct raftlog_release release;
    const char *listen; /* "address:port" */
    uint64_t election_timeout_ms;
};

int links_open(uv_loop_t *loop, struct tls_context *context, const struct links_options *options,
               const struct links_callbacks *callbacks, struct links **ret, struct error *err);

/* Stay connected with these. @committed: whoever knows an older group and is not in this one was removed. */
void links_set_group(struct links *links, const struct group *group, bool committed);

/* False: dropped, because the link is down or its queue full. */
bool links_send(struct links *links, enum lane lane, uint32_t to, const void *bytes, size_t length);
bool links_connected(struct links *links, uint32_t id);

/* What a controller announced when it last connected; all zero if it never has. */
struct raftlog_release links_release(struct links *links, uint32_t id);

/* Refuse new connections with controllers that cannot read @format. */
void links_require_format(struct links *links, uint32_t format);

/* Of the certificate that it showed; 0: it is not connected. */
int64_t links_certificate_expiry_ms(struct links *links, uint32_t id);

/* Ask the controller with this name and peer address for its id; member->id is 0. One at a time. ERR_OK, or
 * ERR_INVALID and no answer. */
int links_ask(struct links *links, const struct raftlog_member *member);

/* Other certificates, for the connections from now on; the context stays the caller's. Those that are open
 * are closed one after the other, so that the group keeps its leader, and are made again. */
void links_set_context(struct links *links, struct tls_context *context);

/* No callbacks from now on but `closed`, from the loop. */
void links_close(struct links *links, void (*closed)(void *data));

#endif
