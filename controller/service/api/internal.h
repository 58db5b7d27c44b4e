/* Shared by the files of the API. Calls run one way: api.c, server.c, dispatch.c, routes.c, the handlers, exchange.c. */
#ifndef API_INTERNAL_H
#define API_INTERNAL_H

#include <jansson.h>

#include "controller/diagnosis/hooks.h"
#include "controller/diagnosis/nodes.h"
#include "controller/diagnosis/phase.h"
#include "controller/diagnosis/problems.h"
#include "controller/diagnosis/quorum.h"
#include "controller/reconcilers/report.h"
#include "controller/service/api/api.h"
#include "controller/service/api/exposition.h"

enum { CLUSTERS_SHOWN_MAX = 64 }; /* More than a daemon takes care of. */
enum { REVISION_SIZE = 17 };

struct api {
    struct api_source source;
    uv_loop_t *loop;
    struct server *server; /* NULL: closing. */
    unsigned n_open;       /* Exchanges, and the server: the last one frees this struct. */
    void (*closed)(void *data);
    uint64_t leader_seen_ms;
    struct exchange *applying; /* List of the applies that have been requested and not answered. */
    bool is_admitting;         /* A host's admission is being committed. */
    struct stream stream;
    struct feed *own_feed; /* Empty, for a source without one. */
};

/* One call until it is answered. */
struct exchange {
    struct api *api;
    struct api_call call;
    const struct route *route;
    char cluster[NAME_SIZE];   /* From the path, */
    char item[HOOK_NAME_SIZE]; /* likewise: a node, a hook, a recovery, a controller. */
    struct spec *spec;         /* Of `apply`, between its steps; */
    json_t *report;            /* likewise. */
    struct exchange *next_applying;
    json_t *body; /* Owns call.body if that was taken out of a JSON object. */
    api_answer_cb done;
    void *ctx;
    uint64_t since_ms; /* It has asked for measurements from then or later; 0: it has not. */

    /* Of settings.c. */
    json_t *declaration;   /* NULL: the settings stay as they are. */
    json_t *settings_plan; /* What the nodes have said of it. */
    int64_t based_on, restart_at_ms;
    uint64_t retry_until_ms;
    bool changes_rest; /* The apply changes more than the settings. */
    void (*after_check)(struct exchange *exchange);
};

enum access {
    ACCESS_ANYONE,   /* No certificate. */
    ACCESS_VIEWER,   /* Any certificate of ours. */
    ACCESS_OPERATOR, /* OU=operator */
};

enum place {
    PLACE_HERE,    /* Each controller answers for itself. */
    PLACE_PREFERS, /* The leader; without one, whoever was asked tells what it knows. */
    PLACE_LEADER,  /* The leader alone. */
};

/* What a balancer may ask about a node. */
enum node_check {
    NODE_CHECK_PRIMARY,
    NODE_CHECK_REPLICA,
    NODE_CHECK_READ_ONLY,
    NODE_CHECK_SYNC,
    NODE_CHECK_ASYNC,
    NODE_CHECK_HEALTH,
};

enum { MAINTENANCE_START, MAINTENANCE_CANCEL };

struct route {
    const char *method;
    const char *path; /* "/v1/clusters/{cluster}/history/{recovery}" */
    enum access access;
    enum place place;
    void (*handle)(struct exchange *exchange);
    int what;              /* For handlers with several routes. */
    const char *arguments; /* "to deadline": those it knows; any other is refused. */
};
extern const struct route routes[]; /* Ends with a method of NULL. */

/* Is the body of a call a specification, rather than arguments? */
bool route_takes_specification(const struct route *route);

/* The value of the Allow header for @path. */
const char *api_allowed_methods(const char *path);

/* --- Arguments (arguments.c) */

enum argument_kind { ARGUMENT_TEXT, ARGUMENT_LIST, ARGUMENT_BOOLEAN, ARGUMENT_INTEGER, ARGUMENT_DURATION };

struct argument_type {
    const char *name;
    enum argument_kind kind;
    size_t most; /* Bytes of a text or list. */
};

/* Every argument that a route names has a type. */
const struct argument_type *argument_type_find(const char *name, size_t length);

/* Checks the arguments in the query and the body, and leaves all of them in exchange->call.query. */
int arguments_read(struct exchange *exchange, struct error *err);

/* The value of an argument, "" where it is not given. */
const char *argument(const struct exchange *exchange, const char *name, char *ret_value, size_t size);
bool argument_is_true(const struct exchange *exchange, const char *name);

extern const char no_leader_hint[];

/* Of an exchange or the server. */
void api_release(struct api *api);

/* --- Every exchange is answered once by one of these, which free it. */

void answer_text(struct exchange *exchange, int status, const char *text);
/* Takes over the reference. */
void answer_json(struct exchange *exchange, int status, json_t *json);
/* @code decides on the HTTP status. @node may be NULL: which node it is about. */
void answer_problem(struct exchange *exchange, int code, const char *node, struct problem problem);
/* The same for a malformed call, which has no reason code. @hint may be NULL. */
void answer_error(struct exchange *exchange, int code, const char *node, const char *hint, const char *format,
                  ...) __attribute__((format(printf, 5, 6)));

/* An api_reply_cb for a reconciler, which answers in JSON. */
void answer_reply(void *exchange, int code, struct problem answer);

/* The argument `at`; 0: it is not given. false: answered that it is wrong. */
bool take_time(struct exchange *exchange, int64_t *ret_ms);

/* After a start a controller may have nothing to tell until there is a leader. true: so it is, and answered.
 */
bool exchange_is_too_early(struct exchange *exchange, const char *of_what);

/* The cluster of the call, or NULL. That of a path exists when its handler is called, but may be gone in a callback. */
const struct core *exchange_cluster(const struct exchange *exchange);
/* false: answered that there is none. */
bool exchange_has_cluster(struct exchange *exchange);

/* Make @request about the cluster of the call, in the caller's name. @done gets the exchange. */
void exchange_request(struct exchange *exchange, struct request *request, api_reply_cb done);

/* Answers by scheduling @switchover for @at_ms. */
void schedule_switchover(struct exchange *exchange, const struct request *switchover, int64_t at_ms);

/* --- Pieces of answers. */

/* The body of an answer with an error. */
json_t *show_error(int code, const char *node, struct problem problem);

/* null where there is nothing to tell. */
json_t *show_text(const char *text, size_t size);
#define SHOW_TEXT(array) show_text((array), sizeof(array))
json_t *show_lsn(uint64_t lsn);
const char *hook_state(const struct api_source *source, const struct record *record,
                       const struct hook_result *hook);
/* NULL: there is none. */
const json_t *read_memo(const struct api_source *source, const char *cluster, const char *name);
void read_members(const struct api_source *source, struct members *ret_members);
/* Id, kind and step of the recovery in progress or the last one; null if there never was one. */
json_t *show_last_recovery(const struct record *record);

/* The array "discarded" of a recovery. */
json_t *show_discarded(const struct api_source *source, const struct core *core, uint64_t recovery_id);

/* The hooks that this controller has for @event, by their names in the ledger. */
json_t *hook_names(const struct api_source *source, const char *cluster, enum hook_event event);
/* As findings_group(), with the problems that `status` has now. */
json_t *show_causes(struct api *api, const struct core *core, const json_t *findings);
json_t *show_poolers(const struct api_source *source, const struct core *core);

/* The name of the controller with this Raft id; null where it has left the group. */
json_t *member_name(const struct api_source *source, uint32_t id);
json_t *show_controllers(const struct api_source *source, const struct raftlog_status *raft);

/* refresh.c: has the measurements of the exchange's cluster, or of all, repeated if they are older than @age_ms.
 * Calls @done once, within @patience_ms. The cluster may be gone by then. */
void refresh_then(struct exchange *exchange, uint64_t age_ms, uint64_t patience_ms,
                  void (*done)(struct exchange *exchange));

/* As it was last accepted, though a recovery may delay its effect. For free(). */
struct spec *specification_in_force(const struct record *record);

/* The text of the specification in force, for free(), and a hash of that. NULL, with an empty @ret_revision: out of memory. */
char *specification_text(const struct api_source *source, const struct core *core,
                         char ret_revision[REVISION_SIZE]);

/* The answer to GET /v1/clusters/{cluster}. @gauges: as for reports_merge(). @since_ms: that of the exchange. */
json_t *show_cluster(struct api *api, const struct core *core, uint64_t since_ms, json_t *gauges);

/* sites.c: adds the member "sites" and its gauges, if the cluster has sites. */
void sites_report(const struct diagnosis_input *input, struct reconciler_report *report);

/* For report_release(). */
void reports_collect(const struct api_source *source, const struct core *core, uint64_t since_ms,
                     struct reconciler_report *ret);
/* Is the cluster stopped on purpose, or on its way there or back? */
bool reports_show_stop(const struct core *core, const struct reconciler_report *report);
/* Adds the reconcilers' members to @cluster. Unless @gauges is NULL, their gauges are added to that object, grouped by
 * name. */
void reports_merge(const struct core *core, const struct reconciler_report *report, json_t *cluster,
                   json_t *gauges);
void reports_add_findings(const struct api_source *source, const struct core *core, json_t *findings);
void reports_write_gauges(FILE *out, json_t *gauges);

/* --- The section "postgresql" of a specification (settings.c). An apply calls the last four in this order. */

/* For free(); empty if nothing is declared. NULL: out of memory. */
char *section_write(const struct api_source *source, const struct core *core);
/* From the body to exchange->declaration. Without exchange->spec, the body is only the section. false: answered. */
bool section_take(struct exchange *exchange, const char *file);
/* Has the nodes check it. Calls @next unless it has answered with their refusal. */
void section_check(struct exchange *exchange, void (*next)(struct exchange *exchange));
/* Adds its differences to exchange->report. */
void section_report(struct exchange *exchange, bool is_conditional);
/* Proposes it, waiting a while for an adoption, and answers with the report. */
void section_apply(struct exchange *exchange);

/* --- Handlers, by file. */

void view_clusters(struct exchange *exchange);
void view_explanation(struct exchange *exchange);
void view_specification(struct exchange *exchange);
void view_drift(struct exchange *exchange);
void view_controllers(struct exchange *exchange);
void view_revocations(struct exchange *exchange);
void view_admissions(struct exchange *exchange);
void view_caller(struct exchange *exchange);
void view_description(struct exchange *exchange);

void view_history(struct exchange *exchange);
void view_hooks(struct exchange *exchange);
void view_events(struct exchange *exchange);

void view_settings(struct exchange *exchange);
void change_settings(struct exchange *exchange);

void view_backups(struct exchange *exchange);
void change_backups(struct exchange *exchange);

void change_request(struct exchange *exchange);
void change_restart(struct exchange *exchange);
void change_cancel_switchover(struct exchange *exchange);
void change_specification(struct exchange *exchange);
void change_preflight(struct exchange *exchange);
void change_members(struct exchange *exchange);
void change_passwords(struct exchange *exchange);
void change_admission(struct exchange *exchange);
void change_certificates(struct exchange *exchange);
void change_revoke(struct exchange *exchange);
void change_restore(struct exchange *exchange);

void check_live(struct exchange *exchange);
void check_ready(struct exchange *exchange);
void check_leader(struct exchange *exchange);
void check_node(struct exchange *exchange);
void metrics_show(struct exchange *exchange);
void stream_subscribe(struct exchange *exchange);

/* How long no leader has been known, as far as callers have asked; 0: there is one. */
uint64_t api_leaderless_ms(struct api *api);

/* --- The listener (server.c). */

int server_new(uv_loop_t *loop, const struct api_options *options, struct api *api,
               struct server **ret_server, struct error *err);
int server_reload(struct server *server, const char *ca, const char *certificate, const char *key,
                  struct error *err);
void server_close(struct server *server, void (*closed)(void *data), void *data);

#endif
