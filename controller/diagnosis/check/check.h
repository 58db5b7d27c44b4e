/* Prerequisite checks: can pgregent manage this cluster, and would each candidate work as its primary?
 * See docs/reference/checks.md. */
#ifndef CHECK_CHECK_H
#define CHECK_CHECK_H

#include <stdbool.h>

#include "base/fields.h"
#include "base/problem.h"
#include "controller/core/core.h"

struct executor;

#define FINDING_LEVEL_MAP(X)                                                                                 \
    X(OK, "ok")                                                                                              \
    X(WARNING, "warning")                                                                                    \
    X(ERROR, "error")
#define X(name, text) FINDING_##name,
enum finding_level { FINDING_LEVEL_MAP(X) };
#undef X

/* What a problem means for a running cluster. The level alone decides whether `apply` is refused. */
enum finding_effect {
    EFFECT_SHOWN = 1 << 0,            /* `status` shows it, as it does every error. */
    EFFECT_NO_FAILOVER_TO = 1 << 1,   /* A failover that chose this node would go wrong. */
    EFFECT_NO_SWITCHOVER_TO = 1 << 2, /* So would a switchover. */
    EFFECT_NO_FREEZE = 1 << 3,        /* This standby could not take part in either. */
    EFFECT_NOT_DURABLE = 1 << 4,      /* An acknowledged commit could be lost. */
    EFFECT_NO_LOGIN = 1 << 5,         /* It concerns this controller, and perhaps not the others. */

    EFFECT_UNFIT = EFFECT_NO_FAILOVER_TO | EFFECT_NO_SWITCHOVER_TO,
    EFFECT_UNUSABLE = EFFECT_UNFIT | EFFECT_NO_FREEZE,
};

struct finding {
    char node[NAME_SIZE]; /* Empty: about the cluster. */
    enum finding_level level;
    bool is_silent; /* The node is down or cut off, whatever role we log in as. */
    char what[TEXT_SIZE];
    char mend[2048];  /* The fix, mostly SQL for a superuser on that node. For a passing finding: details. */
    unsigned effects; /* enum finding_effect. Not part of the schema. */
    char code[40];    /* Empty if it passed, or came from an earlier release. */
    char subject[HOOK_NAME_SIZE];
    char hook_node[NAME_SIZE]; /* The node that a hook's line begins with. Not part of the schema. */
};
extern const struct schema finding_schema;

/* One line with the node, the cause and the fix. */
char *finding_format(const struct finding *finding, const char *cluster, char *ret_text, size_t size);

/* The same in parts. */
void finding_to_problem(const struct finding *finding, const char *cluster, struct kept_problem *ret_problem);

/* A new object, as in the answer of `check`. */
json_t *finding_encode(const struct finding *finding);

/* @findings are borrowed for the call, in the order of the nodes. */
typedef void (*executor_check_cb)(void *data, const struct finding *findings, unsigned n_findings);

/* Look at every node of @spec, which is copied, and report all their problems at once. Changes nothing. With
 * @is_leading, also runs the `check` hooks that only the leader has. Calls back exactly once, from the loop. */
void executor_check(struct executor *executor, const struct spec *spec, bool is_leading, executor_check_cb cb,
                    void *data);

/* The same for a cluster that is managed: hooks compare its epoch with the last one they served, and the nodes of @spec
 * in @silent are hardly waited for. @core NULL: it is not. */
void executor_check_managed(struct executor *executor, const struct spec *spec, const struct core *core,
                            nodeset silent, bool is_leading, executor_check_cb cb, void *data);

enum login_outcome { LOGIN_UNKNOWN, LOGIN_ADMITTED, LOGIN_NO_PASSWORD, LOGIN_NO_ENTRY, LOGIN_BAD_PASSWORD };

/* A trial login as the replication role. A server logs each refusal, so one that pg_hba.conf refused is not
 * repeated until the server has reloaded its configuration. */
struct trial_login {
    char node[NAME_SIZE];
    char loaded[40]; /* pg_conf_load_time() */
    enum login_outcome outcome;
};

/* Check the nodes of an adopted cluster that are up and in service, and report only problems. Runs no hooks.
 * @logins: NODES_MAX of them, kept by the caller from one check to the next; or NULL. */
void executor_recheck(struct executor *executor, const struct core *core, struct trial_login *logins,
                      executor_check_cb cb, void *data);

/* Did the check that gave these findings end early? */
bool check_was_interrupted(const struct finding *findings, unsigned n_findings);

/* The nodes that executor_recheck() would look at. */
nodeset recheck_nodes(const struct core *core);

/* Run the `check` event of the hooks that move clients. Returns false, and does not call back, if there are none. */
bool executor_recheck_hooks(struct executor *executor, const struct core *core, executor_check_cb cb,
                            void *data);

#endif
