/* What the leader knows of all passfiles, and how `status` shows it. */
#include <string.h>

#include "base/clock.h"
#include "cluster/passwords.h"
#include "controller/diagnosis/nodes.h"
#include "controller/reconcilers/passwords/rotation.h"

enum {
    NEW_LEADER_MS = 2 * IDLE_EVERY_MS,
    PATIENCE_MS = 15000, /* For a step, and for a host to learn of new passwords. */
    EXPIRY_WARNING_S = 30 * 24 * 3600,
};

static const char *const rotation_step_names[] = {[ROTATION_DONE] = "done",
                                                  [ROTATION_DISTRIBUTE] = "distribute",
                                                  [ROTATION_APPLY] = "apply",
                                                  [ROTATION_FINISH] = "finish",
                                                  [ROTATION_UNKNOWN] = "unknown"};

/* NULL: it has not been heard. */
static const struct word *find_controller(const struct rotation *rotation, const char *name)
{
    for (const struct word *it = rotation->controllers; it < rotation->controllers + CONTROLLERS_MAX; it++) {
        if (strcmp(it->holder.name, name) == 0) {
            return it;
        }
    }
    return strcmp(name, rotation->self.holder.name) == 0 ? &rotation->self : NULL;
}

static struct holder *add_holder(struct rotation_facts *facts, const char *name, const struct word *word,
                                 uint64_t now_ms)
{
    struct holder *holder = &facts->holders[facts->n_holders++];
    if (word != NULL && word_is_fresh(word, now_ms)) {
        *holder = word->holder;
        holder->is_heard = true;
        holder->holds = word->held == facts->newest;
    }
    (void)text_format(holder->name, sizeof holder->name, "%s", name);
    return holder;
}

void rotation_gather(const struct rotation *rotation, const struct core *core,
                     struct rotation_facts *ret_facts)
{
    const struct roles *roles = rotation_find_roles(rotation, core);
    uint64_t now_ms = rotation_now_ms(rotation);
    struct raftlog_member members[CONTROLLERS_MAX];
    unsigned n = rotation->host->list_controllers(rotation->host->data, members, CONTROLLERS_MAX);
    *ret_facts = (struct rotation_facts){.newest = passfile_newest(&rotation->files.passfile),
                                         .generation = rotation->files.passfile.generation,
                                         .is_paused = core->record.paused,
                                         .is_leader_new = now_ms - rotation->leading_since_ms < NEW_LEADER_MS,
                                         .knows_roles = roles != NULL,
                                         .applied = roles != NULL ? roles->generation : 0};
    for (unsigned i = 0; i < n && i < CONTROLLERS_MAX; i++) {
        const char *name = members[i].name;
        add_holder(ret_facts, name, find_controller(rotation, name), now_ms)->is_controller = true;
    }
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct node *node = &core->record.nodes[i];
        if (*node->spec.name != '\0' && !node->leaving) {
            add_holder(ret_facts, node->spec.name, &rotation->agents[i].word, now_ms)->is_needed =
                node_status_of(core, i).verdict == VERDICT_UP;
        }
    }
}

/* --- Problems */

static void warn(struct reconciler_report *report, struct problem problem)
{
    problem_list_add(report->problems, REPORT_WARNING, NULL, problem);
    report_finding(report, REPORT_WARNING, problem);
}

static void report_expiry(const struct roles *roles, struct reconciler_report *report)
{
    int64_t now_s = clock_wall_ms() / 1000;
    char time[CLOCK_TEXT_SIZE];
    if (roles->expires_s > 0 && roles->expires_s < now_s + EXPIRY_WARNING_S) {
        warn(report, PROBLEM(.code = "password_expiring", .subject = roles->expiring,
                             .message = PHRASE("the password of %s %s %.19sZ", roles->expiring,
                                               roles->expires_s > now_s ? "expires at" : "expired at",
                                               clock_format(roles->expires_s * 1000, time, sizeof time)),
                             .detail = "pgregent cannot log in as that role after its VALID UNTIL.",
                             .hint = "Run \"pgregent rotate passwords\"."));
    }
}

static void report_misfit(const struct word *word, const char *role, uint64_t now_ms,
                          struct reconciler_report *report)
{
    if (word_is_fresh(word, now_ms) && word->misfit_since_ms != 0 &&
        now_ms - word->misfit_since_ms > PATIENCE_MS) {
        warn(report,
             PROBLEM(.code = "passfile_outdated", .subject = word->holder.name,
                     .message = PHRASE("the passfile on %s has another password for %s than the primary",
                                       word->holder.name, role),
                     .detail = word->holder.trouble,
                     .hint = "Run \"pgregent rotate passwords\", which gives every host new ones."));
    }
}

static void report_misfits(const struct rotation *rotation, const struct core *core,
                           struct reconciler_report *report)
{
    uint64_t now_ms = rotation_now_ms(rotation);
    report_misfit(&rotation->self, INIT_CONTROLLER_ROLE, now_ms, report);
    for (unsigned i = 0; i < CONTROLLERS_MAX; i++) {
        report_misfit(&rotation->controllers[i], INIT_CONTROLLER_ROLE, now_ms, report);
    }
    /* The agents' reconciler reports the primary's, which then stands for all. */
    for (uint32_t i = 0; i < NODES_MAX && rotation->agents[core->record.primary].word.misfit_since_ms == 0;
         i++) {
        report_misfit(&rotation->agents[i].word, INIT_REPLICATION_ROLE, now_ms, report);
    }
}

static void report_wait(const struct rotation *rotation, struct reconciler_report *report)
{
    enum rotation_step step = rotation->plan.step;
    if (step != ROTATION_DONE && step != ROTATION_UNKNOWN &&
        rotation_now_ms(rotation) - rotation->step_since_ms > PATIENCE_MS) {
        warn(report,
             PROBLEM(.code = "rotation_blocked", .message = "the rotation of the passwords is waiting",
                     .detail = rotation->plan.waits_for,
                     .hint = "Fix that. The rotation then continues by itself."));
    }
}

/* --- The member */

static json_t *list_hosts(const struct rotation_facts *facts, bool (*is_meant)(const struct holder *holder))
{
    json_t *seen = json_object(), *names = json_array();
    for (const struct holder *it = facts->holders; it < facts->holders + facts->n_holders; it++) {
        if (is_meant(it) && json_object_get(seen, it->name) == NULL) {
            (void)json_object_set_new(seen, it->name, json_true());
            (void)json_array_append_new(names, json_string(it->name));
        }
    }
    json_decref(seen);
    return names;
}

static bool is_absent(const struct holder *holder)
{
    return !holder->is_heard;
}

static bool keeps_console(const struct holder *holder)
{
    return holder->console == CONSOLE_KEPT;
}

void rotation_report(const struct rotation *rotation, const struct core *core,
                     struct reconciler_report *report)
{
    const struct roles *roles = rotation_find_roles(rotation, core);
    struct rotation_facts facts;
    rotation_gather(rotation, core, &facts);
    const struct rotation_plan plan = rotation_decide(&facts);
    report_member(report, "passwords",
                  json_pack("{s:I, s:s, s:o?, s:o, s:o}", "generation", (json_int_t)facts.newest, "step",
                            rotation_step_names[plan.step], "waits_for", json_printable(plan.waits_for),
                            "absent", list_hosts(&facts, is_absent), "kept_consoles",
                            list_hosts(&facts, keeps_console)));
    report_wait(rotation, report);
    if (roles != NULL) {
        report_expiry(roles, report);
    }
    if (roles != NULL && plan.step != ROTATION_APPLY) {
        report_misfits(rotation, core, report);
    }
}
