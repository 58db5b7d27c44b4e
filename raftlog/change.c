/* add:      ADDING ──committed──> COPYING ──caught up──> PROMOTING ──committed──> done
 * remove:   REMOVING ──committed──> done
 * transfer: TRANSFERRING ──the successor has committed an entry──> done
 *
 * Leadership lost on the way: the outcome is unknown, the group itself says what came of it. A member that
 * does not catch up stays in the group without a vote, until it is added again or removed. */
#include "raftlog/change.h"

#include <stdlib.h>
#include <string.h>

static const struct problem not_leader = {.code = "not_leader", .message = "not the leader"};

static int submit(struct change *change, struct consensus *consensus, const struct group *group,
                  enum change_step step, struct error *err)
{
    size_t length;
    unsigned char *bytes = group_encode(group, &length);
    int rv = consensus_submit(consensus, HISTORY_MEMBERS, bytes, length, &change->index, &change->term);
    free(bytes);
    if (rv != ERR_OK) {
        return error_report(err, rv,
                            rv == ERR_REFUSED
                                ? PROBLEM(.code = "request_running",
                                          .message = "another membership change is not committed yet",
                                          .hint = "Try again.")
                                : not_leader);
    }
    change->step = step;
    return ERR_OK;
}

static void begin_copying(struct change *change, struct consensus *consensus)
{
    consensus_catch_up(consensus, change->id);
    change->step = CHANGE_COPYING;
}

int change_add(struct change *change, struct consensus *consensus, const struct raftlog_member *member,
               struct error *err)
{
    struct group group = *consensus_group(consensus);
    const struct group_member *known = group_find(&group, member->id);
    struct consensus_state state;
    consensus_state(consensus, &state);
    if (!state.leader) {
        return error_report(err, ERR_NOT_LEADER, not_leader);
    }
    for (unsigned i = 0; i < group.n; i++) {
        const struct raftlog_member *other = &group.members[i].member;
        if (other->id != member->id && strcmp(other->name, member->name) == 0) {
            return error_report(
                err, ERR_REFUSED,
                PROBLEM(.code = "name_in_use", .subject = member->name,
                        .message = PHRASE("%s is a member but has lost its data_dir", member->name),
                        .hint =
                            PHRASE("Remove it first with \"pgregent controller remove %s\".", member->name)));
        }
    }
    if (known != NULL && known->voter) {
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.code = "already_member", .subject = member->name,
                                    .message = PHRASE("%s is already a member", member->name)));
    }
    if (group.n == RAFTLOG_MEMBERS_MAX) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "limit_reached",
                    .message = PHRASE("the group already has the maximum of %u members", group.n),
                    .hint = "Remove one first."));
    }
    change->id = member->id;
    if (known != NULL) {
        change->term = state.term;
        begin_copying(change, consensus);
        return ERR_OK;
    }
    group.members[group.n++] = (struct group_member){.member = *member};
    return submit(change, consensus, &group, CHANGE_ADDING, err);
}

int change_remove(struct change *change, struct consensus *consensus, uint32_t id, struct error *err)
{
    struct group group = {0};
    const struct group *now = consensus_group(consensus);
    struct consensus_state state;
    consensus_state(consensus, &state);
    if (!state.leader) {
        return error_report(err, ERR_NOT_LEADER, not_leader);
    }
    if (group_find(now, id) == NULL) {
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.code = "unknown_controller", .message = "there is no such controller",
                                    .hint = "See \"pgregent controller list\"."));
    }
    unsigned voters = 0, answering = 0;
    for (unsigned i = 0; i < now->n; i++) {
        const struct group_member *m = &now->members[i];
        if (m->member.id != id) {
            group.members[group.n++] = *m;
            voters += m->voter;
            answering += m->voter && consensus_answers(consensus, m->member.id);
        }
    }
    if (answering <= voters / 2) { /* It would never be committed, and nothing after it either. */
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "quorum_at_risk",
                    .message =
                        PHRASE("the group would lose its quorum: of the %u remaining controllers, only %u "
                               "can be reached",
                               voters, answering),
                    .hint = "Start the others first."));
    }
    /* libraft would let the last one lead in the very same term. */
    if (voters == 1 && id == state.leader_id) {
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.code = "controller_is_leader",
                                    .message = "cannot remove the leader of two controllers",
                                    .hint = "Run \"pgregent controller transfer\" first."));
    }
    change->id = id;
    return submit(change, consensus, &group, CHANGE_REMOVING, err);
}

int change_transfer(struct change *change, struct consensus *consensus, uint32_t id, struct error *err)
{
    struct consensus_state state;
    consensus_state(consensus, &state);
    if (state.leader && id == 0) { /* To libraft that would be an error like a broken log. */
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.code = "no_successor",
                                    .message = "no other controller can become the leader now",
                                    .hint = "See \"pgregent controller list\"."));
    }
    if (state.leader && id == state.leader_id) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "controller_is_leader", .message = "that controller is already the leader"));
    }
    int rv = state.leader ? consensus_transfer(consensus, id) : ERR_NOT_LEADER;
    if (rv != ERR_OK) {
        return error_report(err, rv,
                            rv == ERR_REFUSED ? PROBLEM(.code = "no_successor",
                                                        .message = "that controller is not a voting member",
                                                        .hint = "See \"pgregent controller list\".")
                                              : not_leader);
    }
    consensus_state(consensus, &state);
    *change =
        (struct change){.step = CHANGE_TRANSFERRING, .id = id, .index = state.last + 1, .term = state.term};
    return ERR_OK;
}

/* Giving way is not enough: the successor can lose its election, and acts only after its first commit. */
static bool transfer_has_ended(const struct change *change, const struct consensus *consensus,
                               const struct consensus_state *state, struct error *ret_error)
{
    if (state->term == change->term && state->leader) {
        if (!state->transferring) {
            (void)error_report(ret_error, ERR_TIMEOUT,
                               PROBLEM(.code = "no_successor",
                                       .message = "the other controller did not become the leader in time",
                                       .hint = "Check that it is running."));
        }
        return !state->transferring;
    }
    if (state->leader_id == change->id && state->applied >= change->index) {
        return true;
    }
    if (state->leader_id != change->id && state->leader_id != 0) {
        (void)error_report(ret_error, ERR_UNKNOWN,
                           PROBLEM(.code = "leader_changed", .message = "a different controller was elected",
                                   .hint = "See \"pgregent controller list\"."));
        return true;
    }
    if (consensus_awaits_successor(consensus)) {
        return false;
    }
    (void)error_report(
        ret_error, ERR_UNKNOWN,
        PROBLEM(.code = "leader_changed",
                .message = "this controller gave up leadership, but has not heard from a successor",
                .hint = "See \"pgregent controller list\"."));
    return true;
}

/* The member was copying and now has everything: give it its vote. */
static int promote(struct change *change, struct consensus *consensus, struct error *err)
{
    struct group group = *consensus_group(consensus);
    for (unsigned i = 0; i < group.n; i++) {
        group.members[i].voter = group.members[i].voter || group.members[i].member.id == change->id;
    }
    return submit(change, consensus, &group, CHANGE_PROMOTING, err);
}

bool change_tick(struct change *change, struct consensus *consensus, struct error *ret_error)
{
    struct consensus_state state;
    consensus_state(consensus, &state);
    bool ours = state.term == change->term; /* Then an entry that is applied at our index is our entry. */
    bool committed = ours && state.applied >= change->index;
    ret_error->code = ERR_OK;
    switch (change->step) {
    case CHANGE_NONE: return false;
    case CHANGE_ADDING:
        if (committed && state.leader) {
            begin_copying(change, consensus);
            return false;
        }
        break;
    case CHANGE_COPYING:
        if (ours && state.leader) {
            switch (consensus_catch_up_state(consensus, change->id)) {
            case CATCH_UP_RUNNING: return false;
            case CATCH_UP_FINISHED:
                if (promote(change, consensus, ret_error) == ERR_OK) {
                    return false;
                }
                break;
            case CATCH_UP_FAILED:
                (void)error_report(ret_error, ERR_TIMEOUT,
                                   PROBLEM(.code = "controller_behind",
                                           .message = "the new controller did not catch up with the Raft log",
                                           .hint = "Check its log, then add it again."));
                break;
            }
            change->step = CHANGE_NONE;
            return true;
        }
        break;
    case CHANGE_PROMOTING:
    case CHANGE_REMOVING:
        if (committed) {
            change->step = CHANGE_NONE;
            return true;
        }
        break;
    case CHANGE_TRANSFERRING:
        if (!transfer_has_ended(change, consensus, &state, ret_error)) {
            return false;
        }
        change->step = CHANGE_NONE;
        return true;
    }
    if (ours && state.leader) {
        return false;
    }
    change->step = CHANGE_NONE;
    (void)error_report(ret_error, ERR_UNKNOWN,
                       PROBLEM(.code = "leader_changed", .message = "the leader changed during the operation",
                               .hint = "Check the outcome with \"pgregent controller list\"."));
    return true;
}
