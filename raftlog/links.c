/* dialled:  connecting ──opened──> we say hello ──answer──> ready: we write
 * accepted: handshake  ──opened──> they say hello, we answer ──> ready: they write
 *
 * Everything before "ready" has one deadline. A dialled link that ends is dialled again by the timer, as long
 * as its peer is in the group. */
#include "raftlog/links.h"

#include <stdlib.h>
#include <string.h>

#include "base/address.h"
#include "base/lobby.h"
#include "base/log.h"
#include "raftlog/raftlog.h"

#define VERSION        1u
#define PEERS_MAX      (2 * RAFTLOG_MEMBERS_MAX) /* Members, and others that wrote to us. */
#define BEGINNING_MAX  64u                       /* Accepted connections that are not ready yet. */
#define QUEUE_MAX      (4u << 20)                /* Bytes waiting on a link before more is dropped. */
#define HELLO_SIZE_MAX 4096u
#define REFUSED_TURNS  16 /* Of the timer, before a peer that refused us is asked again. */

const char *const links_protocols[] = {"pgregent-raft", "pgregent-rpc", NULL};
/* By lane. A snapshot is one message. */
static const size_t frame_size_max[] = {64u << 20, RAFTLOG_MESSAGE_MAX};

struct hello {
    uint32_t version;
    uint32_t to; /* Whom the dialler expects; 0: anybody. */
    uint64_t group_index;
    struct raftlog_member member; /* Who is speaking. */
    char refused[160];            /* In the answer: why not. */
    struct raftlog_release release;
};

/* The only release that announces nothing. */
static const struct raftlog_release first_release = {.version = "0.1.0", .format = 1};

static const struct field release_fields[] = {FIELD_TEXT(struct raftlog_release, version),
                                              FIELD_U32(struct raftlog_release, format), FIELD_END};
static const struct schema release_schema = SCHEMA("release", struct raftlog_release, release_fields);

static const struct field hello_fields[] = {FIELD_U32(struct hello, version),
                                            FIELD_U32(struct hello, to),
                                            FIELD_U64(struct hello, group_index),
                                            FIELD_STRUCT(struct hello, member, raftlog_member_schema),
                                            FIELD_TEXT(struct hello, refused),
                                            FIELD_STRUCT(struct hello, release, release_schema),
                                            FIELD_END};
static const struct schema hello_schema = SCHEMA("hello", struct hello, hello_fields);

struct peer {
    struct raftlog_member member; /* id 0: free */
    bool wanted;                  /* In the group: kept connected. */
    int rest;                     /* Turns of the timer to wait. */
    struct link *out[LANES];
    char trouble[160]; /* As last logged. */
    struct raftlog_release release;
};

struct link {
    struct tls_stream stream;
    struct guest guest; /* Until an accepted one is ready. */
    struct links *links;
    struct link *next;
    enum lane lane;
    bool dialled, ready;
    bool outdated;                /* Made with former certificates: perhaps by a thief. */
    struct raftlog_member member; /* At the other end. id 0: not known yet. */
    struct buffer in;
};

struct links {
    uv_loop_t *loop;
    struct tls_context *context;
    struct links_callbacks callbacks;
    struct raftlog_member self;
    struct raftlog_release release;
    uint32_t format;   /* The lowest that a peer must support. */
    char refusal[192]; /* Holds the result of check_release(). */
    struct tls_stream_options limits;
    struct peer peers[PEERS_MAX];
    struct link *all; /* Newest first. */
    struct link *asking;
    struct lobby lobby;
    uint64_t group_index;
    bool committed, closing;
    uint64_t retry_ms;
    unsigned refused; /* Strangers since the last line about them. */
    uint64_t refused_logged_ms;
    uv_tcp_t listener;
    uv_timer_t retry;
    unsigned handles; /* Of these two, not closed yet. */
    void (*closed)(void *data);
};

static struct peer *find_peer(struct links *links, uint32_t id)
{
    struct peer *peer = links->peers;
    while (peer < links->peers + PEERS_MAX && peer->member.id != id) {
        peer++;
    }
    return peer < links->peers + PEERS_MAX ? peer : NULL;
}

static void finish(struct links *links)
{
    if (links->closing && links->handles == 0 && links->all == NULL) {
        void (*closed)(void *) = links->closed;
        void *data = links->callbacks.data;
        free(links);
        closed(data);
    }
}

/* Once for each kind of trouble, not at every try. */
static void log_trouble(struct peer *peer, const char *reason)
{
    if (strncmp(peer->trouble, reason, sizeof peer->trouble - 1) != 0) {
        (void)snprintf(peer->trouble, sizeof peer->trouble, "%.*s", (int)sizeof peer->trouble - 1, reason);
        log_warning("peer.unreachable",
                    "name=%s address=%s reason=\"%s\" msg=\"cannot connect to controller %s\"",
                    peer->member.name, peer->member.peer, reason, peer->member.name);
    }
}

/* Strangers may come by the thousand, or for ever: now and then a line tells enough. */
static void log_refused(struct links *links, const char *reason)
{
    links->refused++;
    if (links->refused_logged_ms == 0 || uv_now(links->loop) - links->refused_logged_ms >= 10000) {
        log_warning("peer.refused", "count=%u reason=\"%s\" msg=\"refused a connection on the peer port\"",
                    links->refused, reason);
        links->refused = 0;
        links->refused_logged_ms = uv_now(links->loop);
    }
}

/* Frames */

static void write_frame(struct link *link, const void *bytes, size_t length)
{
    struct buffer frame = {0};
    buffer_add_u32(&frame, (uint32_t)length);
    buffer_add(&frame, bytes, length);
    tls_stream_write(&link->stream, frame.bytes, frame.length);
    buffer_release(&frame);
}

static void write_hello(struct link *link, const char *refused)
{
    struct hello hello = {.version = VERSION,
                          .to = link->member.id,
                          .group_index = link->links->group_index,
                          .member = link->links->self,
                          .release = link->links->release};
    (void)snprintf(hello.refused, sizeof hello.refused, "%s", refused);
    char *text = fields_to_text(&hello_schema, &hello);
    write_frame(link, text, strlen(text));
    free(text);
}

static void refuse(struct link *link, const char *reason)
{
    struct error why = {0};
    (void)error_set(&why, ERR_REJECTED, "%s", reason);
    tls_stream_close(&link->stream, &why);
}

/* Why the peer cannot be who it says it is; NULL when all is well. */
static const char *check_identity(const struct link *link, const struct hello *hello)
{
    if (hello->version != VERSION) {
        return "the peers use incompatible protocol versions";
    }
    if (hello->member.id == 0 || hello->member.id == link->links->self.id) {
        return "the peer claims an invalid controller id";
    }
    if (link->dialled && strcmp(hello->member.name, link->member.name) != 0) {
        return "a controller with a different name answers at this address";
    }
    return tls_stream_is_for(&link->stream, hello->member.name)
               ? NULL
               : "the certificate does not match the controller's name";
}

/* Remember what an authenticated peer announces. Returns why it cannot take part, or NULL. */
static const char *check_release(struct links *links, const struct hello *hello)
{
    const struct raftlog_release *release = hello->release.format == 0 ? &first_release : &hello->release;
    struct peer *peer = find_peer(links, hello->member.id);
    if (peer != NULL) {
        peer->release = *release;
    }
    if (release->format >= links->format) {
        return NULL;
    }
    (void)snprintf(links->refusal, sizeof links->refusal,
                   "%s runs pgregent %s, which cannot read the group's format %u: upgrade that controller",
                   hello->member.name, release->version, links->format);
    return links->refusal;
}

static const char *check_dialler(const struct link *link, const struct hello *hello)
{
    struct links *links = link->links;
    const struct peer *known = find_peer(links, hello->member.id);
    const char *wrong = check_identity(link, hello);
    if (wrong != NULL) {
        return wrong;
    }
    if (known != NULL && known->wanted && strcmp(known->member.name, hello->member.name) != 0) {
        return "the controller id belongs to a different member";
    }
    if (hello->to != 0 && hello->to != links->self.id) {
        return "the controller has lost its data_dir: remove it from the group, then add it again";
    }
    if (links->committed && hello->group_index < links->group_index && (known == NULL || !known->wanted)) {
        return "the connecting controller is no longer a member of the group";
    }
    return NULL;
}

/* Somebody who may not be in the group as we know it: a leader whose log we lack, or a new member. */
static struct peer *meet(struct links *links, const struct raftlog_member *member)
{
    struct peer *peer = find_peer(links, member->id);
    if (peer == NULL) {
        peer = find_peer(links, 0);
    }
    for (struct peer *p = links->peers; peer == NULL && p < links->peers + PEERS_MAX; p++) {
        if (!p->wanted && p->out[LANE_RAFT] == NULL && p->out[LANE_RPC] == NULL) {
            *p = (struct peer){0};
            peer = p;
        }
    }
    if (peer != NULL && !peer->wanted) {
        peer->member = *member;
    }
    return peer;
}

/* The dialler gave up its older connection: what may still arrive on that one is late. */
static void close_older(const struct link *link)
{
    for (struct link *l = link->links->all; l != NULL; l = l->next) {
        if (l != link && !l->dialled && l->lane == link->lane && l->member.id == link->member.id) {
            tls_stream_close(&l->stream, NULL);
        }
    }
}

static void dial_peer(struct links *links, struct peer *peer);

static void on_dialler(struct link *link, const struct hello *hello)
{
    const char *wrong = check_dialler(link, hello);
    if (wrong == NULL && meet(link->links, &hello->member) == NULL) {
        wrong = "too many connections from controllers that are not members";
    }
    wrong = wrong != NULL ? wrong : check_release(link->links, hello);
    write_hello(link, wrong != NULL ? wrong : "");
    if (wrong != NULL) {
        refuse(link, wrong);
        return;
    }
    link->member = hello->member;
    close_older(link);
    lobby_leave(&link->guest);
    link->ready = true;
    tls_stream_settle(&link->stream);
    struct peer *peer = find_peer(link->links, link->member.id);
    if (peer->wanted) { /* It may have restarted, and cannot be answered until we have dialled, too. */
        dial_peer(link->links, peer);
    }
}

static void on_answer(struct link *link, const struct hello *hello)
{
    struct links *links = link->links;
    const char *wrong = hello->refused[0] != '\0' ? hello->refused : check_identity(link, hello);
    struct peer *peer = find_peer(links, link->member.id);
    wrong = wrong != NULL ? wrong : check_release(links, hello);
    if (wrong == NULL && link == links->asking && hello->group_index > 0 &&
        find_peer(links, hello->member.id) == NULL) {
        wrong = "the controller already belongs to a group: stop it, empty its data_dir and start it again";
    }
    if (wrong == NULL && link == links->asking) {
        links->asking = NULL;
        links->callbacks.asked(links->callbacks.data, hello->member.id, NULL);
        tls_stream_close(&link->stream, NULL);
    } else if (wrong != NULL || peer == NULL || hello->member.id != link->member.id) {
        if (peer != NULL) {
            peer->rest = REFUSED_TURNS;
        }
        refuse(link, wrong != NULL ? wrong : "a controller with a different id answers at this address");
    } else {
        peer->trouble[0] = '\0';
        if (link->lane == LANE_RAFT) {
            log_info("peer.connected", "name=%s address=%s version=%s msg=\"connected to controller %s\"",
                     link->member.name, link->member.peer, peer->release.version, link->member.name);
        }
        link->ready = true;
        tls_stream_settle(&link->stream);
    }
}

static void on_frame(struct link *link, const unsigned char *bytes, size_t length)
{
    struct hello hello;
    struct links *links = link->links;
    if (!link->ready) {
        if (fields_from_text(&hello_schema, (const char *)bytes, length, &hello, NULL) != ERR_OK) {
            refuse(link, "the peer sent an invalid greeting");
        } else if (link->dialled) {
            on_answer(link, &hello);
        } else {
            on_dialler(link, &hello);
        }
    } else if (link->dialled || !links->callbacks.received(links->callbacks.data, link->lane, link->member.id,
                                                           bytes, length)) {
        refuse(link, "malformed message");
    }
}

/* Streams */

static void on_retry(uv_timer_t *timer);

static void retry_later(struct links *links)
{
    if (!uv_is_active((uv_handle_t *)&links->retry)) {
        (void)uv_timer_start(&links->retry, on_retry, links->retry_ms, 0);
    }
}

static void on_opened(struct tls_stream *stream)
{
    struct link *link = stream->data;
    struct tls_identity peer;
    const struct tls_identity *self = tls_context_identity(link->links->context);
    tls_stream_peer(stream, &peer);
    if (peer.role != TLS_ROLE_CONTROLLER || strcmp(peer.group, self->group) != 0) {
        refuse(link, "the peer's certificate is not a controller certificate of this group");
        return;
    }
    if (link->dialled) {
        write_hello(link, "");
        return;
    }
    link->lane = tls_stream_speaks(stream, links_protocols[LANE_RAFT]) ? LANE_RAFT : LANE_RPC;
    if (link->lane == LANE_RPC && !tls_stream_speaks(stream, links_protocols[LANE_RPC])) {
        refuse(link, "the peer is not a pgregent controller");
    }
}

static void on_received(struct tls_stream *stream, const void *bytes, size_t length)
{
    struct link *link = stream->data;
    size_t used = 0;
    buffer_add(&link->in, bytes, length);
    while (!stream->closing && link->in.length - used >= 4) {
        struct reader reader = {.at = link->in.bytes + used, .left = link->in.length - used};
        size_t size = reader_u32(&reader);
        if (size > (link->ready ? frame_size_max[link->lane] : HELLO_SIZE_MAX)) {
            refuse(link, "the message is too long");
            return;
        }
        const unsigned char *frame = reader_bytes(&reader, size);
        if (frame == NULL) {
            break;
        }
        on_frame(link, frame, size);
        used += 4 + size;
    }
    buffer_consume(&link->in, used);
}

static void on_closed(struct tls_stream *stream, const struct error *why)
{
    struct link *link = stream->data;
    struct links *links = link->links;
    struct link **at = &links->all;
    while (*at != link) {
        at = &(*at)->next;
    }
    *at = link->next;
    lobby_leave(&link->guest);
    struct peer *peer = find_peer(links, link->member.id);
    if (link == links->asking) {
        links->asking = NULL;
        links->callbacks.asked(links->callbacks.data, 0, why);
    } else if (link->dialled && peer != NULL && peer->out[link->lane] == link) {
        peer->out[link->lane] = NULL;
        if (peer->wanted && !links->closing) {
            log_trouble(peer, why->message);
            retry_later(links);
        }
    } else if (!link->dialled && !link->ready && !links->closing) {
        log_refused(links, why->message);
    }
    buffer_release(&link->in);
    free(link);
    finish(links);
}

static const struct tls_callbacks stream_callbacks = {
    .opened = on_opened, .received = on_received, .closed = on_closed};

static struct link *new_link(struct links *links)
{
    struct link *link = allocate(sizeof *link);
    link->links = links;
    link->stream.data = link;
    link->next = links->all;
    links->all = link;
    return link;
}

static struct link *dial(struct links *links, const struct raftlog_member *member, enum lane lane)
{
    struct link *link = new_link(links);
    link->dialled = true;
    link->lane = lane;
    link->member = *member;
    if (tls_stream_connect(&link->stream, links->loop, links->context, member->peer, links_protocols[lane],
                           &links->limits, &stream_callbacks) != ERR_OK) {
        links->all = link->next;
        free(link);
        return NULL;
    }
    return link;
}

static void dial_peer(struct links *links, struct peer *peer)
{
    for (enum lane lane = 0; lane < LANES; lane++) {
        if (peer->out[lane] == NULL) {
            peer->out[lane] = dial(links, &peer->member, lane);
        }
    }
}

/* The one that was closed the last time is dialled again while the next one goes. */
static void close_an_outdated(struct links *links)
{
    struct link *link = links->all;
    while (link != NULL && (!link->outdated || link->stream.closing)) {
        link = link->next;
    }
    if (link == NULL) {
        return;
    }
    link->outdated = false;
    if (link->ready && !link->dialled) {
        tls_stream_drain(&link->stream); /* A forwarded command or its answer may be under way. */
    } else {
        refuse(link, "the certificates have changed");
    }
    retry_later(links);
}

static void on_retry(uv_timer_t *timer)
{
    struct links *links = timer->data;
    close_an_outdated(links);
    for (struct peer *p = links->peers; p < links->peers + PEERS_MAX; p++) {
        if (p->wanted && p->rest > 0) {
            p->rest--;
            retry_later(links);
        } else if (p->wanted) {
            dial_peer(links, p);
        }
    }
}

static void give_way(void *link)
{
    refuse(link, "too many connections at once");
}

static void on_connection(uv_stream_t *listener, int status)
{
    struct links *links = listener->data;
    if (status == 0) {
        struct link *link = new_link(links);
        tls_stream_accept(&link->stream, links->context, listener, &links->limits, &stream_callbacks);
        lobby_enter_tcp(&links->lobby, &link->guest, &link->stream.tcp, link);
    }
}

/* The owner's side */

static int listen_on(struct links *links, const char *address, struct error *err)
{
    char host[64];
    uint16_t port;
    struct sockaddr_storage at;
    if (!address_parse(address, host, sizeof host, &port) ||
        (uv_ip4_addr(host, port, (struct sockaddr_in *)&at) != 0 &&
         uv_ip6_addr(host, port, (struct sockaddr_in6 *)&at) != 0)) {
        return error_set(err, ERR_INVALID, "listening on \"%s\": expected an IP address and a port", address);
    }
    int rv = uv_tcp_bind(&links->listener, (const struct sockaddr *)&at, 0);
    rv = rv == 0 ? uv_listen((uv_stream_t *)&links->listener, SOMAXCONN, on_connection) : rv;
    return rv == 0 ? ERR_OK : error_set(err, ERR_IO, "listening on %s: %s", address, uv_strerror(rv));
}

static void ignore_close(void *data)
{
    (void)data;
}

int links_open(uv_loop_t *loop, struct tls_context *context, const struct links_options *options,
               const struct links_callbacks *callbacks, struct links **ret, struct error *err)
{
    struct links *links = allocate(sizeof *links);
    uint64_t election_ms = options->election_timeout_ms;
    links->loop = loop;
    links->context = context;
    links->callbacks = *callbacks;
    links->self = options->self;
    links->release = options->release;
    links->limits.timeout_ms = election_ms * 4 > 2000 ? election_ms * 4 : 2000;
    links->limits.silence_ms = election_ms * 2 > 1000 ? election_ms * 2 : 1000;
    links->retry_ms = election_ms / 3 + 1;
    links->lobby = (struct lobby){.capacity = BEGINNING_MAX, .dismiss = give_way};
    links->handles = 2;
    (void)uv_tcp_init(loop, &links->listener);
    (void)uv_timer_init(loop, &links->retry);
    links->listener.data = links->retry.data = links;
    int rv = listen_on(links, options->listen, err);
    if (rv != ERR_OK) {
        links_close(links, ignore_close);
        return rv;
    }
    *ret = links;
    return ERR_OK;
}

void links_set_group(struct links *links, const struct group *group, bool committed)
{
    links->group_index = group->index;
    links->committed = committed;
    for (struct peer *p = links->peers; p < links->peers + PEERS_MAX; p++) {
        /* Not before it is settled: a leader that removes itself needs the others' answers for that. */
        if (committed && p->wanted && group_find(group, p->member.id) == NULL) {
            p->wanted = false;
            for (struct link *l = links->all; l != NULL; l = l->next) {
                if (l->member.id == p->member.id) {
                    tls_stream_close(&l->stream, NULL);
                }
            }
        }
    }
    for (unsigned i = 0; i < group->n; i++) {
        const struct raftlog_member *member = &group->members[i].member;
        if (member->id == links->self.id) {
            links->self = *member;
            continue;
        }
        struct peer *peer = meet(links, member);
        if (peer != NULL && !peer->wanted) {
            peer->wanted = true;
            dial_peer(links, peer);
        }
    }
}

bool links_send(struct links *links, enum lane lane, uint32_t to, const void *bytes, size_t length)
{
    struct peer *peer = find_peer(links, to);
    struct link *link = peer == NULL ? NULL : peer->out[lane];
    if (peer != NULL && !peer->wanted) {
        dial_peer(links, peer); /* Ready for the next message. */
    }
    if (link == NULL || !link->ready || tls_stream_queued(&link->stream) > QUEUE_MAX) {
        return false;
    }
    write_frame(link, bytes, length);
    return true;
}

bool links_connected(struct links *links, uint32_t id)
{
    const struct peer *peer = find_peer(links, id);
    return peer != NULL && peer->out[LANE_RAFT] != NULL && peer->out[LANE_RAFT]->ready;
}

struct raftlog_release links_release(struct links *links, uint32_t id)
{
    const struct peer *peer = find_peer(links, id);
    return peer == NULL ? (struct raftlog_release){0} : peer->release;
}

void links_require_format(struct links *links, uint32_t format)
{
    links->format = format;
}

int64_t links_certificate_expiry_ms(struct links *links, uint32_t id)
{
    struct tls_identity identity = {0};
    if (links_connected(links, id)) {
        tls_stream_peer(&find_peer(links, id)->out[LANE_RAFT]->stream, &identity);
    }
    return identity.expiry_ms;
}

int links_ask(struct links *links, const struct raftlog_member *member)
{
    links->asking = dial(links, member, LANE_RAFT);
    return links->asking == NULL ? ERR_INVALID : ERR_OK;
}

void links_set_context(struct links *links, struct tls_context *context)
{
    links->context = context;
    for (struct link *l = links->all; l != NULL; l = l->next) {
        l->outdated = true;
    }
    retry_later(links);
}

static void on_handle_closed(uv_handle_t *handle)
{
    struct links *links = handle->data;
    links->handles--;
    finish(links);
}

void links_close(struct links *links, void (*closed)(void *data))
{
    links->closing = true;
    links->closed = closed;
    links->asking = NULL;
    for (struct link *l = links->all; l != NULL; l = l->next) {
        tls_stream_close(&l->stream, NULL);
    }
    uv_close((uv_handle_t *)&links->listener, on_handle_closed);
    uv_close((uv_handle_t *)&links->retry, on_handle_closed);
}
