/* What the set-up commands share. setup/ works on the host; these files talk to the operator and the controllers. */
#ifndef CLI_SETUP_INTERNAL_H
#define CLI_SETUP_INTERNAL_H

#include <uv.h>

#include "cli/cli.h"
#include "setup/container/container.h"
#include "setup/setup.h"

int run_init(struct cli *cli);
int run_join(struct cli *cli);
int run_leave(struct cli *cli);
int run_invite(struct cli *cli);
int run_container(struct cli *cli);
int run_site_takeover(struct cli *cli);
int run_rotate_certificates(struct cli *cli);
int run_node_add(struct cli *cli);
int run_node_remove(struct cli *cli);

/* --- host.c */

int read_wishes(const struct cli *cli, struct wishes *ret_wishes, struct error *err);
/* init, or an ordinary join. */
int run_setup(struct cli *cli, bool is_init);
/* From the token or bundle in the argument, or else from a token on standard input. */
int read_invitation(const struct cli *cli, struct bundle *bundle, struct error *err);
/* The same on a host that is set up, under its name and address. */
int read_own_invitation(const struct cli *cli, const struct setup *setup, struct bundle *bundle,
                        struct error *err);
/* Talks to the controllers with the bundle's certificates, or with the installed ones once it has none. */
void use_credentials(struct cli *cli, const struct setup *setup);
/* Takes the decisions for a host that has its bundle. */
int survey_invited(struct cli *cli, struct setup *setup, struct error *err);
/* Runs the steps that are still to do, without a question. */
int run_unattended(struct setup *setup, struct error *err);

/* --- container_port.c */

/* The answers for setup/container/container.h. */
json_t *container_ask_peers(const struct container *container);
/* From the first of @members that gives one. */
int container_fetch_bundle(const struct container *container, const json_t *members,
                           struct bundle *ret_bundle, struct error *err);
/* Returns only on failure, with an exit code. */
int container_serve(struct cli *cli, const struct container *container);

/* --- plan.c */

/* "node" or "witness" */
const char *host_title(const struct setup *setup);
/* Only in text output. @remark, which may be NULL, stands between the steps and the warnings. */
void plan_show(const struct cli *cli, const struct setup *setup, const char *remark);
void plan_show_warnings(const struct setup *setup, size_t first);
/* The answer in JSON. It shares the plan and the warnings with @setup. */
json_t *plan_describe(const struct setup *setup);
/* Ends the command with @answer in JSON, or with the line @text. Returns EXIT_DONE. */
int plan_report(const struct cli *cli, json_t *answer, const char *text);
#define DRY_RUN_TEXT "nothing was changed (--dry-run)"
/* EXIT_DONE, or another code after a message. */
int plan_confirm(const struct cli *cli);
/* @number counts the lines of the plan from 1. */
void plan_show_progress(const struct setup *setup, size_t number);
/* Saves the decisions, and runs the steps. @ends has, for each, the size of the plan after it, or -1 if it is not to run. */
int plan_run(struct setup *setup, const struct step *const *steps, const int *ends, size_t n,
             struct error *err);

/* --- api.c */

/* Reports @err, and returns the exit code for it. */
int setup_complain(const struct error *err);
/* The same for a step that has failed, from which @command can continue. */
int setup_complain_midway(const struct error *err, const char *command);
/* EXIT_DONE, or EXIT_REFUSED after a message, also in a container. */
int require_root(void);

/* Talks to these controllers as this host's operator. */
void api_use(struct cli *cli, const char *endpoints, const char *ca, const char *cert, const char *key);
void api_use_installed(struct cli *cli, const struct setup *setup);
/* @body NULL: GET. ERR_NOT_FOUND, ERR_REFUSED or ERR_UNKNOWN. @ret_json may be NULL, and lives to the end. */
int api_ask(struct cli *cli, const char *target, const char *body, json_t **ret_json, struct error *err);
/* A GET that waits for a leader. */
int api_read(struct cli *cli, const char *target, json_t **ret_json, struct error *err);
/* Hands the leadership on if the controller @name has it: the leader of two cannot be removed. */
void api_relieve(struct cli *cli, const char *name);
/* "/v1/clusters/NAME", and @rest. */
const char *cluster_target(const struct setup *setup, const char *rest);
/* Sets its address in @setup. @ret_cluster is NULL if the first host has left the adoption to the first standby. */
int find_primary(struct cli *cli, struct setup *setup, json_t **ret_cluster, struct error *err);
/* ERR_REFUSED unless this host has the key of the CA. */
int require_ca(struct error *err);
/* The API addresses in an answer of /v1/controllers, separated by commas. */
const char *endpoints_of(const json_t *group);
/* Those of cli.yaml or the command line, which may be newer, and then those that the set-up has saved. */
const char *known_endpoints(const struct cli *cli, const struct setup *setup);

/* Pauses. false: @limit_ms have passed since @start_ms. */
bool pause_within(uint64_t start_ms, uint64_t limit_ms);

/* The default loop, for one call. Its clock stood still while the command blocked, and would end a timeout early. */
uv_loop_t *current_loop(void);

struct spec_change {
    const char *cluster, *node;
    const char *members;  /* Of the node to add; NULL: remove it. */
    const char *frontend; /* The members of a frontend to add with it, or NULL. */
    const char *site;     /* Unless NULL, the change is only that the node gets this site. */
    const char *first;    /* The specification to start from if the cluster has none, or NULL. */
    int acks;             /* As in the bundle. */
    bool keeps_frontend, is_forced, is_trial;
    bool is_patient; /* Its services have just started, so a failed check is tried again. */
};

/* Edits the specification that is in force. If another operator changes that meanwhile, it edits the new one.
 * @ret_answer is that of /v1/apply, or NULL if nothing had to change. */
int api_change_spec(struct cli *cli, const struct spec_change *change, json_t **ret_answer,
                    struct error *err);
/* Returns when the standbys that stay have confirmed all that the node may have acknowledged. */
int api_remove_node(struct cli *cli, const struct bundle *bundle, struct error *err);

/* --- revoke.c */

/* Up to when the certificates of @name are revoked. 0: they are not, or the controllers do not say. */
int64_t api_revoked_until_s(struct cli *cli, const char *name);
int api_revoke(struct cli *cli, const char *name, struct error *err);
/* Does this error of the API refuse the caller's certificate? */
bool api_rejects(const json_t *answer);
/* When the certificate of the agent at @address was issued, if it is the node's and is revoked. Otherwise 0. */
int64_t find_revoked_agent(struct cli *cli, const char *cluster, const char *node, const char *address);
/* Earlier certificates of that name, which are those of an earlier host, stay revoked. */
int api_restore(struct cli *cli, const char *name, int64_t issued_s, struct error *err);

/* --- rotate_call.c */

/* When the certificate of the node's agent at @address was issued. 0: no such agent answers. */
int64_t agent_issued_s(const struct cli *cli, const char *cluster, const char *node, const char *address);

/* --- group.c: the steps that need the controllers. setup->data is the struct cli. */

extern const struct step member_step, node_step, endpoints_step, routes_step;
void survey_peers(struct setup *setup);
/* Has it the hosts to survive the loss of any one? */
bool should_fail_over(const json_t *cluster);
/* Waits a while for the cluster to be able to fail over. Returns its status, or NULL. */
json_t *await_readiness(struct cli *cli, const struct setup *setup);

/* --- admit.c and site.c */

extern const struct step admit_step, hosts_step, site_step;

/* --- vip.c */

/* Checks --vip, and puts it into the bundle. */
int vip_choose(struct cli *cli, struct setup *setup, struct error *err);
extern const struct step vip_step;
/* Waits until the address is here, if this host has the primary of @cluster. */
int vip_await(const struct setup *setup, const json_t *cluster, struct error *err);

/* --- clone.c */

extern const struct step clone_step;

/* --- import.c */

extern const struct step import_step;
/* Decides what becomes of Patroni's configuration. @cluster is the status, or NULL before the adoption. */
int import_survey(struct cli *cli, struct setup *setup, const json_t *cluster, struct error *err);

/* --- site_takeover.c, regroup.c */

#define REGROUP_KEY "regroup" /* In setup->done, while the host moves to the group that has taken over. */
/* Drops what an unfinished takeover has decided and done. */
void site_takeover_forget(struct setup *setup);

/* --- invite.c */

/* From --expires. EXIT_DONE, or EXIT_USAGE after a message. */
int read_lifetime(const struct cli *cli, uint64_t *ret_ms);
/* Replaces the current token. @ret_answer has `token` and `expires`. */
int invitation_open(struct cli *cli, struct setup *setup, uint64_t lifetime_ms, json_t **ret_answer,
                    struct error *err);
void invitation_show(const json_t *answer);
/* A bundle as of now, for a container that asks for it. NULL on failure. */
const char *invitation_issue(struct cli *cli, const struct setup *setup, const char *name,
                             const char *address, struct error *err);

#endif
