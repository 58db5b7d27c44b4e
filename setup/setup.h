/* Sets up one host: `pgregent init` and `pgregent join`.
 *
 * A survey inspects the host and takes all decisions, without changing anything. The plan describes the steps that
 * follow from them. Once it is confirmed, the decisions are saved, and each finished step is recorded beside them.
 * A step can be repeated from any point, so the same command continues a run that was killed. */
#ifndef SETUP_SETUP_H
#define SETUP_SETUP_H

#include <jansson.h>
#include <stdbool.h>

#include "base/error.h"
#include "cluster/agent_protocol.h"
#include "setup/host/system.h"
#include "setup/host/text.h"
#include "setup/invitation/bundle.h"

#define ETC_DIR              "/etc/pgregent"
#define CA_DIR               ETC_DIR "/ca"
#define TLS_DIR              ETC_DIR "/tls"
#define SERVER_CA_FILE       TLS_DIR "/server-ca.crt"
#define CONTROLLER_SERVER_CA CONTROLLER_HOME "/.postgresql/root.crt" /* Its copy, where libpq looks. */
#define STATE_FILE           ETC_DIR "/setup.json"
#define LEAVE_FILE           ETC_DIR "/leave.json" /* While `leave` is under way. */
#define LEFT_DIR             ETC_DIR ".left"
#define CLI_FILE             ETC_DIR "/cli.yaml"
#define CONTROLLER_FILE      ETC_DIR "/pgregent.yaml"
#define AGENT_FILE           ETC_DIR "/agent.yaml"
#define CONTROLLER_PASSFILE  ETC_DIR "/pgpass"
#define REPLICATION_PASSFILE ETC_DIR "/replication.pgpass"
#define CONTROLLER_HOME      "/var/lib/pgregent"
#define AGENT_HOME           "/var/lib/pgregent-agent"
#define RAFT_DIR             CONTROLLER_HOME "/record"

#define CONTROLLER_USER  "pgregent" /* The system user. */
#define CONTROLLER_ROLE  "pgregent"
#define REPLICATION_ROLE "pgregent_replicator"
#define POOLER_HOOK      "pgbouncer"

enum { PEER_PORT = 7431, API_PORT = 7432, HEALTH_PORT = 8008 };

/* What becomes of the data directory. These numbers are saved. */
enum data_fate {
    DATA_KEPT,     /* The running primary or standby. */
    DATA_MISSING,  /* There is nothing, so it is cloned. */
    DATA_UNUSED,   /* As initdb left it: moved aside, then cloned. */
    DATA_REPLACED, /* The same for real data, with --replace-data. */
};

enum pooler_kind {
    POOLER_NONE,
    POOLER_NEW, /* PgBouncer serves no database yet, so pgregent configures all of it. */
    POOLER_OWN, /* The operator's, which keeps its port, authentication and pool mode. */
};

/* The decisions. Text is never NULL. */
struct host {
    int is_founder, is_controller;
    int is_witness;      /* It has only a controller, so nothing here describes a server. */
    const char *site;    /* "": none. */
    int needs_admission; /* It is outside the network of `init`, so it cannot log in before the step "admit". */
    int commits_elsewhere; /* The first specification has `durability.site: other`. */
    const char *owner;     /* Of the data directory. */
    const char *data_dir, *config_file, *hba_file, *ident_file, *bin_dir;
    const char *service; /* The systemd unit; "" in a container, and on some hosts of earlier releases. */
    int port;
    int fate; /* enum data_fate */
    const char *aside;
    json_t *settings;    /* For postgresql.conf. */
    json_t *carried;     /* Those of them that were on the server's command line; or NULL. */
    const char *restart; /* What the running server needs one for, after "to"; "": it does not. */
    int is_delayed, has_archive;
    int defers_adoption; /* The primary has synchronous standbys, so the first of them adopts it when it joins. */
    int pooler;          /* enum pooler_kind */
    int keeps_local_pools; /* PgBouncer's entries for this host's server do not follow the primary. */
    json_t *former;   /* The paths and unit from before a major upgrade, until nothing names them; or NULL. */
    json_t *imported; /* What to declare of Patroni's configuration (cluster/declaration.h); or NULL. */
    json_t *patroni;  /* What becomes of its other keys (patroni/patroni.h); or NULL. */
};

/* From the command line; NULL where not given. */
struct wishes {
    const char *data_dir, *service, *server_cert, *server_key, *site;
    const char *application, *application_password; /* A role and its database, for a new cluster. */
    bool replaces_data, skips_pooler, pooler_follows, is_forced;
};

/* The other controllers of the group. */
enum peers { PEERS_UNKNOWN, PEERS_CURRENT, PEERS_OLD /* One may run release 0.2.0. */ };

struct setup {
    struct bundle bundle;
    struct host host;
    struct wishes wishes;
    struct account postgres;
    json_t *done;            /* The names of the finished steps, as keys. */
    json_t *plan, *warnings; /* Arrays of text. */
    json_t *problems;        /* The warnings in parts (base/problem_json.h). */
    const char *primary_host;
    int primary_port;
    enum peers peers;
    void *data; /* The caller's, for its own steps. */
};

struct step {
    const char *name; /* Saved, and the failpoint setup.NAME. */
    /* Adds its lines to the plan. false: this host does not need the step. */
    bool (*plan)(struct setup *setup);
    int (*run)(struct setup *setup, struct error *err);
    bool repeats; /* Every run considers it again. */
};

/* The names of the steps that the files below their own ask setup_has_done() about. */
#define STEP_ACCESS     "access"
#define STEP_AGENT      "agent"
#define STEP_CLONE      "clone"
#define STEP_CONTROLLER "controller"
#define STEP_POOLER     "pooler"
#define STEP_RESTART    "restart"
#define STEP_UNITS      "units"

/* --- plan.c */

void setup_init(struct setup *setup);
/* Keeps other runs out until this process ends. ERR_REFUSED. */
int setup_lock(struct error *err);
/* ERR_NOT_FOUND: no run has begun on this host. */
int setup_load(struct setup *setup, struct error *err);
int setup_save(const struct setup *setup, struct error *err);
bool setup_has_done(const struct setup *setup, const char *step);
/* CONTROLLER_USER. ERR_REFUSED. */
int setup_find_controller(struct account *ret_account, struct error *err);

void plan_add(struct setup *setup, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* All parts of @problem are whole sentences. */
void plan_warn(struct setup *setup, struct problem problem);
/* Adds @step to the plan if it is still to do. */
bool plan_step(struct setup *setup, const struct step *step);
int setup_run_step(struct setup *setup, const struct step *step, struct error *err);

/* --- survey/survey.c. ERR_REFUSED says what the operator has to do first. */

/* Needs the bundle's name, address, cluster and networks, and fills in the rest. */
int survey_founder(struct setup *setup, struct error *err);
/* Needs the whole bundle and the primary's address. @ca_file has the servers' CA. */
int survey_joiner(struct setup *setup, const char *ca_file, struct error *err);
/* ERR_REFUSED unless this host can log in to the primary. The second accepts one that has yet to admit it. */
int survey_login(const struct setup *setup, const char *ca_file, struct error *err);
int survey_primary(const struct setup *setup, const char *ca_file, struct error *err);
/* Refuses a host that was set up by hand. */
int survey_is_bare(struct error *err);
/* Updates the bundle with the current configuration and passwords of this host, for the next one. */
int survey_origin(struct setup *setup, struct error *err);

/* --- survey/witness.c */

/* As survey_joiner(). */
int survey_witness(struct setup *setup, const char *ca_file, struct error *err);

/* --- services/major_upgrade.c */

/* Updates the loaded decisions if the server now runs under another major release. */
void survey_major_upgrade(struct setup *setup);
/* As the keys under `postgres` in agent.yaml. */
json_t *major_upgrade_describe(const struct host *host);
int major_upgrade_edit_agent_file(const struct host *host, const json_t *before, struct error *err);

/* --- postgres/roles.c */

/* Grants what this release of PostgreSQL needs. On a standby it does nothing. */
int roles_update_privileges(const struct setup *setup, struct error *err);

/* --- credentials/credentials.c */

/* Puts new certificates for the bundle's name and address into it. Needs the CA's key. */
int credentials_issue(struct bundle *bundle, struct error *err);
/* Adds the keys of both CAs, so that the container for which it is can invite others. */
int credentials_share_ca(struct bundle *bundle, struct error *err);
/* Replaces @password by that of @user in a passfile, if it has one: it may have been changed since. */
void credentials_reread(const char *path, const char *user, const char **password);
/* The same for the passwords in @bundle. */
void credentials_refresh(struct bundle *bundle);
/* What cli.yaml has for these endpoints. */
const char *credentials_cli_settings(const char *endpoints);

/* --- services/services.c: this host in the specification, as the members that follow `name`. */

const char *node_members(const struct setup *setup);
const char *frontend_members(const struct setup *setup); /* NULL: it is none. */
const char *first_specification(const struct setup *setup);

/* pgregent.yaml with the site of the read pools, and with the controller's own if it names one or is a witness. */
const char *controller_file_set_site(const char *yaml, const char *site, bool is_witness);

/* Lets systemd find the units of a rotation of certificates under any prefix. Only that needs them, and says if they are
 * missing. */
void link_rotation_units(void);

/* The section `clone` of agent.yaml, which the operator may write before the set-up. NULL: there is none. */
int agent_file_read_clone(json_t **ret_clone, struct error *err);
/* Whether the file has that section and nothing else. */
bool agent_file_has_only_clone(void);
/* Replaces all of it but that section. */
int agent_file_write(const struct setup *setup, struct error *err);

/* Lets it start and stop the unit, checks agent.yaml, and starts or restarts the agent. */
int agent_launch(const struct setup *setup, struct error *err);

/* The steps, in their order. */
extern const struct step server_unit_step;
extern const struct step major_upgrade_step, start_step, credentials_step, aside_step, unpack_step,
    settings_step, access_step, own_rules_step, restart_step, roles_step, application_step, probe_step,
    login_step, grant_step, refit_step, pooler_step, pools_step, binding_step, console_step, agent_step,
    units_step, limits_step, policy_step, lists_step, witness_units_step, controller_step;

#endif
