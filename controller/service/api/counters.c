#include "controller/service/api/counters.h"

#include <stdlib.h>
#include <string.h>

#include "base/json_each.h"
#include "base/memory.h"
#include "controller/act/steps/ledger.h"
#include "controller/service/api/internal.h"

enum {
    BUCKETS = 10,
    HOOK_SERIES_MAX = 256, /* Per cluster. Renamed hooks would otherwise pile up. */
    PHASES = STEP_CLOSED - STEP_BEGUN,
};

static const uint64_t recovery_bounds_ms[BUCKETS] = {10, 25, 100, 250, 500, 1000, 2500, 10000, 60000, 600000};
/* A re-clone is a hook too. */
static const uint64_t hook_bounds_ms[BUCKETS] = {25,    100,   250,    1000,    2500,
                                                 10000, 60000, 600000, 3600000, 21600000};

/* Each phase is the work between two steps of a recovery. */
static const char *const phase_names[PHASES] = {"freeze",  "choose",   "prepare",
                                                "promote", "reattach", "redirect"};

enum kind { KIND_FAILOVER, KIND_SWITCHOVER, KIND_RESTART, KIND_NR };
static const char *const kind_names[KIND_NR] = {"failover", "switchover", "restart"};

enum outcome { OUTCOME_COMPLETED, OUTCOME_ROLLED_BACK, OUTCOME_FORCED, OUTCOME_NR };
static const char *const outcome_names[OUTCOME_NR] = {"completed", "rolled_back", "forced"};

struct histogram {
    uint64_t buckets[BUCKETS]; /* Cumulative. */
    uint64_t count, sum_ms;
};

struct hook_series {
    char name[HOOK_NAME_SIZE];
    enum hook_event event;
    uint64_t failures;
    struct histogram durations;
    struct hook_series *next;
};

struct cluster_counters {
    char cluster[NAME_SIZE];
    uint64_t recoveries[KIND_NR][OUTCOME_NR];
    struct histogram durations[KIND_NR], phases[KIND_NR][PHASES];
    struct hook_series *hooks; /* Owned list. */
    struct cluster_counters *next;
};

/* --- Counting */

static struct cluster_counters **find_cluster(struct counters *counters, const char *cluster)
{
    struct cluster_counters **at = &counters->clusters;
    while (*at != NULL && strcmp((*at)->cluster, cluster) != 0) {
        at = &(*at)->next;
    }
    return at;
}

static struct cluster_counters *get_cluster(struct counters *counters, const char *cluster)
{
    struct cluster_counters **at = find_cluster(counters, cluster);
    if (*at == NULL) {
        *at = allocate(sizeof **at);
        (void)snprintf((*at)->cluster, NAME_SIZE, "%s", cluster);
    }
    return *at;
}

/* NULL: there are too many. */
static struct hook_series *get_hook(struct cluster_counters *cluster, const char *name, enum hook_event event)
{
    struct hook_series **at = &cluster->hooks;
    unsigned n = 0;
    for (; *at != NULL && ((*at)->event != event || strcmp((*at)->name, name) != 0); n++) {
        at = &(*at)->next;
    }
    if (*at == NULL && n < HOOK_SERIES_MAX) {
        *at = allocate(sizeof **at);
        (*at)->event = event;
        (void)snprintf((*at)->name, HOOK_NAME_SIZE, "%s", name);
    }
    return *at;
}

static void drop_cluster(struct cluster_counters **at)
{
    struct cluster_counters *cluster = *at;
    *at = cluster->next;
    while (cluster->hooks != NULL) {
        struct hook_series *hook = cluster->hooks;
        cluster->hooks = hook->next;
        free(hook);
    }
    free(cluster);
}

void counters_forget(struct counters *counters, const char *cluster)
{
    struct cluster_counters **at = find_cluster(counters, cluster);
    if (*at != NULL) {
        drop_cluster(at);
    }
}

void counters_release(struct counters *counters)
{
    while (counters->clusters != NULL) {
        drop_cluster(&counters->clusters);
    }
}

/* The check of a frontend is recorded like a hook, but without a duration. */
static bool is_timed(const struct hook_series *hook)
{
    return strncmp(hook->name, FRONTEND_PREFIX, strlen(FRONTEND_PREFIX)) != 0;
}

static void observe(struct histogram *histogram, const uint64_t *bounds_ms, uint64_t ms)
{
    for (unsigned i = 0; i < BUCKETS; i++) {
        histogram->buckets[i] += ms <= bounds_ms[i];
    }
    histogram->count++;
    histogram->sum_ms += ms;
}

/* The two times may come from the wall clocks of different leaders. */
static uint64_t elapsed_ms(int64_t from_ms, int64_t to_ms)
{
    return to_ms > from_ms ? (uint64_t)to_ms - (uint64_t)from_ms : 0;
}

static enum kind kind_of(const struct recovery *recovery)
{
    return recovery->kind == RECOVERY_FAILOVER ? KIND_FAILOVER
           : recovery->restarts                ? KIND_RESTART
                                               : KIND_SWITCHOVER;
}

void counters_add(struct counters *counters, const struct entry *entry, const struct feed_mark *before,
                  const struct record *record)
{
    struct cluster_counters *cluster = get_cluster(counters, record->settings.cluster);
    const struct recovery *recovery = &record->recovery;
    enum kind kind = kind_of(recovery);
    for (unsigned i = 0; entry->kind == ENTRY_HOOKS && i < entry->n_hooks; i++) {
        struct hook_series *hook = get_hook(cluster, entry->hooks[i].name, entry->hooks[i].event);
        if (hook != NULL && entry->hooks[i].attempts > 0) {
            hook->failures += !entry->hooks[i].done;
            if (is_timed(hook)) {
                observe(&hook->durations, hook_bounds_ms, entry->hooks[i].took_ms);
            }
        }
    }
    if (before->step == STEP_NONE || recovery->step <= before->step) {
        return;
    }
    observe(&cluster->phases[kind][before->step - STEP_BEGUN], recovery_bounds_ms,
            elapsed_ms(before->step_time_ms, entry->time_ms));
    /* Not at its close, which a failing hook can put off for ever. */
    if (recovery->step == STEP_COMMITTED) {
        cluster->recoveries[kind][recovery->accept_loss                          ? OUTCOME_FORCED
                                  : recovery->rolled_back && !recovery->restarts ? OUTCOME_ROLLED_BACK
                                                                                 : OUTCOME_COMPLETED]++;
        observe(&cluster->durations[kind], recovery_bounds_ms,
                elapsed_ms(recovery->began_ms, entry->time_ms));
    }
}

/* --- Writing */

struct series {
    const char *name, *cluster;
    const char *labels[2][2]; /* Name and value; the second pair is optional. */
};

/* Leaves the label set open. */
static void begin_sample(FILE *out, const struct series *series, const char *suffix)
{
    (void)fprintf(out, "%s%s{cluster=\"%s\"", series->name, suffix, series->cluster);
    for (unsigned i = 0; i < 2 && series->labels[i][0] != NULL; i++) {
        exposition_label(out, series->labels[i][0], series->labels[i][1]);
    }
}

static void write_count(FILE *out, const struct series *series, const char *suffix, uint64_t count)
{
    begin_sample(out, series, suffix);
    (void)fprintf(out, "} %llu\n", (unsigned long long)count);
}

static void write_histogram(FILE *out, const struct series *series, const struct histogram *histogram,
                            const uint64_t *bounds_ms)
{
    for (unsigned i = 0; i < BUCKETS; i++) {
        begin_sample(out, series, "_bucket");
        (void)fprintf(out, ",le=\"%g\"} %llu\n", (double)bounds_ms[i] / 1e3,
                      (unsigned long long)histogram->buckets[i]);
    }
    begin_sample(out, series, "_bucket");
    (void)fprintf(out, ",le=\"+Inf\"} %llu\n", (unsigned long long)histogram->count);
    begin_sample(out, series, "_sum");
    (void)fprintf(out, "} %.3f\n", (double)histogram->sum_ms / 1e3);
    write_count(out, series, "_count", histogram->count);
}

static void write_recoveries(FILE *out, const char *name, const struct cluster_counters *cluster)
{
    for (unsigned kind = 0; kind < KIND_NR; kind++) {
        for (unsigned outcome = 0; outcome < OUTCOME_NR; outcome++) {
            const struct series series = {
                name, cluster->cluster, {{"kind", kind_names[kind]}, {"outcome", outcome_names[outcome]}}};
            write_count(out, &series, "", cluster->recoveries[kind][outcome]);
        }
    }
}

static void write_durations(FILE *out, const char *name, const struct cluster_counters *cluster)
{
    for (unsigned kind = 0; kind < KIND_NR; kind++) {
        const struct series series = {name, cluster->cluster, {{"kind", kind_names[kind]}}};
        write_histogram(out, &series, &cluster->durations[kind], recovery_bounds_ms);
    }
}

static void write_phases(FILE *out, const char *name, const struct cluster_counters *cluster)
{
    for (unsigned kind = 0; kind < KIND_NR; kind++) {
        for (unsigned phase = 0; phase < PHASES; phase++) {
            const struct series series = {
                name, cluster->cluster, {{"kind", kind_names[kind]}, {"phase", phase_names[phase]}}};
            write_histogram(out, &series, &cluster->phases[kind][phase], recovery_bounds_ms);
        }
    }
}

static struct series hook_series_of(const char *name, const struct cluster_counters *cluster,
                                    const struct hook_series *hook)
{
    return (struct series){
        name, cluster->cluster, {{"hook", hook->name}, {"event", hook_event_names[hook->event]}}};
}

static void write_hook_durations(FILE *out, const char *name, const struct cluster_counters *cluster)
{
    for (const struct hook_series *hook = cluster->hooks; hook != NULL; hook = hook->next) {
        const struct series series = hook_series_of(name, cluster, hook);
        if (is_timed(hook)) {
            write_histogram(out, &series, &hook->durations, hook_bounds_ms);
        }
    }
}

static void write_hook_failures(FILE *out, const char *name, const struct cluster_counters *cluster)
{
    for (const struct hook_series *hook = cluster->hooks; hook != NULL; hook = hook->next) {
        const struct series series = hook_series_of(name, cluster, hook);
        write_count(out, &series, "", hook->failures);
    }
}

static void add_configured_hooks(struct cluster_counters *cluster, const struct api_source *source,
                                 const struct settings *settings)
{
    for (int event = HOOK_NONE + 1; event < HOOK_EVENT_NR; event++) {
        json_t *names = hook_names(source, cluster->cluster, (enum hook_event)event);
        JSON_EACH (name, names) {
            (void)get_hook(cluster, json_string_value(name), (enum hook_event)event);
        }
        json_decref(names);
    }
    for (unsigned i = 0; i < settings->n_frontends; i++) {
        (void)get_hook(cluster, PHRASE(FRONTEND_PREFIX "%s", settings->frontends[i].name), HOOK_SWITCH);
    }
}

void counters_write(struct counters *counters, const struct api_source *source, FILE *out,
                    const struct core *const *cores, unsigned n)
{
    static const struct {
        const char *name, *type, *help;
        void (*write)(FILE *out, const char *name, const struct cluster_counters *cluster);
    } families[] = {
        {"pgregent_recoveries_total", "counter",
         "Recoveries that established a primary while this controller led.", write_recoveries},
        {"pgregent_recovery_duration_seconds", "histogram",
         "From the start of a recovery until the primary accepts commits.", write_durations},
        {"pgregent_recovery_phase_duration_seconds", "histogram", "Duration of each phase of a recovery.",
         write_phases},
        {"pgregent_hook_duration_seconds", "histogram", "Duration of each recorded run of a hook.",
         write_hook_durations},
        {"pgregent_hook_failures_total", "counter", "Recorded runs of a hook that failed.",
         write_hook_failures},
    };
    for (unsigned i = 0; i < n; i++) {
        add_configured_hooks(get_cluster(counters, cores[i]->cluster), source, &cores[i]->record.settings);
    }
    for (size_t f = 0; f < sizeof families / sizeof families[0]; f++) {
        exposition_family(out, families[f].name, families[f].type, families[f].help);
        for (unsigned i = 0; i < n; i++) {
            families[f].write(out, families[f].name, get_cluster(counters, cores[i]->cluster));
        }
    }
}
