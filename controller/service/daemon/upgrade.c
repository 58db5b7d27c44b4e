#include "controller/service/daemon/upgrade.h"

#include "controller/service/daemon/formats.h"

enum {
    /* Election timeouts in which an old controller that is starting can connect, and one that is stopping can leave. */
    PATIENCE_ELECTIONS = 2,
    ATTEMPTS_MAX =
        4, /* A transfer fails after one election timeout; a restarted controller may need a few. */
    REMEMBER_MS = 60000,
};

void upgrade_note_leader(struct upgrade *upgrade, uint32_t leader_id)
{
    upgrade->predecessor_id = leader_id;
    for (unsigned i = 0; i < RAFTLOG_MEMBERS_MAX; i++) {
        if (upgrade->heirs[i].id == leader_id) {
            upgrade->heirs[i].attempts = 0;
        }
    }
}

/* All zero unless @id was asked to take over recently. */
static struct heir recall(const struct upgrade *upgrade, uint32_t id, uint64_t now_ms)
{
    for (unsigned i = 0; i < RAFTLOG_MEMBERS_MAX; i++) {
        if (upgrade->heirs[i].id == id && now_ms - upgrade->heirs[i].asked_ms < REMEMBER_MS) {
            return upgrade->heirs[i];
        }
    }
    return (struct heir){0};
}

static void note_attempt(struct upgrade *upgrade, uint32_t id, uint64_t now_ms)
{
    struct heir *slot = &upgrade->heirs[0]; /* Its own, or else the oldest. */
    for (unsigned i = 1; i < RAFTLOG_MEMBERS_MAX && slot->id != id; i++) {
        struct heir *other = &upgrade->heirs[i];
        slot = other->id == id || other->asked_ms < slot->asked_ms ? other : slot;
    }
    *slot = (struct heir){.id = id, .asked_ms = now_ms, .attempts = recall(upgrade, id, now_ms).attempts + 1};
}

static bool is_present(const struct raftlog_peer_status *peer, const struct upgrade_input *input)
{
    return peer->voter && peer->connected && peer->last_contact_ms < input->election_timeout_ms;
}

static bool is_old(const struct raftlog_peer_status *peer)
{
    return peer->release.format < FORMAT_OF_CORE;
}

static bool is_majority_upgraded(const struct upgrade_input *input)
{
    unsigned voters = 1, upgraded = 1;
    for (unsigned i = 0; i < input->raft->n_peers; i++) {
        const struct raftlog_peer_status *peer = &input->raft->peers[i];
        voters += peer->voter;
        upgraded += is_present(peer, input) && !is_old(peer);
    }
    return upgraded > voters / 2;
}

/* Either it does not take over, or it did and gave leadership up again during a recovery. An old leader does that
 * when it cannot reach the nodes, and handing back once more would keep the cluster without a primary. */
static bool has_failed(struct heir heir, const struct upgrade_input *input)
{
    return heir.id != 0 && (heir.attempts >= ATTEMPTS_MAX || (heir.attempts == 0 && input->is_recovering));
}

/* The old controller that was asked longest ago, preferably not the predecessor; 0: none. */
static uint32_t find_heir(const struct upgrade *upgrade, const struct upgrade_input *input, bool even_failed)
{
    uint32_t best_id = 0;
    uint64_t best_ms = 0;
    for (unsigned i = 0; i < input->raft->n_peers; i++) {
        const struct raftlog_peer_status *peer = &input->raft->peers[i];
        const struct heir heir = recall(upgrade, peer->member.id, input->now_ms);
        if (!is_present(peer, input) || !is_old(peer) || (has_failed(heir, input) && !even_failed)) {
            continue;
        }
        bool has_just_led = peer->member.id == upgrade->predecessor_id && heir.asked_ms < upgrade->elected_ms;
        uint64_t last_ms = has_just_led ? upgrade->elected_ms : heir.asked_ms;
        if (best_id == 0 || last_ms < best_ms) {
            best_id = peer->member.id;
            best_ms = last_ms;
        }
    }
    return best_id;
}

/* A new group should not have to wait for a member that may never have started. */
static bool is_new_group(const struct upgrade_input *input)
{
    bool has_met_old = false;
    for (unsigned i = 0; i < input->raft->n_peers; i++) {
        has_met_old |= input->raft->peers[i].release.format != 0 && is_old(&input->raft->peers[i]);
    }
    return !input->has_clusters && !has_met_old;
}

struct upgrade_step upgrade_decide(struct upgrade *upgrade, const struct upgrade_input *input)
{
    const struct raftlog_status *raft = input->raft;
    const struct upgrade_step wait = {0};
    if (raft->term != upgrade->term) {
        upgrade->term = raft->term;
        upgrade->elected_ms = input->now_ms;
    }
    uint32_t agreed = formats_agreed(raft);
    if (agreed > raft->group_format) {
        return (struct upgrade_step){.format = agreed};
    }
    if (raft->group_format >= FORMAT_OF_CORE) {
        return wait;
    }
    bool is_early = input->now_ms - upgrade->elected_ms < PATIENCE_ELECTIONS * input->election_timeout_ms;
    bool can_raise = is_majority_upgraded(input);
    uint32_t heir_id = find_heir(upgrade, input, !can_raise);
    if (heir_id == 0) {
        bool raises = can_raise && (!is_early || is_new_group(input));
        return (struct upgrade_step){.format = raises ? FORMAT_OF_CORE : 0};
    }
    if (heir_id == upgrade->predecessor_id && is_early) {
        return wait; /* It may have handed over because it is stopping. */
    }
    note_attempt(upgrade, heir_id, input->now_ms);
    return (struct upgrade_step){.heir_id = heir_id};
}
