/* The start of a primary (docs/internals/protocol.md, R18) for spin, which tries every order of events: `./dev verify model`.
 *
 * Three nodes return from backups of any age, and node 0 is the primary. It may start again, its agent may compare any
 * standby at any time or never, and the leader may act on a verdict long after it has seen it. One standby has to
 * acknowledge each commit. Left to failover.pml: the steps of the failover, and every other cause of one.
 *
 * tools/model.py sets the bounds, and `without`: the line of this table that is left out. Then the model has to fail. */
#define R18_HOLD    1 /* start: the slots stay open when the primary starts */
#define R18_CONTENT 2 /* start: only the positions are compared */
#define R18_AT_END  3 /* start: a standby is admitted for what it has replayed so far */
#define R18_AHEAD   4 /* start: other standbys are admitted although one is ahead */
#define R18_SERVED  5 /* start: a primary that has admitted a standby is replaced */
#define R18_LATE    6 /* start: another start forgets that a standby was admitted */

c_decl {
\#include <stdlib.h>
    static int option(const char *name) { return getenv(name) ? atoi(getenv(name)) : 0; }
    static int without, starts;
}
#define WITH(rule) c_expr { without != rule }
#define N          3
#define LONGEST    5

/* A log is an octal number, as in failover.pml. Its digits are 1 before the backups, and 2 after them. */
#define MARKS(x)      (((x) | (x) >> 1 | (x) >> 2) & 4681)
#define LENGTH(x)     (MARKS(x) * 4681 >> 12 & 7)
#define HEAD(x, n)    ((x) & (1 << 3 * (n)) - 1)
#define EXTENDS(x, y) (HEAD(x, LENGTH(y)) == (y))

mtype = { OPEN, HELD, LATE, AHEAD, DIVERGED };
#define ANY(state) (slot[1] == state || slot[2] == state)

int wal[N], acked; /* That has only what was acknowledged after the restore. */
byte replayed[N], n_starts;
mtype slot[N] = OPEN;
bool is_up, is_alone, saw_ahead, is_replaced;
hidden byte s;
hidden int has_served, is_same;

proctype Node(byte me) {
    do
    :: d_step { me == 0 && !is_replaced && c_expr { now.n_starts < starts } ->
        has_served = ANY(OPEN);
        for (s : 1 .. 2) {
            if :: slot[s] == OPEN && WITH(R18_HOLD) -> slot[s] = HELD
            :: slot[s] != OPEN && has_served && WITH(R18_LATE) -> slot[s] = LATE
            :: else fi
        }
        is_up = true; n_starts++ }
    :: d_step { me == 0 && is_up && LENGTH(wal[0]) < LONGEST -> wal[0] = wal[0] | 2 << 3 * LENGTH(wal[0]) }
    /* R13: the record says so first, and that bars a failover. */
    :: d_step { me == 0 && !is_replaced -> is_alone = true }
    :: d_step { me == 0 && is_up && is_alone -> acked = wal[0] }

    :: d_step { me != 0 && replayed[me] < LENGTH(wal[me]) -> replayed[me]++ }
    /* The agent. Other WAL counts at once. */
    :: d_step { me != 0 && is_up && slot[me] != OPEN && replayed[me] > 0 ->
        is_same = (WITH(R18_CONTENT) -> EXTENDS(wal[0], HEAD(wal[me], replayed[me])) : LENGTH(wal[0]) >= replayed[me]);
        if :: !is_same ->
            slot[me] = ((slot[me] == HELD || slot[me] == AHEAD) && !(ANY(OPEN) && WITH(R18_SERVED)) -> AHEAD : DIVERGED)
        :: is_same && (replayed[me] == LENGTH(wal[me]) || !WITH(R18_AT_END)) && !(ANY(AHEAD) && WITH(R18_AHEAD)) ->
            slot[me] = OPEN
        :: else fi }
    /* PostgreSQL believes the position that a standby reports, and sends it what follows. */
    :: d_step { me != 0 && is_up && slot[me] == OPEN && replayed[me] == LENGTH(wal[me]) ->
        assert(EXTENDS(wal[0], wal[me]));
        wal[me] = wal[0]; acked = wal[0] }

    /* The leader. */
    :: d_step { me != 0 && is_up && slot[me] == DIVERGED -> wal[me] = wal[0]; replayed[me] = 0; slot[me] = OPEN }
    :: d_step { me != 0 && slot[me] == AHEAD -> saw_ahead = true }
    :: d_step { me != 0 && saw_ahead && !is_alone && !is_replaced && LENGTH(wal[me]) >= LENGTH(wal[3 - me]) ->
        assert(EXTENDS(wal[me], acked)); /* I6 */
        assert(EXTENDS(wal[me], wal[3 - me]));
        is_replaced = true; is_up = false }
    od
}

init {
    c_code { without = option("without"); starts = option("starts"); };
    atomic {
        if :: wal[0] = 1 :: wal[0] = 9 :: wal[0] = 73 fi;
        if :: wal[1] = 1 :: wal[1] = 9 :: wal[1] = 73 :: wal[1] = 585 fi;
        if :: wal[2] = 1 :: wal[2] = 9 :: wal[2] = 73 :: wal[2] = 585 fi;
        run Node(0); run Node(1); run Node(2)
    }
}
