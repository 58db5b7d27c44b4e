#include "controller/service/daemon/reconcilers.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "controller/reconcilers/agents/reconciler.h"
#include "controller/reconcilers/archive/reconciler.h"
#include "controller/reconcilers/fitness/reconciler.h"
#include "controller/reconcilers/path/reconciler.h"
#include "controller/reconcilers/reads/reconciler.h"
#include "controller/reconcilers/restart/reconciler.h"
#include "controller/reconcilers/slots/reconciler.h"

static const struct reconciler *const all[] = {&slots_reconciler,   &archive_reconciler, &reads_reconciler,
                                               &restart_reconciler, &agents_reconciler,  &path_reconciler,
                                               &fitness_reconciler};
enum { RECONCILER_NR = sizeof all / sizeof all[0] };

struct reconcilers {
    struct reconciler_host host;
    void *selves[RECONCILER_NR];
};

struct reconcilers *reconcilers_new(const struct reconciler_host *host)
{
    struct reconcilers *reconcilers = allocate(sizeof *reconcilers);
    reconcilers->host = *host;
    for (unsigned i = 0; i < RECONCILER_NR; i++) {
        reconcilers->selves[i] = all[i]->open == NULL ? NULL : all[i]->open(&reconcilers->host);
    }
    return reconcilers;
}

void reconcilers_free(struct reconcilers *reconcilers)
{
    for (unsigned i = 0; reconcilers != NULL && i < RECONCILER_NR; i++) {
        if (all[i]->close != NULL) {
            all[i]->close(reconcilers->selves[i]);
        }
    }
    free(reconcilers);
}

void reconcilers_tick(struct reconcilers *reconcilers, const struct core *core)
{
    for (unsigned i = 0; i < RECONCILER_NR; i++) {
        if (all[i]->tick != NULL) {
            all[i]->tick(reconcilers->selves[i], core);
        }
    }
}

void reconcilers_forget(struct reconcilers *reconcilers, const char *cluster)
{
    for (unsigned i = 0; i < RECONCILER_NR; i++) {
        if (all[i]->forget != NULL) {
            all[i]->forget(reconcilers->selves[i], cluster);
        }
    }
}

void reconcilers_report(struct reconcilers *reconcilers, const struct core *core,
                        struct reconciler_report *report)
{
    for (unsigned i = 0; i < RECONCILER_NR; i++) {
        if (all[i]->report != NULL) {
            all[i]->report(reconcilers->selves[i], core, report);
        }
    }
}

struct preparation {
    unsigned pending;
    void (*done)(void *ctx);
    void *ctx;
};

static void on_prepared(void *ctx)
{
    struct preparation *preparation = ctx;
    if (--preparation->pending == 0) {
        preparation->done(preparation->ctx);
        free(preparation);
    }
}

void reconcilers_prepare_switchover(struct reconcilers *reconcilers, const struct core *core,
                                    void (*done)(void *ctx), void *ctx)
{
    struct preparation *preparation = allocate(sizeof *preparation);
    *preparation = (struct preparation){.pending = 1, .done = done, .ctx = ctx};
    for (unsigned i = 0; i < RECONCILER_NR; i++) {
        if (all[i]->prepare_switchover != NULL) {
            preparation->pending++;
            all[i]->prepare_switchover(reconcilers->selves[i], core, on_prepared, preparation);
        }
    }
    on_prepared(preparation);
}

void reconcilers_recheck(struct reconcilers *reconcilers, const struct core *core, void (*done)(void *ctx),
                         void *ctx)
{
    struct preparation *preparation = allocate(sizeof *preparation);
    *preparation = (struct preparation){.pending = 1, .done = done, .ctx = ctx};
    for (unsigned i = 0; i < RECONCILER_NR; i++) {
        if (all[i]->recheck != NULL) {
            preparation->pending++;
            all[i]->recheck(reconcilers->selves[i], core, on_prepared, preparation);
        }
    }
    on_prepared(preparation);
}

static bool is_listed(const struct reconciler *reconciler, const char *names)
{
    char list[TEXT_SIZE + 2], item[NAME_SIZE + 2];
    if (reconciler->name == NULL) {
        return false;
    }
    (void)snprintf(list, sizeof list, ",%s,", names);
    (void)snprintf(item, sizeof item, ",%s,", reconciler->name);
    return strstr(list, item) != NULL;
}

bool reconcilers_include(const char *name)
{
    for (unsigned i = 0; i < RECONCILER_NR; i++) {
        if (is_listed(all[i], name)) {
            return true;
        }
    }
    return false;
}

bool reconcilers_bar_switchover(struct reconcilers *reconcilers, const struct core *core, uint32_t candidate,
                                const char *skipped, char *ret_why, size_t size)
{
    for (unsigned i = 0; i < RECONCILER_NR; i++) {
        if (all[i]->bars_switchover != NULL && !is_listed(all[i], skipped) &&
            all[i]->bars_switchover(reconcilers->selves[i], core, candidate, ret_why, size)) {
            return true;
        }
    }
    return false;
}

bool reconcilers_take_request(struct reconcilers *reconcilers, const struct core *core,
                              const struct request *request, reconciler_reply_cb done, void *ctx)
{
    for (unsigned i = 0; i < RECONCILER_NR; i++) {
        if (all[i]->request != NULL && all[i]->request(reconcilers->selves[i], core, request, done, ctx)) {
            return true;
        }
    }
    return false;
}
