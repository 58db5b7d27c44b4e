/* A controller that the API believes in: the record of one cluster, and what three controllers see of its
 * nodes. There is no Raft group and no PostgreSQL; what the core would answer is up to the test. For
 * test_api.c and test_cli.c. */
#ifndef TESTS_API_WORLD_H
#define TESTS_API_WORLD_H

#include <uv.h>

#include "controller/service/api/api.h"

enum { PG1, PG2, PG3, NODES };

struct world {
    uv_loop_t loop;
    struct api *api;
    char directory[40]; /* As `tls init` makes it for c1; and one of another group in others/. */
    char address[32];   /* "127.0.0.1:port" */
    bool is_closed;

    /* Cluster "main": pg1 is the primary, pg2 and pg3 stream from it, one of them acknowledges. */
    struct core core;
    struct raftlog_status raft;
    struct placement placements[3]; /* Of c1, c2 and c3. */
    struct feed *feed;
    struct config config; /* Without hooks. */

    /* What the leader's core, a look at the nodes, and the leader as seen from a follower answer: */
    int code;
    const char *text;
    const char *problems; /* Of the dry run of a switchover: JSON objects, or NULL. */
    struct finding findings[4];
    unsigned n_findings;
    struct readiness readiness;                       /* Without a reason, the core decides. */
    void (*report)(struct reconciler_report *report); /* The reconcilers; may be NULL. */
    int leader_status;                                /* 0: it cannot be reached. */
    const char *leader_body;
    /* What each was asked last: */
    struct request request;
    bool is_dry_run; /* Of a switchover. */
    struct spec checked;
    enum api_member_change change;
    struct raftlog_member member;
    struct api_call forwarded;
    unsigned n_changes;   /* Requests of any kind but dry runs. */
    bool refuses_changes; /* Whatever @code says. */
    /* Set: requests are answered only by world_reply(). */
    bool delays;
    api_reply_cb done;
    void *ctx;
    /* Called for each request before it is answered; may change the record. */
    void (*on_request)(struct world *world);
};

/* A setup and a teardown for cmocka; the state is a struct world. */
int world_open(void **state);
int world_close(void **state);

/* One that lasts as long as the process and leaves no files behind, so that no client can connect to it. */
struct world *world_open_for_good(void);

/* Runs the loop until @flag is set; the test fails after two minutes. */
void world_wait(struct world *world, const bool *flag);

void world_reply(struct world *world);

/* All three controllers see this of a node. */
void world_see(struct world *world, uint32_t node, enum verdict verdict, uint64_t lsn);

/* None of them hears anything of it, not even a refusal. */
void world_silence(struct world *world, uint32_t node);

/* Each is a list of sites, as in "east east west". Those beyond its end have none. */
void world_place(struct world *world, const char *nodes, const char *controllers);

/* These standbys stream from the primary, and every node has the newest rule's settings. */
void world_stream(struct world *world, nodeset standbys);

#endif
