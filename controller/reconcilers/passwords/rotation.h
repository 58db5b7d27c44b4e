/* What a controller keeps about a cluster's passwords. For the files of this directory. */
#ifndef PASSWORDS_ROTATION_H
#define PASSWORDS_ROTATION_H

#include "controller/reconcilers/passwords/files.h"
#include "controller/reconcilers/passwords/plan.h"
#include "controller/reconcilers/reconciler.h"
#include "hooks/agent_call.h"

enum {
    BUSY_EVERY_MS = 250, /* While something is about to change. */
    IDLE_EVERY_MS = 2000,
    HEARD_MS = 3 * IDLE_EVERY_MS,
};

/* The last word of a holder. Times are those of uv_now(). */
struct word {
    struct holder holder; /* Without is_heard, is_needed and holds. */
    uint64_t heard_ms;
    int64_t held;             /* The newest generation that it is known to have. */
    uint64_t misfit_since_ms; /* 0: its password is the primary's, or that is unknown. */
};

/* Of the primary, by its agent. */
struct roles {
    bool is_known;
    int64_t generation, expires_s;
    char expiring[64];
    char controller[SCRAM_TEXT_SIZE], replication[SCRAM_TEXT_SIZE]; /* Verifiers, or empty. */
};

struct agent_contact {
    struct rotation *rotation;
    struct word word;
    struct roles roles;
    char address[AGENT_ADDRESS_SIZE];
    struct agent_link *link;
    bool is_asking;
    uint64_t asked_ms;
    int64_t asked_newest, asked_console;
};

struct rotation {
    const struct reconciler_host *host;
    const char *cluster;
    bool is_active; /* The cluster is from `init`. Otherwise the rest is zero. */

    struct own_files files; /* As last updated, with what is new since. */
    struct update *update;  /* Under way, or NULL. */
    uint64_t updated_ms, told_ms;
    bool has_news; /* For the files. */
    bool is_console_kept;
    struct word self;

    /* Of use while it leads. */
    uint64_t leading_since_ms; /* 0: it does not. */
    struct word controllers[CONTROLLERS_MAX];
    struct rotation_plan plan;
    uint64_t step_since_ms;
    struct agent_contact agents[NODES_MAX];
};

static inline uint64_t rotation_now_ms(const struct rotation *rotation)
{
    return uv_now(rotation->host->loop);
}

static inline bool word_is_fresh(const struct word *word, uint64_t now_ms)
{
    return word->heard_ms != 0 && now_ms - word->heard_ms < HEARD_MS;
}

static inline void word_note_fit(struct word *word, bool is_misfit, uint64_t now_ms)
{
    word->misfit_since_ms = !is_misfit ? 0 : word->misfit_since_ms != 0 ? word->misfit_since_ms : now_ms;
}

/* --- agents.c: the leader asks all agents, and each controller that of its own host about the console. */

void rotation_ask_agents(struct rotation *rotation, const struct core *core, uint64_t every_ms);
void rotation_hang_up(struct rotation *rotation);
/* NULL while they are unknown. */
const struct roles *rotation_find_roles(const struct rotation *rotation, const struct core *core);

/* --- controllers.c: the leader and each follower exchange their passwords. */

void rotation_tell_controllers(struct rotation *rotation, const struct core *core);
void rotation_hear_controller(struct rotation *rotation, const struct core *core, const char *name,
                              const json_t *message);
/* Keeps it for the next update of the files, if it is new. */
void rotation_take_news(struct rotation *rotation, const struct passfile *news);

/* --- status.c, at the leader */

void rotation_gather(const struct rotation *rotation, const struct core *core,
                     struct rotation_facts *ret_facts);
void rotation_report(const struct rotation *rotation, const struct core *core,
                     struct reconciler_report *report);

#endif
