/* One run of the checks: what the nodes answered, and the findings so far. Internal to this directory. */
#ifndef CHECK_INSPECTION_H
#define CHECK_INSPECTION_H

#include "cluster/reasons.h"
#include "controller/act/action/action.h"
#include "controller/act/steps/settings.h"
#include "controller/act/steps/slot_view.h"
#include "controller/diagnosis/check/check.h"
#include "controller/diagnosis/snapshot/snapshot.h"

struct facts {
    bool is_known;
    bool is_read; /* The settings below are valid. */
    bool in_recovery;
    uint32_t version; /* 150018 */
    uint64_t system_identifier;
    char started[32]; /* Tells servers apart that share an identifier. */
    struct stamp stamp;
    char server_address[ADDRESS_SIZE];     /* Where this controller reached it. */
    char controller_address[ADDRESS_SIZE]; /* This controller, as the node sees it. */
    char standby_address[ADDRESS_SIZE];    /* The node, as the primary sees it; empty: it does not stream. */
    char replicator[64]; /* The role of its replication login; empty: libpq or a service file decides. */
    char sender_host[HOST_SIZE]; /* Where it streams from; empty: it does not. */
    uint32_t sender_port;
    struct setting_value settings[SETTING_NR];
    struct snapshot snapshot;
    struct slot_view slots;                            /* Version 0: not read. */
    uint64_t written_bytes, written_s, retained_bytes; /* Of a primary: see slots.c. */
    bool has_archive, has_sample;
    json_t *groups; /* For each role that pg_hba.conf has to admit: itself, and those that it is in. */
    struct trial_login login;
};

struct inspection {
    struct action *owner;       /* Waits for the actions that look at one node each. */
    bool is_recheck;            /* Of an adopted cluster: only problems are reported. */
    nodeset skipped;            /* Not asked. */
    struct trial_login *logins; /* Borrowed; NULL: none are remembered. */
    struct facts nodes[NODES_MAX];
    unsigned n_findings;
    unsigned n_allocated;
    struct finding *findings;
    executor_check_cb cb;
    void *data;
};

/* --- check.c */

void run_check(struct action *action, int step);

/* --- findings.c */

struct finding_kind {
    enum finding_level level;
    unsigned effects;
    const char *code;
};
#define FINDING(...) ((struct finding_kind){__VA_ARGS__})
#define PASSED       FINDING(FINDING_OK, 0, "")

/* @node: a slot, or NO_NODE. The result is valid until the next finding is added. */
struct finding *finding_add(struct action *action, struct finding_kind kind, uint32_t node,
                            const char *format, ...) __attribute__((format(printf, 4, 5)));
void finding_set_fix(struct finding *finding, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Appends @script to the fix, with the login role for '@' and the settings that it changes for '#'. */
void finding_add_script(struct finding *finding, const struct action *action, const char *script);

/* Orders them like the specification, with those about no node last. A recheck drops those that passed. */
void findings_sort(struct action *action);

/* --- node.c */

/* Asks one node; the action shares its owner's inspection. */
void run_inspection(struct action *action, int step);

/* Adds the findings on the library that keeps commits from being cancelled. */
void run_nocancel(struct action *action, int step);

/* --- access.c */

/* Reads what the node's pg_hba.conf depends on, and tries a login as the replication role. Closes action->look. */
void run_access(struct action *action, int step);

/* Would each candidate admit the other nodes? Needs the primary. */
void access_judge(struct action *action);

/* --- compare.c */

/* Compares the standbys with the primary and with each other. Needs the primary. */
void compare_nodes(struct action *action);

/* Is @node a standby that answered and may be promoted? */
bool is_candidate(const struct action *action, uint32_t node);

/* The effects of a candidate that @other could not follow. */
unsigned effects_of_losing(const struct action *action, uint32_t other);

/* --- slots.c */

/* Fills in facts.slots. */
void run_read_slots(struct action *action, int step);

/* Needs the primary. */
void slots_judge(struct action *action);

/* --- adoption.c */

/* survey_judge() on what the nodes answered. */
nodeset adoption_judge_stamps(const struct action *action, struct survey *survey);

/* Reports the standbys whose stamps bar an adoption. Needs the primary. */
void adoption_refuse_old_stamps(struct action *action);

/* Reports what an adoption would change on @node. */
void adoption_announce(struct action *action, uint32_t node);

/* Of the session action->look. */
void check_server_certificate(struct action *action);

#endif
