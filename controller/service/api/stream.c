#include "controller/service/api/stream.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "cluster/reasons.h"
#include "controller/service/api/feed_internal.h"
#include "controller/service/api/internal.h"

enum { EVENTS_PER_WRITE = 32 }; /* A long replay takes turns with the rest of the loop. */

static void wake(struct subscription *subscription)
{
    if (!subscription->is_woken) {
        subscription->is_woken = true;
        subscription->wake(subscription->data);
    }
}

/* @cluster NULL: all of them. */
static bool follows(const struct subscription *subscription, const char *cluster)
{
    return cluster == NULL || *subscription->cluster == '\0' || strcmp(subscription->cluster, cluster) == 0;
}

static void on_changed(void *data, const char *cluster)
{
    const struct api *api = data;
    for (struct subscription *it = api->stream.subscriptions; it != NULL; it = it->next) {
        if (follows(it, cluster)) {
            wake(it);
        }
    }
}

void stream_open(struct api *api)
{
    api->source.feed->changed = on_changed;
    api->source.feed->data = api;
}

void stream_close(struct api *api)
{
    api->source.feed->changed = NULL;
    while (api->stream.subscriptions != NULL) {
        stream_leave(api->stream.subscriptions);
    }
}

void stream_leave(struct subscription *subscription)
{
    if (subscription->api == NULL) {
        return;
    }
    struct stream *stream = &subscription->api->stream;
    struct subscription **at = &stream->subscriptions;
    while (*at != subscription) {
        at = &(*at)->next;
    }
    *at = subscription->next;
    stream->n_subscriptions--;
    subscription->api = NULL;
}

/* Ticks are counted instead of time, so that a controller that was paused does not blame its subscribers. */
void stream_tick(struct api *api)
{
    struct stream *stream = &api->stream;
    struct raftlog_status raft = {0};
    if (stream->subscriptions != NULL) {
        api->source.raft(api->source.data, &raft);
    }
    stream->ticks++;
    stream->leaderless_ticks = raft.leader_id == 0 ? stream->leaderless_ticks + 1 : 0;
    for (struct subscription *it = stream->subscriptions, *next; it != NULL; it = next) {
        next = it->next;
        if (it->is_woken && ++it->stalled_ticks > STREAM_PATIENCE_TICKS) {
            stream->n_dropped++;
            stream_leave(it);
            it->drop(it->data);
            continue;
        }
        it->ahead_ticks = it->cursor > raft.applied_index && raft.leader_id != 0 ? it->ahead_ticks + 1 : 0;
        /* This controller should have caught up by now. "pgregentd --recover" has lost the end of the log. */
        it->has_missed |= it->ahead_ticks > STREAM_PATIENCE_TICKS;
        it->needs_heartbeat |= stream->ticks % STREAM_PATIENCE_TICKS == 0;
        if (it->has_missed || it->needs_states || it->needs_heartbeat ||
            stream->leaderless_ticks > STREAM_PATIENCE_TICKS) {
            wake(it);
        }
    }
}

/* --- Writing */

static void write_event(const struct subscription *subscription, FILE *out, const char *type,
                        const char *data)
{
    (void)fprintf(out, "id: %s-%" PRIu64 "\nevent: %s\ndata: {\"id\":\"%s-%" PRIu64 "\",%s\n\n",
                  subscription->group, subscription->cursor, type, subscription->group, subscription->cursor,
                  data + 1);
}

static bool write_present(const struct subscription *subscription, FILE *out, const char *type,
                          const struct record *record, const char *what)
{
    char *data = feed_describe(type, record, clock_wall_ms(), what);
    if (data == NULL) {
        return false;
    }
    write_event(subscription, out, type, data);
    free(data);
    return true;
}

static void describe_state(const struct record *record, char *ret_text)
{
    if (record->primary >= NODES_MAX) {
        (void)snprintf(ret_text, TEXT_SIZE, "not adopted yet");
    } else if (record_is_unsettled(record)) {
        (void)snprintf(ret_text, TEXT_SIZE, "a %s %s %s is in progress", recovery_title(&record->recovery),
                       record->recovery.restarts ? "of" : "from", record->recovery.old_primary_name);
    } else {
        (void)snprintf(ret_text, TEXT_SIZE, "%s is the primary", record->nodes[record->primary].spec.name);
    }
}

static bool write_states(const struct subscription *subscription, FILE *out)
{
    const struct api_source *source = &subscription->api->source;
    const struct core *cores[CLUSTERS_SHOWN_MAX];
    unsigned n = source->clusters(source->data, cores, CLUSTERS_SHOWN_MAX);
    bool is_written = true;
    for (unsigned i = 0; is_written && i < n && i < CLUSTERS_SHOWN_MAX; i++) {
        char what[TEXT_SIZE];
        if (follows(subscription, cores[i]->cluster)) {
            describe_state(&cores[i]->record, what);
            is_written = write_present(subscription, out, "state", &cores[i]->record, what);
        }
    }
    return is_written;
}

/* false: there are more. */
static bool write_events(struct subscription *subscription, FILE *out)
{
    for (unsigned n = 0; n < EVENTS_PER_WRITE;) {
        const struct feed_event *event = feed_next(subscription->api->source.feed, subscription->cursor);
        if (event == NULL) {
            return true;
        }
        subscription->cursor = event->index;
        if (follows(subscription, event->cluster)) {
            write_event(subscription, out, event->type, event->data);
            n++;
        }
    }
    return false;
}

bool stream_write(struct subscription *subscription, FILE *out)
{
    const struct api *api = subscription->api;
    /* A controller that is cut off would keep its subscribers from hearing of a failover. */
    if (api == NULL || api->stream.leaderless_ticks > STREAM_PATIENCE_TICKS) {
        return false;
    }
    struct raftlog_status raft;
    api->source.raft(api->source.data, &raft);
    subscription->is_woken = false;
    subscription->stalled_ticks = 0;
    if (subscription->has_missed || subscription->cursor < api->source.feed->floor) {
        subscription->cursor = raft.applied_index;
        subscription->has_missed = false;
        subscription->needs_states = true;
        /* A controller that is stopping has no state to give. */
        if (raft.applied_index == 0 ||
            !write_present(subscription, out, "missed", NULL, "some events may have been missed")) {
            return false;
        }
    }
    if (!write_events(subscription, out)) {
        wake(subscription);
        return true;
    }
    /* A subscriber that comes from a controller further ahead must not be given an older state. */
    if (subscription->cursor <= raft.applied_index) {
        subscription->cursor = raft.applied_index;
        if (subscription->needs_states && !write_states(subscription, out)) {
            return false;
        }
        subscription->needs_states = false;
    }
    if (subscription->needs_heartbeat) {
        subscription->needs_heartbeat = false;
        (void)fprintf(out, ": heartbeat\nid: %s-%" PRIu64 "\n\n", subscription->group, subscription->cursor);
    }
    return true;
}

/* --- Subscribing */

/* An id is "GROUP-INDEX". false: @id is none. */
static bool resume_after(struct subscription *subscription, const char *id)
{
    const char *dash = strrchr(id, '-');
    size_t digits = dash == NULL ? 0 : strlen(dash + 1), length = strlen(subscription->group);
    if (digits == 0 || digits > 19 || strspn(dash + 1, "0123456789") != digits) {
        return false;
    }
    subscription->cursor = strtoull(dash + 1, NULL, 10);
    subscription->has_missed = (size_t)(dash - id) != length || strncmp(id, subscription->group, length) != 0;
    return true;
}

void stream_subscribe(struct exchange *exchange)
{
    struct api *api = exchange->api;
    struct subscription *subscription = exchange->call.subscription, unused = {0};
    struct raftlog_status raft;
    char after[EVENT_ID_SIZE];
    const char *id = *exchange->call.last_event_id != '\0' ? exchange->call.last_event_id
                                                           : argument(exchange, "after", after, sizeof after);
    subscription = subscription == NULL ? &unused : subscription;
    api->source.raft(api->source.data, &raft);
    (void)snprintf(subscription->group, sizeof subscription->group, "%.8s", raft.group);
    (void)argument(exchange, "cluster", subscription->cluster, sizeof subscription->cluster);
    subscription->cursor = raft.applied_index;
    if (*id != '\0' && !resume_after(subscription, id)) {
        answer_error(exchange, ERR_INVALID, NULL, "Pass the id of the last event that you received.",
                     "\"%s\" is not an event id", id);
    } else if (raft.leader_id == 0 || api->server == NULL) {
        answer_problem(exchange, ERR_NOT_LEADER, NULL,
                       PROBLEM(.code = REASON_NO_LEADER,
                               .message = "this controller knows no leader, so it would not hear of events",
                               .hint = "Subscribe at another controller, or try again."));
    } else if (*id == '\0' && *subscription->cluster != '\0' &&
               api->source.cluster(api->source.data, subscription->cluster) == NULL) {
        /* One that resumes may have yet to hear that its cluster was forgotten. */
        answer_problem(exchange, ERR_NOT_FOUND, NULL,
                       PROBLEM(.code = "unknown_cluster",
                               .message = PHRASE("there is no cluster %s", subscription->cluster),
                               .hint = "Run \"pgregent status\" to list the clusters."));
    } else if (api->stream.n_subscriptions >= SUBSCRIBERS_MAX) {
        answer_problem(
            exchange, ERR_UNREACHABLE, NULL,
            PROBLEM(.code = "limit_reached",
                    .message = PHRASE("this controller already has %d subscribers", SUBSCRIBERS_MAX),
                    .hint = "Subscribe at another controller."));
    } else {
        if (subscription != &unused) {
            subscription->api = api;
            subscription->needs_states = true;
            subscription->next = api->stream.subscriptions;
            api->stream.subscriptions = subscription;
            api->stream.n_subscriptions++;
            api->stream.leaderless_ticks = 0;
        }
        answer_text(exchange, 200, "");
    }
}
