#include "controller/act/steps/backlog.h"

#include <endian.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "base/mutant.h"
#include "controller/act/action/action.h"
#include "controller/act/steps/notes.h"

/* A standby acknowledges what it has flushed, so replay adds nothing to that. It only shows where the last whole record
 * ends, and the WAL itself shows that too.
 *
 * PostgreSQL starts a WAL receiver only when replay has reached the end of the files. So a receive LSN beyond the replay
 * LSN covers all that the standby has acknowledged, also before its last start. A standby that has not streamed since that
 * start has none, and has to replay. */

enum {
    MEASURE_MS = 40, /* A wrong estimate costs some milliseconds. */
    LONG_MS = 1000,
    /* The last one reaches beyond the padding of a segment of the usual size. */
    FIRST_WINDOW_BYTES = 128 << 10,
    WINDOW_GROWTH = 16,
    LAST_WINDOW_BYTES = 32 << 20,
};

/* The startup process handles signals before each record. The first advance may be of a record that it had begun
 * before the reload, but the second is not. */
bool backlog_is_long(struct backlog *backlog, uint64_t replayed, uint64_t received, uint64_t now_ms)
{
    const bool has_read_settings = backlog->advances >= 2;
    if (backlog->first_ms == 0) {
        backlog->first_ms = now_ms;
        backlog->first_lsn = backlog->replayed = replayed;
    }
    backlog->advances += replayed > backlog->replayed;
    backlog->replayed = replayed;
    backlog->received = received;
    const uint64_t passed_ms = now_ms - backlog->first_ms;
    return has_read_settings && !backlog->is_unreadable && received > replayed && passed_ms >= MEASURE_MS &&
           (double)(received - replayed) * (double)passed_ms >
               (double)(replayed - backlog->first_lsn) * LONG_MS;
}

/* An XLogData message: 'w', the LSN of its data, two more numbers, the data. */
static bool take_wal(struct pg_query *query, const unsigned char *message, size_t length)
{
    enum { HEADER_BYTES = 25 };
    struct backlog *backlog = &((struct action *)query->data)->notes->backlog;
    struct wal_tail *tail = &backlog->tail;
    uint64_t lsn;
    if (length < HEADER_BYTES || message[0] != 'w') {
        return true;
    }
    (void)memcpy(&lsn, message + 1, sizeof lsn);
    length -= HEADER_BYTES;
    if (be64toh(lsn) != tail->start + tail->length || length > backlog->received - be64toh(lsn)) {
        return false;
    }
    (void)memcpy(tail->bytes + tail->length, message + HEADER_BYTES, length);
    tail->length += length;
    return tail->start + tail->length < backlog->received;
}

/* False: it cannot grow. WAL before the replay position may have been removed. */
static bool widen_window(struct backlog *backlog)
{
    struct wal_tail *tail = &backlog->tail;
    const uint64_t before = tail->bytes == NULL ? 0 : backlog->received - tail->start;
    const uint64_t wanted = before == 0 ? FIRST_WINDOW_BYTES : before * WINDOW_GROWTH;
    const uint64_t window = wanted < LAST_WINDOW_BYTES ? wanted : LAST_WINDOW_BYTES;
    uint64_t start =
        backlog->received - backlog->replayed > window ? backlog->received - window : backlog->replayed;
    start -= start % tail->page_bytes;
    if (backlog->received - start <= before) {
        return false;
    }
    free(tail->bytes);
    tail->bytes = allocate(backlog->received - start);
    tail->start = start;
    tail->length = 0;
    return true;
}

static void give_up(struct action *action)
{
    action->notes->backlog.is_unreadable = true;
    action_return(action);
}

void run_read_backlog(struct action *action, int step)
{
    enum { START, IDENTIFIED, MEASURED, OPENED, READ, TAKEN, FAILED };
    enum { TIMELINE = 1, SENDABLE_LSN = 2 }; /* Columns of IDENTIFY_SYSTEM. */
    struct backlog *backlog = &action->notes->backlog;
    struct wal_tail *tail = &backlog->tail;
    const uint32_t timeline = action->result.position.timeline;
    char lsn[LSN_TEXT_SIZE];
    switch (step) {
    case START: action_ask(action, action->server->session, IDENTIFIED, "IDENTIFY_SYSTEM"); return;
    case IDENTIFIED: /* It sends unreplayed WAL only if it has received and replays the same timeline. */
        if (strtoul(action_text(action, 0, TIMELINE), NULL, 10) != timeline ||
            action_lsn(action, 0, SENDABLE_LSN) != backlog->received) {
            backlog->is_unreadable = action_lsn(action, 0, SENDABLE_LSN) <= backlog->received;
            action_return(action); /* Otherwise the receiver has flushed more during the look. */
            return;
        }
        action_ask(
            action, action->server->session, MEASURED,
            "SELECT current_setting('wal_block_size'), pg_size_bytes(current_setting('wal_segment_size'))");
        return;
    case MEASURED:
        tail->page_bytes = (uint32_t)strtoul(action_text(action, 0, 0), NULL, 10);
        tail->segment_bytes = (uint32_t)strtoul(action_text(action, 0, 1), NULL, 10);
        action_rescue(action, FAILED);
        action_open(action, action->spec, OPENED);
        return;
    case OPENED: /* Before PostgreSQL 15, a standby's WAL sender learns its timeline only from this command. */
        action_rescue(action, FAILED);
        action_ask(action, action->look, READ, "IDENTIFY_SYSTEM");
        return;
    case READ:
        if (tail->page_bytes == 0 || !widen_window(backlog)) {
            give_up(action);
            return;
        }
        action_rescue(action, FAILED);
        action_ask(action, action->look, TAKEN, "START_REPLICATION PHYSICAL %s TIMELINE %" PRIu32,
                   lsn_format(tail->start, lsn, sizeof lsn), timeline);
        pg_query_take_copy(&action->query, take_wal);
        return;
    case TAKEN:
        if (tail->start + tail->length != backlog->received) {
            give_up(action);
            return;
        }
        action->result.position.lsn =
            MUTANT("r4-backlog-ignored") ? backlog->replayed : wal_tail_find_end(tail);
        if (action->result.position.lsn == 0) {
            action_go(action, READ);
            return;
        }
        action->result.unwritten_bytes = backlog->received - backlog->replayed;
        action_return(action);
        return;
    case FAILED: give_up(action); return;
    default: return;
    }
}
