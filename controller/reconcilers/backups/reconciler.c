#include "controller/reconcilers/backups/reconciler.h"

#include "controller/reconcilers/backups/internal.h"

/* --- Orders */

bool order_admits(struct backups *backups, const struct core *core, enum intent intent)
{
    struct kept_problem why;
    return !conflicts_find(backups->host, core, intent, &why) ||
           runner_refuse(&backups->order, problem_borrow(&why));
}

bool order_has_succeeded(struct backups *backups, const struct core *core)
{
    struct kept_problem kept;
    const struct job *job = &backups->order.job;
    return job->code == ERR_OK ||
           runner_refuse(&backups->order, backups_blame(problem_borrow(&job->problem),
                                                        backups_node_name(core, backups->asked), &kept));
}

bool order_next_node(struct backups *backups)
{
    if (backups->left == 0) {
        return false;
    }
    backups->asked = (uint32_t)__builtin_ctz(backups->left);
    backups->left &= backups->left - 1;
    return true;
}

static void step_order(void *self, const struct core *core)
{
    static const struct {
        const char *name;
        void (*step)(struct backups *backups, const struct core *core);
    } orders[] = {{"setup", order_setup},     {"run", order_run},         {"off", order_off},
                  {"restore", order_restore}, {"confirm", order_confirm}, {"cancel", order_cancel},
                  {"release", order_release}, {"delete", order_delete}};
    struct backups *backups = self;
    for (size_t i = 0; i < sizeof orders / sizeof orders[0]; i++) {
        if (json_text_is(backups->words, "order", orders[i].name)) {
            orders[i].step(backups, core);
            return;
        }
    }
    runner_reply(&backups->order, ERR_INVALID, PROBLEM(.message = "unknown request"));
}

static void forget_order(void *self, bool is_continued)
{
    struct backups *backups = self;
    (void)is_continued;
    json_decref(backups->words);
    json_decref(backups->found);
    backups->words = backups->found = NULL;
}

void backups_take_order(void *self, const struct core *core, json_t *order, reconciler_reply_cb done,
                        void *ctx)
{
    struct backups *backups = self;
    if (runner_take(&backups->order, core, "another request about backups is being checked", done, ctx)) {
        backups->words = json_incref(order);
        backups->host->end_rest(backups->host->data, core->cluster);
    }
}

/* --- The reconciler */

static void open_backups(void *self, const struct reconciler_scope *scope)
{
    static const struct operation order = {.reset = forget_order, .step = step_order};
    struct backups *backups = self;
    backups->host = scope->host;
    runner_open(&backups->order, scope, &order, backups);
    runner_open(&backups->restore, scope, &restore_operation, backups);
    runner_open(&backups->followers, scope, &followers_operation, backups);
    runner_open(&backups->timelines, scope, &timelines_operation, backups);
    runner_open(&backups->branches, scope, &branches_operation, backups);
    for (size_t i = 0; i < LANE_NR; i++) {
        backups->lanes[i] = (struct lane){.backups = backups, .names = &lane_names[i]};
        runner_open(&backups->lanes[i].runner, scope, &tasks_operation, &backups->lanes[i]);
    }
    runner_open(&backups->upkeep, scope, &upkeep_operation, backups);
}

static void report(void *self, const struct core *core, struct reconciler_report *ret_report)
{
    backups_report(self, core, ret_report);
}

/* While the data is being replaced, only the restore may end its pause. A host that stops its primary cannot wait. */
static bool take_request(void *self, const struct core *core, const struct request *request,
                         reconciler_reply_cb done, void *ctx)
{
    const struct backups *backups = self;
    const struct restore_state restore = backups_restore(backups, core);
    const bool needs_pause = restore.is_replacing && restore.step != RESTORING_PROMOTING;
    const bool interferes = request->kind == REQUEST_SWITCHOVER
                                ? !request->is_unattended
                                : needs_pause && !backups->is_asking &&
                                      (request->kind == REQUEST_PAUSE || request->kind == REQUEST_RESUME ||
                                       request->kind == REQUEST_FORGET);
    struct kept_problem why;
    if (!interferes || !conflicts_find(backups->host, core, INTENT_SWITCHOVER, &why)) {
        return false;
    }
    done(ctx, ERR_REFUSED, problem_borrow(&why));
    return true;
}

static bool bars_switchover(void *self, const struct core *core, uint32_t candidate,
                            struct kept_problem *ret_why)
{
    return backups_lack_repository(self, core, candidate, ret_why);
}

const struct reconciler backups_reconciler = {.name = "backups",
                                              .bars_switchover = bars_switchover,
                                              .state_size = sizeof(struct backups),
                                              .open = open_backups,
                                              .report = report,
                                              .request = take_request};
