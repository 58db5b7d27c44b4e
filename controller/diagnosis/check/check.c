/* Runs the checks: all nodes are asked at the same time, then compared, and then the hooks are asked. */
#include <stdio.h>
#include <string.h>

#include "base/memory.h"
#include "controller/act/action/queue.h"
#include "controller/act/steps/hooks.h"
#include "controller/core/status.h"
#include "controller/diagnosis/check/inspection.h"

enum {
    NODE_TIMEOUT_MS = 5000,
    CHECK_DEADLINE_MS = 60000, /* Includes the hooks. */
    RECHECK_HOOKS_DEADLINE_MS = 15000,
    HOOK_LINES_MAX = NODES_MAX,
};

#define WARNING_PREFIX "warning: "

/* --- Nodes */

/* The node that the others have to be copies of: the primary, if there is one. */
static const struct facts *find_original(const struct facts *nodes)
{
    const struct facts *original = NULL;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (nodes[i].is_known && (original == NULL || (original->in_recovery && !nodes[i].in_recovery))) {
            original = &nodes[i];
        }
    }
    return original;
}

static void judge_identity(struct action *action, uint32_t node)
{
    const struct record *record = &action->record;
    const struct facts *nodes = action->inspection->nodes;
    if (nodes[node].system_identifier != find_original(nodes)->system_identifier) {
        finding_set_fix(
            finding_add(action, FINDING(FINDING_ERROR, EFFECT_UNUSABLE, .code = "system_identifier_differs"),
                        node, "it is not a copy of the other nodes: system identifiers differ"),
            "Correct its address, or clone it with pg_basebackup.");
    }
    for (uint32_t other = 0; other < node; other++) {
        const char *name = record->nodes[other].spec.name;
        char slot[64], other_slot[64];
        if (nodes[other].is_known && strcmp(nodes[node].started, nodes[other].started) == 0) {
            finding_set_fix(finding_add(action, FINDING(FINDING_ERROR, 0, .code = "duplicate_node"), node,
                                        "its address leads to the same server as that of %s", name),
                            "Correct its address in the specification.");
        }
        if ((record_needs_slots(record) || record->settings.slots_mode != SLOTS_OFF) &&
            strcmp(slot_format(record, node, slot, sizeof slot),
                   slot_format(record, other, other_slot, sizeof other_slot)) == 0) {
            finding_set_fix(finding_add(action,
                                        FINDING(record_needs_slots(record) ? FINDING_ERROR : FINDING_WARNING,
                                                0, .code = "slot_name_collision"),
                                        node, "its replication slot would have the same name as that of %s",
                                        name),
                            "Choose node names that differ in more than - and _.");
        }
    }
}

static bool is_fenced(const struct facts *facts)
{
    return strcmp(facts->settings[SETTING_SYNCHRONOUS_STANDBY_NAMES].value, RULE_FENCED) == 0;
}

/* In a managed cluster, a former primary may be held for days. That must not bar a change of the specification. */
static void leave_out_former_primaries(struct action *action)
{
    struct facts *nodes = action->inspection->nodes;
    bool has_primary = false;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        has_primary |= nodes[i].is_known && !nodes[i].in_recovery && !is_fenced(&nodes[i]);
    }
    for (uint32_t i = 0; has_primary && action->command.epoch != 0 && i < NODES_MAX; i++) {
        if (nodes[i].is_known && !nodes[i].in_recovery && is_fenced(&nodes[i])) {
            nodes[i].is_known = nodes[i].is_read = false;
            finding_set_fix(
                finding_add(action, FINDING(FINDING_WARNING, 0, .code = "former_primary_fenced"), i,
                            "it is a fenced former primary, and was not compared with the other nodes"),
                "Run \"pgregent status\" to see what its repair waits for.");
        }
    }
}

static void judge_cluster(struct action *action)
{
    struct record *record = &action->record;
    const struct facts *nodes = action->inspection->nodes;
    unsigned n_primaries = 0, n_unknown = 0;
    bool is_adopted = action->inspection->is_recheck;
    leave_out_former_primaries(action);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (!nodes[i].is_known) {
            n_unknown += record->nodes[i].spec.name[0] != '\0';
            continue;
        }
        if (!nodes[i].in_recovery) {
            n_primaries++;
            record->primary = i;
            record->system_identifier = nodes[i].system_identifier; /* For the hooks. */
        }
        is_adopted |= nodes[i].stamp.epoch != 0;
        judge_identity(action, i);
    }
    if (n_primaries > 1 || (n_primaries == 0 && n_unknown == 0)) {
        finding_set_fix(
            finding_add(action, FINDING(FINDING_ERROR, 0, .code = "not_one_primary"), NO_NODE,
                        "exactly one node must be the primary, but %u are out of recovery", n_primaries),
            n_primaries == 0 ? "Add the primary to the specification, or promote a standby."
                             : "Stop the nodes that should be standbys, and clone them with pg_basebackup.");
    }
    if (n_primaries != 1) {
        return;
    }
    compare_nodes(action);
    access_judge(action);
    slots_judge(action);
    if (action->command.kind == COMMAND_SURVEY ||
        (!action->inspection->is_recheck && action->command.epoch == 0)) {
        adoption_refuse_old_stamps(action);
    }
    for (uint32_t i = 0; !is_adopted && i < NODES_MAX; i++) {
        if (nodes[i].is_known) {
            adoption_announce(action, i);
        }
    }
}

static void conclude_inspection(struct action *action, int code)
{
    struct action *owner = action->inspection->owner;
    action->inspection = NULL; /* The owner's. */
    executor_leave(action);
    action_arrived(owner, code == ERR_OK ? NULL : &action->error);
}

static void inspect(struct action *owner, uint32_t node)
{
    const bool is_silent = (owner->silent & NODE_BIT(node)) != 0;
    const struct command command = {.node = node,
                                    .deadline_ms = is_silent ? SILENT_HOST_PATIENCE_MS : NODE_TIMEOUT_MS};
    struct action *action = action_new(owner->executor, &owner->record, &command, run_inspection);
    action->is_probing = true;
    action->inspection = owner->inspection;
    action->conclude = conclude_inspection;
    executor_enter(action);
}

void run_check(struct action *action, int step)
{
    enum { START, SEEN };
    if (step == SEEN) {
        judge_cluster(action);
        findings_sort(action);
        action_return(action);
        return;
    }
    if (action->inspection == NULL) {
        action->inspection = allocate(sizeof *action->inspection);
    }
    action->inspection->owner = action;
    action_go(action, SEEN); /* Where there is no node. */
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (action->record.nodes[i].spec.name[0] != '\0' &&
            (action->inspection->skipped & NODE_BIT(i)) == 0) {
            action_expect(action, SEEN);
            inspect(action, i);
        }
    }
}

/* --- Hooks */

static void add_hook_finding(struct action *action, const char *hook, struct finding_kind kind, int length,
                             const char *text)
{
    struct finding *finding = finding_add(action, kind, NO_NODE, "hook %s: %.*s", hook, length, text);
    (void)snprintf(finding->subject, sizeof finding->subject, "%s", hook);
    const char *first = PHRASE("%.*s", (int)strcspn(text, ":\n"), text);
    if (*first != '\0' && record_find(&action->record, first) != NO_NODE) {
        (void)text_format(finding->hook_node, sizeof finding->hook_node, "%s", first);
    }
    if (kind.level == FINDING_ERROR) {
        finding_set_fix(finding, "Fix what the hook reports. The controller's log has its full output.");
    }
}

/* Each line of a failed hook is an error, unless it is marked as a warning. */
static void add_hook_findings(struct action *action, const struct hook_result *result)
{
    const struct finding_kind error = {FINDING_ERROR, 0, REASON_HOOK_CHECK_FAILED},
                              warning = {FINDING_WARNING, EFFECT_SHOWN, .code = "hook_check_warning"};
    const int prefix = (int)strlen(WARNING_PREFIX);
    const char *line = hooks_output(action, result->name);
    unsigned n_errors = 0, n_warnings = 0;
    for (line = line[0] != '\0' ? line : result->output; *line != '\0'; line += strspn(line, "\n")) {
        int length = (int)strcspn(line, "\n");
        if (strncmp(line, WARNING_PREFIX, (size_t)prefix) == 0) {
            if (n_warnings++ < HOOK_LINES_MAX) {
                add_hook_finding(action, result->name, warning, length - prefix, line + prefix);
            }
        } else if (!result->done && length > 0 && n_errors++ < HOOK_LINES_MAX) {
            add_hook_finding(action, result->name, error, length, line);
        }
        line += length;
    }
    if (result->done) {
        finding_add(action, PASSED, NO_NODE, "hook %s passed its check", result->name);
    } else if (n_errors == 0) {
        add_hook_finding(action, result->name, error, TEXT_SIZE,
                         result->exit_code < 0 ? "it timed out or could not be started"
                                               : "its check failed without a message");
    }
}

static void run_check_hooks(struct action *action, int step)
{
    enum { START, RAN };
    if (step == START &&
        action->record.primary != NO_NODE) { /* Hooks compare their routes with the primary. */
        action_hooks(action, HOOK_CHECK, NULL, RAN);
        return;
    }
    for (unsigned i = 0; i < action->result.n_hooks; i++) {
        add_hook_findings(action, &action->result.hooks[i]);
    }
    findings_sort(action);
    action_return(action);
}

/* --- Entry points */

/* There is no cluster state here, so the hooks get the standbys that the primary reported. */
static void describe_for_hooks(struct action *action)
{
    const struct facts *nodes = action->inspection->nodes;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        action->replicas |= nodes[i].in_recovery && nodes[i].standby_address[0] != '\0' ? NODE_BIT(i) : 0;
    }
}

static void run_preflight(struct action *action, int step)
{
    enum { START, HOOKS, DONE };
    switch (step) {
    case START: action_call(action, run_check, HOOKS); return;
    case HOOKS:
        describe_for_hooks(action);
        action_call(action, run_check_hooks, DONE);
        return;
    case DONE: action_return(action); return;
    default: return;
    }
}

static void conclude_check(struct action *action, int code)
{
    const struct inspection *it = action->inspection;
    if (code != ERR_OK) {
        struct finding *finding =
            finding_add(action, FINDING(FINDING_ERROR, 0, .code = "check_interrupted"), NO_NODE,
                        "the check was interrupted: %.200s", action->result.text);
        finding_set_fix(finding, "Run the command again.");
        finding->is_silent = true;
    }
    if (code != ERR_OK && it->is_recheck) { /* A partial list would read as a clean bill. */
        it->cb(it->data, &it->findings[it->n_findings - 1], 1);
    } else {
        it->cb(it->data, it->findings, it->n_findings);
    }
    executor_leave(action);
}

bool check_was_interrupted(const struct finding *findings, unsigned n_findings)
{
    return n_findings > 0 && findings[n_findings - 1].is_silent && findings[n_findings - 1].node[0] == '\0';
}

/* The action gets a record with nothing but the specification; the caller fills in the nodes. */
static struct action *new_check(struct executor *executor, const struct settings *settings, routine run,
                                uint64_t deadline_ms, executor_check_cb cb, void *data)
{
    struct record record;
    record_init(&record);
    record.settings = *settings;
    const struct command command = {.node = NO_NODE, .deadline_ms = deadline_ms};
    struct action *action = action_new(executor, &record, &command, run);
    action->inspection = allocate(sizeof *action->inspection);
    action->inspection->cb = cb;
    action->inspection->data = data;
    action->conclude = conclude_check;
    return action;
}

void executor_check(struct executor *executor, const struct spec *spec, bool is_leading, executor_check_cb cb,
                    void *data)
{
    executor_check_managed(executor, spec, NULL, 0, is_leading, cb, data);
}

void executor_check_managed(struct executor *executor, const struct spec *spec, const struct core *core,
                            nodeset silent, bool is_leading, executor_check_cb cb, void *data)
{
    struct action *action = new_check(executor, &spec->settings, run_preflight, CHECK_DEADLINE_MS, cb, data);
    for (unsigned i = 0; i < spec->n_nodes; i++) {
        const uint32_t slot = core != NULL ? record_find(&core->record, spec->nodes[i].name) : NO_NODE;
        action->record.nodes[i].spec = spec->nodes[i];
        action->inspection->skipped |= slot != NO_NODE && core->record.nodes[slot].is_kept ? NODE_BIT(i) : 0;
    }
    action->silent = silent;
    /* Not the stamp's: a server that was restored from a backup has an old one. */
    action->command.epoch = core != NULL && core->record.adopted ? core->record.epoch : 0;
    action->is_leading = is_leading;
    executor_enter(action);
}

static struct action *new_recheck(struct executor *executor, const struct core *core, routine run,
                                  uint64_t deadline_ms, executor_check_cb cb, void *data)
{
    struct action *action = new_check(executor, &core->record.settings, run, deadline_ms, cb, data);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (!core->record.nodes[i].leaving) {
            action->record.nodes[i].spec = core->record.nodes[i].spec;
        }
    }
    action->inspection->is_recheck = true;
    return action;
}

void executor_recheck(struct executor *executor, const struct core *core, struct trial_login *logins,
                      executor_check_cb cb, void *data)
{
    struct action *action = new_recheck(executor, core, run_check, CHECK_DEADLINE_MS, cb, data);
    action->inspection->skipped = ~recheck_nodes(core);
    action->inspection->logins = logins;
    executor_enter(action);
}

bool executor_recheck_hooks(struct executor *executor, const struct core *core, executor_check_cb cb,
                            void *data)
{
    /* The other hooks act on database hosts, often over ssh, which is too expensive to repeat. */
    bool has_any = false;
    for (unsigned i = 0; i < executor->options.n_hooks; i++) {
        const struct hook_config *hook = &executor->options.hooks[i];
        has_any |= hook_serves(hook, core->cluster, HOOK_CHECK) &&
                   hook_serves(hook, core->cluster, HOOK_SWITCH) && hook_runs_here(hook, core->leads);
    }
    if (!has_any) {
        return false;
    }
    struct action *action = new_recheck(executor, core, run_check_hooks, RECHECK_HOOKS_DEADLINE_MS, cb, data);
    action->record.primary = core->record.primary;
    action->command.hook = HOOK_CHECK; /* Marks the run as periodic, which leaves out those hooks. */
    action->command.epoch = core->record.epoch;
    action->is_leading = core->leads;
    action->may_reroute = !core_is_left_to_operator(core);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct node_status status;
        core_node_status(core, i, &status);
        action->replicas |= status.readable ? NODE_BIT(i) : 0;
    }
    executor_enter(action);
    return true;
}
