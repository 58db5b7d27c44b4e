#include "controller/service/daemon/reconcilers.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "cluster/skip_list.h"
#include "controller/reconcilers/agents/reconciler.h"
#include "controller/reconcilers/archive/reconciler.h"
#include "controller/reconcilers/backups/reconciler.h"
#include "controller/reconcilers/drift/reconciler.h"
#include "controller/reconcilers/fitness/reconciler.h"
#include "controller/reconcilers/hosts/reconciler.h"
#include "controller/reconcilers/impostors/reconciler.h"
#include "controller/reconcilers/passwords/reconciler.h"
#include "controller/reconcilers/path/reconciler.h"
#include "controller/reconcilers/reads/reconciler.h"
#include "controller/reconcilers/restart/reconciler.h"
#include "controller/reconcilers/return/reconciler.h"
#include "controller/reconcilers/runner/runner.h"
#include "controller/reconcilers/settings/reconciler.h"
#include "controller/reconcilers/slots/reconciler.h"
#include "controller/reconcilers/upgrade/reconciler.h"
#include "controller/service/daemon/heap.h"

static const struct reconciler *const all[] = {
    &hosts_reconciler, /* First, so that the others see the verdicts that belong to its memo. */
    &slots_reconciler,   &archive_reconciler,   &reads_reconciler,   &restart_reconciler,
    &agents_reconciler,  &path_reconciler,      &fitness_reconciler, &settings_reconciler,
    &drift_reconciler,   &passwords_reconciler, &return_reconciler,  &backups_reconciler,
    &upgrade_reconciler, &impostors_reconciler};
enum { RECONCILER_NR = sizeof all / sizeof all[0] };

/* What the reconcilers keep for one cluster. */
struct states {
    struct states *next;
    char cluster[NAME_SIZE];
    bool is_forgotten;
    void *selves[RECONCILER_NR];
    struct runner *runners; /* Within those. */
};

struct reconcilers {
    struct reconciler_host host;
    void *shared[RECONCILER_NR];
    struct states *clusters; /* Owned. */
};

static struct states *find_states(const struct reconcilers *reconcilers, const char *cluster)
{
    struct states *states = reconcilers->clusters;
    while (states != NULL && (states->is_forgotten || strcmp(states->cluster, cluster) != 0)) {
        states = states->next;
    }
    return states;
}

static void *const *need_states(struct reconcilers *reconcilers, const struct core *core)
{
    struct states *states = find_states(reconcilers, core->cluster);
    if (states != NULL) {
        return states->selves;
    }
    states = allocate(sizeof *states);
    (void)snprintf(states->cluster, sizeof states->cluster, "%s", core->cluster);
    states->next = reconcilers->clusters;
    reconcilers->clusters = states;
    for (unsigned i = 0; i < RECONCILER_NR; i++) {
        const struct reconciler_scope scope = {&reconcilers->host, states->cluster, reconcilers->shared[i],
                                               &states->runners};
        states->selves[i] = allocate(all[i]->state_size);
        if (all[i]->open != NULL) {
            all[i]->open(states->selves[i], &scope);
        }
        heap_release_zeroes(states->selves[i], all[i]->state_size);
    }
    return states->selves;
}

static void free_states(struct states **link)
{
    struct states *states = *link;
    *link = states->next;
    runners_close(states->runners);
    for (unsigned i = 0; i < RECONCILER_NR; i++) {
        if (all[i]->close != NULL) {
            all[i]->close(states->selves[i]);
        }
        free(states->selves[i]);
    }
    free(states);
}

static bool is_needed(const struct states *states)
{
    bool is = !states->is_forgotten || runners_are_busy(states->runners);
    for (unsigned i = 0; !is && i < RECONCILER_NR; i++) {
        is = all[i]->is_busy != NULL && all[i]->is_busy(states->selves[i]);
    }
    return is;
}

struct reconcilers *reconcilers_new(const struct reconciler_host *host)
{
    struct reconcilers *reconcilers = allocate(sizeof *reconcilers);
    reconcilers->host = *host;
    for (unsigned i = 0; i < RECONCILER_NR; i++) {
        reconcilers->shared[i] = all[i]->shared_size == 0 ? NULL : allocate(all[i]->shared_size);
    }
    return reconcilers;
}

void reconcilers_free(struct reconcilers *reconcilers)
{
    while (reconcilers != NULL && reconcilers->clusters != NULL) {
        free_states(&reconcilers->clusters);
    }
    for (unsigned i = 0; reconcilers != NULL && i < RECONCILER_NR; i++) {
        free(reconcilers->shared[i]);
    }
    free(reconcilers);
}

void reconcilers_tick(struct reconcilers *reconcilers, const struct core *core)
{
    /* Only here is no reconciler on the stack. */
    for (struct states **link = &reconcilers->clusters; *link != NULL;) {
        if (is_needed(*link)) {
            link = &(*link)->next;
        } else {
            free_states(link);
        }
    }
    void *const *selves = need_states(reconcilers, core);
    runners_tick(find_states(reconcilers, core->cluster)->runners, core);
    for (unsigned i = 0; i < RECONCILER_NR; i++) {
        if (all[i]->tick != NULL) {
            all[i]->tick(selves[i], core);
        }
    }
}

void reconcilers_hear(struct reconcilers *reconcilers, const struct core *core, const char *controller,
                      const json_t *message)
{
    void *const *selves = need_states(reconcilers, core);
    for (unsigned i = 0; i < RECONCILER_NR; i++) {
        if (all[i]->hear != NULL) {
            all[i]->hear(selves[i], core, controller, message);
        }
    }
}

void reconcilers_forget(struct reconcilers *reconcilers, const char *cluster)
{
    struct states *states = find_states(reconcilers, cluster);
    if (states == NULL) {
        return;
    }
    for (unsigned i = 0; i < RECONCILER_NR; i++) {
        if (all[i]->forget != NULL) {
            all[i]->forget(states->selves[i]);
        }
    }
    runners_forget(states->runners);
    states->is_forgotten = true;
}

void reconcilers_report(struct reconcilers *reconcilers, const struct core *core,
                        struct reconciler_report *report)
{
    void *const *selves = need_states(reconcilers, core);
    for (unsigned i = 0; i < RECONCILER_NR; i++) {
        if (all[i]->report != NULL) {
            const size_t first = json_array_size(report->measurements);
            all[i]->report(selves[i], core, report);
            report_date_problems(report, first);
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
    void *const *selves = need_states(reconcilers, core);
    struct preparation *preparation = allocate(sizeof *preparation);
    *preparation = (struct preparation){.pending = 1, .done = done, .ctx = ctx};
    for (unsigned i = 0; i < RECONCILER_NR; i++) {
        if (all[i]->prepare_switchover != NULL) {
            preparation->pending++;
            all[i]->prepare_switchover(selves[i], core, on_prepared, preparation);
        }
    }
    on_prepared(preparation);
}

static void *find_self(struct reconcilers *reconcilers, const struct core *core,
                       const struct reconciler *which)
{
    unsigned i = 0;
    while (all[i] != which) {
        i++;
    }
    return need_states(reconcilers, core)[i];
}

const json_t *reconcilers_agent_settings(struct reconcilers *reconcilers, const struct core *core,
                                         uint32_t node, uint64_t *ret_asked_ms)
{
    return agents_find_settings(find_self(reconcilers, core, &agents_reconciler), node, ret_asked_ms);
}

const json_t *reconcilers_agent_backup(struct reconcilers *reconcilers, const struct core *core,
                                       uint32_t node)
{
    return agents_find_backup(find_self(reconcilers, core, &agents_reconciler), node);
}

const struct agent_status *reconcilers_agent_status(struct reconcilers *reconcilers, const struct core *core,
                                                    uint32_t node)
{
    return agents_find_status(find_self(reconcilers, core, &agents_reconciler), node);
}

void reconcilers_order_backups(struct reconcilers *reconcilers, const struct core *core, json_t *order,
                               reconciler_reply_cb done, void *ctx)
{
    if (json_is_true(json_object_get(order, "is_for_upgrade"))) {
        upgrade_take_order(find_self(reconcilers, core, &upgrade_reconciler), core, order, done, ctx);
    } else {
        backups_take_order(find_self(reconcilers, core, &backups_reconciler), core, order, done, ctx);
    }
}

void reconcilers_declare(struct reconcilers *reconcilers, const struct core *core,
                         const struct settings_proposal *proposal, reconciler_reply_cb done, void *ctx)
{
    settings_propose(find_self(reconcilers, core, &settings_reconciler), core, proposal, done, ctx);
}

void reconcilers_find_drift(struct reconcilers *reconcilers, const struct core *core,
                            void (*done)(void *ctx, const json_t *drift), void *ctx)
{
    drift_ask(find_self(reconcilers, core, &drift_reconciler), core, done, ctx);
}

int reconcilers_rotate_passwords(struct reconcilers *reconcilers, const struct core *core,
                                 int64_t *ret_generation, struct error *err)
{
    return passwords_rotate(find_self(reconcilers, core, &passwords_reconciler), core, ret_generation, err);
}

static bool is_listed(const struct reconciler *reconciler, const char *names)
{
    return reconciler->name != NULL && skip_list_has(names, reconciler->name);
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
                                const char *skipped, struct kept_problem *ret_why)
{
    void *const *selves = need_states(reconcilers, core);
    for (unsigned i = 0; i < RECONCILER_NR; i++) {
        if (all[i]->bars_switchover != NULL && !is_listed(all[i], skipped) &&
            all[i]->bars_switchover(selves[i], core, candidate, ret_why)) {
            return true;
        }
    }
    return false;
}

bool reconcilers_take_request(struct reconcilers *reconcilers, const struct core *core,
                              const struct request *request, reconciler_reply_cb done, void *ctx)
{
    void *const *selves = need_states(reconcilers, core);
    for (unsigned i = 0; i < RECONCILER_NR; i++) {
        if (all[i]->request != NULL && all[i]->request(selves[i], core, request, done, ctx)) {
            return true;
        }
    }
    return false;
}
