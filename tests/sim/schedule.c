#include "tests/sim/schedule.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"

enum { ACCIDENT_TRIES = 16 }; /* Most that are drawn cannot happen. */
enum { LAYOUT_TRIES = 16 };
enum { CLOCK_EVENTS = 4 }; /* So many times more at PACE_CLOCK, where most are ticks. */

#define OPTION_MAP(X)                                                                                        \
    X(servers)                                                                                               \
    X(acks)                                                                                                  \
    X(first)                                                                                                 \
    X(block)                                                                                                 \
    X(manual)                                                                                                \
    X(patient)                                                                                               \
    X(never)                                                                                                 \
    X(prefer)                                                                                                \
    X(aside)                                                                                                 \
    X(cascade)                                                                                               \
    X(hold)                                                                                                  \
    X(held)                                                                                                  \
    X(sites)                                                                                                 \
    X(west)                                                                                                  \
    X(north)                                                                                                 \
    X(other)                                                                                                 \
    X(routes)                                                                                                \
    X(format)                                                                                                \
    X(restores)                                                                                              \
    X(backlog)                                                                                               \
    X(dirty)                                                                                                 \
    X(moved)                                                                                                 \
    X(stop_hook) X(fence) X(engines) X(rush) X(settle) X(gone) X(fate) X(sequel) X(anew) X(hands) X(agents)

/* "servers=3 acks=1" */
static void read_options(const char *line, struct options *options)
{
#define X(name)                                                                                              \
    if (strstr(line, #name "=") != NULL) {                                                                   \
        (void)sscanf(strstr(line, #name "="), #name "=%u", &options->name);                                  \
    }
    OPTION_MAP(X)
#undef X
}

/* A schedule begins with a cluster that is taken over, unless it is in a rush, and may end in peace. */

static void begin(struct world *world, const struct options *options)
{
    world_init(world, options);
    raft_replace_leader(world);
    while (!operator_ask(world, REQUEST_APPLY, 0, false) && world->violation[0] == '\0') {
        (void)(raft_work(world) || controllers_tick(world));
    }
    if (options->rush == 0) {
        calm_settle(world);
    }
    if (options->routes != 0) {
        hosts_init(world);
    }
}

static void end(struct world *world)
{
    if (world->options.settle != 0 && world->violation[0] == '\0') {
        trace(world, "--- all faults heal");
        calm_heal(world);
        sequel_take_at_word(world);
        calm_settle(world);
        calm_watch(world);
        held_restore_hosts(world);
        sequel_play(world);
        if (world->options.anew != 0) {
            calm_begin_anew(world);
        }
    }
}

static void draw_options(uint64_t *random, struct options *options)
{
    options->servers = 2 + random_below(random, 4);
    options->acks = options->servers > 3 ? 1 + random_below(random, 2) : 1;
    if (random_below(random, 8) == 0) { /* Whatever may be specified, from nobody to all standbys. */
        options->acks = random_below(random, options->servers);
    }
    options->first = random_below(random, 4) == 0;
    options->block = random_below(random, 4) == 0;
    options->stop_hook = random_below(random, 2);
    options->rush = random_below(random, 8) == 0;
    options->settle = random_below(random, 4) == 0;
    options->gone = options->servers > 2 && random_below(random, 3) == 0
                        ? GONE_STANDBY + random_below(random, 2)
                        : GONE_NOBODY;
    options->manual = random_below(random, 16) == 0;
    options->patient = random_below(random, 8) == 0;
    options->never = random_below(random, 8) == 0 ? random_below(random, 1U << options->servers) : 0;
    options->prefer = random_below(random, 4) == 0 ? random_below(random, 1U << options->servers) : 0;
    bool has_spare = options->block == 0; /* Else each of them is needed. */
    options->aside =
        has_spare && random_below(random, 8) == 0 ? random_below(random, 1U << options->servers) : 0;
    options->moved = 0;
    options->fence = random_below(random, 4) == 0;
    options->hands = random_below(random, 4) == 0 ? 7 : 0;
    options->anew = random_below(random, 4) == 0;
    options->engines = random_below(random, 16) == 0;
    options->fate = random_below(random, FATE_NR);
    options->sequel = random_below(random, SEQUEL_NR);
    if (options->aside != 0 && random_below(random, 2) == 0) { /* Delayed standbys: see probe.c. */
        options->never |= options->aside;
    }
    options->cascade = 0;
    if (has_spare && options->servers > 2 && random_below(random, 8) == 0) {
        options->cascade = random_below(random, 1U << options->servers) & ~3U;
        options->aside |= options->cascade;
        options->never |= options->cascade;
    }
    options->agents = random_below(random, 3) == 0;
    options->hold = options->agents != 0 && random_below(random, 4) == 0;
    uint64_t aside = ~*random; /* So that the seed's other draws are the same in both formats. */
    options->format = random_below(&aside, 4) == 0 ? 2 : 3;
    options->restores = options->format == 3 && random_below(&aside, 6) == 0;
    options->backlog = random_below(&aside, 3) == 0;
    options->routes = random_below(&aside, 8) == 0;
    options->held = options->routes == 0 && random_below(&aside, 3) == 0;
    if (options->hold != 0 && options->format == 3 && options->restores == 0 &&
        random_below(&aside, 2) == 0) {
        options->hold = HOLD_FOR_ROOM;
        options->format = 6;
    }
}

/* A layout in which each server has `acks` others outside its site. False: none was found, as there may be none. */
static bool draw_layout(uint64_t *random, struct options *options)
{
    const bool has_witness = random_below(random, 2) == 0;
    for (unsigned tries = 0; tries < LAYOUT_TRIES; tries++) {
        options->west = options->north = 0;
        for (unsigned i = 1; i < options->servers; i++) {
            const unsigned site = random_below(random, SITES - has_witness);
            options->west |= (unsigned)(site == 1) << i;
            options->north |= (unsigned)(site == 2) << i;
        }
        if (site_fewest_remote(options) >= options->acks) {
            return true;
        }
    }
    return false;
}

/* With a chance of their own, so that they change nothing in the other worlds. @given overrides all that was drawn. */
static void draw_sites(uint64_t random, const char *given, struct options *options)
{
    options->sites = random_below(&random, 4) == 0;
    options->other = random_below(&random, 8) != 0;
    options->west = options->north = 0;
    options->dirty = (uint32_t)(random >> 63);
    read_options(given, options);
    if (options->sites != 0) {
        options->block |= options->aside == 0 && random_below(&random, 4) == 0;
        options->sequel = random_below(&random, 2) == 0 ? SEQUEL_SITE : options->sequel;
        read_options(given, options);
    }
    if (options->sites == 0 || ((options->west | options->north) == 0 && !draw_layout(&random, options))) {
        options->other = 0;
    }
}

/* The rarest situations lie behind long chains, so a search for those leaps more often. */
static enum pace draw_pace(uint64_t *random, const struct plan *plan)
{
    bool leaps = random_below(random, plan->situations != NULL ? 2 : 16) == 0;
    return leaps ? PACE_LEAPS : random_below(random, 2) == 0 ? PACE_STRIDES : PACE_STEPS;
}

/* A world has only so much WAL, and so many timelines, entries and lists. A third of them is kept for the end: without any no cluster gets well. */
static bool has_room(const struct world *world)
{
    bool is_free = true;
    for (unsigned i = 0; i < world->options.servers; i++) {
        const struct files *disk = &world->servers[i].disk;
        is_free &= disk->len < WAL_MAX * 2 / 3 && disk->history.n < PARTS_MAX * 2 / 3;
    }
    return is_free && world->raft.n_proposed < LOG_MAX * 2 / 3 && world->n_lists < LISTS_MAX * 2 / 3;
}

/* A schedule that is being drawn. */
struct draft {
    struct world *world;
    const struct plan *plan;
    struct schedule *schedule;
    uint64_t random;
    struct odds odds;
    bool after_entry; /* The last move has committed one. */
    bool is_spent;    /* Its world has no room left. */
};

static bool goes_on(const struct draft *draft)
{
    return draft->schedule->n < SCHEDULE_MAX && !draft->is_spent && draft->world->violation[0] == '\0';
}

/* Makes the move, and writes it down. False: it cannot happen now. */
static bool add(struct draft *draft, struct choice choice)
{
    struct world *world = draft->world;
    struct schedule *schedule = draft->schedule;
    const uint64_t version = world->truth.version;
    schedule->choices[schedule->n] = choice; /* Before it is made: it may end in an assertion. */
    bool happened = move_make(world, &choice);
    schedule->n += happened;
    draft->is_spent = happened && !has_room(world);
    draft->after_entry = world->truth.version != version;
    if (draft->after_entry && draft->plan->situations != NULL && goes_on(draft)) {
        situations_visit(draft->plan->situations, world, schedule);
    }
    return happened;
}

/* The world of @earlier, but for what only its end depends on, and for what else people may do. */
static void take_options(struct options *options, const struct schedule *earlier)
{
    const struct options drawn = *options;
    *options = earlier->options;
    options->settle = drawn.settle;
    options->fate = drawn.fate;
    options->sequel = drawn.sequel;
    options->backlog = drawn.backlog;
    options->anew = drawn.anew;
    options->hands |= drawn.hands;
}

/* Which one a schedule begins like; NULL: none. The caller frees it. */
static struct schedule *choose_earlier(const struct plan *plan, uint64_t *random)
{
    const struct schedule *earlier = NULL;
    if (plan->situations != NULL && random_below(random, 8) != 0) {
        earlier = situations_choose(plan->situations, random);
    } else if (plan->n_given > 0 && (plan->situations == NULL || random_below(random, 4) != 0)) {
        earlier = plan->given[random_below(random, plan->n_given)];
    }
    return earlier == NULL ? NULL : schedule_copy(earlier);
}

/* The moves of @earlier: as they are, up to any of them, or with a few accidents in between and a few moves less. Most accidents leave
 * its course as it is, so a long chain that chance has put together once is tried with one more link anywhere. */
static void begin_like(struct draft *draft, const struct schedule *earlier)
{
    uint64_t *random = &draft->random;
    const unsigned n = random_below(random, 8) == 0 ? random_below(random, earlier->n) : earlier->n;
    const unsigned changes = random_below(random, 1U << random_below(random, 6));
    for (unsigned i = 0; i < n && goes_on(draft); i++) {
        unsigned tries = random_below(random, n) < changes ? ACCIDENT_TRIES : 0;
        while (tries > 0 && !add(draft, move_draw_accident(draft->world, &draft->odds, random))) {
            tries--;
        }
        if (goes_on(draft) && random_below(random, 4 * n) >= changes) {
            (void)add(draft, earlier->choices[i]);
        }
    }
}

void schedule_draw(struct world *world, uint64_t seed, const struct plan *plan, struct schedule *ret_schedule)
{
    struct draft draft = {world, plan, ret_schedule, .random = (seed + 1) * 0x9E3779B97F4A7C15ULL};
    struct options *options = &ret_schedule->options;
    unsigned events = plan->events;
    (void)random_below(&draft.random, 1);
    draw_options(&draft.random, options);
    draw_sites(draft.random * 0xD1342543DE82EF95ULL, plan->options, options);
    struct schedule *earlier = choose_earlier(plan, &draft.random);
    if (earlier != NULL) {
        take_options(options, earlier);
    }
    if (options->routes != 0) { /* Its promises are about a cluster that pgregent has adopted. */
        options->rush = options->hands = options->restores = 0;
        events *= CLOCK_EVENTS;
    }
    odds_draw(&draft.random, options, options->routes != 0 ? PACE_CLOCK : draw_pace(&draft.random, plan),
              &draft.odds);
    ret_schedule->n = 0;
    begin(world, options);
    if (earlier != NULL) {
        begin_like(&draft, earlier);
        events += world->events;
        free(earlier);
    }
    while (world->events < events && goes_on(&draft)) {
        (void)add(&draft, move_draw(world, &draft.odds, draft.after_entry, &draft.random));
    }
    end(world);
}

struct schedule *schedule_copy(const struct schedule *schedule)
{
    /* Most are short, and a search keeps many. */
    const size_t size = offsetof(struct schedule, choices) + schedule->n * sizeof schedule->choices[0];
    return allocate_copy(schedule, size);
}

void schedule_replay(struct world *world, const struct schedule *schedule)
{
    begin(world, &schedule->options);
    for (unsigned i = 0; i < schedule->n && world->violation[0] == '\0'; i++) {
        (void)move_make(world, &schedule->choices[i]);
    }
    end(world);
}

/* --- Shrinking: delta debugging over the moves. */

/* The same invariant is broken without the @count moves from @from on. */
static bool still_fails(struct world *world, const struct schedule *schedule, unsigned from, unsigned count,
                        const char *violation)
{
    static struct schedule shorter;
    shorter.options = schedule->options;
    shorter.n = schedule->n - count;
    (void)memcpy(shorter.choices, schedule->choices, from * sizeof shorter.choices[0]);
    (void)memcpy(shorter.choices + from, schedule->choices + from + count,
                 (schedule->n - from - count) * sizeof shorter.choices[0]);
    schedule_replay(world, &shorter);
    /* A cluster has many ways not to get well, and one defect must not give way to another. */
    const char *how_long = violation[0] == 'L' ? strstr(violation, " for ") : NULL;
    return strncmp(world->violation, violation, how_long == NULL ? 2 : (size_t)(how_long - violation)) == 0;
}

void schedule_shrink(struct world *world, struct schedule *schedule)
{
    char violation[sizeof world->violation];
    (void)memcpy(violation, world->violation, sizeof violation);
    for (unsigned size = schedule->n / 2; size > 0; size /= 2) {
        bool shorter = true;
        while (shorter) {
            shorter = false;
            for (unsigned from = 0; from + size <= schedule->n;) {
                if (still_fails(world, schedule, from, size, violation)) {
                    schedule->n -= size;
                    (void)memmove(schedule->choices + from, schedule->choices + from + size,
                                  (schedule->n - from) * sizeof schedule->choices[0]);
                    shorter = true;
                } else {
                    from += size;
                }
            }
        }
    }
    schedule_replay(world, schedule);
}

/* --- Files. */

int schedule_write(const struct schedule *schedule, const char *path, const char *title)
{
    FILE *file = fopen(path, "w");
    if (file == NULL) {
        return ERR_IO;
    }
    (void)fprintf(file, "# %s\n", title);
#define X(name) (void)fprintf(file, "%s=%u ", #name, schedule->options.name);
    OPTION_MAP(X)
#undef X
    (void)fprintf(file, "\n");
    for (unsigned i = 0; i < schedule->n; i++) {
        char text[64];
        (void)fprintf(file, "%s\n", move_format(&schedule->choices[i], text, sizeof text));
    }
    return fclose(file) == 0 ? ERR_OK : ERR_IO;
}

int schedule_read(struct schedule *schedule, const char *path)
{
    FILE *file = fopen(path, "r");
    char line[512];
    bool good = true;
    if (file == NULL) {
        return ERR_IO;
    }
    schedule->n = 0;
    schedule->options = (struct options){.servers = 3, .acks = 1};
    while (good && fgets(line, sizeof line, file) != NULL) {
        if (line[0] != '#' && strchr(line, '=') != NULL) {
            read_options(line, &schedule->options);
        } else if (line[0] != '#' && line[0] != '\n') {
            good = schedule->n < SCHEDULE_MAX && move_parse(line, &schedule->choices[schedule->n++]);
        }
    }
    bool is_read = ferror(file) == 0;
    (void)fclose(file);
    return !is_read ? ERR_IO : good ? ERR_OK : ERR_INVALID;
}
