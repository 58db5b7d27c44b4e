#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "controller/service/api/feed_internal.h"
#include "controller/service/api/internal.h"

struct feed *feed_new(void)
{
    return allocate(sizeof(struct feed));
}

static void drop_oldest(struct feed *feed)
{
    feed->floor = feed->ring[feed->first].index;
    free(feed->ring[feed->first].data);
    feed->first = (feed->first + 1) % FEED_EVENTS_MAX;
    feed->n--;
}

static void drop_all(struct feed *feed)
{
    while (feed->n > 0) {
        drop_oldest(feed);
    }
}

void feed_free(struct feed *feed)
{
    if (feed != NULL) {
        drop_all(feed);
        counters_release(&feed->counters);
        free(feed);
    }
}

struct feed_mark feed_mark(const struct record *record)
{
    return (struct feed_mark){.epoch = record->epoch,
                              .committed_epoch = record->committed_epoch,
                              .step = record->recovery.step,
                              .step_time_ms = record->recovery.step_time_ms[record->recovery.step]};
}

const struct feed_event *feed_next(const struct feed *feed, uint64_t index)
{
    unsigned low = 0, high = feed->n;
    while (low < high) {
        unsigned middle = (low + high) / 2;
        if (feed->ring[(feed->first + middle) % FEED_EVENTS_MAX].index <= index) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low == feed->n ? NULL : &feed->ring[(feed->first + low) % FEED_EVENTS_MAX];
}

char *feed_describe(const char *type, const struct record *record, int64_t time_ms, const char *what)
{
    const struct node_spec *primary =
        record != NULL && record->primary < NODES_MAX ? &record->nodes[record->primary].spec : NULL;
    /* The event that closes a recovery still names it. */
    bool has_recovery = record != NULL && (record_is_recovering(record) || strcmp(type, "recovery") == 0);
    json_t *json =
        json_pack("{s:s, s:o, s:s?, s:o, s:s?, s:s?, s:o, s:o, s:o}", "type", type, "time",
                  report_time(time_ms), "cluster", record == NULL ? NULL : record->settings.cluster, "epoch",
                  record == NULL ? json_null() : json_integer(record->epoch), "primary",
                  primary == NULL ? NULL : primary->name, "host", primary == NULL ? NULL : primary->host,
                  "port", primary == NULL ? json_null() : json_integer(primary->port), "recovery",
                  has_recovery ? show_last_recovery(record) : json_null(), "what",
                  fields_encode_text(what, strlen(what) + 1));
    char *text = json == NULL ? NULL : json_dumps(json, JSON_COMPACT);
    json_decref(json);
    return text;
}

/* For the steps that leave no notice in the record. */
static void describe_step(const struct record *record, char *ret_text)
{
    static const char *const sentences[STEP_NR] = {
        [STEP_REVOKED] = "can no longer acknowledge commits",
        [STEP_CHOSEN] = "was chosen",
        [STEP_PROMOTING] = "is being promoted",
        [STEP_PROMOTED] = "was promoted",
        [STEP_COMMITTED] = "is the primary and accepts commits",
    };
    const struct recovery *recovery = &record->recovery;
    const char *sentence = sentences[recovery->step];
    (void)snprintf(ret_text, TEXT_SIZE, "%s: %s %s", recovery_title(recovery),
                   recovery->step < STEP_CHOSEN ? recovery->old_primary_name : recovery->candidate_name,
                   sentence == NULL ? step_names[recovery->step] : sentence);
}

/* NULL: the entry is not worth an event. */
static const char *classify(const struct feed_mark *before, const struct record *record, bool has_notice)
{
    if (record->forgotten) {
        return "forgotten";
    }
    if (record->committed_epoch != before->committed_epoch) {
        return "primary";
    }
    if (record->recovery.step != before->step || record->epoch != before->epoch) {
        return "recovery";
    }
    return has_notice ? "notice" : NULL;
}

void feed_add(struct feed *feed, uint64_t index, const struct entry *entry, const struct feed_mark *before,
              const struct record *record, bool leads)
{
    if (feed == NULL) {
        return;
    }
    if (record->forgotten) {
        counters_forget(&feed->counters, record->settings.cluster);
    } else if (leads) {
        counters_add(&feed->counters, entry, before, record);
    }
    const struct notice *notice = record->n_notices == 0 ? NULL : &record->notices[record->n_notices - 1];
    bool has_notice = notice != NULL && notice->version == record->version;
    const char *type = classify(before, record, has_notice);
    if (type == NULL) {
        return;
    }
    char step[TEXT_SIZE];
    describe_step(record, step);
    char *data = feed_describe(type, record, entry->time_ms, has_notice ? notice->text : step);
    if (data == NULL) {
        feed_restore(feed, index); /* Subscribers are told that they missed it. */
        return;
    }
    if (feed->n == FEED_EVENTS_MAX) {
        drop_oldest(feed);
    }
    struct feed_event *event = &feed->ring[(feed->first + feed->n++) % FEED_EVENTS_MAX];
    *event = (struct feed_event){.index = index, .type = type, .data = data};
    (void)memcpy(event->cluster, record->settings.cluster, NAME_SIZE);
    if (feed->changed != NULL) {
        feed->changed(feed->data, event->cluster);
    }
}

void feed_restore(struct feed *feed, uint64_t index)
{
    if (feed == NULL) {
        return;
    }
    drop_all(feed);
    feed->floor = index;
    if (feed->changed != NULL) {
        feed->changed(feed->data, NULL);
    }
}
