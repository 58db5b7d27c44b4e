/* Shared by the files of the core only. */
#ifndef CORE_INTERNAL_H
#define CORE_INTERNAL_H

#include "base/error.h"
#include "base/mutant.h"
#include "cluster/waits.h"
#include "controller/core/core.h"
#include "controller/core/reason.h"
#include "controller/core/sites.h"

/* When a row is looked at, by the state of the recovery. */
enum {
    WHEN_STEADY = 1U << STEP_NONE | 1U << STEP_CLOSED,
    WHEN_BEGUN = 1U << STEP_BEGUN,
    WHEN_REVOKED = 1U << STEP_REVOKED,
    WHEN_CHOSEN = 1U << STEP_CHOSEN,
    WHEN_PROMOTING = 1U << STEP_PROMOTING,
    WHEN_PROMOTED = 1U << STEP_PROMOTED,
    WHEN_COMMITTED = 1U << STEP_COMMITTED,
    WHEN_SERVING = WHEN_STEADY | WHEN_COMMITTED, /* There is a settled primary. */
};

/* One decision. Returns true when nothing after it may be looked at now: it proposed an entry, which will
 * change the record, or what it waits for excludes the rest. */
struct row {
    unsigned number; /* Stable: it stands in log lines, entries and the names of tests. */
    unsigned when;
    bool (*decide)(struct core *core, struct commands *out);
    const char *what;
};

/* The tables; each ends with a row without a function. */
extern const struct row recovery_rows[];    /* 300 – 309 */
extern const struct row switchover_rows[];  /* 310 – 319 */
extern const struct row revocation_rows[];  /* 320 – 334 */
extern const struct row selection_rows[];   /* 335 – 349 */
extern const struct row promotion_rows[];   /* 350 – 399 */
extern const struct row suspicion_rows[];   /* 400 – 499 */
extern const struct row synchronous_rows[]; /* 500 – 599 */
extern const struct row follower_rows[];    /* 600 – 699 */
enum { TABLES = 10 };
enum { ROW_REQUEST = 100, ROW_SHORTFALL = 910 };
extern const struct row *const core_tables[TABLES]; /* All of them, in order. */

/* --- view.c: what the controllers see. */

enum {
    /* Two answers came in the order in which they were given if there is so much between them. */
    ANSWERS_APART_MS = 500,
};

/* The newest answer that any controller had from the node; NULL: none. */
static inline const struct seen *view_latest(const struct core *core, uint32_t node)
{
    return core->seen[node].at_ms == 0 ? NULL : &core->seen[node];
}

/* When it was given, on this controller's clock: at the latest, */
static inline uint64_t view_answered_ms(const struct seen *seen)
{
    uint64_t age = seen->observation.answer_age_ms;
    return seen->at_ms > age ? seen->at_ms - age : 0;
}

/* and at the earliest. */
static inline uint64_t view_asked_ms(const struct seen *seen)
{
    uint64_t at_ms = view_answered_ms(seen), open_ms = seen->observation.answer_took_ms + seen->late_ms;
    return at_ms > open_ms ? at_ms - open_ms : 0;
}

/* An answer that was given after @since_ms. */
const struct observation *view_after(const struct core *core, uint32_t node, uint64_t since_ms);

/* Since then it is what it is: before the recovery's last step, or before its files were repaired, it was another
 * server. */
uint64_t view_step_ms(const struct core *core, uint32_t node);
const struct observation *view_since_step(const struct core *core, uint32_t node);

/* An observation older than this says nothing any more: its controller is gone, or cut off from this one. */
uint64_t view_stale_after_ms(const struct core *core);

/* What the controller of that index says of the node; NULL: nothing, or nothing that still counts. */
const struct opinion *view_opinion(const struct core *core, unsigned controller, uint32_t node);
/* The verdict of a majority of controllers; UNKNOWN where there is none. */
enum verdict view_verdict(const struct core *core, uint32_t node);
bool view_is_up(const struct core *core, uint32_t node);
/* Did it answer any controller lately? Who refuses our logins is up, and yet nobody knows what it does. */
bool view_is_heard(const struct core *core, uint32_t node);

/* A controller that reaches one of @needed to which this one cannot log in, or is not behind a fault that this one is
 * behind. It also reaches every other node that this one does. A Raft id; 0: there is none. */
uint32_t view_better_placed(const struct core *core, nodeset needed);

/* Down by R12: a majority says so, and no standby hears from it (unless it hangs). */
bool view_is_dead(const struct core *core, uint32_t node);

/* Attached to the acting primary under their names of the present epoch, or to a standby that is, and streaming. */
nodeset view_streaming(const struct core *core);
/* Updates core->attached, core->cascaded and core->keeping_up from the newest answers. */
void view_note_senders(struct core *core);
bool view_is_streaming(const struct core *core, uint32_t node);

/* The streaming standbys, less those that have stopped flushing the primary's WAL and are not known to hear from it. */
nodeset view_acknowledging(const struct core *core);

/* Is it a member of the specification? Asked for all slots by nearly every row, with every event. */
static inline bool view_exists(const struct core *core, uint32_t node)
{
    return node < NODES_MAX && core->record.nodes[node].spec.name[0] != '\0' &&
           !core->record.nodes[node].leaving;
}

/* What each controller says of the old primary, for the record of its recovery. */
void view_testify(const struct core *core, struct recovery *ret_recovery);

/* Members of the specification that are up and in recovery. */
bool view_is_standby(const struct core *core, uint32_t node);
nodeset view_standbys(const struct core *core);

/* The nodes for which core_keeps_delay() holds. */
nodeset view_delayed(const struct core *core);

/* By the stamp in its last answer. Else another promotion made the number of @timeline, and what @node holds there compares
 * with nothing (R10). */
bool view_is_on_our_timeline(const struct core *core, uint32_t node, uint32_t timeline);

/* Who was made the primary without these controllers (R15); NO_NODE: nobody. */
uint32_t view_usurper(const struct core *core);

/* "pg2, pg3", or "none". */
char *view_names(const struct core *core, nodeset set, char *ret_text, size_t size);
const char *view_name(const struct core *core, uint32_t node);

/* May it be listed, or promoted, at all? */
bool view_may_acknowledge(const struct core *core, uint32_t node);
bool view_may_lead(const struct core *core, uint32_t node);

/* Could @primary commit as the policy wants it, if it had @standbys? */
bool view_has_enough(const struct core *core, uint32_t primary, nodeset standbys);

/* --- fitness.c */

void fitness_note(struct core *core, nodeset nodes, const struct fitness *fitness);

/* How long it would need to be frozen and to replay its WAL, beyond the usual; UINT64_MAX: it would not succeed. */
uint64_t fitness_freeze_ms(const struct core *core, uint32_t node);

/* The candidate that would first have replayed its WAL; NO_NODE: there is no candidate. */
uint32_t fitness_quickest_candidate(const struct core *core);

/* The standbys that commits should not depend on. */
nodeset fitness_impaired(const struct core *core);

/* Those, and the ones that would not work as a primary. */
nodeset fitness_unfit(const struct core *core);
/* As a primary it would: 0 work, 1 give errors, 2 give wrong answers. */
unsigned fitness_rank_faults(const struct core *core, uint32_t node);

/* @eligible without its impaired standbys, as far as the others can supply `acks`. */
nodeset fitness_drop_impaired(const struct core *core, nodeset eligible);

/* Would a switchover to @target miss its deadline waiting for replay? @asked_ms: the operator's deadline, or 0. */
bool fitness_bars_switchover(const struct core *core, uint32_t target, uint64_t asked_ms,
                             struct kept_problem *ret_why);

/* --- adoption.c */

bool adoption_decide(struct core *core, struct commands *out);

/* --- readable.c: which standbys get readers. */

/* @node streams, and has replayed up to @replay_lsn. */
void readable_note_replay(struct core *core, uint32_t node, uint64_t replay_lsn);
/* @node has answered. */
void readable_note_answer(struct core *core, uint32_t node);
/* After core->streaming was updated. */
void readable_note_streaming(struct core *core);
nodeset readable_standbys(const struct core *core);

/* --- cascade.c: standbys that stream from another standby. */

/* Adds those to core->attached and core->cascaded. */
void cascade_note_senders(struct core *core);
/* The node that its replicate_from names; NO_NODE: none. */
uint32_t cascade_upstream(const struct core *core, uint32_t node);
/* Is @node on its way from the primary to that one? */
bool cascade_is_moving(const struct core *core, uint32_t node);
bool cascade_attach(struct core *core, struct commands *out);

/* --- maintenance.c */

/* Does a rolling restart or a scheduled switchover stand against @request? */
bool maintenance_bars(const struct core *core, const struct request *request, struct kept_problem *ret_why);

/* --- task.c: commands under way. */

/* See that a command about @node runs and ends well once for this @key (an epoch, a rule's number). Returns
 * its state; where it starts one now, *ret_command is that command, to be filled in, and NULL otherwise.
 * Failures are tried again with a growing pause. */
const struct task *task_run(struct core *core, struct commands *out, enum command_kind kind, uint32_t node,
                            uint64_t key, struct command **ret_command);
const struct task *task_hooks(struct core *core, struct commands *out, enum hook_event event, uint64_t key);

/* Forget how it went, so that it runs again. */
void task_reset(struct task *task);
void task_done(struct core *core, const struct event *event);
void task_reset_all(struct core *core);

/* Propose the entry that @ret_entry points at. Always true, for `return`. */
bool task_propose(struct core *core, struct commands *out, enum entry_kind kind, struct entry **ret_entry);
/* Takes back the proposal with which the rows have just ended. */
void task_withdraw_proposal(struct core *core, struct commands *out);
void task_transfer(struct core *core, struct commands *out, uint32_t controller);
/* @answer: as from commands_answer(). */
void task_reply(struct commands *out, uint64_t request_id, int code, struct problem answer);

/* --- batch.c */

/* After the rows: adds the entries that would follow the proposed one at once, or holds a freeze back for them. */
void batch_complete(struct core *core, struct commands *out);

/* --- suspicion.c */

/* A standby that held more before than the primary does now; NO_NODE: as it should be. A primary sends what it
 * has on disk, so it has lost some of that: its files were put back from a backup, or the disk lied. */
uint32_t suspicion_better_standby(const struct core *core);
/* The same by the verdict of its FOLLOW. */
uint32_t synchronous_find_ahead(const struct core *core);

/* The primary has failed, and @cause keeps a failover from beginning. Like wait_because(). */
bool suspicion_block(struct core *core, struct problem cause);

/* Would the settled primary stay in place for now if it crashed? */
bool suspicion_keeps_primary(const struct core *core);

/* --- synchronous.c */

/* Is the synchronous set still to lose @node, or is that change not proven yet? */
bool synchronous_is_dropping(const struct core *core, uint32_t node);

/* --- outcome.c */

/* After an opinion of @node has changed. */
void outcome_note_opinions(struct core *core, uint32_t node);

/* After each event. Followers do so too, so that a new leader goes on counting. */
void outcome_note_commits(struct core *core);

/* May the primary's own obstacle be why its standbys have been missing since @since_ms? That is then waited out. */
bool outcome_blames_primary(const struct core *core, uint64_t since_ms);

/* The standbys whose way to the primary keeps losing packets. */
nodeset outcome_unreliable(const struct core *core);

/* --- followers.c */

/* Have the `replicas` hooks run for the settled primary without @node, with any result? */
bool followers_have_announced_without(const struct core *core, uint32_t node);
/* Does @node stream under its name of this epoch, with a stamp that a freeze would refuse (R10)? */
bool follower_has_stale_stamp(const struct core *core, uint32_t node, struct stamp *ret_stamp);

/* --- choice.c: who may become the primary. @serving: what @node shows, if it is out of recovery; NULL: it is taken as it
 * was frozen. @ready: the standbys that were frozen in this epoch, and are up. */

/* Under how many rules in force could others than the frozen ones still acknowledge commits (R3)? */
unsigned choice_count_unblocked(const struct core *core);

/* How far along the recorded history @node is known to be (R10). Timeline 0: unknown. LSN UINT64_MAX: it writes that
 * timeline, and so holds all of it. */
struct position choice_known_position(const struct record *record, uint32_t node,
                                      const struct observation *serving);

/* Would no more be lost with @node than was accepted (R13, R14)? Whoever held that much then may be out of sight by now. */
bool choice_keeps_the_price(const struct record *record, uint32_t node, const struct observation *serving);

/* Does @node hold every commit that was acknowledged (R5), but for those whose loss was accepted? */
bool choice_holds_acknowledged(const struct record *record, uint32_t node, const struct observation *serving);

/* Does it show less than a standby had from it? That may still be about to change: it was asked before the
 * standby was frozen. */
bool choice_shows_less(const struct record *record, uint32_t shown, const struct observation *serving);

/* Are its files from before it was promoted, whatever position they show? A candidate gets its stamp before that (R6). */
bool choice_is_old_copy(const struct record *record, uint32_t node, const struct observation *serving);

/* It was chosen before in this recovery, and turned out to be one that a promotion would end. */
bool choice_is_unfit(const struct core *core, uint32_t node);

/* The nodes in the settled primary's site, if commits do not wait for them for that reason. */
nodeset choice_local_nodes(const struct record *record);

/* Is @node one of those, and frozen no more than failover.max_lag behind @best? That is then not held against it. */
bool choice_is_close_behind(const struct record *record, uint32_t node, uint32_t best);

/* Who holds everything that was acknowledged, and the most of those; NO_NODE: nobody does. */
uint32_t choice_find_best(const struct core *core, nodeset ready);

/* Who is to be promoted, if need be after it has fetched what @best has more; NO_NODE: nobody may be. */
uint32_t choice_find_candidate(const struct core *core, nodeset ready, uint32_t best);

/* Is @node preferred to @other for another reason than its position? */
bool choice_outranks(const struct core *core, uint32_t node, uint32_t other);

/* Who would become the primary now, apart from @excluded, if @followers were left to follow it; NO_NODE: nobody could. */
uint32_t choice_find_successor(const struct core *core, nodeset excluded, nodeset followers);

/* --- cooldown.c */

/* Seconds until the last failure of @node is older than failover.cooldown; 0: it already is. */
uint64_t cooldown_left_s(const struct core *core, uint32_t node);

/* The nodes that failed within failover.cooldown. */
nodeset cooldown_nodes(const struct core *core);

/* The most that recent failovers delay the next automatic one; 0: they do not. */
uint64_t cooldown_extra_ms(const struct core *core);

/* Is the primary down, although no controller has seen it fail? Its host may be booting with theirs. False once the time
 * for that is over. */
bool cooldown_awaits_boot(const struct core *core);

/* Is the primary down, and still given time to come back for either reason? */
bool cooldown_delays_failover(const struct core *core, struct kept_problem *ret_why);

/* For how many more seconds a @primary that is only hung is spared, and why; 0: it is not. */
uint64_t cooldown_patience_s(const struct core *core, uint32_t primary, const char **ret_why);

/* --- hints.c */

/* "Start pg1, or else pg2. If that is impossible, run ... --accept-data-loss". It names @primary and those of @standbys
 * that are down. If none is, @otherwise is the remedy. */
char *hint_before_loss(const struct core *core, uint32_t primary, nodeset standbys, const char *otherwise,
                       char *ret_text, size_t size);

/* No reachable standby may be promoted. Like because(). */
bool hint_without_candidate(const struct core *core, struct kept_problem *ret_why);

/* --- notices.c */

/* @entry took effect: add what people should hear of. @before: the newest rule until then. */
void notices_add(struct record *record, const struct entry *entry, const struct rule *before);

/* --- shortfall.c */

/* The last row: nothing is waited for, but say which node is not healthy. */
bool shortfall_explain(struct core *core, struct commands *out);

/* Commits wait for more standbys than stream. Always false, like wait_because(). */
bool shortfall_explain_shortage(struct core *core, nodeset eligible);

/* --- news.c */

/* Say it to people, by the `notify` hooks. */
void news_tell(struct core *core, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* The rows were gone through: is something waited for in vain? */
void news_of_waiting(struct core *core);
bool news_notify(struct core *core, struct commands *out);

/* --- Shared decisions. */

/* Does this controller lead, and change the cluster when that is needed? */
bool core_is_acting(const struct core *core);

/* What goes before an optional @text in a message. */
static inline const char *colon_before(const char *text)
{
    return text[0] == '\0' ? "" : ": ";
}

/* "paused by ann (new disks) for another 90 s", with the command that ends it. Like because(). */
bool pause_describe(const struct core *core, struct kept_problem *ret_why);

/* A rule for @primary that lists @names by priority, as the policy wants it. */
void rule_compose(const struct core *core, uint32_t primary, uint32_t epoch, nodeset names, uint32_t acks,
                  struct rule *ret_rule);
/* The rule that a cluster is released with. Nobody changes it later, so it lists all who may acknowledge. */
void rule_compose_last(const struct core *core, struct rule *ret_rule);
/* INSTALL: the newest rule, and what its primary may have obeyed before. */
void rule_tell(const struct record *record, struct command *command);

/* --- request.c */
void request_take(struct core *core, const struct request *request, struct commands *out);
/* Go on with the one that is waited for. True: it proposed an entry. */
bool request_continue(struct core *core, struct commands *out);
/* Finish a release that is on record, whoever began it. True: there is one, and nothing else is done any more. */
bool request_end_release(struct core *core, struct commands *out);

/* Answers the waiting request, whose outcome is not known because this controller no longer leads. */
void request_abandon(struct core *core, struct commands *out, int code);

/* The entry of the waiting request is committed, passed over, or lost: answer, or propose it again. */
void request_entry_ended(struct core *core, struct commands *out, int code);

/* Why nobody may take the primary's place without loss when of the standbys only @reachable are; false:
 * somebody may. */
bool move_is_barred(const struct core *core, nodeset reachable, struct kept_problem *ret_why);

/* Why an automatic failover would not begin then; false: it would. */
bool failover_is_barred(const struct core *core, nodeset reachable, struct kept_problem *ret_why);

#endif
