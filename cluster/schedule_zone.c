#include "cluster/schedule_zone.h"

#include "base/json_stream.h"
#include "base/zone.h"

/* Back, for the last slot of a long interval; ahead, for a leader whose surveys fail. */
enum { REACH_S = 750 * 24 * 3600 };

json_t *schedule_zone_describe(const json_t *zone, int64_t now_ms)
{
    struct zone_period periods[ZONE_PERIODS_MAX];
    const char *name = json_text_at(zone, "name");
    const int64_t at_ms = (int64_t)json_count_at(zone, "at_ms");
    if (!zone_exists(name)) {
        return NULL;
    }
    (void)zone_list_periods(name, at_ms / 1000, at_ms / 1000, periods);
    const int at_offset_s = periods[0].offset_s;
    const size_t n = zone_list_periods(name, now_ms / 1000 - REACH_S, now_ms / 1000 + REACH_S, periods);
    json_t *list = json_array();
    for (size_t i = 0; i < n; i++) {
        (void)json_array_append_new(list,
                                    json_pack("[I, i]", (json_int_t)periods[i].from_s, periods[i].offset_s));
    }
    return json_pack("{s:s, s:I, s:i, s:o}", "name", name, "at_ms", (json_int_t)at_ms, "at_offset_s",
                     at_offset_s, "periods", list);
}

bool schedule_zone_is_described(const json_t *zone)
{
    return json_array_size(json_object_get(zone, "periods")) > 0;
}

/* Another program has sent it. */
static int64_t read_ms(const json_t *seconds)
{
    const json_int_t limit = INT64_C(1) << 40, value = json_integer_value(seconds);
    return value > -limit && value < limit ? value * 1000 : 0;
}

int64_t schedule_zone_local_start(const json_t *zone)
{
    return (int64_t)json_count_at(zone, "at_ms") + read_ms(json_object_get(zone, "at_offset_s"));
}

struct period {
    int64_t from_ms, until_ms, offset_ms;
};

/* The first and the last one have no end. */
static struct period read_period(const json_t *periods, size_t i)
{
    const json_t *it = json_array_get(periods, i), *next = json_array_get(periods, i + 1);
    return (struct period){.from_ms = i > 0 ? read_ms(json_array_get(it, 0)) : INT64_MIN,
                           .until_ms = next != NULL ? read_ms(json_array_get(next, 0)) : INT64_MAX,
                           .offset_ms = read_ms(json_array_get(it, 1))};
}

int64_t schedule_zone_find_slot(const json_t *zone, int64_t every_ms, int64_t now_ms)
{
    const json_t *periods = json_object_get(zone, "periods");
    int64_t reached_ms = 0; /* The latest time that the clocks have shown. */
    for (size_t i = 0; i < json_array_size(periods); i++) {
        const struct period period = read_period(periods, i);
        const int64_t last_ms = (now_ms < period.until_ms ? now_ms : period.until_ms - 1) + period.offset_ms;
        if (period.from_ms <= now_ms && last_ms > reached_ms) {
            reached_ms = last_ms;
        }
    }
    const int64_t since_ms = reached_ms - schedule_zone_local_start(zone);
    const int64_t shown_ms = reached_ms - (since_ms % every_ms + every_ms) % every_ms;
    for (size_t i = 0;; i++) {
        const struct period period = read_period(periods, i);
        const int64_t slot_ms = shown_ms - period.offset_ms;
        if (slot_ms < period.until_ms) {
            return slot_ms > period.from_ms ? slot_ms : period.from_ms;
        }
    }
}
