/* Runs all reconcilers (controller/reconcilers/reconciler.h). */
#ifndef DAEMON_RECONCILERS_H
#define DAEMON_RECONCILERS_H

#include "controller/reconcilers/reconciler.h"

struct reconcilers;
struct settings_proposal;

/* @host is copied. */
struct reconcilers *reconcilers_new(const struct reconciler_host *host);

/* Call it after the executor has closed. */
void reconcilers_free(struct reconcilers *reconcilers);

void reconcilers_tick(struct reconcilers *reconcilers, const struct core *core);
void reconcilers_forget(struct reconcilers *reconcilers, const char *cluster);
void reconcilers_report(struct reconcilers *reconcilers, const struct core *core,
                        struct reconciler_report *report);

/* @message is from tell_controllers() on the member @controller. */
void reconcilers_hear(struct reconcilers *reconcilers, const struct core *core, const char *controller,
                      const json_t *message);

/* As passwords_rotate(). */
int reconcilers_rotate_passwords(struct reconcilers *reconcilers, const struct core *core,
                                 int64_t *ret_generation, struct error *err);

/* @done is called once, when all are prepared. */
void reconcilers_prepare_switchover(struct reconcilers *reconcilers, const struct core *core,
                                    void (*done)(void *ctx), void *ctx);

/* As reconciler_host.agent_settings(). */
const json_t *reconcilers_agent_settings(struct reconcilers *reconcilers, const struct core *core,
                                         uint32_t node, uint64_t *ret_asked_ms);
const struct agent_status *reconcilers_agent_status(struct reconcilers *reconcilers, const struct core *core,
                                                    uint32_t node);
const json_t *reconcilers_agent_backup(struct reconcilers *reconcilers, const struct core *core,
                                       uint32_t node);

void reconcilers_order_backups(struct reconcilers *reconcilers, const struct core *core, json_t *order,
                               reconciler_reply_cb done, void *ctx);
void reconcilers_declare(struct reconcilers *reconcilers, const struct core *core,
                         const struct settings_proposal *proposal, reconciler_reply_cb done, void *ctx);

/* Is @name one that --skip-hook can name? */
bool reconcilers_include(const char *name);

/* @ret_why is the reason of the first reconciler that objects, apart from those in the comma-separated @skipped. */
bool reconcilers_bar_switchover(struct reconcilers *reconcilers, const struct core *core, uint32_t candidate,
                                const char *skipped, struct kept_problem *ret_why);

/* Returns false, without calling @done, if the request is for the core. */
bool reconcilers_take_request(struct reconcilers *reconcilers, const struct core *core,
                              const struct request *request, reconciler_reply_cb done, void *ctx);

/* As drift_ask(). */
void reconcilers_find_drift(struct reconcilers *reconcilers, const struct core *core,
                            void (*done)(void *ctx, const json_t *drift), void *ctx);

#endif
