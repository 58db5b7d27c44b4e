/* A small world around the core in which every command succeeds at once: three controllers' worth of observations,
 * a log that commits what is proposed, nodes that do as they are told. Faults are told by the test. What happens
 * when things go wrong in between is the simulator's business (tests/sim). For test_core*.c. */
#ifndef TESTS_CORE_WORLD_H
#define TESTS_CORE_WORLD_H

#include "controller/core/core.h"
#include "tests/unit/entries.h"

enum { NODES = 3, SERVERS_MAX = 5 }; /* Of the_spec(), and of any world. */

struct server {
    bool alive;
    bool is_off;     /* Of one that is not alive: the controllers report that its host is silent. */
    bool is_stopped; /* By a hook, which can start it again. */
    bool is_cut;     /* From the controllers, and from nobody else. */
    bool is_deaf;    /* It answers, and refuses every command. */
    bool is_unheard; /* Nobody who is there now has ever had an answer from it. */
    bool in_recovery;
    struct position position;
    uint32_t follows; /* NO_NODE: detached */
    char name[64];
    bool has_slot;
    char list[LIST_SIZE];
    char stamp[STAMP_SIZE]; /* Only what a test puts there. */
    bool is_unfit;          /* A promotion would end it. */
    bool is_misnamed;       /* The name of its host leads to pg1. */
    uint64_t took_ms;       /* An answer is under way for so long. */
    uint64_t starting_ms;   /* It lets nobody in, for so long. */
    uint64_t closed_ms;     /* It refuses the controllers' logins since then; 0: it does not. */
    uint64_t
        crashed_ms;  /* Of one that is not alive: its host refuses connections since then; 0: it is silent. */
    bool is_hung;    /* Its storage or its postmaster. */
    bool is_foreign; /* It belongs to another database cluster. */
    bool replay_paused;
    uint64_t backlog_bytes; /* Of @position, which it has not replayed. */
    uint64_t replied_ms;    /* As its walsender shows it. */
    uint64_t apply_delay_ms;
    uint64_t replay_lag_ms; /* 0: not known. */
    uint32_t synced_slots;
    bool settings_damaged;
    char missing_data[32];
    unsigned unaware;        /* A bit for each controller that has not found @missing_data. */
    bool is_catching_up;     /* Connected, and not streaming yet. */
    uint64_t silent_ms;      /* Since it heard from its upstream. */
    unsigned cut_from;       /* Bit 1: the first controller alone does not reach it. */
    unsigned obstructed_for; /* Likewise: it reports @obstacle, as one that has lasted. */
    enum obstacle_kind obstacle;
    unsigned unheard_by;        /* Likewise: that controller has had no answer since it started. */
    enum command_kind diverged; /* Commands of this kind find it on another history. */
};

struct world {
    struct core core;
    uint64_t now_ms;
    unsigned n_servers;
    struct server servers[SERVERS_MAX];
    unsigned silent; /* Controllers that report nothing, by bits like those of cut_from. */
    struct command last[COMMAND_KIND_NR];
    uint64_t dirty_bytes;          /* Of the primary, which skips its checkpoint if it has any and may. */
    uint64_t halt_ms;              /* What it takes to stop a primary. */
    unsigned ran[COMMAND_KIND_NR]; /* How often each kind of command was given. */
    unsigned hooks[HOOK_EVENT_NR];
    char told[1024]; /* By the `notify` hooks, one line each. */
    int reply_code;
    char reply[TEXT_SIZE];
    struct kept_problem answer;  /* The parts of that. */
    struct kept_problem failure; /* What failing commands report besides their text. */
    bool counts_holders;         /* A marker needs as many standbys as its rule says. */
    struct survey survey;        /* Its numbers. */
    enum command_kind stuck;     /* Commands of this kind never end. */
    enum command_kind failing;   /* Those of this one fail. */
    enum hook_event slow;        /* Its hooks never end. */
    enum hook_event refused;     /* Its hooks exit with 2. */
    bool lacks_room;             /* To set the data of a server aside. */
    bool has_lost_commits;       /* An agent holds any server that it may hold. */
    bool spoils_copies;          /* FOLLOW finds that a repaired server needs a clone. */
    enum hook_event repaired;    /* What the last server was repaired by. */
    uint64_t hook_deadline_ms;   /* Of the last command that was refused. */
};

/* A cluster that was adopted and follows its policy: pg1 is the primary. */
struct world *new_world(void);
/* Only its record, to which entries.h adds. No server is there, and nobody leads before take_over(). */
struct world *new_world_of(unsigned n_servers, uint32_t acks);
struct spec the_spec(void);

void feed(struct world *w, const struct event *event);
/* Time, with all that is seen in it. */
void pass(struct world *w, uint64_t ms);
void lead(struct world *w, uint64_t term);
void ask(struct world *w, enum request_kind kind, const char *node, bool flag);
/* From ann, with an id. */
void submit(struct world *w, struct request request);
void apply(struct world *w, struct spec spec);
void ask_hook_again(struct world *w);
/* The controller that leads starts anew, from a snapshot of its record. */
void restart(struct world *w);
/* Another one leads, which has the same record and has seen all servers. */
void take_over(struct world *w);

/* These words are in what `explain` says; in the answer to the last request; in why a failover could not end. */
void expect_reason(const struct world *w, const char *words);
void expect_refusal(const struct world *w, const char *words);
void expect_not_ready(const struct world *w, const char *words);
void expect_news(const struct world *w, const char *words);
void expect_readable(const struct world *w, nodeset expected);
struct node_status status_of(const struct world *w, uint32_t node);

/* --- In the middle of a failover: a record as of new_world_of(), in which pg1 is lost. */

/* Nobody is frozen yet. */
struct world *new_failover(unsigned n_servers, uint32_t acks);
/* Of three servers. pg2 was promoted at 0x100 to timeline 2 and lost, perhaps before that was recorded. */
struct world *new_failover_after_a_promotion(bool is_recorded);
/* Of three servers. An earlier failover led from timeline 1 to 2 at 0x100, with pg1 on top again. */
struct world *new_failover_on_timeline_2(void);

/* From now on @node answers so: detached, or out of recovery with the stamp of its last promotion. */
void is_standby(struct world *w, uint32_t node, uint32_t timeline, uint64_t lsn);
void is_serving(struct world *w, uint32_t node, uint32_t timeline, uint64_t lsn);

/* The candidate of a new leader, after @ms or five seconds; NO_NODE: it waits. */
uint32_t chosen_within(struct world *w, uint64_t ms);
uint32_t chosen(struct world *w);

#endif
