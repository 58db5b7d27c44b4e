/* The nodes and their agents, as the operations of this directory see them. */
#include <inttypes.h>
#include <string.h>

#include "controller/diagnosis/nodes.h"
#include "controller/reconcilers/archive/progress.h"
#include "controller/reconcilers/backups/internal.h"
#include "controller/reconcilers/settings/proposal.h"

const char *backups_node_name(const struct core *core, uint32_t node)
{
    return core->record.nodes[node].spec.name;
}

const json_t *backups_ask_agent(const struct backups *backups, const struct core *core, uint32_t node)
{
    const struct reconciler_host *host = backups->host;
    if (node >= NODES_MAX || *backups_node_name(core, node) == '\0' || core->record.nodes[node].leaving) {
        return NULL;
    }
    const json_t *said = host->agent_backup(host->data, core, node);
    return json_is_object(said) ? said : NULL;
}

nodeset backups_find_agents(const struct backups *backups, const struct core *core)
{
    nodeset nodes = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        nodes |= backups_ask_agent(backups, core, i) != NULL ? NODE_BIT(i) : 0;
    }
    return nodes;
}

nodeset backups_find_users(const struct backups *backups, const struct core *core, const json_t *memo)
{
    nodeset nodes = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const json_t *said = backups_ask_agent(backups, core, i);
        const bool uses = json_text_is(said, "repository", json_text_at(memo, "repository")) &&
                          json_text_is(said, "branch", branch_of(memo)) &&
                          (i != core->record.primary || json_object_get(said, "embargo") == NULL);
        nodes |= uses ? NODE_BIT(i) : 0;
    }
    return nodes;
}

const json_t *backups_find_task(const struct backups *backups, const struct core *core, uint32_t node,
                                const char *slot, uint64_t id)
{
    const json_t *task =
        json_object_get(json_object_get(backups_ask_agent(backups, core, node), "tasks"), slot);
    return json_count_at(task, "id") == id ? task : NULL;
}

bool backups_are_orphaned(const struct backups *backups, const struct core *core)
{
    const json_t *declaration = settings_declaration(backups_memo(backups, core, SETTINGS_MEMO));
    return backups_memo(backups, core, BACKUPS_MEMO) == NULL &&
           strstr(json_text_at(json_object_get(declaration, "parameters"), "archive_command"),
                  "/" PGBACKREST_CONFIG " --stanza=") != NULL &&
           repository_is_id(
               json_text_at(backups_ask_agent(backups, core, core->record.primary), "repository"));
}

bool backups_is_own_repository(const struct backups *backups, const struct core *core, const json_t *shown)
{
    const json_t *own = json_object_get(backups_memo(backups, core, BACKUPS_MEMO), "shown");
    return own != NULL && json_text_is(own, "location", json_text_at(shown, "location")) &&
           json_text_is(own, "stanza", json_text_at(shown, "stanza"));
}

bool backups_name_repository(struct backups *backups, const struct core *core)
{
    const json_t *memo = backups_memo(backups, core, BACKUPS_MEMO);
    const uint32_t primary = core->record.primary;
    if (json_object_get(backups->words, "repository") != NULL) {
        return true;
    }
    if (memo == NULL && !backups_are_orphaned(backups, core)) {
        return false;
    }
    (void)json_object_update_new(
        backups->words,
        json_pack("{s:s, s:s}", "repository",
                  json_text_at(memo != NULL ? memo : backups_ask_agent(backups, core, primary), "repository"),
                  "source", memo != NULL ? json_text_at(memo, "source") : backups_node_name(core, primary)));
    return true;
}

bool backups_lack_repository(const struct backups *backups, const struct core *core, uint32_t node,
                             struct kept_problem *ret_why)
{
    const json_t *memo = backups_memo(backups, core, BACKUPS_MEMO),
                 *said = backups_ask_agent(backups, core, node);
    if (said != NULL && *branch_of(memo) != '\0' && json_object_get(said, "branch") == NULL) {
        problem_keep(
            ret_why,
            PROBLEM(.code = "agent_outdated", .subject = backups_node_name(core, node),
                    .message = PHRASE("the agent of %s is too old for the branch of the backup repository",
                                      backups_node_name(core, node)),
                    .hint = "Upgrade pgregent there, and restart pgregent-agent."));
        return true;
    }
    if (memo == NULL || said == NULL || json_text_is(said, "repository", json_text_at(memo, "repository")) ||
        *backups->nodes[node].problem.message == '\0') {
        return false;
    }
    const struct kept_problem *why = &backups->nodes[node].problem;
    const char *name = backups_node_name(core, node);
    problem_keep(ret_why,
                 PROBLEM(.code = "repository_missing", .subject = name,
                         .message = PHRASE("%s cannot use the backup repository, and %s", name,
                                           node == core->record.primary ? "may not archive its WAL"
                                                                        : "would not archive as the primary"),
                         .detail = DESCRIBE(why), .hint = why->hint));
    return true;
}

bool backups_primary_is_up(const struct core *core)
{
    if (!core->record.adopted || record_is_unsettled(&core->record)) {
        return false;
    }
    return node_status_of(core, core->record.primary).verdict == VERDICT_UP;
}

uint32_t backups_choose_standby(const struct core *core, nodeset nodes)
{
    const char *site = core->record.nodes[core->record.primary].spec.site;
    uint32_t chosen = NO_NODE;
    unsigned best = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const struct node *node = &core->record.nodes[i];
        struct node_status status;
        core_node_status(core, i, &status);
        const bool is_fit = (nodes & NODE_BIT(i)) != 0 && i != core->record.primary && status.streaming &&
                            status.verdict == VERDICT_UP && status.latest != NULL &&
                            status.latest->observation.apply_delay_ms == 0 && node->duty == DUTY_NONE &&
                            !node->drained && !node->fenced;
        const unsigned rank =
            1U + 4U * !status.late + 2U * (strcmp(node->spec.site, site) == 0) + !status.synchronous;
        if (is_fit && rank > best) {
            chosen = i;
            best = rank;
        }
    }
    return chosen;
}

/* Any other node that uses it, or else the one on which root has defined it. */
static json_t *find_source(const struct backups *backups, const struct core *core, uint32_t node,
                           const json_t *holder)
{
    uint32_t source = record_find(&core->record, json_text_at(holder, "source"));
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const bool uses = json_text_is(backups_ask_agent(backups, core, i), "repository",
                                       json_text_at(holder, "repository"));
        source = uses && i != node ? i : source;
    }
    if (source == NO_NODE) {
        return NULL;
    }
    const struct node_spec *spec = &core->record.nodes[source].spec;
    return json_pack("{s:s, s:s, s:i}", "name", spec->name, "host", spec->host, "agent_port",
                     (int)spec->agent_port);
}

static json_t *describe_own(const struct backups *backups, const struct core *core)
{
    const json_t *memo = backups_memo(backups, core, BACKUPS_MEMO), *shown = json_object_get(memo, "shown"),
                 *catalog = json_object_get(memo, "catalog");
    const bool is_current =
        json_text_is(memo, "timelines_of", PHRASE("%" PRIu64, core->record.system_identifier));
    struct archive_progress progress;
    progress_read(backups_memo(backups, core, ARCHIVE_MEMO), &progress);
    const uint64_t archived = progress.segment * progress.segment_bytes;
    const json_t *embargo =
        json_object_get(backups_ask_agent(backups, core, core->record.primary), "embargo");
    if (memo == NULL) {
        return NULL;
    }
    return json_pack(
        "{s:s, s:s, s:o*, s:I, s:b, s:o*, s:s, s:I, s:s, s:o*, s:b, s:I}", "location",
        json_text_at(shown, "location"), "stanza", json_text_at(shown, "stanza"), "timelines",
        is_current ? json_deep_copy(json_object_get(memo, "timelines")) : NULL, "archived_lsn",
        (json_int_t)archived, "is_archiving", archived != 0 && backups_primary_is_up(core), "damaged",
        json_deep_copy(json_object_get(memo, "damaged")), "gap", json_text_at(catalog, "gap"), "surveyed_lsn",
        (json_int_t)json_count_at(catalog, "end_lsn"), "branch", branch_of(memo), "grafts",
        is_current ? json_deep_copy(branch_list_grafts(memo)) : NULL, "is_failing", progress.is_failing,
        "parted_ms", (json_int_t)(backups_primary_is_up(core) ? json_count_at(embargo, "since_ms") : 0));
}

void backups_call(struct backups *backups, struct runner *runner, uint32_t node, const json_t *holder,
                  const char *action, json_t *arguments, uint64_t timeout_ms)
{
    const struct core *core = runner->job.core;
    const struct record *record = &core->record;
    arguments = arguments != NULL ? arguments : json_object();
    (void)json_object_update_new(
        arguments,
        json_pack(
            "{s:s, s:s, s:o*, s:o, s:I}", "action", action, "repository", json_text_at(holder, "repository"),
            "source", find_source(backups, core, node, holder), "cluster_identifier",
            json_sprintf("%" PRIu64, record->system_identifier), "cluster_timeline",
            (json_int_t)(record->n_timelines > 0 ? record->timelines[record->n_timelines - 1].number : 0)));
    (void)json_object_set_new(arguments, "own", describe_own(backups, core));
    /* The primary may have begun a branch while it archived its mark, which the memo has yet to follow. */
    (void)json_object_set(json_object_get(arguments, "own"), "branch",
                          json_object_get(arguments, "marked_branch"));
    job_prepare_call(&runner->job, strcmp(action, AGENT_RESTORE) == 0 ? AGENT_RESTORE : AGENT_BACKUP,
                     arguments);
    job_run(&runner->job, run_agent_call, node, timeout_ms, false);
}

struct problem backups_blame(struct problem problem, const char *node, struct kept_problem *ret_kept)
{
    problem.subject = node;
    const char *prefix = PHRASE("%s: ", node); /* An agent's own message has it. */
    problem.message = PHRASE("%s%s", starts_with(problem.message, prefix) ? "" : prefix, problem.message);
    problem_keep(ret_kept, problem);
    return problem_borrow(ret_kept);
}

/* An agent refuses a task with a lower id than it has seen, also after the memo was removed. */
uint64_t backups_next_serial(uint64_t serial, const struct core *core)
{
    return serial < (uint64_t)core->wall_ms ? (uint64_t)core->wall_ms : serial + 1;
}

json_t *backups_revise(const json_t *memo, const struct core *core)
{
    json_t *next = memo != NULL ? json_deep_copy(memo) : json_object();
    json_put_number(next, "serial", backups_next_serial(json_count_at(memo, "serial"), core));
    return next;
}
