#include <getopt.h>
#include <glob.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "tests/sim/schedule.h"

/* sim [--seeds A-B] [--seconds S] [--events N] [--set OPTIONS] [--explore] [--list] [--complete] [--verbose] [FILE…], or
 * sim [--verbose] --replay FILE…
 *
 * A directory stands for the schedules in it. A search goes on from the schedules in these files, or begins with new clusters. With --explore it goes on from whatever
 * led to a situation that was seldom seen (situation.h). It ends with its last seed, or after --seconds.
 * Where an invariant was broken the seed is printed, and the shortest schedule that still breaks it is
 * written to sim-<seed>.schedule. With --list the search goes on after that. With
 * --complete a search has to have reached every mark (struct marks). --set "servers=3 gone=0" takes these
 * options instead of drawing them. */

enum { REPEAT_EVERY = 100 }; /* Schedules. */

enum { CLEAN = 0, FOUND = 1, USAGE = 2, UNKNOWN = 3 }; /* Exit codes. */

static struct world world;
static struct schedule schedule;
static struct plan plan = {.events = 3000, .options = ""};
static struct situations situations;
static uint64_t seed;

/* An assertion or a stray pointer in the core is a violation too. Where it struck can be replayed. */
static void on_abort(int signal_number)
{
    char path[64], title[64];
    (void)snprintf(path, sizeof path, "sim-%llu.schedule", (unsigned long long)seed);
    (void)snprintf(title, sizeof title, "seed %llu: signal %d", (unsigned long long)seed, signal_number);
    schedule.n++;
    (void)schedule_write(&schedule, path, title);
    (void)fprintf(stderr, "%s: %s\n", title, path);
    _exit(1);
}

static bool read_file(struct schedule *ret_schedule, const char *path)
{
    int code = schedule_read(ret_schedule, path);
    if (code != ERR_OK) {
        (void)fprintf(stderr, "%s: %s\n", path, error_text(code));
    }
    return code == ERR_OK;
}

static int replay(const char *path)
{
    if (!read_file(&schedule, path)) {
        return 1;
    }
    schedule_replay(&world, &schedule);
    trace_state(&world);
    (void)printf("%s: %s\n", path, world.violation[0] == '\0' ? "ok" : world.violation);
    return world.violation[0] != '\0';
}

static int keep_file(const char *path)
{
    if (!read_file(&schedule, path)) {
        return 1;
    }
    if (plan.n_given == GIVEN_MAX) {
        (void)fprintf(stderr, "%s: a search begins like %d schedules at most\n", path, GIVEN_MAX);
        return 1;
    }
    plan.given[plan.n_given++] = schedule_copy(&schedule);
    return 0;
}

/* The schedules in the directory @path by their names, or else that file. Returns 0 if @take did for all. */
static int for_each_file(const char *path, int (*take)(const char *path))
{
    char pattern[1024];
    glob_t found;
    (void)snprintf(pattern, sizeof pattern, "%s/*.schedule", path);
    if (glob(pattern, 0, NULL, &found) != 0) {
        return take(path);
    }
    int failed = 0;
    for (size_t i = 0; i < found.gl_pathc; i++) {
        failed |= take(found.gl_pathv[i]);
    }
    globfree(&found);
    return failed;
}

static int report(void)
{
    char path[64], title[384];
    (void)printf("seed %llu: %s\n", (unsigned long long)seed, world.violation);
    unsigned before = schedule.n;
    world.verbose = false;
    schedule_shrink(&world, &schedule);
    (void)snprintf(path, sizeof path, "sim-%llu.schedule", (unsigned long long)seed);
    (void)snprintf(title, sizeof title, "seed %llu: %s", (unsigned long long)seed, world.violation);
    int code = schedule_write(&schedule, path, title);
    (void)printf("%u moves, shrunk to %u: %s\n", before, schedule.n,
                 code == ERR_OK ? path : error_text(code));
    (void)printf("its story: sim --verbose --replay %s\n", path);
    return FOUND;
}

/* Whatever a schedule leads to stands in its moves, or no failure could be told again. */
static bool is_repeatable(void)
{
    uint64_t now_ms = world.now_ms, version = world.truth.version;
    unsigned events = world.events;
    schedule_replay(&world, &schedule);
    return world.now_ms == now_ms && world.truth.version == version && world.events == events;
}

static int search(uint64_t first, uint64_t last, uint64_t seconds, bool lists, bool complete)
{
    uint64_t began_ms = clock_now_ms(), made = 0, failed = 0;
    for (seed = first; seed <= last && (clock_now_ms() - began_ms) / 1000 < seconds; seed++) {
        schedule_draw(&world, seed, &plan, &schedule);
        made += world.events;
        bool is_found = world.violation[0] != '\0';
        if (is_found && !lists) {
            return report();
        }
        if (seed % REPEAT_EVERY == 0 && !is_repeatable()) {
            (void)printf("seed %llu: its moves lead to something else when they are replayed\n",
                         (unsigned long long)seed);
            return FOUND;
        }
        if (is_found) {
            failed += (uint64_t)report();
        }
    }
    (void)printf("%llu schedules, %llu events in %.1f s\n", (unsigned long long)(seed - first),
                 (unsigned long long)made, (double)(clock_now_ms() - began_ms) / 1000);
    if (plan.situations != NULL) {
        (void)printf("%u situations and %u near misses\n", situations.others.n, situations.near_misses.n);
    }
    bool all_reached = marks_print(&world.marks) == 0;
    return failed > 0 ? FOUND : complete && !all_reached ? UNKNOWN : CLEAN;
}

int main(int argc, char **argv)
{
    static const struct option options[] = {
        {"seeds", required_argument, NULL, 's'},  {"seconds", required_argument, NULL, 't'},
        {"events", required_argument, NULL, 'e'}, {"set", required_argument, NULL, 'o'},
        {"replay", no_argument, NULL, 'r'},       {"list", no_argument, NULL, 'l'},
        {"verbose", no_argument, NULL, 'v'},      {"complete", no_argument, NULL, 'c'},
        {"explore", no_argument, NULL, 'x'},      {NULL, 0, NULL, 0}};
    unsigned long long first = 1, last = 1000, seconds = UINT64_MAX;
    bool replays = false, lists = false, complete = false;
    for (int option; (option = getopt_long(argc, argv, "", options, NULL)) != -1;) {
        switch (option) {
        case 's':
            if (sscanf(optarg, "%llu-%llu", &first, &last) == 1) {
                last = first;
            }
            break;
        case 't': seconds = strtoull(optarg, NULL, 10); break;
        case 'e': plan.events = (unsigned)strtoul(optarg, NULL, 10); break;
        case 'o': plan.options = optarg; break;
        case 'x': plan.situations = &situations; break;
        case 'r': replays = true; break;
        case 'l': lists = true; break;
        case 'c': complete = true; break;
        case 'v': world.verbose = true; break;
        default: return USAGE;
        }
    }
    if (plan.events == 0 || (replays && optind == argc)) {
        (void)fprintf(
            stderr,
            "usage: sim [--seeds A-B] [--seconds S] [--events N] [--set OPTIONS] [--explore] [--list] [--complete] [--verbose] [FILE…], "
            "or sim [--verbose] --replay FILE…\n");
        return USAGE;
    }
    (void)signal(SIGABRT, on_abort);
    (void)signal(SIGSEGV, on_abort);
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    int failed = 0;
    for (int i = optind; i < argc; i++) {
        failed |= for_each_file(argv[i], replays ? replay : keep_file);
    }
    return replays ? failed : failed != 0 ? USAGE : search(first, last, seconds, lists, complete);
}
