/* For the files of this directory.
 *
 * BACKUPS_MEMO:
 *
 *     serial       grows with each change; a task's id is the serial with which it was stored
 *     repository   its id; source: a node that has it; shown: its location, stanza, retention and archive_command
 *     set_up_ms, every_ms, at_ms, full_every_ms, prove_every_ms
 *     zone         whose clocks the schedule follows (cluster/schedule_zone.h); without it, those of UTC
 *     catalog      what the repository held at the last look (agent/backup/survey.h)
 *     wanted       {KIND: serial of the request}; "full" if the wanted backup has to be one; "expire" for a new retention
 *     task, proof_task, survey_task   of each lane: {id, kind, node, epoch, started_ms}; a backup's "full" and "primary";
 *                  a proof's "to" and "target_ms", and the "segment" that is not archived yet
 *     attempts, proof_attempts, survey_attempts   that were interrupted in a row
 *     remark       why a standby could not take the backup; may_overlap: the last attempt may still run on a silent node
 *     last         {KIND: {id, time_ms, node, epoch, problem, remark, has_failed_before for that reason}}
 *     expiry       why old backups could not be deleted
 *     proven       {time_ms, target_ms, backup, node, restored, is_withdrawn}: the last success, which may have ended
 *     damaged      {backups, segments} that are known to be unreadable; damage_serial: when the last was added
 *     restored     the id of the last restore that it has asked a backup for; restored_ms: when
 *     timelines    names of promotions (cluster/promotion.h); timelines_of: their system identifier; timeline_epoch: of the last
 *     release_change   the last that the stanza has followed (upgrade_name_change())
 *     branching    {of: the stanza and location, branch, grafts} (cluster/branch.h)
 *     damage_of    the id of the last restore whose damage it has noted */
#ifndef BACKUPS_INTERNAL_H
#define BACKUPS_INTERNAL_H

#include "base/json_stream.h"
#include "base/problem_json.h"
#include "cluster/branch.h"
#include "cluster/repository.h"
#include "controller/reconcilers/restore_state.h"
#include "controller/reconcilers/runner/call.h"
#include "controller/reconcilers/runner/conflicts.h"
#include "controller/reconcilers/runner/runner.h"

enum {
    CALL_MS = 40000,
    MARK_MS = 15000,
    HEARD_WITHIN_MS = 1500, /* The next status of an agent shows what it was asked to do. */
    MINUTE_MS = 60000,
    HOUR_MS = 60 * MINUTE_MS,
    DAY_MS = 24 * HOUR_MS,
};

/* A lane runs one task at a time, in one slot of the agents. An agent of 0.4.0 has only the first. */
enum { LANE_WORK, LANE_PROOF, LANE_SURVEY, LANE_NR };
extern const struct lane_names {
    const char *kind, *slot, *key; /* The last is the memo's member for the task. */
} lane_names[LANE_NR];

struct lane {
    struct runner runner;
    struct backups *backups;
    const struct lane_names *names;
    uint64_t silent_since_ms; /* The agent of its task; 0: it answers. */
    uint32_t marked_epoch;    /* In which a test restore asked the primary for its commit. */
};

struct backups {
    const struct reconciler_host *host;
    struct runner restore, followers, timelines, branches, upkeep, order;
    struct lane lanes[LANE_NR];
    bool is_asking; /* The restore itself is making a request. */

    bool has_met_gap; /* A restore was refused for one, so a survey is due. */

    struct {
        uint64_t hash, due_ms;
    } announced; /* timelines.c */

    struct {
        uint64_t due_ms, surrendered; /* The id of the restore for which the node has given up its data. */
        unsigned attempts;
    } copies[NODES_MAX]; /* followers.c */

    struct {
        uint64_t since_ms, due_ms;   /* Since when the node has needed a call, and when the next may go. */
        struct kept_problem problem; /* Why the last has failed. */
    } branching[NODES_MAX];          /* branch.c */

    /* upkeep.c */
    uint32_t upkept; /* The node of its job. */
    struct {
        uint64_t due_ms, recheck_ms;
        uint64_t salvaged;           /* A hash of the kept data whose WAL it has archived. */
        struct kept_problem problem; /* Why it does not use the repository. */
    } nodes[NODES_MAX];

    /* The order that is being taken. */
    json_t *words;
    json_t *found; /* An agent's answer to it. */
    nodeset left;  /* The agents that it has yet to ask. */
    uint32_t asked, chosen;
    nodeset able; /* The other nodes that could make the copy. */
};

static inline const json_t *backups_memo(const struct backups *backups, const struct core *core,
                                         const char *name)
{
    return backups->host->memo(backups->host->data, core->cluster, name);
}

static inline struct restore_state backups_restore(const struct backups *backups, const struct core *core)
{
    return restore_state_read(backups_memo(backups, core, RESTORE_MEMO));
}

/* Does the agent that has @said this know all that cluster/repository.h describes? One of 0.4.0 names no format. */
static inline bool agent_is_current(const json_t *said)
{
    return json_count_at(said, "format") >= 5;
}

static inline int64_t json_time_at(const json_t *object, const char *key)
{
    return (int64_t)json_count_at(object, key);
}

static inline void json_put_number(json_t *object, const char *key, uint64_t number)
{
    (void)json_object_set_new(object, key, json_integer((json_int_t)number));
}

/* --- nodes.c */

const char *backups_node_name(const struct core *core, uint32_t node);
/* The member "backup" of the agent's status. NULL: the agent does not answer, or is too old. */
const json_t *backups_ask_agent(const struct backups *backups, const struct core *core, uint32_t node);
nodeset backups_find_agents(const struct backups *backups, const struct core *core);
/* Those that use the repository of @memo, in its branch. A primary with an embargo is not among them. */
nodeset backups_find_users(const struct backups *backups, const struct core *core, const json_t *memo);
/* The task @id in @slot there, or NULL. */
const json_t *backups_find_task(const struct backups *backups, const struct core *core, uint32_t node,
                                const char *slot, uint64_t id);
/* The servers still archive to a repository, but its schedule is gone, as after `forget` or with new controllers. */
bool backups_are_orphaned(const struct backups *backups, const struct core *core);
bool backups_is_own_repository(const struct backups *backups, const struct core *core, const json_t *shown);
/* Gives the order the cluster's "repository" and "source", unless it has its own. False: there is none. */
bool backups_name_repository(struct backups *backups, const struct core *core);
/* Has the agent of @node tried in vain to use the cluster's repository? @ret_why then says so. */
bool backups_lack_repository(const struct backups *backups, const struct core *core, uint32_t node,
                             struct kept_problem *ret_why);
bool backups_primary_is_up(const struct core *core);
/* Among @nodes: a standby that streams, and rather one that no commit waits for. NO_NODE: there is none. */
uint32_t backups_choose_standby(const struct core *core, nodeset nodes);

/* Starts a job that gives @action to an agent, about the repository of @holder, which has "repository" and "source". Takes
 * over @arguments, which may be NULL. */
void backups_call(struct backups *backups, struct runner *runner, uint32_t node, const json_t *holder,
                  const char *action, json_t *arguments, uint64_t timeout_ms);
/* Its failure, with the node's name in the message. It borrows from @ret_kept. */
struct problem backups_blame(struct problem problem, const char *node, struct kept_problem *ret_kept);
uint64_t backups_next_serial(uint64_t serial, const struct core *core);
/* A copy of @memo, or a new one, with the next serial. */
json_t *backups_revise(const json_t *memo, const struct core *core);

/* --- due.c, which is pure */

/* Is a task of @kind to begin at @now_ms? @epoch is the committed one; 0 while that is too new to judge. */
bool due_is_now(const json_t *memo, const char *kind, int64_t now_ms, uint32_t epoch);
/* @has_bad_page: the node that is to take it. */
bool due_is_full(const json_t *memo, int64_t now_ms, bool has_bad_page);
/* The newest backup that reaches the end of the archive; with @is_full the newest full one, even if it does not. NULL:
 * there is none. */
const json_t *due_newest_backup(const json_t *memo, bool is_full);
/* The memo's "proven", unless that has ended with its backup. */
const json_t *due_find_proof(const json_t *memo);
/* In any lane, or NULL. */
const json_t *due_find_task(const json_t *memo, const char *kind);

/* --- damage.c. Both change @next, a BACKUPS_MEMO that is about to be stored. */

/* @damage is that of a failed task (agent/backup/task.h), or NULL. */
void schedule_note_damage(json_t *next, const json_t *damage);
/* Takes the catalog from the @result of the task @id. */
void schedule_note_catalog(json_t *next, const json_t *result, uint64_t id);

/* --- branch.c. All take a BACKUPS_MEMO, and @next is about to be stored. */

const char *branch_of(const json_t *memo);
const json_t *branch_list_grafts(const json_t *memo);
void branch_note(json_t *next, const char *branch);
/* A restore from that @era (agent/backup/eras.h) has begun @timeline. */
void branch_note_graft(json_t *next, const json_t *era, uint32_t timeline);
/* Why the primary does not archive, if it has an embargo. */
void branch_report(const struct backups *backups, const struct core *core, struct reconciler_report *report);

/* --- The runners */

extern const struct operation tasks_operation, restore_operation, upkeep_operation;
extern const struct operation followers_operation, timelines_operation, branches_operation;

/* Asks for a task of @kind in @memo, which is about to be stored. */
void schedule_want(json_t *memo, const char *kind);
/* A new BACKUPS_MEMO, for the repository of @holder. It keeps the schedule of @memo, which may be NULL. */
json_t *schedule_adopt(const json_t *memo, const json_t *holder, const struct core *core);

/* Stores @next with that @step and the next serial. Its own step is still the last one. */
void restore_save(struct job *job, struct restore_state next, enum restore_step step);

/* Does BACKUPS_MEMO have the cluster's present timeline? */
bool timelines_are_noted(const struct core *core, const json_t *memo);

/* --- followers.c */

nodeset followers_find(const struct core *core, const struct restore_state *restore);
bool followers_is_prepared(const json_t *task);
/* One whose copy is worth waiting for, or NO_NODE. They get as long again as the first copy took, and a minute. */
uint32_t followers_find_awaited(const struct backups *backups, const struct core *core,
                                const struct restore_state *restore);
/* Starts the copy of any node, with @more arguments, which it takes over. For a restore in place, the node is first asked to
 * give up its data. The second function tells from the job's result that it has. */
void followers_start_copy(struct backups *backups, struct runner *runner, const struct restore_state *restore,
                          uint32_t node, json_t *more);
bool followers_note_surrender(struct backups *backups, const struct runner *runner,
                              const struct restore_state *restore, uint32_t node);

/* --- The orders. Each is the step() of the runner `order`. */

void order_setup(struct backups *backups, const struct core *core);
void order_run(struct backups *backups, const struct core *core);
void order_off(struct backups *backups, const struct core *core);
void order_restore(struct backups *backups, const struct core *core);
void order_confirm(struct backups *backups, const struct core *core);
void order_cancel(struct backups *backups, const struct core *core);
void order_release(struct backups *backups, const struct core *core);
void order_delete(struct backups *backups, const struct core *core);

/* For them. Each returns false after refusing. */
bool order_admits(struct backups *backups, const struct core *core, enum intent intent);
bool order_has_succeeded(struct backups *backups, const struct core *core);
/* Takes the next of backups->left into backups->asked. False: there is none. */
bool order_next_node(struct backups *backups);

/* --- status.c */

/* The repository and the schedule of BACKUPS_MEMO, as the API has them. */
json_t *backups_show_policy(const json_t *memo);
/* [{"node", "path"}]: the data from before restores. */
json_t *backups_show_kept(const struct backups *backups, const struct core *core);

/* discarded_data.c: warns of the data that repairs have set aside, and adds it to @kept. */
void discarded_data_report(const struct backups *backups, const struct core *core, json_t *kept,
                           struct reconciler_report *report);
void backups_report(const struct backups *backups, const struct core *core, struct reconciler_report *report);

#endif
