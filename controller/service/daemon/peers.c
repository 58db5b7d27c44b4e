#include "controller/service/daemon/peers.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/log.h"
#include "base/memory.h"
#include "controller/core/schema.h"

/* Messages are JSON objects with a "kind". Observations go one way. A call carries a number, and the answer
 * brings it back; who stays silent is given up after a deadline.
 *
 * How late an observation is, the clocks of two machines do not say. So each controller tells the others what its own
 * shows, and hears with every observation what the sender takes it to show by now: less than it does, by the time that
 * both messages took. */

enum {
    LOOK_DEADLINE_MS = 5000,    /* GET: then a follower answers from what it knows. */
    CHANGE_DEADLINE_MS = 90000, /* The core may work a minute on a request. */
    SWITCHOVER_DEADLINE_MS =
        86400000,       /* Its checkpoint has no limit. This only frees a call that was lost. */
    FAREWELL_MS = 2000, /* For a leader that leads no more: it may have been asked for just that. */
    REDIAL_MS = 2000,   /* For a connection that is being replaced, as after a renewal of certificates. */
    TELL_CLOCK_EVERY_MS = 1000,
    HEARSAY_MS = 3 * TELL_CLOCK_EVERY_MS,
};

/* The answer to a call that the leader would not understand in full. */
enum { TOO_NEW_STATUS = 409 };
static const char too_new[] =
    "{\"code\":\"REFUSED\",\"message\":\"the leader runs an older release and cannot read the whole "
    "request; nothing was done\",\"node\":null,\"reason_code\":\"upgrade_incomplete\",\"subject\":null,"
    "\"detail\":null,\"hint\":\"finish upgrading the controllers\"}";

struct peers {
    struct peers_options options;
    uint64_t next_id;
    struct call *calls; /* Owned; waiting for the leader. */
    json_t *unsent;     /* Calls and answers that wait for a connection: "to", "until_ms", "message". */
    json_t *ahead_ms;   /* By id: how far another one's clock is ahead of ours, as far as it got here. */
    uint64_t clock_told_ms;
    json_t *heard_ms;   /* By id: when it last told its clock to this controller, */
    json_t *hearsay_ms; /* and to any. */
};

struct call {
    uint64_t id;
    uint64_t term; /* Of the leader who was asked. */
    bool is_given_up;
    void (*done)(void *ctx, int status, const char *body);
    void *ctx;
    uv_timer_t deadline;
    struct peers *peers;
    struct call *next;
};

/* A call of another controller while our API works on it. */
struct visit {
    struct peers *peers;
    uint32_t from_id;
    uint64_t id;
};

int peers_send(struct peers *peers, uint32_t to_id, json_t *json)
{
    char *text = json == NULL ? NULL : json_dumps(json, JSON_COMPACT);
    int rv = text == NULL ? ERR_NOMEM
                          : raftlog_send(peers->options.membership->raftlog, to_id, text, strlen(text));
    json_decref(json);
    free(text);
    return rv;
}

/* Takes over the reference. */
static void tell_all(const struct peers *peers, json_t *json)
{
    struct raftlog_member members[RAFTLOG_MEMBERS_MAX];
    unsigned n = raftlog_members(peers->options.membership->raftlog, members, RAFTLOG_MEMBERS_MAX);
    char *text = json == NULL ? NULL : json_dumps(json, JSON_COMPACT);
    for (unsigned i = 0; text != NULL && i < n; i++) {
        if (members[i].id != peers->options.membership->self_id) {
            /* To all, so that whoever leads next knows already. One that is lost is followed by the next. */
            (void)raftlog_send(peers->options.membership->raftlog, members[i].id, text, strlen(text));
        }
    }
    json_decref(json);
    free(text);
}

void peers_tell_observation(struct peers *peers, const struct observation *observation, bool is_at_rest)
{
    const struct membership *membership = peers->options.membership;
    if (membership->is_leader) {
        return;
    }
    json_t *json = json_pack("{s:s, s:I, s:O, s:o}", "kind", "observation", "clock_ms",
                             (json_int_t)clock_now_ms(), "ahead_ms", peers->ahead_ms, "observation",
                             fields_encode(&observation_schema, observation));
    if (is_at_rest && membership->leader_id != 0) {
        (void)peers_send(peers, membership->leader_id, json);
    } else {
        tell_all(peers, json);
    }
}

void peers_tell_turn(struct peers *peers, const struct turn *turn)
{
    tell_all(peers, json_pack("{s:s, s:I, s:O, s:s, s:s, s:i}", "kind", "turn", "clock_ms",
                              (json_int_t)(clock_now_ms() - turn->age_ms), "ahead_ms", peers->ahead_ms,
                              "cluster", turn->cluster, "node", turn->node, "probe", (int)turn->kind));
}

static void send_unsent(struct peers *peers);

void peers_tell_clock(struct peers *peers)
{
    uint64_t now_ms = clock_now_ms();
    send_unsent(peers);
    if (now_ms - peers->clock_told_ms >= TELL_CLOCK_EVERY_MS) {
        peers->clock_told_ms = now_ms;
        tell_all(peers, json_pack("{s:s, s:I, s:O}", "kind", "clock", "clock_ms", (json_int_t)now_ms,
                                  "heard_ms", peers->heard_ms));
    }
}

void peers_add_hearsay(const struct peers *peers, struct raftlog_status *status)
{
    for (struct raftlog_peer_status *peer = status->peers; peer < status->peers + status->n_peers; peer++) {
        const uint64_t ago_ms =
            clock_now_ms() - json_count_at(peers->hearsay_ms, PHRASE("%u", peer->member.id));
        peer->is_heard_of = status->is_leader && ago_ms < HEARSAY_MS &&
                            ago_ms + TELL_CLOCK_EVERY_MS / 2 < peer->last_contact_ms;
    }
}

/* --- Asking the leader. */

static void on_deadline_closed(uv_handle_t *handle)
{
    free(handle->data);
}

static void end_call(struct peers *peers, uint64_t id, int status, const char *body)
{
    for (struct call **at = &peers->calls; *at != NULL; at = &(*at)->next) {
        struct call *call = *at;
        if (call->id == id) {
            *at = call->next;
            call->done(call->ctx, status, body);
            uv_close((uv_handle_t *)&call->deadline, on_deadline_closed);
            return;
        }
    }
}

/* Takes over the reference. */
static void send_patiently(struct peers *peers, uint32_t to_id, json_t *json)
{
    if (peers_send(peers, to_id, json_incref(json)) != ERR_OK) {
        (void)json_array_append_new(peers->unsent,
                                    json_pack("{s:I, s:I, s:O}", "to", (json_int_t)to_id, "until_ms",
                                              (json_int_t)(clock_now_ms() + REDIAL_MS), "message", json));
    }
    json_decref(json);
}

static void send_unsent(struct peers *peers)
{
    json_t *unsent = peers->unsent;
    peers->unsent = json_array();
    JSON_EACH (it, unsent) {
        json_t *message = json_object_get(it, "message");
        const uint32_t to_id = (uint32_t)json_count_at(it, "to");
        const bool is_call = json_text_is(message, "kind", "call");
        if (clock_now_ms() < json_count_at(it, "until_ms") &&
            (!is_call || to_id == peers->options.membership->leader_id)) {
            if (peers_send(peers, to_id, json_incref(message)) != ERR_OK) {
                (void)json_array_append(peers->unsent, (json_t *)it);
            }
        } else if (is_call) {
            end_call(peers, json_count_at(message, "id"), API_NOT_FORWARDED, NULL);
        }
    }
    json_decref(unsent);
}

static void on_deadline(uv_timer_t *timer)
{
    const struct call *call = timer->data;
    end_call(call->peers, call->id, 504, NULL);
}

void peers_note_leader(struct peers *peers)
{
    const struct membership *membership = peers->options.membership;
    for (struct call *call = peers->calls; call != NULL; call = call->next) {
        if (!call->is_given_up && (membership->leader_id == 0 || membership->term != call->term)) {
            call->is_given_up = true;
            (void)uv_timer_start(&call->deadline, on_deadline, FAREWELL_MS, 0);
        }
    }
}

/* A leader of release 0.1.0 silently truncates a long path or query. */
static bool would_be_truncated(const struct peers *peers, const struct api_call *call)
{
    enum { FIRST_PATH_SIZE = 256, FIRST_QUERY_SIZE = 512 };
    if (strlen(call->path) < FIRST_PATH_SIZE && strlen(call->query) < FIRST_QUERY_SIZE) {
        return false;
    }
    struct raftlog_status status;
    raftlog_status(peers->options.membership->raftlog, &status);
    for (unsigned i = 0; i < status.n_peers; i++) {
        if (status.peers[i].member.id == peers->options.membership->leader_id) {
            return status.peers[i].release.format <= 1;
        }
    }
    return false;
}

bool peers_forward(struct peers *peers, const struct api_call *call,
                   void (*done)(void *ctx, int status, const char *body), void *ctx)
{
    if (would_be_truncated(peers, call)) {
        done(ctx, TOO_NEW_STATUS, too_new);
        return true;
    }
    uint32_t leader_id = peers->options.membership->leader_id;
    struct call *waiting = leader_id == 0 ? NULL : calloc(1, sizeof *waiting);
    if (waiting == NULL) {
        return false;
    }
    waiting->id = ++peers->next_id;
    json_t *json =
        json_pack("{s:s, s:I, s:s, s:s, s:s, s:s, s:s, s:s%}", "kind", "call", "id", (json_int_t)waiting->id,
                  "method", call->method, "path", call->path, "query", call->query, "role", call->role,
                  "caller", call->caller, "body", call->body == NULL ? "" : call->body, call->length);
    if (json != NULL && strcmp(call->method, "GET") != 0) {
        send_patiently(peers, leader_id, json);
    } else if (peers_send(peers, leader_id, json) != ERR_OK) {
        free(waiting);
        return false;
    }
    waiting->term = peers->options.membership->term;
    waiting->done = done;
    waiting->ctx = ctx;
    waiting->peers = peers;
    waiting->next = peers->calls;
    peers->calls = waiting;
    (void)uv_timer_init(peers->options.loop, &waiting->deadline);
    waiting->deadline.data = waiting;
    (void)uv_timer_start(&waiting->deadline, on_deadline,
                         strcmp(call->method, "GET") == 0       ? LOOK_DEADLINE_MS
                         : ends_with(call->path, "/switchover") ? SWITCHOVER_DEADLINE_MS
                                                                : CHANGE_DEADLINE_MS,
                         0);
    return true;
}

/* --- Answering as the leader. */

static void on_answered(void *ctx, int status, const char *body)
{
    struct visit *visit = ctx;
    send_patiently(visit->peers, visit->from_id,
                   json_pack("{s:s, s:I, s:i, s:s}", "kind", "answer", "id", (json_int_t)visit->id, "status",
                             status, "body", body == NULL ? "" : body));
    free(visit);
}

static bool copy_whole(char *to, size_t size, const char *text)
{
    return (size_t)snprintf(to, size, "%s", text) < size;
}

/* False if any part of the call would be lost: it has a member that this release does not know, or is too long. */
static bool read_call(const json_t *json, struct api_call *call)
{
    const char *kind, *method, *path, *query, *role, *caller;
    json_int_t id;
    return json_unpack((json_t *)(uintptr_t)json, "{s:s, s:I, s:s, s:s, s:s, s:s, s:s, s:s% !}", "kind",
                       &kind, "id", &id, "method", &method, "path", &path, "query", &query, "role", &role,
                       "caller", &caller, "body", &call->body, &call->length) == 0 &&
           copy_whole(call->method, sizeof call->method, method) &&
           copy_whole(call->path, sizeof call->path, path) &&
           copy_whole(call->query, sizeof call->query, query) &&
           copy_whole(call->role, sizeof call->role, role) &&
           copy_whole(call->caller, sizeof call->caller, caller);
}

static void take_call(struct peers *peers, uint32_t from_id, const json_t *json)
{
    struct api_call call = {.is_forwarded = true};
    struct visit *visit = allocate(sizeof *visit);
    *visit = (struct visit){
        .peers = peers, .from_id = from_id, .id = (uint64_t)json_integer_value(json_object_get(json, "id"))};
    if (read_call(json, &call)) {
        peers->options.called(peers->options.data, &call, on_answered, visit);
        return;
    }
    on_answered(visit, TOO_NEW_STATUS, too_new);
}

static uint64_t clock_in(const json_t *json)
{
    return (uint64_t)json_integer_value(json_object_get(json, "clock_ms"));
}

static void take_clock(const struct peers *peers, uint32_t from_id, const json_t *json)
{
    char id[16];
    (void)snprintf(id, sizeof id, "%u", from_id);
    (void)json_object_set_new(peers->ahead_ms, id,
                              json_integer((json_int_t)(clock_in(json) - clock_now_ms())));
}

static void take_hearsay(const struct peers *peers, uint32_t from_id, const json_t *json)
{
    const uint64_t now_ms = clock_now_ms();
    const char *id = PHRASE("%u", from_id);
    json_t *at;
    (void)json_object_set_new(peers->heard_ms, id, json_integer((json_int_t)now_ms));
    (void)json_object_set_new(peers->hearsay_ms, id, json_integer((json_int_t)now_ms));
    json_object_foreach(json_object_get(json, "heard_ms"), id, at)
    {
        const uint64_t ago_ms = clock_in(json) - (uint64_t)json_integer_value(at);
        if (ago_ms < HEARSAY_MS && now_ms - ago_ms > json_count_at(peers->hearsay_ms, id)) {
            (void)json_object_set_new(peers->hearsay_ms, id, json_integer((json_int_t)(now_ms - ago_ms)));
        }
    }
}

/* For how long @json was under way, at most. */
static uint64_t lateness(const struct peers *peers, const json_t *json)
{
    char id[16];
    (void)snprintf(id, sizeof id, "%u", peers->options.membership->self_id);
    const json_t *ahead_ms = json_object_get(json_object_get(json, "ahead_ms"), id);
    uint64_t now_ms = clock_now_ms(), then_ms = clock_in(json) + (uint64_t)json_integer_value(ahead_ms);
    /* An older release does not say, nor does who has yet to hear from us; and our clock may have begun anew since. */
    return ahead_ms != NULL && then_ms < now_ms ? now_ms - then_ms : 0;
}

static void take_observation(struct peers *peers, uint32_t from_id, const json_t *json)
{
    struct observation observation;
    struct error err;
    if (fields_decode(&observation_schema, json_object_get(json, "observation"), &observation, &err) !=
        ERR_OK) {
        log_debug("peer.unreadable", "from=%u message=\"%s\"", from_id, err.message);
        return;
    }
    peers->options.observed(peers->options.data, from_id, lateness(peers, json), &observation);
}

static void take_turn(const struct peers *peers, uint32_t from_id, const json_t *json)
{
    const uint64_t kind = json_count_at(json, "probe");
    if (kind < TURN_NR) {
        peers->options.probed(peers->options.data, from_id,
                              &(struct turn){json_text_at(json, "cluster"), json_text_at(json, "node"),
                                             (enum turn_kind)kind, lateness(peers, json)});
    }
}

void peers_take(struct peers *peers, uint32_t from_id, const void *bytes, size_t length)
{
    json_t *json = json_loadb(bytes, length, 0, NULL);
    const char *kind = json_string_value(json_object_get(json, "kind"));
    if (kind == NULL) {
        log_debug("peer.unreadable", "from=%u message=\"no kind\"", from_id);
    } else if (strcmp(kind, "observation") == 0) {
        take_observation(peers, from_id, json);
    } else if (strcmp(kind, "turn") == 0) {
        take_turn(peers, from_id, json);
    } else if (strcmp(kind, "clock") == 0) {
        take_clock(peers, from_id, json);
        take_hearsay(peers, from_id, json);
    } else if (strcmp(kind, "call") == 0) {
        take_call(peers, from_id, json);
    } else if (strcmp(kind, "answer") == 0) {
        end_call(peers, (uint64_t)json_integer_value(json_object_get(json, "id")),
                 (int)json_integer_value(json_object_get(json, "status")),
                 json_string_value(json_object_get(json, "body")));
    } else {
        peers->options.other(peers->options.data, from_id, kind, json);
    }
    json_decref(json);
}

struct peers *peers_new(const struct peers_options *options)
{
    struct peers *peers = calloc(1, sizeof *peers);
    if (peers != NULL) {
        peers->options = *options;
        peers->unsent = json_array();
        peers->ahead_ms = json_object();
        peers->heard_ms = json_object();
        peers->hearsay_ms = json_object();
    }
    return peers;
}

void peers_free(struct peers *peers)
{
    while (peers->calls != NULL) {
        end_call(peers, peers->calls->id, 503, NULL);
    }
    json_decref(peers->unsent);
    json_decref(peers->ahead_ms);
    json_decref(peers->heard_ms);
    json_decref(peers->hearsay_ms);
    free(peers);
}
