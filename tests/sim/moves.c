#include "tests/sim/moves.h"

#include <stdio.h>
#include <string.h>

/* The first sort of moves is what a system does that works. Strides are many of those at once, and the faults and repairs that keep
 * pace with them. The others are what goes wrong, what is mended, and what operators ask for. */

enum domain {
    NOTHING,
    SERVER,
    CONTROLLER,
    HOST,
    SITE,
    NUMBER,
    STORAGE,
    HOOK,
    WISH,
    VALUE,
    REQUEST,
    ENTRY,
    COMMAND,
    TARGET,
    DOMAINS
};
_Static_assert(DOMAINS == sizeof((struct odds *)0)->domains / sizeof((struct odds *)0)->domains[0],
               "struct odds has a place for each");

enum sort { SYSTEM, STRIDE, FAULT, REPAIR, OPERATOR };

/* --- What administrators do to servers, without asking anybody. */

/* Somebody wants commits to wait no more. */
static bool empty_list(struct world *world, unsigned at)
{
    struct server *server = &world->servers[at];
    if (!server->up || server->paused || server->deaf || !postgres_can_store(world, server)) {
        return false;
    }
    server->disk.file.list = LIST_BY_HAND;
    return postgres_reload(server);
}

/* As systemd does, unless a hook has stopped it. */
static bool start(struct world *world, unsigned at)
{
    return !world->servers[at].stopped && postgres_start(world, at);
}

/* Somebody makes a standby of a former primary, and does not rewind it. Of an old copy that went on alone nobody could tell
 * it any more (docs/operations.md). */
static bool start_careless(struct world *world, unsigned at, unsigned upstream)
{
    struct server *server = &world->servers[at];
    if (server->disk.standby_file || server->disk.old_copy || at == upstream || !postgres_can_start(server)) {
        return false;
    }
    server->disk.standby_file = server->disk.unchecked = server->was_demoted = true;
    server->disk.file.upstream = (uint8_t)upstream;
    server->disk.file.name = (struct label){.server = (uint8_t)at, .text = "walreceiver"};
    return postgres_start(world, at);
}

/* Somebody does not wait for the candidate, and promotes the old primary, which is a standby by now. Only while its stamp is from
 * before, and no controller is about to give it another: nothing else tells two promotions to one number apart (R10). The same
 * holds for a standby that fetches WAL from it, and would follow it onto its timeline. */
static bool promote_by_hand(struct world *world, unsigned at)
{
    const struct record *record = &world->truth;
    struct server *server = &world->servers[at];
    bool may = record_is_unsettled(record) && at == record->primary && record->recovery.step >= STEP_CHOSEN &&
               at != record->recovery.candidate && server->up && server->in_recovery && !server->promoting &&
               server->disk.history.n < PARTS_MAX && server->disk.file.stamp_rule <= record->rules[0].number;
    for (const struct run *run = world->runs; may && run < world->runs + world->runs_end; run++) {
        const bool is_source = run->command.kind == COMMAND_FORWARD && run->command.upstream == at;
        may = !run->used || (run->server != at && !is_source) || run->command.kind == COMMAND_FREEZE;
    }
    for (const struct server *it = world->servers; may && it < world->servers + world->options.servers;
         it++) {
        may = (it->upstream != at && it->disk.file.upstream != at) ||
              it->disk.file.stamp_rule <= record->rules[0].number;
    }
    if (may) {
        server->promoting = true;
        while (postgres_replay(world, at)) {
        }
        server->promoting = false; /* Where that takes longer, it is given up. */
    }
    return may;
}

/* Somebody restarts the settled primary through a recovery, as a tool does that moves it to new disks. It has all of its WAL then,
 * and a new timeline. */
static bool recover_by_hand(struct world *world)
{
    unsigned at = world->truth.primary % SERVERS_MAX;
    struct server *server = &world->servers[at];
    if (!world->truth.adopted || record_is_unsettled(&world->truth) || server->disk.standby_file ||
        world->restore.phase >= RESTORE_SWAPPED || restore_has_left_files(world) || server->paused ||
        server->stopped || server->held || server->storage != STORAGE_GOOD ||
        server->disk.history.n >= PARTS_MAX / 2 || server->disk.len > WAL_MAX / 2) {
        return false;
    }
    (void)postgres_stop(world, at);
    server->disk.standby_file = true;
    server->promoting = postgres_start(world, at);
    while (postgres_replay(world, at)) {
    }
    world->timeline_by_hand = postgres_timeline(server);
    return true;
}

/* --- Faults that are aimed. */

static bool split(struct world *world, unsigned at, unsigned host)
{
    return fault_split(world, HOST_OF(at), host);
}

/* The server that is the primary, or is about to be, is lost in one of four ways. */
static bool strike(struct world *world, unsigned way)
{
    unsigned at = record_acting_primary(&world->truth);
    return world->truth.adopted && (way == 1   ? fault_isolate(world, HOST_OF(at))
                                    : way == 2 ? fault_freeze_host(world, at)
                                    : way == 3 ? postgres_cut_power(world, at)
                                               : postgres_stop(world, at));
}

/* --- The executor, by numbers. */

static bool run(struct world *world, unsigned by, unsigned kind, unsigned target)
{
    return executor_run(world, by, (enum command_kind)kind, target);
}

static bool arrive(struct world *world, unsigned by, unsigned kind, unsigned target)
{
    return executor_arrive(world, by, (enum command_kind)kind, target);
}

static bool take_back(struct world *world, unsigned by, unsigned kind, unsigned target)
{
    return executor_take_back(world, by, (enum command_kind)kind, target);
}

static bool ask(struct world *world, unsigned kind, unsigned node)
{
    return operator_ask(world, (enum request_kind)kind, node,
                        kind == REQUEST_RETRY_HOOK || (kind == REQUEST_FORGET && node > 0) ||
                            (kind == REQUEST_DRAIN && !world->truth.nodes[node].drained));
}

/* A failover at any price (R14). */
static bool force(struct world *world, unsigned node)
{
    return operator_ask(world, REQUEST_FAILOVER, node, true);
}

/* --- The table */

static const struct move {
    const char *name;
    enum sort sort;
    unsigned weight;
    enum domain domains[3];
    union { /* By the number of domains. */
        bool (*happen)(struct world *world);
        bool (*to)(struct world *world, unsigned a);
        bool (*between)(struct world *world, unsigned a, unsigned b);
        bool (*among)(struct world *world, unsigned a, unsigned b, unsigned c);
    };
    enum { EITHER, MODEL, ENGINES } log; /* Who keeps it in the worlds that have this move. */
    unsigned in_leaps; /* Its weight at that pace; 0: it is rare there, or part of a leap. */
    bool restores;     /* Only in worlds with that option. */
    bool routes;       /* Likewise. */
    unsigned by_clock; /* Its weight in worlds with `routes`. */
} moves[] = {
    {"tick", SYSTEM, 16, {NOTHING}, .happen = controllers_tick},
    {"probe", SYSTEM, 16, {CONTROLLER, SERVER}, .between = probe_node},
    {"report", SYSTEM, 12, {CONTROLLER, CONTROLLER, SERVER}, .among = probe_report},
    {"commit", SYSTEM, 30, {NOTHING}, .happen = raft_commit, .log = MODEL},
    {"apply", SYSTEM, 60, {CONTROLLER}, .to = raft_deliver_entry, .log = MODEL},
    {"tell", SYSTEM, 20, {CONTROLLER}, .to = raft_tell, .log = MODEL},
    {"deliver", SYSTEM, 120, {CONTROLLER, CONTROLLER, NUMBER}, .among = engine_deliver, .log = ENGINES},
    {"sync", SYSTEM, 50, {CONTROLLER}, .to = engine_sync, .log = ENGINES},
    {"run", SYSTEM, 80, {CONTROLLER, COMMAND, TARGET}, .among = run},
    {"arrive", SYSTEM, 4, {CONTROLLER, COMMAND, TARGET}, .among = arrive},
    {"write", SYSTEM, 12, {SERVER, NUMBER}, .between = client_commit},
    {"scribble", SYSTEM, 2, {SERVER, NUMBER}, .between = postgres_scribble},
    {"checkpoint", SYSTEM, 2, {SERVER}, .to = postgres_checkpoint},
    {"stream", SYSTEM, 24, {SERVER, NUMBER}, .between = postgres_stream},
    {"reply", SYSTEM, 60, {SERVER, SERVER}, .between = postgres_reply},
    {"replay", SYSTEM, 24, {SERVER}, .to = postgres_replay},
    {"connect", SYSTEM, 20, {SERVER}, .to = postgres_connect},
    {"lose-upstream", SYSTEM, 8, {SERVER}, .to = postgres_lose_upstream},
    {"lose-standby", SYSTEM, 16, {SERVER, SERVER}, .between = postgres_lose_standby},
    {"reread-upstream", SYSTEM, 16, {SERVER}, .to = postgres_reread_upstream},
    {"reread-flag", SYSTEM, 8, {SERVER}, .to = postgres_reread_flag},
    {"reread-list", SYSTEM, 30, {SERVER, SERVER}, .between = postgres_reread_list},
    {"talk", SYSTEM, 12, {CONTROLLER, SERVER}, .between = agent_talk},
    {"go-on", STRIDE, 40, {NUMBER}, .to = calm_go_on, .in_leaps = 15},
    {"load", STRIDE, 20, {NUMBER, VALUE}, .between = calm_load, .in_leaps = 30},
    {"reach", STRIDE, 0, {ENTRY, NUMBER}, .between = calm_reach, .in_leaps = 60},
    {"mend-host", STRIDE, 50, {HOST}, .to = fault_mend_host, .in_leaps = 80, .by_clock = 10},
    {"strike", STRIDE, 10, {NUMBER}, .to = strike, .in_leaps = 40, .by_clock = 10},
    {"elect", FAULT, 1, {CONTROLLER, NUMBER}, .between = raft_elect, .log = MODEL, .in_leaps = 4},
    {"commit-late", FAULT, 2, {NOTHING}, .happen = raft_commit_late, .log = MODEL},
    {"install-snapshot", FAULT, 1, {CONTROLLER}, .to = raft_install, .log = MODEL},
    {"hand-over", FAULT, 1, {CONTROLLER}, .to = engine_hand_over, .log = ENGINES},
    {"drop", FAULT, 4, {CONTROLLER, CONTROLLER}, .between = engine_drop, .log = ENGINES},
    {"tear", FAULT, 4, {CONTROLLER, NUMBER}, .between = engine_tear, .log = ENGINES},
    {"crash", FAULT, 2, {SERVER}, .to = postgres_stop, .in_leaps = 8, .by_clock = 3},
    {"cut-power", FAULT, 1, {SERVER}, .to = postgres_cut_power},
    {"start", REPAIR, 4, {SERVER}, .to = start},
    {"begin-stop", OPERATOR, 3, {SERVER}, .to = agent_begin_stop, .in_leaps = 6, .by_clock = 1},
    {"end-stop", REPAIR, 3, {SERVER}, .to = agent_end_stop},
    {"freeze-host", FAULT, 1, {SERVER}, .to = fault_freeze_host, .by_clock = 4},
    {"thaw-host", REPAIR, 3, {SERVER}, .to = fault_thaw_host},
    {"spoil-disk", FAULT, 2, {SERVER, STORAGE}, .between = fault_spoil_disk, .in_leaps = 2, .by_clock = 2},
    {"mend-disk", REPAIR, 4, {SERVER}, .to = fault_mend_disk},
    {"impair", FAULT, 3, {SERVER, NUMBER}, .between = fault_impair, .in_leaps = 8},
    {"unimpair", REPAIR, 3, {SERVER}, .to = fault_unimpair},
    {"stop-postmaster", FAULT, 1, {SERVER}, .to = fault_stop_postmaster, .by_clock = 2},
    {"exhaust-processes", FAULT, 1, {SERVER}, .to = fault_exhaust_processes, .in_leaps = 2, .by_clock = 3},
    {"continue-postmaster", REPAIR, 3, {SERVER}, .to = fault_continue_postmaster},
    {"take-connections", FAULT, 1, {SERVER}, .to = fault_take_connections, .by_clock = 5},
    {"free-connections", REPAIR, 3, {SERVER}, .to = fault_free_connections},
    {"pose", FAULT, 1, {SERVER, SERVER}, .between = postgres_pose},
    {"pause-replay", FAULT, 1, {SERVER}, .to = fault_pause_replay},
    {"resume-replay", REPAIR, 1, {SERVER}, .to = fault_resume_replay},
    {"slow-replay", FAULT, 4, {SERVER}, .to = fault_slow_replay, .in_leaps = 12},
    {"quicken-replay", REPAIR, 1, {SERVER}, .to = fault_quicken_replay},
    {"start-careless", FAULT, 4, {SERVER, SERVER}, .between = start_careless, .in_leaps = 20},
    {"promote", FAULT, 4, {SERVER}, .to = promote_by_hand, .in_leaps = 10},
    {"recover", OPERATOR, 1, {NOTHING}, .happen = recover_by_hand, .in_leaps = 2},
    {"back-up", SYSTEM, 1, {SERVER}, .to = files_back_up, .in_leaps = 10},
    {"restore", OPERATOR, 2, {SERVER}, .to = files_restore, .in_leaps = 10},
    {"rebuild", OPERATOR, 1, {SERVER, SERVER}, .between = files_rebuild, .in_leaps = 4},
    {"initdb", OPERATOR, 1, {SERVER}, .to = files_create},
    {"cut", FAULT, 2, {HOST, HOST}, .between = fault_cut, .by_clock = 12},
    {"isolate", FAULT, 1, {HOST}, .to = fault_isolate, .in_leaps = 4, .by_clock = 4},
    {"split", FAULT, 2, {SERVER, HOST}, .between = split, .in_leaps = 3, .by_clock = 4},
    {"spoil-link", FAULT, 1, {HOST, HOST}, .between = fault_spoil_link, .by_clock = 2},
    {"spoil-network", FAULT, 1, {HOST}, .to = fault_spoil_network, .in_leaps = 3, .by_clock = 2},
    {"connect-host", REPAIR, 4, {HOST}, .to = fault_connect_host, .by_clock = 4},
    {"lose-site", FAULT, 2, {SITE}, .to = site_lose, .in_leaps = 10, .by_clock = 1},
    {"cut-off-site", FAULT, 2, {SITE}, .to = site_cut_off, .in_leaps = 10, .by_clock = 2},
    {"part-sites", FAULT, 2, {SITE, SITE}, .between = site_part, .in_leaps = 6, .by_clock = 2},
    {"mend-site", REPAIR, 8, {SITE}, .to = site_mend, .by_clock = 3},
    {"stop-controller", FAULT, 1, {CONTROLLER}, .to = controller_stop, .by_clock = 6},
    {"start-controller", REPAIR, 6, {CONTROLLER}, .to = controller_start, .by_clock = 4},
    {"pause-controller", FAULT, 1, {CONTROLLER}, .to = controller_pause, .by_clock = 2},
    {"hold-controller", FAULT, 4, {CONTROLLER}, .to = controller_hold, .in_leaps = 4},
    {"resume-controller", REPAIR, 4, {CONTROLLER}, .to = controller_resume, .by_clock = 2},
    {"take-back", FAULT, 4, {CONTROLLER, COMMAND, TARGET}, .among = take_back, .in_leaps = 4},
    {"hold-promotion", FAULT, 1, {SERVER}, .to = fault_hold_promotion, .in_leaps = 2},
    {"release-promotion", REPAIR, 3, {SERVER}, .to = fault_release_promotion},
    {"break-hook", FAULT, 2, {HOOK}, .to = fault_break_hook, .by_clock = 2},
    {"mend-hook", REPAIR, 8, {HOOK}, .to = fault_mend_hook, .by_clock = 4},
    {"ask", OPERATOR, 4, {REQUEST, SERVER}, .between = ask, .in_leaps = 4, .by_clock = 8},
    {"convert", OPERATOR, 1, {NOTHING}, .happen = raft_convert, .log = MODEL, .in_leaps = 2},
    {"try", OPERATOR, 1, {SERVER}, .to = operator_try},
    {"specify", OPERATOR, 1, {WISH, VALUE}, .between = operator_specify},
    {"cancel", OPERATOR, 1, {SERVER}, .to = postgres_cancel},
    {"empty-list", OPERATOR, 1, {SERVER}, .to = empty_list},
    {"force", OPERATOR, 2, {SERVER}, .to = force, .in_leaps = 12, .by_clock = 1},
    {"restore-to", OPERATOR, 6, {SERVER, NUMBER}, .between = restore_begin, .in_leaps = 20, .restores = true},
    {"restore-on", SYSTEM, 12, {NOTHING}, .happen = restore_go_on, .in_leaps = 30, .restores = true},
    {"restore-cancel", OPERATOR, 2, {NOTHING}, .happen = restore_cancel, .in_leaps = 4, .restores = true},
    {"wait", SYSTEM, 0, {NUMBER}, .to = hosts_wait, .routes = true, .by_clock = 1},
    {"stop-agent", FAULT, 0, {SERVER}, .to = host_stop_agent, .routes = true, .by_clock = 4},
    {"stall-agent", FAULT, 0, {SERVER, NUMBER}, .between = host_stall_agent, .routes = true, .by_clock = 6},
    {"upgrade-agent", FAULT, 0, {SERVER}, .to = host_upgrade_agent, .routes = true, .by_clock = 4},
    {"delay-messages", FAULT, 0, {SERVER, NUMBER}, .between = host_delay_messages, .routes = true, .by_clock = 3},
    {"reboot", FAULT, 0, {SERVER}, .to = host_reboot, .routes = true, .by_clock = 2},
    {"mend-agent", REPAIR, 0, {SERVER}, .to = host_mend_agent, .routes = true, .by_clock = 8},
};
enum { MOVES = sizeof moves / sizeof moves[0] };
_Static_assert(sizeof moves / sizeof moves[0] <= MOVES_MAX, "struct marks has a place for each");

const char *move_name(unsigned move)
{
    return move < MOVES ? moves[move].name : NULL;
}

static bool is_of_world(const struct move *move, const struct options *options)
{
    return move->log != (options->engines != 0 ? MODEL : ENGINES) &&
           (move->domains[0] != SITE || options->sites != 0) && (!move->restores || options->restores != 0) &&
           (!move->routes || options->routes != 0);
}

bool move_make(struct world *world, const struct choice *choice)
{
    const struct move *move = &moves[choice->move];
    const uint8_t *v = choice->values;
    if (world->verbose) {
        char text[64];
        (void)snprintf(world->headline, sizeof world->headline, "%5u %6.2f %s", world->moves + 1,
                       (double)world->now_ms / 1000, move_format(choice, text, sizeof text));
    }
    bool happened = !is_of_world(move, &world->options) ? false
                    : move->domains[0] == NOTHING       ? move->happen(world)
                    : move->domains[1] == NOTHING       ? move->to(world, v[0])
                    : move->domains[2] == NOTHING       ? move->between(world, v[0], v[1])
                                                        : move->among(world, v[0], v[1], v[2]);
    if (happened) {
        world->moves++;
        world->accidents += move->sort != SYSTEM;
        world->events++;
        world->marks.moves[choice->move]++;
        check_world(world);
    }
    if (happened && move->happen != controllers_tick) { /* The time is on every line. */
        trace_headline(world);
    }
    world->headline[0] = '\0';
    return happened;
}

/* --- Chance */

static uint64_t random_next(uint64_t *random)
{
    *random ^= *random >> 12;
    *random ^= *random << 25;
    *random ^= *random >> 27;
    return *random * 0x2545F4914F6CDD1DULL;
}

/* Of one random number several choices can be made: what is left of it is as random as before. */
static unsigned choose(uint64_t *chance, unsigned limit)
{
    unsigned __int128 product = (unsigned __int128)*chance * limit;
    *chance = (uint64_t)product;
    return (unsigned)(product >> 64);
}

unsigned random_below(uint64_t *random, unsigned limit)
{
    uint64_t chance = random_next(random);
    return choose(&chance, limit);
}

/* Tables, since there are many draws: most moves that are drawn cannot happen. */
static void list_values(const struct options *options, struct odds *odds)
{
    static const uint8_t asked[] = {
        REQUEST_SWITCHOVER,   REQUEST_SWITCHOVER, REQUEST_SWITCHOVER, REQUEST_APPLY,  REQUEST_PAUSE,
        REQUEST_RESUME,       REQUEST_REJOIN,     REQUEST_RECLONE,    REQUEST_DRAIN,  REQUEST_FAILOVER,
        REQUEST_FENCE,        REQUEST_UNFENCE,    REQUEST_RETRY_HOOK, REQUEST_FORGET, REQUEST_RESTART_PRIMARY,
        REQUEST_RESTART_STEP, REQUEST_SCHEDULE};
    static const uint8_t hooks[] = {HOOK_SWITCH, HOOK_SWITCH, HOOK_FENCE,  HOOK_VETO,   HOOK_CHECK,
                                    HOOK_DEMOTE, HOOK_START,  HOOK_REJOIN, HOOK_RECLONE};
    static const uint8_t entries[] = {ENTRY_FROZEN,    ENTRY_CHOSEN,   ENTRY_PROMOTING,
                                      ENTRY_PROMOTING, ENTRY_PROMOTED, ENTRY_PROMOTED};
    const unsigned n[DOMAINS] = {[NOTHING] = 1,
                                 [SERVER] = options->servers,
                                 [CONTROLLER] = CONTROLLERS,
                                 [HOST] = CONTROLLERS + options->servers,
                                 [SITE] = SITES,
                                 [NUMBER] = 4,
                                 [STORAGE] = STORAGE_NR - 1,
                                 [HOOK] = sizeof hooks,
                                 [WISH] = WISHES - (options->sites == 0),
                                 [VALUE] = 1U << options->servers,
                                 [REQUEST] = sizeof asked,
                                 [ENTRY] = sizeof entries};
    for (unsigned domain = 0; domain < DOMAINS; domain++) {
        odds->domains[domain].n = (uint8_t)n[domain];
        for (unsigned i = 0; i < n[domain]; i++) {
            odds->domains[domain].values[i] = (uint8_t)(i + (domain == NUMBER || domain == STORAGE));
        }
    }
    (void)memcpy(odds->domains[HOOK].values, hooks, sizeof hooks);
    (void)memcpy(odds->domains[REQUEST].values, asked, sizeof asked);
    (void)memcpy(odds->domains[ENTRY].values, entries, sizeof entries);
}

static unsigned weigh(uint64_t *random, const struct move *move, enum pace pace)
{
    bool can_go_wrong = move->sort == FAULT || move->sort == OPERATOR;
    bool is_left_out = can_go_wrong ? random_below(random, 3) < 1U + (pace == PACE_STRIDES)
                                    : move->weight == 0 || (move->sort == STRIDE && pace == PACE_STEPS);
    unsigned weight = is_left_out ? 0 : 1 + random_below(random, 2 * move->weight);
    bool abounds = can_go_wrong && random_below(random, 8) == 0; /* Some defects need one twice. */
    return abounds ? 8 * weight : weight;
}

static unsigned weigh_for_leaps(uint64_t *random, const struct move *move)
{
    bool is_accident = move->sort >= FAULT;
    if (move->in_leaps == 0) {
        return (move->sort == REPAIR) + (is_accident && random_below(random, 8) == 0 ? 2U : 0);
    }
    bool is_left_out = is_accident && random_below(random, 3) == 0;
    return is_left_out ? 0 : 1 + move->in_leaps / 2 + random_below(random, move->in_leaps);
}

static unsigned weigh_by_clock(uint64_t *random, const struct move *move)
{
    const bool is_left_out = (move->sort == FAULT || move->sort == OPERATOR) && random_below(random, 3) == 0;
    return move->by_clock == 0 || is_left_out ? 0 : 1 + random_below(random, 2 * move->by_clock);
}

void odds_draw(uint64_t *random, const struct options *options, enum pace pace, struct odds *ret_odds)
{
    list_values(options, ret_odds);
    ret_odds->n[0] = ret_odds->n[1] = 0;
    ret_odds->pace = pace;
    const unsigned calm = random_below(random, 5);
    ret_odds->fault_every = pace == PACE_CLOCK     ? 2
                            : pace == PACE_STEPS   ? 10U << calm
                            : pace == PACE_STRIDES ? 2 + (1U << calm)
                                                   : 2 + calm;
    for (uint8_t i = 0; i < MOVES; i++) {
        const struct move *move = &moves[i];
        unsigned weight = !is_of_world(move, options) ? 0
                          : pace == PACE_CLOCK        ? weigh_by_clock(random, move)
                          : pace == PACE_LEAPS        ? weigh_for_leaps(random, move)
                                                      : weigh(random, move, pace);
        unsigned urn = move->sort >= (pace == PACE_CLOCK ? STRIDE : FAULT);
        for (; weight > 0 && ret_odds->n[urn] < sizeof ret_odds->lots[0]; weight--) {
            ret_odds->lots[urn][ret_odds->n[urn]++] = i;
        }
    }
}

/* One in @fault_every is of the second sort. */
static struct choice draw(const struct world *world, const struct odds *odds, unsigned fault_every,
                          uint64_t *random)
{
    uint64_t chance = random_next(random);
    bool fault = choose(&chance, fault_every) == 0;
    struct choice choice = {.move = odds->lots[fault][choose(&chance, odds->n[fault])]};
    const struct move *move = &moves[choice.move];
    unsigned by, target;
    enum command_kind kind;
    if (move->domains[1] == COMMAND) {
        if (executor_find(world, choose(&chance, RUNS_MAX), &by, &kind, &target)) {
            choice.values[0] = (uint8_t)by;
            choice.values[1] = (uint8_t)kind;
            choice.values[2] = (uint8_t)target;
        }
        return choice;
    }
    for (unsigned i = 0; i < 3; i++) {
        enum domain domain = move->domains[i];
        choice.values[i] = odds->domains[domain].values[choose(&chance, odds->domains[domain].n)];
    }
    if (odds->pace != PACE_STEPS && move->domains[0] == SERVER && move->sort == FAULT &&
        world->truth.adopted && choose(&chance, 2) == 0) {
        choice.values[0] = (uint8_t)record_acting_primary(&world->truth);
    }
    return choice;
}

/* Is there a primary or a candidate, which the leader reaches? Then a leap would just settle it, or come to nothing. */
static bool is_going_well(const struct world *world)
{
    const struct record *record = &world->truth;
    const unsigned at = record_acting_primary(record) % SERVERS_MAX;
    return (!record_is_unsettled(record) || record->recovery.step >= STEP_CHOSEN) && world->servers[at].up &&
           !world->servers[at].paused && network_open(world, world->raft.leader % CONTROLLERS, HOST_OF(at));
}

struct choice move_draw(const struct world *world, const struct odds *odds, bool after_entry,
                        uint64_t *random)
{
    /* Most leaps end with an entry, so that is nothing special there. */
    bool is_tempting = after_entry && odds->pace != PACE_LEAPS && odds->pace != PACE_CLOCK;
    const unsigned fault_every = is_tempting ? 1 + odds->fault_every / 8 : odds->fault_every;
    struct choice choice = draw(world, odds, fault_every, random);
    for (unsigned i = 0; i < 3 && moves[choice.move].domains[0] == ENTRY && is_going_well(world); i++) {
        choice = draw(world, odds, fault_every, random);
    }
    return choice;
}

struct choice move_draw_accident(const struct world *world, const struct odds *odds, uint64_t *random)
{
    return draw(world, odds, 2, random);
}

/* --- Text */

static const char *const storage_names[STORAGE_NR] = {"good", "slow", "hung", "full", "failing"};

static void format_value(const struct choice *choice, unsigned i, char *ret_text, size_t size)
{
    enum domain domain = moves[choice->move].domains[i];
    unsigned value = choice->values[i];
    if (domain == TARGET && choice->values[1] == COMMAND_HOOKS) {
        (void)snprintf(ret_text, size, "%s", value < HOOK_EVENT_NR ? hook_event_names[value] : "?");
    } else if (domain == COMMAND) {
        (void)snprintf(ret_text, size, "%s", value < COMMAND_KIND_NR ? command_names[value] : "?");
    } else if (domain == STORAGE) {
        (void)snprintf(ret_text, size, "%s", value < STORAGE_NR ? storage_names[value] : "?");
    } else if (domain == HOOK) {
        (void)snprintf(ret_text, size, "%s", value < HOOK_EVENT_NR ? hook_event_names[value] : "?");
    } else if (domain == SITE) {
        (void)snprintf(ret_text, size, "%s", value < SITES ? site_names[value] : "?");
    } else if (domain == WISH) {
        (void)snprintf(ret_text, size, "%s", value < WISHES ? wish_names[value] : "?");
    } else if (domain == ENTRY) {
        (void)snprintf(ret_text, size, "%s", value < ENTRY_KIND_NR ? entry_names[value] : "?");
    } else if (domain == REQUEST) {
        (void)snprintf(ret_text, size, "%s", value < REQUEST_KIND_NR ? request_names[value] : "?");
    } else if (domain == TARGET && value == NOBODY) {
        (void)snprintf(ret_text, size, "all");
    } else if (domain == SERVER || domain == TARGET || (domain == HOST && value >= CONTROLLERS)) {
        (void)snprintf(ret_text, size, "pg%u", value + 1 - (domain == HOST ? CONTROLLERS : 0));
    } else if (domain == CONTROLLER || domain == HOST) {
        (void)snprintf(ret_text, size, "c%u", value + 1);
    } else {
        (void)snprintf(ret_text, size, "%u", value);
    }
}

char *move_format(const struct choice *choice, char *ret_text, size_t size)
{
    int used = snprintf(ret_text, size, "%s", moves[choice->move].name);
    for (unsigned i = 0; i < 3 && moves[choice->move].domains[i] != NOTHING; i++) {
        char value[24];
        format_value(choice, i, value, sizeof value);
        used += snprintf(ret_text + used, size - (size_t)used, " %s", value);
    }
    return ret_text;
}

bool move_parse(const char *text, struct choice *ret_choice)
{
    char words[4][24] = {{0}};
    int n = sscanf(text, "%23s %23s %23s %23s", words[0], words[1], words[2], words[3]);
    *ret_choice = (struct choice){.move = 0};
    while (ret_choice->move < MOVES && strcmp(words[0], moves[ret_choice->move].name) != 0) {
        ret_choice->move++;
    }
    if (ret_choice->move == MOVES) {
        return false;
    }
    /* There are few values: find the one that is written so. */
    for (unsigned i = 0; i < 3 && moves[ret_choice->move].domains[i] != NOTHING; i++) {
        char value[24] = "";
        unsigned tried = 0;
        do {
            ret_choice->values[i] = (uint8_t)tried++;
            format_value(ret_choice, i, value, sizeof value);
        } while (strcmp(value, words[i + 1]) != 0 && tried <= UINT8_MAX);
        if (strcmp(value, words[i + 1]) != 0) {
            return false;
        }
    }
    return n > 0;
}
