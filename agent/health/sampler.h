/* Asks the local server for its role and position, over a session that stays open. */
#ifndef AGENT_SAMPLER_H
#define AGENT_SAMPLER_H

#include "agent/routing/evidence.h"
#include "base/pg_session.h"

/* When a walsender last had a reply from its standby. */
struct reply {
    int pid;
    char time[40];     /* By the standby's clock, so only a change of it means something. */
    uint64_t heard_ms; /* 0: not recently. */
};

/* All zeroes, with the members before is_busy set, is ready. */
struct sampler {
    uv_loop_t *loop;
    const struct agent_config *config;
    struct sample *sample;   /* Updated before each callback. */
    void (*on_sample)(void); /* Possibly from inside sampler_ask(). */

    /* The application_name that the session takes with the next sample, and the one that it has. */
    char name[64], session_name[64];

    bool tests_logins; /* Every LOGIN_EVERY_MS, with a second session. */

    bool is_busy;
    /* Private. */
    struct pg_session *session;
    struct pg_query query;
    bool is_prepared, has_complained;
    uint64_t asked_ms, previous_ms; /* When this sample and the one before were asked for. */
    uint64_t tested_ms;
    bool is_testing, has_failed_login;
    unsigned n_replies;
    struct reply replies[STANDBYS_MAX];
};

/* Does nothing while a sample is under way. */
void sampler_ask(struct sampler *sampler);

/* Fills the sample from the answer to the sampler's query. False: it has another shape. */
bool sampler_read(struct sampler *sampler, const PGresult *result);

#endif
