/* The engine, its disk, its connections and the requests of the daemon, on one loop.
 *
 * Whatever happens enters the engine (a timer, a message, a finished write, a request) and is followed by
 * settle(), which looks at what the engine has become: tells the daemon, answers requests, moves a change of
 * the group on, sets the timer.
 *
 *     open ──close()──> handing over ──another leads, or none can──> closing ──all handles closed──> gone */
#include "raftlog/raftlog.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/clock.h"
#include "base/log.h"
#include "raftlog/bootstrap.h"
#include "raftlog/change.h"
#include "raftlog/links.h"
#include "raftlog/store.h"

#define ELECTION_TIMEOUT_MS 500
#define HEARTBEAT_MS        100
#define SNAPSHOT_ENTRIES    4096
#define TRAILING_ENTRIES    1024 /* Followers that lack no more than these need no snapshot. */
#define LOW_SPACE_BYTES     (UINT64_C(64) << 20)
#define SPACE_CHECK_MS      5000

struct raftlog {
    struct raftlog_callbacks callbacks;
    struct raftlog_member self;
    struct raftlog_release release;
    uint32_t format; /* Of the group. */
    uint64_t low_space_bytes;
    struct tls_context *tls;
    struct store *store;
    struct links *links;
    struct consensus *consensus;
    uv_timer_t timer;

    struct raftlog_submit *submits, **last_submit; /* In the order of their entries. */
    struct raftlog_change *changing;               /* NULL: no change of the group is under way. */
    struct change change;

    unsigned depth;              /* Calls into the engine, and callbacks out of settle(), under way. */
    bool again;                  /* settle() has to look once more. */
    struct consensus_state told; /* What the daemon knows. */
    uint64_t group_index;        /* The same, of the group; and whether it was committed. */
    bool group_committed;
    uint64_t space_checked_ms;
    struct error error; /* Set once the engine has stopped. */
    bool told_error;

    enum { OPEN, HANDING_OVER, CLOSING } state;
    unsigned parts; /* Of timer, links and store, not closed yet. */
    void (*closed)(void *data);
};

/* What the engine asks for */

static uint64_t host_now(void *data)
{
    (void)data;
    return clock_now_ms();
}

static bool host_vote(void *data, const struct vote *vote)
{
    struct raftlog *r = data;
    return store_vote(r->store, vote, &r->error) == ERR_OK;
}

static void host_write(void *data, const struct buffer *records, bool replace, const struct ticket *ticket)
{
    struct raftlog *r = data;
    store_write(r->store, records, replace, ticket);
}

static void host_send(void *data, uint32_t to, const struct buffer *message)
{
    struct raftlog *r = data;
    (void)links_send(r->links, LANE_RAFT, to, message->bytes, message->length);
}

/* The oldest request is answered. */
static void finish_submit(struct raftlog *r, int err)
{
    struct raftlog_submit *req = r->submits;
    r->submits = req->next;
    if (r->submits == NULL) {
        r->last_submit = &r->submits;
    }
    req->done(req, err);
}

static void host_apply(void *data, uint64_t index, const struct history_entry *entry)
{
    struct raftlog *r = data;
    if (entry->type == HISTORY_COMMAND) {
        r->callbacks.apply(r->callbacks.data, index, entry->bytes, entry->length);
    }
    if (r->submits != NULL && r->submits->index == index) {
        finish_submit(r, r->submits->term == entry->term ? ERR_OK : ERR_UNKNOWN);
    }
}

static void *host_snapshot(void *data, size_t *ret_length)
{
    struct raftlog *r = data;
    return r->callbacks.snapshot(r->callbacks.data, ret_length);
}

static void host_restore(void *data, uint64_t index, const void *bytes, size_t length)
{
    struct raftlog *r = data;
    r->callbacks.restore(r->callbacks.data, index, bytes, length);
}

static void host_failed(void *data, const char *why)
{
    struct raftlog *r = data;
    (void)error_set(&r->error, ERR_DAMAGED, "the Raft log cannot be used any more: %s", why);
}

/* What the daemon is told */

static void fail_submits(struct raftlog *r)
{
    while (r->submits != NULL) {
        finish_submit(r, ERR_UNKNOWN);
    }
}

static void finish_change(struct raftlog *r, const struct error *err)
{
    struct raftlog_change *req = r->changing;
    r->changing = NULL;
    r->change = (struct change){0};
    if (req != NULL) {
        req->error = *err;
        req->done(req, err->code);
    }
}

static void tell_role(struct raftlog *r, const struct consensus_state *now)
{
    struct consensus_state before = r->told;
    r->told = *now;
    if (now->leader == before.leader && now->leader_id == before.leader_id &&
        (now->term == before.term || now->leader_id == 0)) {
        return;
    }
    log_debug("raft.role", "name=%s leader=%s leader_id=%u term=%llu", r->self.name,
              now->leader ? "yes" : "no", now->leader_id, (unsigned long long)now->term);
    r->callbacks.role(r->callbacks.data, now->leader, now->term, now->leader_id);
}

static void tell_members(struct raftlog *r, const struct consensus_state *now)
{
    const struct group *group = consensus_group(r->consensus);
    bool committed = group->index <= now->applied;
    if (group->index != r->group_index || committed != r->group_committed) {
        r->group_index = group->index;
        r->group_committed = committed;
        links_set_group(r->links, group, committed);
        r->callbacks.members(r->callbacks.data);
    }
}

/* A leader whose disk is nearly full hands over while it still can, to one that has space. */
static void check_space(struct raftlog *r, const struct consensus_state *now)
{
    if (clock_now_ms() - r->space_checked_ms < SPACE_CHECK_MS) {
        return;
    }
    r->space_checked_ms = clock_now_ms();
    uint64_t free_bytes = store_free_bytes(r->store);
    bool low = free_bytes < r->low_space_bytes;
    consensus_set_low_space(r->consensus, low);
    uint32_t successor = consensus_successor(r->consensus);
    if (low && now->leader && !now->transferring && successor != 0 && r->changing == NULL) {
        log_warning(
            "raft.low_space",
            "free_bytes=%llu successor_id=%u msg=\"the file system of data_dir is nearly full, so another controller becomes the leader; free some space\"",
            (unsigned long long)free_bytes, successor);
        (void)consensus_transfer(r->consensus, successor);
    }
}

static void shut_down(struct raftlog *r);

static void look(struct raftlog *r)
{
    struct consensus_state now;
    struct error err = {0};
    consensus_state(r->consensus, &now);
    tell_role(r, &now);
    if (!now.leader) {
        fail_submits(r);
    }
    if (r->change.step != CHANGE_NONE && change_tick(&r->change, r->consensus, &err)) {
        finish_change(r, &err);
    }
    /* Only now: it disconnects a removed member, which may be waiting for the answer. */
    tell_members(r, &now);
    if (r->error.code != ERR_OK && !r->told_error) {
        r->told_error = true;
        consensus_stop(r->consensus);
        r->again = true;
        r->callbacks.failed(r->callbacks.data, &r->error);
    }
    check_space(r, &now);
    if (r->state == HANDING_OVER && (!now.leader || !now.transferring)) {
        shut_down(r);
    }
}

static void on_timer(uv_timer_t *timer);

/* Every way into the engine is between these two. Callbacks may come back in: the outermost call settles. */
static void enter(struct raftlog *r)
{
    r->depth++;
}

static void settle(struct raftlog *r)
{
    r->again = true;
    while (r->depth == 1 && r->again && r->state != CLOSING) {
        r->again = false;
        look(r);
    }
    r->depth--;
    if (r->depth == 0 && r->state != CLOSING) {
        uint64_t deadline = consensus_deadline(r->consensus), now = clock_now_ms();
        if (deadline == UINT64_MAX) {
            (void)uv_timer_stop(&r->timer);
        } else {
            /* The loop's clock is rounded too. A timer that fires a moment early costs a second wake-up. */
            (void)uv_timer_start(&r->timer, on_timer, deadline > now ? deadline - now + 1 : 0, 0);
        }
    }
}

/* What happens */

static void on_timer(uv_timer_t *timer)
{
    struct raftlog *r = timer->data;
    enter(r);
    consensus_tick(r->consensus);
    settle(r);
}

static void on_stored(void *data, const struct ticket *ticket)
{
    struct raftlog *r = data;
    enter(r);
    consensus_stored(r->consensus, ticket);
    settle(r);
}

static void on_store_failed(void *data, const struct error *err)
{
    struct raftlog *r = data;
    enter(r);
    r->error = *err;
    settle(r);
}

static bool on_received(void *data, enum lane lane, uint32_t from, const void *bytes, size_t length)
{
    struct raftlog *r = data;
    int rv = ERR_OK;
    enter(r);
    if (lane == LANE_RAFT) {
        rv = consensus_receive(r->consensus, from, bytes, length);
    } else {
        r->callbacks.message(r->callbacks.data, from, bytes, length);
    }
    settle(r);
    return rv == ERR_OK;
}

static void on_asked(void *data, uint32_t id, const struct error *why)
{
    struct raftlog *r = data;
    struct error err = {0};
    enter(r);
    r->changing->member.id = id;
    if (id == 0) {
        err = *why;
        (void)error_wrap(&err, "could not add controller %s", r->changing->member.name);
    } else {
        (void)change_add(&r->change, r->consensus, &r->changing->member, &err);
    }
    if (err.code != ERR_OK) {
        finish_change(r, &err);
    }
    settle(r);
}

/* Opening and closing */

static void release(struct raftlog *r)
{
    tls_context_free(r->tls);
    free(r);
}

static int load_certificates(const char *name, const char *ca, const char *certificate, const char *key,
                             struct tls_context **ret, struct error *err)
{
    struct tls_context *tls;
    int rv = tls_context_new(ca, certificate, key, links_protocols, &tls, err);
    if (rv != ERR_OK) {
        return rv;
    }
    const struct tls_identity *identity = tls_context_identity(tls);
    if (identity->role != TLS_ROLE_CONTROLLER || strcmp(identity->name, name) != 0) {
        (void)error_set(err, ERR_INVALID, "%s: is for %s \"%s\", not for controller \"%s\"", certificate,
                        tls_role_names[identity->role], identity->name, name);
        tls_context_free(tls);
        return ERR_INVALID;
    }
    *ret = tls;
    return ERR_OK;
}

static void on_part_closed(void *data)
{
    struct raftlog *r = data;
    if (--r->parts > 0) {
        return;
    }
    void (*closed)(void *) = r->closed;
    void *user = r->callbacks.data;
    if (r->consensus != NULL) {
        consensus_free(r->consensus);
    }
    release(r);
    if (closed != NULL) {
        closed(user);
    }
}

static void on_timer_closed(uv_handle_t *timer)
{
    on_part_closed(timer->data);
}

static void shut_down(struct raftlog *r)
{
    struct error err = {0};
    (void)error_set(&err, ERR_UNKNOWN, "this controller is shutting down");
    r->state = CLOSING;
    fail_submits(r);
    finish_change(r, &err);
    r->parts = 3;
    store_close(r->store, on_part_closed);
    links_close(r->links, on_part_closed);
    uv_close((uv_handle_t *)&r->timer, on_timer_closed);
}

static void start_engine(struct raftlog *r, const struct raftlog_options *options, const struct vote *vote,
                         struct history *history)
{
    struct consensus_host host = {r,          host_now,      host_vote,    host_write, host_send,
                                  host_apply, host_snapshot, host_restore, host_failed};
    struct consensus_options engine = {
        .election_timeout_ms = (unsigned)options->election_timeout_ms,
        .heartbeat_ms = options->heartbeat_ms != 0 ? (unsigned)options->heartbeat_ms : HEARTBEAT_MS,
        .snapshot_entries = options->snapshot_entries != 0 ? options->snapshot_entries : SNAPSHOT_ENTRIES,
        .trailing_entries = TRAILING_ENTRIES};
    if (engine.trailing_entries > engine.snapshot_entries) {
        engine.trailing_entries = engine.snapshot_entries;
    }
    if (getrandom(&engine.seed, sizeof engine.seed, 0) < 0) {
        engine.seed = r->self.id; /* It only has to differ between the members. */
    }
    enter(r);
    consensus_new(&engine, &host, vote, history, &r->consensus);
    struct consensus_state now;
    consensus_state(r->consensus, &now);
    log_debug("raft.started", "name=%s id=%u term=%llu last=%llu snapshot=%llu members=%u", r->self.name,
              vote->id, (unsigned long long)now.term, (unsigned long long)now.last,
              (unsigned long long)now.snapshot, consensus_group(r->consensus)->n);
    if (consensus_group(r->consensus)->n == 0) {
        log_warning(
            "raft.waits",
            "message=\"not a member of any group\" msg=\"this controller is waiting to be added: run 'pgregent controller add %s', or form a new group with 'pgregentd --bootstrap'\"",
            r->self.name);
    }
    settle(r);
}

int raftlog_open(uv_loop_t *loop, const struct raftlog_options *given,
                 const struct raftlog_callbacks *callbacks, struct raftlog **ret, struct error *err)
{
    struct raftlog_options options = *given;
    struct raftlog *r = allocate(sizeof *r);
    struct vote vote;
    struct history history = {0};
    options.election_timeout_ms =
        options.election_timeout_ms != 0 ? options.election_timeout_ms : ELECTION_TIMEOUT_MS;
    r->callbacks = *callbacks;
    r->self = options.self;
    r->release = options.release;
    r->format = 1;
    r->low_space_bytes = options.low_space_bytes != 0 ? options.low_space_bytes : LOW_SPACE_BYTES;
    r->last_submit = &r->submits;
    int rv = load_certificates(r->self.name, options.ca, options.certificate, options.key, &r->tls, err);
    rv = rv == ERR_OK ? bootstrap_open(&options, &r->store, &vote, &history, err) : rv;
    if (rv != ERR_OK) {
        release(r);
        return rv;
    }
    r->self.id = vote.id;
    struct links_options network = {.self = r->self,
                                    .release = r->release,
                                    .listen = options.listen,
                                    .election_timeout_ms = options.election_timeout_ms};
    struct links_callbacks from_links = {.data = r, .received = on_received, .asked = on_asked};
    struct store_callbacks from_store = {.data = r, .stored = on_stored, .failed = on_store_failed};
    rv = links_open(loop, r->tls, &network, &from_links, &r->links, err);
    if (rv != ERR_OK) {
        history_release(&history);
        store_close(r->store, NULL);
        release(r);
        return rv;
    }
    store_start(r->store, loop, &from_store);
    (void)uv_timer_init(loop, &r->timer);
    r->timer.data = r;
    *ret = r;
    start_engine(r, &options, &vote, &history);
    return ERR_OK;
}

void raftlog_close(struct raftlog *r, void (*closed)(void *data))
{
    assert(r->state == OPEN);
    r->closed = closed;
    r->state = HANDING_OVER;
    enter(r);
    uint32_t successor = consensus_successor(r->consensus);
    if (successor != 0) {
        (void)consensus_transfer(r->consensus, successor); /* Nothing to do where it does not lead. */
    }
    settle(r);
}

int raftlog_check_certificates(const char *name, const char *ca, const char *certificate, const char *key,
                               struct error *err)
{
    struct tls_context *tls = NULL;
    int rv = load_certificates(name, ca, certificate, key, &tls, err);
    tls_context_free(tls);
    return rv;
}

int raftlog_reload_certificates(struct raftlog *r, const char *ca, const char *certificate, const char *key,
                                struct error *err)
{
    struct tls_context *tls, *unused;
    int rv = load_certificates(r->self.name, ca, certificate, key, &tls, err);
    if (rv != ERR_OK) {
        return rv;
    }
    if (strcmp(tls_context_identity(tls)->group, tls_context_identity(r->tls)->group) != 0) {
        tls_context_free(tls); /* The servers' stamps are those of the group that they were taken over by. */
        return error_set(err, ERR_INVALID,
                         "%s: is for another group; `pgregent tls init --group %s` makes "
                         "certificates for this one",
                         certificate, tls_context_identity(r->tls)->group);
    }
    unused = tls;
    if (!tls_context_equals(r->tls, tls)) {
        unused = r->tls;
        r->tls = tls;
        links_set_context(r->links, tls);
    }
    tls_context_free(unused);
    return ERR_OK;
}

/* Requests */

int raftlog_submit(struct raftlog *r, struct raftlog_submit *req, const void *bytes, size_t length,
                   void (*done)(struct raftlog_submit *req, int err))
{
    return raftlog_submit_all(r, req, &(struct raftlog_command){bytes, length}, 1, done);
}

int raftlog_submit_all(struct raftlog *r, struct raftlog_submit *req, const struct raftlog_command *commands,
                       unsigned n, void (*done)(struct raftlog_submit *req, int err))
{
    struct consensus_state now;
    for (unsigned i = 0; i < n; i++) {
        if (commands[i].length > RAFTLOG_COMMAND_MAX) {
            return ERR_INVALID;
        }
    }
    consensus_state(r->consensus, &now);
    if (!now.leader || r->state != OPEN) {
        return ERR_NOT_LEADER;
    }
    req->done = done;
    req->next = NULL;
    enter(r);
    int rv = consensus_submit_all(r->consensus, commands[0].length > 0 ? HISTORY_COMMAND : HISTORY_BARRIER,
                                  commands, n, &req->index, &req->term);
    if (rv == ERR_OK) {
        *r->last_submit = req;
        r->last_submit = &req->next;
    }
    settle(r);
    return rv;
}

void raftlog_keep(struct raftlog *r)
{
    consensus_keep(r->consensus);
}

void raftlog_set_format(struct raftlog *r, uint32_t format)
{
    r->format = format;
    if (r->state != CLOSING) {
        links_require_format(r->links, format);
    }
}

void raftlog_halt(struct raftlog *r, const struct error *why)
{
    r->error = *why;
    consensus_stop(r->consensus);
}

int raftlog_send(struct raftlog *r, uint32_t to_id, const void *bytes, size_t length)
{
    if (length > RAFTLOG_MESSAGE_MAX) {
        return ERR_INVALID;
    }
    return r->state != CLOSING && links_send(r->links, LANE_RPC, to_id, bytes, length) ? ERR_OK
                                                                                       : ERR_UNREACHABLE;
}

/* Remember @req, unless a change is under way. What came of it goes to began_change(). */
static int begin_change(struct raftlog *r, struct raftlog_change *req,
                        void (*done)(struct raftlog_change *req, int err))
{
    req->done = done;
    req->error = (struct error){0};
    if (r->changing != NULL || r->state != OPEN) {
        return error_set(
            &req->error, ERR_REFUSED,
            "another membership or leadership change is in progress; try again when it has finished");
    }
    r->changing = req;
    return ERR_OK;
}

static int began_change(struct raftlog *r, int rv)
{
    if (rv != ERR_OK) {
        r->changing = NULL;
    }
    settle(r);
    return rv;
}

int raftlog_add(struct raftlog *r, struct raftlog_change *req, const struct raftlog_member *member,
                void (*done)(struct raftlog_change *req, int err))
{
    struct consensus_state now;
    int rv = begin_change(r, req, done);
    if (rv != ERR_OK) {
        return rv;
    }
    enter(r);
    req->member = *member;
    req->member.id = 0;
    consensus_state(r->consensus, &now);
    if (!now.leader) {
        rv = error_set(&req->error, ERR_NOT_LEADER, "not the leader");
    } else if (links_ask(r->links, &req->member) != ERR_OK) {
        rv = error_set(&req->error, ERR_INVALID, "\"%s\": expected host:port", member->peer);
    }
    return began_change(r, rv);
}

int raftlog_remove(struct raftlog *r, struct raftlog_change *req, uint32_t id,
                   void (*done)(struct raftlog_change *req, int err))
{
    int rv = begin_change(r, req, done);
    if (rv != ERR_OK) {
        return rv;
    }
    enter(r);
    const struct group_member *known = group_find(consensus_group(r->consensus), id);
    req->member = known != NULL ? known->member : (struct raftlog_member){.id = id};
    return began_change(r, change_remove(&r->change, r->consensus, id, &req->error));
}

int raftlog_transfer(struct raftlog *r, struct raftlog_change *req, uint32_t to_id,
                     void (*done)(struct raftlog_change *req, int err))
{
    int rv = begin_change(r, req, done);
    if (rv != ERR_OK) {
        return rv;
    }
    enter(r);
    uint32_t id = to_id != 0 ? to_id : consensus_successor(r->consensus);
    const struct group_member *known = group_find(consensus_group(r->consensus), id);
    req->member = known != NULL ? known->member : (struct raftlog_member){.id = id};
    return began_change(r, change_transfer(&r->change, r->consensus, id, &req->error));
}

/* Looking */

unsigned raftlog_members(struct raftlog *r, struct raftlog_member *ret_members, unsigned max)
{
    const struct group *group = consensus_group(r->consensus);
    for (unsigned i = 0; i < group->n && i < max; i++) {
        ret_members[i] = group->members[i].member;
    }
    return group->n;
}

void raftlog_status(struct raftlog *r, struct raftlog_status *ret_status)
{
    struct consensus_state now;
    const struct group *group = consensus_group(r->consensus);
    const struct tls_identity *identity = tls_context_identity(r->tls);
    consensus_state(r->consensus, &now);
    *ret_status = (struct raftlog_status){.self_id = r->self.id,
                                          .leader_id = now.leader_id,
                                          .is_leader = now.leader,
                                          .term = now.term,
                                          .commit_index = now.commit,
                                          .applied_index = now.applied,
                                          .last_index = now.last,
                                          .snapshot_index = now.snapshot,
                                          .release = r->release,
                                          .group_format = r->format,
                                          .certificate_expiry_ms = identity->expiry_ms};
    (void)memcpy(ret_status->group, identity->group, sizeof ret_status->group);
    if (r->state != CLOSING) {
        ret_status->free_bytes = store_free_bytes(r->store);
        ret_status->sync_max_us = store_sync_max_us(r->store);
    }
    for (unsigned i = 0; i < group->n; i++) {
        const struct group_member *m = &group->members[i];
        struct consensus_peer peer;
        if (m->member.id != r->self.id) {
            consensus_peer(r->consensus, m->member.id, &peer);
            ret_status->peers[ret_status->n_peers++] = (struct raftlog_peer_status){
                .member = m->member,
                .voter = m->voter,
                .connected = r->state != CLOSING && links_connected(r->links, m->member.id),
                .match_index = peer.match,
                .last_contact_ms = peer.heard_ms == 0 ? UINT64_MAX : clock_now_ms() - peer.heard_ms,
                .certificate_expiry_ms =
                    r->state == CLOSING ? 0 : links_certificate_expiry_ms(r->links, m->member.id),
                .release = r->state == CLOSING ? (struct raftlog_release){.format = 0}
                                               : links_release(r->links, m->member.id)};
        }
    }
}
