/* An event goes into raft_step(); what it asks for is done in the order that keeps Raft's promises:
 *
 *     term and vote on disk -> entries in memory and queued for disk -> messages -> committed entries applied
 *
 * and once the disk has them, RAFT_PERSISTED_ENTRIES lets them be acknowledged. libraft's own storage,
 * network and requests are not used; where its core has a gap, the comment at the place that fills it begins
 * with its name.
 *
 * Failure: a vote that cannot be stored, or a log that contradicts a committed one, stops the engine. It
 * never speaks again; what it had promised is on disk. */
#include "raftlog/consensus.h"

#include <assert.h>
#include <raft.h>
#include <stdlib.h>
#include <string.h>

#include "base/mutant.h"
#include "raftlog/message.h"

/* With more than this in memory a snapshot is taken early, and keeps no entries for slow followers. */
#define LOG_BYTES_MAX (8u << 20)

#define TRANSFER_ELECTIONS 3 /* Timeouts: one for the successor to catch up, and two for its election. */

#define COPYING_MS 30000 /* A new member that gets nowhere for so long is given up. */

/* libraft uses malloc() and free(), which nothing here changes: buffers cross the border as they are. */
struct consensus {
    struct raft raft;
    struct consensus_host host;
    struct consensus_options options;
    uint32_t id;
    bool stopped, applying, installing, low_space, keeps;
    bool has_had_leader; /* Since its start. */

    struct history history;
    struct snapshot offered; /* In the message that is being looked at. */
    uint64_t applied;

    uint64_t written;   /* Sequence number of the last write handed to the host, */
    uint64_t rewritten; /* and of the last that took entries back: tickets from before it prove nothing. */
    uint64_t led_term;  /* The last term in which this engine became leader, */
    uint64_t barrier;   /* and the entry that must be applied before it may act as one. */
    uint64_t ticked_ms; /* When the engine last did what was due. */

    uint64_t transfer_deadline_ms; /* For the successor of the last transfer to lead. */

    struct consensus_peer peers[RAFTLOG_MEMBERS_MAX];
    uint32_t peer_ids[RAFTLOG_MEMBERS_MAX];
    uint64_t announced[RAFTLOG_MEMBERS_MAX]; /* The commit index that announce_commit() has sent to each. */
    uint64_t sent[RAFTLOG_MEMBERS_MAX];      /* The last entry of the last message with entries. */
};

static int step(struct consensus *c, struct raft_event *event);

static void stop(struct consensus *c, const char *why)
{
    c->stopped = true;
    c->host.failed(c->host.data, why);
}

static struct raft_configuration decode_configuration(void *bytes, size_t length)
{
    struct raft_configuration configuration;
    struct raft_buffer buffer = {.base = bytes, .len = length};
    int rv = raft_configuration_decode(&buffer, &configuration);
    assert(rv == 0);
    return configuration;
}

static struct raft_snapshot_metadata snapshot_metadata(const struct snapshot *snapshot)
{
    return (struct raft_snapshot_metadata){
        .index = snapshot->index,
        .term = snapshot->term,
        .configuration_index = snapshot->members_index,
        .configuration = decode_configuration(snapshot->members, snapshot->members_length)};
}

/* Writing */

static void write_records(struct consensus *c, struct buffer *records, bool replace)
{
    struct ticket ticket = {.sequence = ++c->written, .index = history_last(&c->history)};
    c->host.write(c->host.data, records, replace, &ticket);
    buffer_release(records);
}

static void take_entries(struct consensus *c, uint64_t index, struct raft_entry *batch, unsigned n)
{
    struct buffer records = {0};
    if (index <= history_last(&c->history)) {
        c->rewritten = c->written + 1;
    }
    for (unsigned i = 0; i < n; i++) {
        struct history_entry entry = {.term = batch[i].term,
                                      .type = (enum history_type)batch[i].type,
                                      .length = (uint32_t)batch[i].buf.len,
                                      .bytes = batch[i].buf.base};
        bool readable = history_put(&c->history, index + i, &entry);
        assert(readable);
        logfile_add_entry(&records, index + i, &entry);
    }
    free(batch[0].batch);
    write_records(c, &records, false);
}

/* Received, and wanted: until it is on disk there is neither log nor state. */
static void begin_install(struct consensus *c)
{
    struct buffer records = {0};
    logfile_add_snapshot(&records, &c->offered);
    bool readable = history_restore(&c->history, &c->offered);
    assert(readable);
    c->installing = true;
    c->rewritten = c->written + 1;
    write_records(c, &records, true);
}

static void finish_install(struct consensus *c)
{
    const struct snapshot *snapshot = &c->history.snapshot;
    c->installing = false;
    c->applied = snapshot->index;
    c->host.restore(c->host.data, snapshot->index, snapshot->state, snapshot->state_length);
    struct raft_event event = {.type = RAFT_PERSISTED_SNAPSHOT};
    event.persisted_snapshot.metadata = snapshot_metadata(snapshot);
    event.persisted_snapshot.last = true;
    (void)step(c, &event);
}

/* It counts from now on, before it is on disk: until then the old file still has all it stands for. */
static void take_snapshot(struct consensus *c)
{
    size_t length;
    void *state = c->host.snapshot(c->host.data, &length);
    c->keeps = false;
    uint64_t trailing = c->history.bytes > LOG_BYTES_MAX ? 0 : c->options.trailing_entries;
    history_compact(&c->history, c->applied, state, length, trailing);
    struct raft_event event = {.type = RAFT_SNAPSHOT};
    event.snapshot.metadata = snapshot_metadata(&c->history.snapshot);
    event.snapshot.trailing = (unsigned)trailing;
    (void)step(c, &event);
    struct buffer records = {0};
    logfile_add_history(&records, &c->history);
    write_records(c, &records, true);
}

/* Applying */

static void apply(struct consensus *c)
{
    if (c->applying || c->installing) {
        return; /* The loop below, or finish_install(), goes on. */
    }
    c->applying = true;
    while (!c->stopped && c->applied < raft_commit_index(&c->raft)) {
        uint64_t index = ++c->applied;
        struct history_entry entry =
            *history_get(&c->history, index); /* The host may submit more meanwhile. */
        c->host.apply(c->host.data, index, &entry);
        if (entry.type == HISTORY_MEMBERS) {
            struct raft_event event = {.type = RAFT_CONFIGURATION};
            event.configuration.index = index;
            event.configuration.conf = decode_configuration(entry.bytes, entry.length);
            (void)step(c, &event);
        }
    }
    if (!c->stopped && c->applied > c->history.snapshot.index &&
        (c->keeps || c->applied - c->history.snapshot.index >= c->options.snapshot_entries ||
         c->history.bytes > LOG_BYTES_MAX)) {
        take_snapshot(c);
    }
    c->applying = false;
}

/* Sending */

static void send_message(struct consensus *c, const struct raft_message *m)
{
    struct message out = {.term = raft_current_term(&c->raft)};
    struct buffer records = {0};
    raft_index match = 0;
    switch (m->type) {
    case RAFT_REQUEST_VOTE:
        out.type = MESSAGE_VOTE;
        out.flags = (m->request_vote.pre_vote ? MESSAGE_PRE_VOTE : 0u) |
                    (m->request_vote.disrupt_leader ? MESSAGE_DISRUPT : 0u);
        out.term = m->request_vote.term;
        out.index = m->request_vote.last_log_index;
        out.index_term = m->request_vote.last_log_term;
        break;
    case RAFT_REQUEST_VOTE_RESULT:
        out.type = MESSAGE_VOTE_RESULT;
        out.flags = (m->request_vote_result.pre_vote ? MESSAGE_PRE_VOTE : 0u) |
                    (m->request_vote_result.vote_granted ? MESSAGE_GRANTED : 0u);
        /* libraft answers a pre-vote with the candidate's term even when it refuses. Then a node with the
         * best log and a low term never learns of the higher one that it needs to win, while the others lose
         * on their logs: after a restart of all there would be no leader, ever. */
        if (m->request_vote_result.vote_granted || m->request_vote_result.term > out.term ||
            MUTANT("r1-higher-term-unsaid")) {
            out.term = m->request_vote_result.term;
        }
        break;
    case RAFT_APPEND_ENTRIES:
        out.type = MESSAGE_APPEND;
        out.index = m->append_entries.prev_log_index;
        out.index_term = m->append_entries.prev_log_term;
        out.commit = m->append_entries.leader_commit;
        (void)raft_match_index(&c->raft, m->server_id, &match);
        out.confirmed = match;
        for (unsigned i = 1; i <= m->append_entries.n_entries; i++) {
            logfile_add_entry(&records, out.index + i, history_get(&c->history, out.index + i));
        }
        for (unsigned i = 0; m->append_entries.n_entries > 0 && i < RAFTLOG_MEMBERS_MAX; i++) {
            c->sent[i] =
                c->peer_ids[i] == m->server_id ? out.index + m->append_entries.n_entries : c->sent[i];
        }
        break;
    case RAFT_APPEND_ENTRIES_RESULT:
        out.type = MESSAGE_APPEND_RESULT;
        out.flags = c->low_space ? MESSAGE_LOW_SPACE : 0u;
        out.index = m->append_entries_result.last_log_index;
        out.rejected = m->append_entries_result.rejected;
        break;
    case RAFT_INSTALL_SNAPSHOT:
        assert(m->install_snapshot.last_index == c->history.snapshot.index);
        out.type = MESSAGE_SNAPSHOT;
        logfile_add_snapshot(&records, &c->history.snapshot);
        break;
    case RAFT_TIMEOUT_NOW:
        out.type = MESSAGE_LEAD_NOW;
        out.index = m->timeout_now.last_log_index;
        out.index_term = m->timeout_now.last_log_term;
        break;
    }
    struct buffer message = {0};
    message_add(&message, &out);
    buffer_add(&message, records.bytes, records.length);
    c->host.send(c->host.data, (uint32_t)m->server_id, &message);
    buffer_release(&message);
    buffer_release(&records);
}

/* An append that libraft has not asked for, to a follower that holds the entry @after. So it is not refused, and
 * libraft takes the answer like any other. */
static void send_unasked(struct consensus *c, uint32_t id, uint64_t after, unsigned n_entries)
{
    const struct history_entry *entry = history_get(&c->history, after);
    struct raft_message m = {.type = RAFT_APPEND_ENTRIES, .server_id = id};
    m.append_entries.prev_log_index = after;
    m.append_entries.prev_log_term = entry != NULL ? entry->term : c->history.snapshot.term;
    m.append_entries.leader_commit = raft_commit_index(&c->raft);
    m.append_entries.n_entries = n_entries;
    send_message(c, &m);
}

/* The last entry that the peer in @slot has confirmed to this leader; 0: none, or this engine does not lead. */
static uint64_t find_match(const struct consensus *c, unsigned slot)
{
    raft_index match;
    bool is_known =
        !c->stopped && c->peer_ids[slot] != 0 && raft_match_index(&c->raft, c->peer_ids[slot], &match) == 0;
    return is_known ? match : 0;
}

/* libraft tells of a commit only with the next entry or heartbeat, and followers run hooks that wait for it. */
static void announce_commit(struct consensus *c)
{
    const uint64_t commit = raft_commit_index(&c->raft);
    for (unsigned i = 0; i < RAFTLOG_MEMBERS_MAX; i++) {
        if (c->announced[i] < commit && find_match(c, i) >= commit) {
            c->announced[i] = commit;
            send_unasked(c, c->peer_ids[i], commit, 0);
        }
    }
}

/* libraft stops streaming to a follower that has not answered between two of its timeouts, which may be a moment
 * apart, and resumes only when that follower confirms a new entry. So in an idle group the next entry, which may begin a
 * failover, would wait for a heartbeat. The @n entries after @after have just been appended. */
static void send_without_delay(struct consensus *c, uint64_t after, unsigned n)
{
    for (unsigned i = 0; i < RAFTLOG_MEMBERS_MAX; i++) {
        const struct group_member *member = group_find(&c->history.group, c->peer_ids[i]);
        if (member != NULL && member->voter && c->sent[i] <= after && find_match(c, i) == after) {
            send_unasked(c, c->peer_ids[i], after, n);
        }
    }
}

/* Whoever begins to lead commits an entry of its own term first: only then does it know what is committed.
 * libraft adds one itself where something is open. */
static void begin_to_lead(struct consensus *c)
{
    c->led_term = raft_current_term(&c->raft);
    c->has_had_leader = true;
    const struct history_entry *last = history_get(&c->history, history_last(&c->history));
    if (last == NULL || last->term != c->led_term) {
        uint64_t index, term;
        (void)consensus_submit(c, HISTORY_BARRIER, NULL, 0, &index, &term);
    }
    c->barrier = history_last(&c->history);
}

/* libraft lets only voters vote. But who was promoted learns of it from a leader, and where that cannot be
 * elected without its vote there would never be one again. Who is asked has a vote in the candidate's log, by
 * which votes are counted; so it answers like a voter. */
static int vote_when_asked(struct consensus *c, struct raft_event *event, struct raft_update *ret_update)
{
    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        struct raft_server *own = &c->raft.configuration.servers[i];
        if (own->id == c->id && own->role != RAFT_VOTER && !MUTANT("r1-promoted-unheard")) {
            int role = own->role;
            own->role = RAFT_VOTER;
            event->receive.message->request_vote.disrupt_leader = true; /* It never stops believing in one. */
            int rv = raft_step(&c->raft, event, ret_update);
            own->role = role;
            return rv;
        }
    }
    return raft_step(&c->raft, event, ret_update);
}

/* One event, and everything it asks for. A refused request is returned, anything worse stops the engine. */
static int step(struct consensus *c, struct raft_event *event)
{
    struct raft_update update;
    if (c->stopped) {
        return RAFT_SHUTDOWN;
    }
    event->time = c->host.now(c->host.data);
    bool asked = event->type == RAFT_RECEIVE && event->receive.message->type == RAFT_REQUEST_VOTE;
    int rv = asked ? vote_when_asked(c, event, &update) : raft_step(&c->raft, event, &update);
    if (rv != 0) {
        if (rv != RAFT_NOTLEADER && rv != RAFT_CANTCHANGE && rv != RAFT_BADID) {
            stop(c, raft_strerror(rv));
        }
        return rv;
    }
    if ((update.flags & (RAFT_UPDATE_CURRENT_TERM | RAFT_UPDATE_VOTED_FOR)) != 0 &&
        !MUTANT("r1-vote-forgotten")) {
        struct vote vote = {
            .id = c->id, .term = raft_current_term(&c->raft), .vote = (uint32_t)raft_voted_for(&c->raft)};
        if (!c->host.vote(c->host.data, &vote)) {
            c->stopped = true;
            return RAFT_SHUTDOWN;
        }
    }
    if ((update.flags & (RAFT_UPDATE_ENTRIES)) != 0) {
        take_entries(c, update.entries.index, update.entries.batch, update.entries.n);
    }
    if ((update.flags & (RAFT_UPDATE_SNAPSHOT)) != 0) {
        raft_configuration_close(&update.snapshot.metadata.configuration);
        begin_install(c);
    }
    if ((update.flags & (RAFT_UPDATE_MESSAGES)) != 0) {
        for (unsigned i = 0; i < update.messages.n; i++) {
            send_message(c, &update.messages.batch[i]);
        }
    }
    /* The update is used up: from here on the engine may be stepped again. */
    if (raft_state(&c->raft) == RAFT_LEADER && c->led_term != raft_current_term(&c->raft)) {
        begin_to_lead(c);
    }
    announce_commit(c);
    apply(c);
    return 0;
}

/* Receiving */

static int receive_append(struct consensus *c, struct raft_message *m, const struct message *in)
{
    struct reader reader = in->records;
    struct raft_append_entries *append = &m->append_entries;
    const struct snapshot *snapshot = &c->history.snapshot;
    append->prev_log_index = in->index;
    append->prev_log_term = in->index_term;
    unsigned left = in->n_records;
    struct logfile_record record;
    /* libraft no longer knows the entries that our snapshot covers, and would append them again when a late
     * message brings them. They are committed, so the leader has the same. */
    if (in->index < snapshot->index) {
        for (; left > 0 && append->prev_log_index < snapshot->index; left--, append->prev_log_index++) {
            (void)logfile_next(&reader, &record);
        }
        append->prev_log_index = snapshot->index;
        append->prev_log_term = snapshot->term;
    }
    /* libraft takes a change of the group to stand at the first entry of its message, and would never see it
     * committed elsewhere. So each begins a message of its own. */
    do {
        struct reader ahead = reader;
        size_t bytes = 0;
        unsigned n = 0;
        for (; n < left && logfile_next(&ahead, &record) && (n == 0 || record.type != HISTORY_MEMBERS); n++) {
            struct group group;
            if (record.type == HISTORY_MEMBERS && !group_decode(&group, record.bytes, record.length)) {
                return ERR_INVALID;
            }
            bytes += record.length;
        }
        struct raft_entry *entries = allocate(n * sizeof *entries);
        unsigned char *batch = n > 0 ? allocate(bytes) : NULL;
        size_t used = 0;
        for (unsigned i = 0; i < n; i++) {
            (void)logfile_next(&reader, &record);
            if (record.length > 0) {
                (void)memcpy(batch + used, record.bytes, record.length);
            }
            entries[i] = (struct raft_entry){.term = record.term,
                                             .type = (enum raft_entry_type)record.type,
                                             .buf = {.base = batch + used, .len = record.length},
                                             .batch = batch};
            used += record.length;
        }
        append->term = in->term;
        append->leader_commit = in->commit;
        append->entries = entries;
        append->n_entries = n;
        struct raft_event event = {.type = RAFT_RECEIVE, .receive = {.message = m}};
        (void)step(c, &event); /* Takes the batch, not the array. */
        free(entries);
        left -= n;
        if (n > 0) {
            append->prev_log_index += n;
            append->prev_log_term = record.term;
        }
    } while (left > 0 && !c->stopped);
    return ERR_OK;
}

static int receive_snapshot(struct consensus *c, struct raft_message *m, const struct message *in)
{
    struct reader reader = in->records;
    struct logfile_record record;
    struct snapshot *offered = &c->offered;
    struct group group;
    if (!logfile_next(&reader, &record) || !logfile_read_snapshot(&record, offered)) {
        return ERR_INVALID;
    }
    bool good = offered->members_index > 0 && offered->members_index <= offered->index &&
                group_decode(&group, offered->members, offered->members_length);
    if (good && !c->installing) { /* While one is being installed, the leader has to send it again. */
        m->install_snapshot.term = in->term;
        m->install_snapshot.last_index = offered->index;
        m->install_snapshot.last_term = offered->term;
        m->install_snapshot.conf = decode_configuration(offered->members, offered->members_length);
        m->install_snapshot.conf_index = offered->members_index;
        struct raft_event event = {.type = RAFT_RECEIVE, .receive = {.message = m}};
        (void)step(c, &event); /* It says whether it is wanted: begin_install(). */
    }
    snapshot_release(offered);
    return good ? ERR_OK : ERR_INVALID;
}

/* libraft would answer a leader of the past with bytes it never set. All that counts is our term. */
static void receive_stale(struct consensus *c, uint32_t from)
{
    struct raft_message answer = {.type = RAFT_APPEND_ENTRIES_RESULT, .server_id = from};
    send_message(c, &answer);
}

/* R15: the leader holds something that we said, and we know nothing of it: the disk lied, or is an older copy. Votes are
 * forgotten, too. With a vote of nobody no later start gets through. */
static bool went_back(struct consensus *c, const struct message *append)
{
    bool knows =
        append->term == raft_current_term(&c->raft) && append->confirmed <= history_last(&c->history);
    if (append->confirmed == 0 || knows) {
        return false;
    }
    (void)c->host.vote(c->host.data, &(struct vote){0});
    stop(c, "the disk went back in time");
    return true;
}

static void heard(struct consensus *c, uint32_t from, const struct message *message)
{
    unsigned slot = 0; /* The sender's own, or that of whoever was silent for longest. */
    for (unsigned i = 0; i < RAFTLOG_MEMBERS_MAX; i++) {
        if (c->peer_ids[i] == from) {
            slot = i;
            break;
        }
        slot = c->peers[i].heard_ms < c->peers[slot].heard_ms ? i : slot;
    }
    c->peer_ids[slot] = from;
    c->peers[slot].heard_ms = c->host.now(c->host.data);
    if (message->type == MESSAGE_APPEND_RESULT) {
        c->peers[slot].low_space = (message->flags & MESSAGE_LOW_SPACE) != 0;
    }
}

/* libraft tells the successor to lead only once, at its first progress. A successor that still lacks entries then
 * ignores that. So repeat it at each answer that confirms the whole log; a candidate ignores it too. */
static void prompt_successor(struct consensus *c, uint32_t id)
{
    uint64_t last = history_last(&c->history);
    raft_index match;
    if (!c->stopped && raft_transferee(&c->raft) == id && raft_match_index(&c->raft, id, &match) == 0 &&
        match == last) {
        struct raft_message prompt = {.type = RAFT_TIMEOUT_NOW, .server_id = id};
        prompt.timeout_now.last_log_index = last;
        prompt.timeout_now.last_log_term = raft_current_term(&c->raft); /* That of the transfer's entry. */
        send_message(c, &prompt);
    }
}

/* R18: all members may have returned from backups of different ages, and one of them have entries of a term that the
 * others are about to begin again. Raft would take those for the same entries. So the first leader after a start skips
 * many terms. A member may raise its term at any time; after a pre-vote, that deposes no leader. Returns by how much. */
static uint64_t skip_terms(struct consensus *c, uint64_t granted_term)
{
    enum { SKIPPED_TERMS = 1000 };
    const uint64_t term = raft_current_term(&c->raft), skipped = SKIPPED_TERMS + c->options.seed % SKIPPED_TERMS;
    if (c->has_had_leader || term <= 1 || granted_term != term + 1) {
        return 0;
    }
    c->has_had_leader = true;
    c->raft.current_term += skipped;
    c->raft.voted_for = 0;
    c->stopped = !c->host.vote(c->host.data, &(struct vote){.id = c->id, .term = term + skipped});
    return skipped;
}

int consensus_receive(struct consensus *c, uint32_t from, const void *bytes, size_t length)
{
    struct message in;
    if (message_read(bytes, length, &in) != ERR_OK) {
        return ERR_INVALID;
    }
    if (c->stopped) {
        return ERR_OK;
    }
    heard(c, from, &in);
    bool pre_vote = (in.flags & MESSAGE_PRE_VOTE) != 0;
    struct raft_message m = {.server_id = from, .server_address = ""};
    struct raft_event event = {.type = RAFT_RECEIVE, .receive = {.message = &m}};
    switch (in.type) {
    case MESSAGE_VOTE:
        m.type = RAFT_REQUEST_VOTE;
        m.request_vote = (struct raft_request_vote){.version = 2,
                                                    .term = in.term,
                                                    .candidate_id = from,
                                                    .last_log_index = in.index,
                                                    .last_log_term = in.index_term,
                                                    .disrupt_leader = (in.flags & MESSAGE_DISRUPT) != 0,
                                                    .pre_vote = pre_vote};
        break;
    case MESSAGE_VOTE_RESULT:
        if (raft_state(&c->raft) != RAFT_CANDIDATE) {
            return ERR_OK; /* libraft would look at a candidate's fields all the same. */
        }
        in.term += pre_vote && (in.flags & MESSAGE_GRANTED) != 0 ? skip_terms(c, in.term) : 0;
        m.type = RAFT_REQUEST_VOTE_RESULT;
        m.request_vote_result =
            (struct raft_request_vote_result){.version = 2,
                                              .term = in.term,
                                              .vote_granted = (in.flags & MESSAGE_GRANTED) != 0,
                                              .pre_vote = pre_vote};
        break;
    case MESSAGE_APPEND:
    case MESSAGE_SNAPSHOT:
        if (in.term < raft_current_term(&c->raft)) {
            receive_stale(c, from);
            return ERR_OK;
        }
        if (in.type == MESSAGE_APPEND && went_back(c, &in)) {
            return ERR_OK;
        }
        c->has_had_leader = true;
        m.type = in.type == MESSAGE_APPEND ? RAFT_APPEND_ENTRIES : RAFT_INSTALL_SNAPSHOT;
        return in.type == MESSAGE_APPEND ? receive_append(c, &m, &in) : receive_snapshot(c, &m, &in);
    case MESSAGE_APPEND_RESULT:
        m.type = RAFT_APPEND_ENTRIES_RESULT;
        m.append_entries_result = (struct raft_append_entries_result){
            .version = 2, .term = in.term, .rejected = in.rejected, .last_log_index = in.index};
        break;
    case MESSAGE_LEAD_NOW:
        m.type = RAFT_TIMEOUT_NOW;
        m.timeout_now = (struct raft_timeout_now){
            .term = in.term, .last_log_index = in.index, .last_log_term = in.index_term};
        break;
    }
    (void)step(c, &event);
    if (in.type == MESSAGE_APPEND_RESULT) {
        prompt_successor(c, from);
    }
    return ERR_OK;
}

/* The host's side */

static bool votes_alone(const struct consensus *c)
{
    bool alone = false;
    for (unsigned i = 0; i < c->history.group.n; i++) {
        const struct group_member *m = &c->history.group.members[i];
        if (m->voter && m->member.id != c->id) {
            return false;
        }
        alone = alone || m->voter;
    }
    return alone;
}

void consensus_new(const struct consensus_options *options, const struct consensus_host *host,
                   const struct vote *vote, struct history *history, struct consensus **ret)
{
    struct consensus *c = allocate(sizeof *c);
    *ret = c;
    c->host = *host;
    c->options = *options;
    c->id = vote->id;
    c->history = *history;
    *history = (struct history){0};
    const struct snapshot *snapshot = &c->history.snapshot;
    c->applied = snapshot->index;
    if (snapshot->index > 0) {
        host->restore(host->data, snapshot->index, snapshot->state, snapshot->state_length);
    }
    /* libraft lets a single voter lead on in the term it had. A member that is being added may hold entries
     * of that term which never reached our disk, and would take others for the same. */
    struct vote mine = *vote;
    if (!c->stopped && votes_alone(c) && !MUTANT("r1-alone-in-an-old-term")) {
        mine.term++;
        mine.vote = c->id;
        c->stopped = !host->vote(host->data, &mine);
    }

    int rv = raft_init(&c->raft, NULL, NULL, vote->id, "");
    assert(rv == 0);
    c->raft.tracer = NULL;
    raft_seed(&c->raft, options->seed);
    raft_set_pre_vote(&c->raft, true);
    raft_set_election_timeout(&c->raft, options->election_timeout_ms);
    raft_set_heartbeat_timeout(&c->raft, options->heartbeat_ms);
    raft_set_max_catch_up_round_duration(&c->raft, COPYING_MS);
    struct raft_event event = {.type = RAFT_START};
    struct raft_snapshot_metadata metadata;
    if (snapshot->index > 0) {
        metadata = snapshot_metadata(snapshot);
        event.start.metadata = &metadata;
    }
    event.start.term = mine.term;
    event.start.voted_for = mine.vote;
    event.start.start_index = c->history.first;
    event.start.n_entries = (unsigned)c->history.count;
    event.start.entries = allocate(c->history.count * sizeof *event.start.entries);
    for (size_t i = 0; i < c->history.count; i++) { /* Only looked at. */
        const struct history_entry *e = &c->history.entries[i];
        event.start.entries[i] = (struct raft_entry){.term = e->term,
                                                     .type = (enum raft_entry_type)e->type,
                                                     .buf = {.base = e->bytes, .len = e->length},
                                                     .batch = e->bytes};
    }
    struct raft_entry *entries = event.start.entries;
    (void)step(c, &event);
    free(entries);
}

void consensus_free(struct consensus *c)
{
    raft_close(&c->raft, NULL);
    history_release(&c->history);
    free(c);
}

void consensus_stop(struct consensus *c)
{
    c->stopped = true;
}

/* libraft gives up a new member that gets nowhere, and goes on counting from when it last wrote to it: what is due then
 * was due before, and would be at once again, for ever. */
uint64_t consensus_deadline(const struct consensus *c)
{
    uint64_t due_ms = raft_timeout(&c->raft);
    return c->stopped ? UINT64_MAX : due_ms > c->ticked_ms ? due_ms : c->ticked_ms + c->options.heartbeat_ms;
}

void consensus_tick(struct consensus *c)
{
    uint64_t now_ms = c->host.now(c->host.data);
    if (now_ms >= consensus_deadline(c)) {
        struct raft_event event = {.type = RAFT_TIMEOUT};
        c->ticked_ms = now_ms;
        (void)step(c, &event);
    }
}

void consensus_stored(struct consensus *c, const struct ticket *ticket)
{
    if (c->stopped || ticket->sequence < c->rewritten) {
        return;
    }
    if (c->installing) {
        finish_install(c);
    } else if (ticket->index > c->raft.last_stored) {
        struct raft_event event = {.type = RAFT_PERSISTED_ENTRIES,
                                   .persisted_entries = {.index = ticket->index}};
        (void)step(c, &event);
    }
}

int consensus_submit(struct consensus *c, enum history_type type, const void *bytes, size_t length,
                     uint64_t *ret_index, uint64_t *ret_term)
{
    return consensus_submit_all(c, type, &(struct raftlog_command){bytes, length}, 1, ret_index, ret_term);
}

int consensus_submit_all(struct consensus *c, enum history_type type, const struct raftlog_command *commands,
                         unsigned n, uint64_t *ret_index, uint64_t *ret_term)
{
    size_t used = 0;
    for (unsigned i = 0; i < n; i++) {
        used += commands[i].length;
    }
    struct raft_entry *entries = allocate(n * sizeof *entries);
    unsigned char *batch = allocate(used);
    *ret_index = history_last(&c->history) + n;
    *ret_term = raft_current_term(&c->raft);
    used = 0;
    for (unsigned i = 0; i < n; i++) {
        if (commands[i].length > 0) {
            (void)memcpy(batch + used, commands[i].bytes, commands[i].length);
        }
        entries[i] = (struct raft_entry){.term = *ret_term,
                                         .type = (enum raft_entry_type)type,
                                         .buf = {.base = batch + used, .len = commands[i].length},
                                         .batch = batch};
        used += commands[i].length;
    }
    struct raft_event event = {.type = RAFT_SUBMIT, .submit = {.entries = entries, .n = n}};
    int rv = step(c, &event); /* Takes the batch, not the array. */
    if (rv != 0) {
        free(batch);
    } else if (type == HISTORY_COMMAND) {
        send_without_delay(c, *ret_index - n, n);
    }
    free(entries);
    return rv == 0 ? ERR_OK : rv == RAFT_CANTCHANGE ? ERR_REFUSED : ERR_NOT_LEADER;
}

const struct group *consensus_group(const struct consensus *c)
{
    return &c->history.group;
}

void consensus_catch_up(struct consensus *c, uint32_t id)
{
    uint64_t index, term; /* libraft ends a round when the member has got something new: see that there is. */
    if (consensus_submit(c, HISTORY_BARRIER, NULL, 0, &index, &term) == ERR_OK) {
        struct raft_event event = {.type = RAFT_CATCH_UP, .catch_up = {.server_id = id}};
        (void)step(c, &event);
    }
}

enum catch_up consensus_catch_up_state(const struct consensus *c, uint32_t id)
{
    int status;
    if (raft_catch_up(&c->raft, id, &status) != 0) {
        return CATCH_UP_FAILED;
    }
    return status == RAFT_CATCH_UP_FINISHED  ? CATCH_UP_FINISHED
           : status == RAFT_CATCH_UP_RUNNING ? CATCH_UP_RUNNING
                                             : CATCH_UP_FAILED;
}

/* libraft tells a successor that has the whole log to start its election at once, and says so only once. After a restart
 * of either side one of their connections may be missing: the message is lost, or the votes are, and anybody may win.
 * A new entry makes libraft wait for the successor's answer, which proves both directions. */
int consensus_transfer(struct consensus *c, uint32_t id)
{
    const struct group_member *successor = group_find(&c->history.group, id);
    uint64_t index, term;
    if (successor == NULL || !successor->voter || id == c->id) {
        return ERR_REFUSED;
    }
    struct raft_event event = {.type = RAFT_TRANSFER, .transfer = {.server_id = id}};
    if (consensus_submit(c, HISTORY_BARRIER, NULL, 0, &index, &term) != ERR_OK || step(c, &event) != 0) {
        return ERR_NOT_LEADER;
    }
    c->transfer_deadline_ms = c->host.now(c->host.data) + TRANSFER_ELECTIONS * c->options.election_timeout_ms;
    return ERR_OK;
}

bool consensus_awaits_successor(const struct consensus *c)
{
    return !c->stopped && c->host.now(c->host.data) < c->transfer_deadline_ms;
}

void consensus_keep(struct consensus *c)
{
    c->keeps = true;
}

void consensus_set_low_space(struct consensus *c, bool low)
{
    c->low_space = low;
}

void consensus_state(struct consensus *c, struct consensus_state *ret_state)
{
    bool leads = !c->stopped && raft_state(&c->raft) == RAFT_LEADER;
    raft_id leader = c->id;
    const char *address;
    if (!leads) {
        raft_leader(&c->raft, &leader, &address);
        /* libraft has members without a vote believe in the last leader for ever. */
        struct consensus_peer peer;
        consensus_peer(c, (uint32_t)leader, &peer);
        leader = peer.heard_ms + 2 * c->options.election_timeout_ms < c->host.now(c->host.data) ? 0 : leader;
    }
    *ret_state = (struct consensus_state){.leader = leads && c->applied >= c->barrier,
                                          .transferring = raft_transferee(&c->raft) != 0,
                                          .leader_id = c->stopped ? 0 : (uint32_t)leader,
                                          .term = raft_current_term(&c->raft),
                                          .commit = raft_commit_index(&c->raft),
                                          .applied = c->applied,
                                          .last = history_last(&c->history),
                                          .snapshot = c->history.snapshot.index};
}

void consensus_peer(const struct consensus *c, uint32_t id, struct consensus_peer *ret_peer)
{
    *ret_peer = (struct consensus_peer){0};
    for (unsigned i = 0; i < RAFTLOG_MEMBERS_MAX; i++) {
        if (c->peer_ids[i] == id) {
            *ret_peer = c->peers[i];
        }
    }
    raft_index match;
    if (raft_match_index(&c->raft, id, &match) == 0) {
        ret_peer->match = match;
    }
}

bool consensus_answers(const struct consensus *c, uint32_t id)
{
    struct consensus_peer peer;
    consensus_peer(c, id, &peer);
    return id == c->id ||
           (peer.heard_ms > 0 && peer.heard_ms + c->options.election_timeout_ms > c->host.now(c->host.data));
}

uint32_t consensus_successor(const struct consensus *c)
{
    uint32_t best = 0;
    uint64_t best_match = 0;
    for (unsigned i = 0; i < c->history.group.n; i++) {
        uint32_t id = c->history.group.members[i].member.id;
        struct consensus_peer peer;
        consensus_peer(c, id, &peer);
        if (id != c->id && c->history.group.members[i].voter && consensus_answers(c, id) && !peer.low_space &&
            peer.match > best_match) {
            best = id;
            best_match = peer.match;
        }
    }
    return best;
}
