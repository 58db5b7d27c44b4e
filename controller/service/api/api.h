/* The HTTPS interface of a controller: what `pgregent`, balancers and Prometheus talk to (docs/reference/api.md).
 *
 * Reading is answered by every controller from its own copy of the record. What changes something, and what
 * only the leader sees whole, is passed on to the leader with the caller's name and role, and the answer
 * comes back the same way. What the daemon knows and can do comes through struct api_source; nothing here
 * blocks or calls another controller. */
#ifndef API_API_H
#define API_API_H

#include <stdbool.h>
#include <stddef.h>
#include <uv.h>

#include "base/error.h"
#include "controller/core/core.h"
#include "controller/diagnosis/check/check.h"
#include "controller/diagnosis/check/readiness.h"
#include "controller/diagnosis/quorum.h"
#include "controller/reconcilers/report.h"
#include "controller/reconcilers/settings/proposal.h"
#include "controller/service/api/feed.h"
#include "controller/service/api/stream.h"
#include "controller/service/config/config.h"
#include "raftlog/raftlog.h"

/* One call, from a client or passed on by a follower. */
struct api_call {
    char method[8];
    char path[256];             /* "/v1/clusters/main/switchover" */
    char query[4096];           /* "to=pg2\nreason=new disks & fans": decoded, a line each */
    char role[16];              /* From the certificate's OU; empty: no certificate. */
    char caller[OPERATOR_SIZE]; /* Its CN. */
    const char *body;           /* Borrowed until the answer; not NULL. */
    size_t length;
    bool is_forwarded; /* By another controller, which took this one for the leader. */
    char last_event_id[EVENT_ID_SIZE];
    struct subscription
        *subscription; /* For GET /v1/events to fill; NULL: the caller cannot take a stream. */
};

enum api_member_change { API_MEMBER_ADD, API_MEMBER_REMOVE, API_MEMBER_TRANSFER };

/* @code: enum error_code. @answer says why not. With ERR_OK its message is the answer, and it has a code only if that
 * ends in a warning, which is then its detail. Borrowed for the call. */
typedef void (*api_reply_cb)(void *ctx, int code, struct problem answer);
/* The member "warning" for such an @answer with ERR_OK: a problem, or null. */
json_t *api_show_warning(struct problem answer);
/* An HTTP status and a body, JSON or text. Borrowed for the call. */
typedef void (*api_answer_cb)(void *ctx, int status, const char *body);
enum { API_NOT_FORWARDED = 0 }; /* In place of a status. */

/* Each callback is called exactly once, from within the call or later from the loop. */
struct api_source {
    void *data;
    const struct config *config; /* For its hooks; may be NULL. */
    struct feed *feed;           /* Must last until the API is closed. */
    /* How many clusters there are; fills at most @max. */
    unsigned (*clusters)(void *data, const struct core **ret_cores, unsigned max);
    const struct core *(*cluster)(void *data, const char *name); /* NULL: there is none. */
    void (*raft)(void *data, struct raftlog_status *ret_status);
    unsigned (*members)(void *data, struct raftlog_member *ret_members,
                        unsigned max); /* All, this one included. */
    /* May be NULL. */
    void (*placement)(void *data, const struct raftlog_member *member, struct placement *ret_placement);
    /* Is a hook of this name, as the ledger has it, configured for @event of @cluster? */
    bool (*has_hook)(void *data, const char *cluster, const char *name, enum hook_event event);
    /* Could the cluster fail over now? NULL: only the core is asked. */
    void (*readiness)(void *data, const struct core *core, struct readiness *ret_readiness);
    /* Let the reconcilers add to @report. May be NULL. */
    void (*report)(void *data, const struct core *core, struct reconciler_report *report);
    /* What one of them has stored (reconciler.h). May be NULL. */
    const json_t *(*memo)(void *data, const char *cluster, const char *name);
    /* Likewise, only at the leader. */
    void (*save_memo)(void *data, const char *cluster, const char *name, json_t *value, api_reply_cb done,
                      void *ctx);
    /* Compare the nodes' configurations now; only at the leader. @drift is borrowed, and NULL if that is not possible.
     * May be NULL. */
    void (*drift)(void *data, const struct core *core, void (*done)(void *ctx, const json_t *drift),
                  void *ctx);
    /* Decided by the core; only at the leader. The request's id is the source's to choose. A restart and
     * the dry run of a switchover are answered in JSON. */
    void (*request)(void *data, const struct request *request, api_reply_cb done, void *ctx);
    /* Only at the leader. The answer is JSON. */
    void (*declare)(void *data, const struct core *core, const struct settings_proposal *proposal,
                    api_reply_cb done, void *ctx);
    /* The same for backups and restores (reconcilers/backups/reconciler.h). May be NULL. */
    void (*order_backups)(void *data, const struct core *core, json_t *order, api_reply_cb done, void *ctx);
    void (*check)(void *data, const struct spec *spec, executor_check_cb done, void *ctx);
    /* TRANSFER: an empty name leaves the choice to the Raft group. */
    void (*member_change)(void *data, enum api_member_change change, const struct raftlog_member *member,
                          api_reply_cb done, void *ctx);
    /* Refuse the certificates of @name that were issued up to @until_s, and no others of that name. */
    void (*revoke)(void *data, const char *name, int64_t until_s, api_reply_cb done, void *ctx);
    /* Begin a rotation, or name the one that is unfinished. Only at the leader. */
    int (*rotate_passwords)(void *data, const struct core *core, int64_t *ret_generation, struct error *err);
    /* Let the leader answer. false: none is known, or it cannot be reached, and @done is not called. If that shows only
     * later, @done gets API_NOT_FORWARDED. */
    bool (*forward)(void *data, const struct api_call *call, api_answer_cb done, void *ctx);
};

/* Copied. */
struct api_options {
    const char *listen;                 /* "host:port" */
    const char *ca, *certificate, *key; /* PEM files. Clients' certificates must be signed by the same CA. */
};

struct api;

/* Listens from now on. ERR_INVALID: address or certificates; ERR_IO: the address is taken. Then nothing is
 * left but handles that close with the next rounds of the loop. */
int api_new(uv_loop_t *loop, const struct api_options *options, const struct api_source *source,
            struct api **ret_api, struct error *err);

/* Answer one call; a follower's leader calls this for what was passed on to it. @call is copied, its body is
 * not. */
void api_handle(struct api *api, const struct api_call *call, api_answer_cb done, void *ctx);

/* The answer to GET /v1/clusters/{c}, for free() to release; hooks get it too. NULL: out of memory. */
char *api_describe(struct api *api, const struct core *core);

/* Connections made from now on use these files. On an error the old ones stay. */
int api_reload_certificates(struct api *api, const char *ca, const char *certificate, const char *key,
                            struct error *err);

/* Closes the listener and every connection; @closed is called with source.data from the loop, when all is
 * freed. */
void api_close(struct api *api, void (*closed)(void *data));

#endif
