/* The failover protocol (docs/internals/protocol.md) for spin, which tries every order of events: `./dev verify model`.
 *
 * Three PostgreSQL nodes, of which one standby has to acknowledge each commit, and the leader of the controllers.
 * What the leader records is one step, as Raft makes it; what it does to a node may happen later, when it is
 * deposed already, or has taken the command back from a delegate. Every node may be suspected at any time, and a dead one is one that takes no more steps. Left to
 * others: how the leader comes to suspect a node (R12), rules with more than one acknowledgement, the steps of
 * a fence and of a rewind (R11), cascading standbys, which no rule names (R9), and a second adoption (R15).
 *
 * Epochs and rules take their numbers from one counter. tools/model.py sets the bounds, and `without`: the line of
 * this table that is left out. Then the model has to fail; the first word says with which of the bounds. */
#define R1_RECORD_FIRST     1 /* changes: a list is changed before the record says so */
#define R2_PROVE            2 /* plain: a rule replaces the others before its standbys hold what is written */
#define R2_CHECKPOINT       3 /* plain: a list is believed before commits wait for it */
#define R3_PROVE_FREEZE     4 /* plain: told to detach counts as detached */
#define R4_WHOLE_RECORDS    5 /* partial: what was received counts as the position */
#define R5_BEST_HEARD       6 /* plain: the best of those who still answer will do */
#define R6_OTHERS_BLOCKED   7 /* plain: a primary that is back goes on, whoever else may be acknowledged */
#define R6_HOLDS_ALL_HEARD  8 /* plain: a primary that is back goes on, whatever the others hold */
#define R7_SETTLE           9 /* plain: the old rules end with the promotion */
#define R7_FREEZE_AGAIN    10 /* plain: a freeze counts against later rules as well */
#define R8_CLAIM           11 /* late: the session of an earlier leader stays open */
#define R8_STAMP           12 /* late: nobody looks at the stamp */
#define R8_STAMP_ON_DISK   13 /* late: a restart forgets the stamp */
#define R9_NAMES_LATE      14 /* partial: standbys get their names before the promotion */
#define R9_VERIFY          15 /* changes: a standby that diverged gets a name */
#define R10_QUARANTINE     16 /* changes: who was promoted and never settled may just follow */
#define R13_RECORD_DEGRADE 17 /* changes: the record does not say that commits wait for nobody */
#define R13_LIST_FIRST     18 /* plain: the list comes after the promotion */
#define R14_UNREVOKED      19 /* forced: the rules that could not be blocked are forgotten */
#define R14_AT_PROMOTION   20 /* forced: the old rules are given up as soon as the candidate is chosen */
#define R15_ADOPT          21 /* plain: adoption takes the list for what commits wait for */
#define R10_TRUNCATE       22 /* changes: a choice removes no timeline */
#define R14_SEAL_LATE      23 /* forced: a forced choice seals before its promotion */
#define R13_REMOTE_FIRST   24 /* sites: a candidate's list names a standby in its own site */
#define R13_NO_FALLBACK    25 /* sites: a standby in the primary's site enters the list */
#define R8_GRANT           26 /* delegate: a late delegate logs in anew */
#define R17_QUARANTINE     27 /* restore: a node from before a restore can be chosen */
#define R4_BACKLOG         28 /* backlog: what a frozen standby has replayed counts as its position */
#define R4_RESTARTED       29 /* backlog: a standby that has not streamed since its start need not replay */

c_decl {
\#include <stdlib.h>
    static int option(const char *name) { return getenv(name) ? atoi(getenv(name)) : 0; }
    static int without, numbers, writes, late, changes, partial, forced, sites, delegate, restore, backlog;
}
#define WITH(rule)   c_expr { without != rule }
#define OPTION(name) c_expr { name }
#define N            3
#define NONE         N
#define NOBODY       8 /* A list that no standby is in: commits wait for ever. 0: they wait for nobody. */
#define BIT(n)       (1 << (n))
/* R13: with `sites`, node 2 is in a site of its own, and the policy is `site: other` with `on_shortage: block`. Under
 * `degrade` a list may name anybody, which is what the other bounds try. */
#define COUNTS(p, s) (!OPTION(sites) || ((p) == 2) != ((s) == 2))

/* A log is an octal number, its first record in the last digit; the digit says with which rule its writer was
 * promoted. Controllers and nodes do not see that: they see the length, and the timeline, which is the number of
 * promotions in it. */
#define MARKS(x)    (((x) | (x) >> 1 | (x) >> 2) & 4681) /* 011111: a bit for each digit that is not 0. */
#define COUNT(x)    (MARKS(x) * 4681 >> 12 & 7)
#define LENGTH(x)   COUNT(x)
#define HEAD(x, n)  ((x) & (1 << 3 * (n)) - 1)
#define WRITER(x)   ((x) >> 3 * (LENGTH(x) - 1))
#define TIMELINE(x) COUNT(HEAD((x) ^ (x) << 3, LENGTH(x)))
#define HOLDS(x, y) (LENGTH(y) <= LENGTH(x) && TIMELINE(y) <= TIMELINE(x) && \
                     TIMELINE(HEAD(x, LENGTH(y))) <= TIMELINE(y))
#define AHEAD(x, y) (HOLDS(x, y) && LENGTH(x) > LENGTH(y))
#define POSITION(x) (TIMELINE(x) * 8 + LENGTH(x)) /* Compares by timeline, then by length (R4). 0: unknown. */
#define ADD(x, by)  x = x | (by) << 3 * LENGTH(x)

/* The nodes. A standby's name ends in an epoch, and so do the names in a primary's list (R9). */
short wal[N] = 1; bit primary[N];
byte upstream[N], name[N], list[N] = NOBODY, stamp[N];
byte place[N]; /* The rule by which it got its upstream, or its list: the other number in its stamp (R10). */
bit told[N]; /* To detach: it does so when it reads its settings. */
bit part[N]; /* Has received a part of one more record. */
bit behind[N];  /* Has not replayed its last record. It acknowledges that all the same. */
bit forgot[N];  /* It was restarted like that, so it does not show how much it has received. */
bit lax[N];  /* Its commits do not wait yet, although the list says so. */

/* The record. */
mtype = { STEADY, BEGUN, CHOSEN, PROMOTING, PROMOTED };
mtype step = STEADY;
byte number = 1, epoch = 1, rule = 1; /* The highest given out; the newest of each kind. */
byte leads, wanted = 6, marker;       /* Who is, or is to be, primary; its list; its length at the marker. */
byte in_force[N * N]; /* [p * N + s]: the newest rule by which s acknowledges for p; p itself: nobody has to. */
byte seal[N];         /* R5: who has reached this position, less one, holds what p's rules acknowledged. 0: not sealed. */
byte frozen[N], heard[N]; /* In which epoch, and its position then. */
byte first = 1, last = 1; /* R10: the one history has these timelines. 0: none. */
byte began[7];        /* The rule that a stamp needs on a timeline. Beyond the history: that of the last choice. */
byte owns[N];         /* The timeline of the history that it began, until it is frozen. */
byte known;           /* The candidate's known position. */
bit needs_force;      /* R14: a forced choice has removed a timeline, and no forced promotion has followed. */
byte price;           /* R14: primaries whose rules the choice left unblocked; NOBODY: it only passed over a witness. */
byte restored;        /* R17: the node, plus one, whose restored timeline is not in the history yet. */
bit promoted[N], quarantined[N], unrevoked[N];

/* A command that is on its way. */
mtype = { NOTHING, FREEZE, INSTALL, FOLLOW, PROMOTE };
mtype command = NOTHING;
byte to, with, of_epoch, of_rule, admitted; /* 1: its session has passed claim and stamp. */
bit granted; /* It is at a delegate, which has the leader's term, and whose session is open already. */

short acked = 1; /* What clients were told is durable. */
byte i, free, refused, whole; /* Within one step. */

#define SERVING       (step == STEADY || step == PROMOTED)
#define FOLLOWS(s)    (upstream[s] == leads && name[s] == epoch)
#define HAS_ACKED(n)  (HEAD(wal[n], LENGTH(acked)) == acked)
#define HELD(n, r)    (frozen[n] > (WITH(R7_FREEZE_AGAIN) -> r : 0))
#define RULE(p, s)    in_force[p * N + s]
#define MAY_ACK(p, s) (RULE(p, s) && !unrevoked[p] && !HELD(s, RULE(p, s)) && !HELD(p, RULE(p, s)))
#define VOUCHES(n, p, s) (HELD(n, RULE(p, s)) && (seal[p] && known + 1 >= seal[p] || heard[n] && known >= heard[n] || \
                       (primary[me] -> !WITH(R6_HOLDS_ALL_HEARD) : frozen[n] < epoch && !WITH(R5_BEST_HEARD))))
#define LACKS(p, s)   (RULE(p, s) && (unrevoked[p] -> known + 1 < seal[p] : !MAY_ACK(p, s) && \
                       !(whole && (p == me || s == me)) && !VOUCHES(s, p, s) && !VOUCHES(p, p, s)))
#define RECORDED(t)   (first <= (t) && (t) <= last)
#define IS_OURS(n)    (!WITH(R10_QUARANTINE) || !quarantined[n] && place[n] >= began[TIMELINE(wal[n])])
#define TO_FREEZE     (!primary[me] && IS_OURS(me) && \
                       (step == BEGUN -> stamp[me] < epoch : SERVING && !told[me] && me != leads && !FOLLOWS(me)))
#define FITS(n, u)    (upstream[n] == NONE && !behind[n] && HOLDS(wal[u], wal[n]) || !WITH(R9_VERIFY))

/* I1 – I3: who obtains an acknowledgement has all earlier ones, and the standby has what it acknowledges. */
inline acknowledge(p, s, length) {
    if :: unrevoked[p] -> skip /* The promise is suspended, and the record says so (R14). */
    :: else -> assert(HAS_ACKED(p) && wal[s] == HEAD(wal[p], length));
        assert(COUNTS(p, s) || RULE(p, p)); /* I9, once the rule of the adoption is gone. */
        if :: length > LENGTH(acked) -> acked = HEAD(wal[p], length) :: else fi
    fi
}

/* The newest rule joins those in force (R2). */
inline enforce() {
    seal[leads] = 0;
    for (i : 0 .. N - 1) {
        if :: (wanted & BIT(i)) || i == leads && wanted == 0 && WITH(R13_RECORD_DEGRADE) -> RULE(leads, i) = rule
        :: else fi
    }
    i = 0
}

/* It is the only one from now on (R7). Freezes have served. */
inline settle() {
    for (i : 0 .. N * N - 1) { in_force[i] = (unrevoked[i / N] -> in_force[i] : 0) }
    for (i : 0 .. N - 1) { frozen[i] = 0; heard[i] = 0; seal[i] = 0; owns[i] = (i == leads -> owns[i] : 0) }
    enforce()
}

/* R5: the candidate holds all that was acknowledged so far. */
inline seal_rules() {
    for (i : 0 .. N - 1) {
        if :: (RULE(i, 0) || RULE(i, 1) || RULE(i, 2)) && (seal[i] -> known + 1 < seal[i] : !unrevoked[i]) -> seal[i] = known + 1
        :: else fi
    }
}

/* R10: the timelines after this one leave the history, and whoever is on them is cloned. */
inline truncate(kept) {
    for (i : 0 .. N - 1) {
        quarantined[i] = quarantined[i] || i != me && (kept == 0 || owns[i] > kept || heard[i] / 8 > kept);
        owns[i] = (owns[i] > kept -> 0 : owns[i]); heard[i] = (heard[i] / 8 > kept -> 0 : heard[i])
    }
    for (i : kept + 1 .. 6) { began[i] = rule }
    last = kept; first = (kept -> first : 0)
}

inline send(what, node, argument, in_epoch, under) {
    command = what; to = node; with = argument; of_epoch = in_epoch; of_rule = under; admitted = false;
    granted = what != NOTHING && OPTION(delegate)
}

/* Whoever acts on a node first ends the sessions of those before (R8). */
inline claim(node) {
    if :: (admitted || granted && WITH(R8_GRANT)) && to == node && WITH(R8_CLAIM) -> send(NOTHING, 0, 0, 0, 0) :: else fi
}

inline carry_out(what, node, argument, in_epoch, under) {
    if
    /* R8: no stamp keeps a late freeze from undoing a FOLLOW under the same rule. */
    :: what == FREEZE && !primary[node] -> assert(!SERVING || !FOLLOWS(node)); told[node] = true; stamp[node] = under
    :: what == INSTALL -> lax[node] = primary[node] && argument && (lax[node] || list[node] == 0);
        list[node] = argument; name[node] = in_epoch; stamp[node] = under; place[node] = under;
        if :: under == rule -> marker = LENGTH(wal[node]) :: else fi
    :: what == FOLLOW && !primary[node] -> upstream[node] = argument; name[node] = in_epoch; stamp[node] = under;
        place[node] = under; told[node] = false; part[node] = part[node] && !primary[argument]
    :: what == PROMOTE && !primary[node] -> primary[node] = true; upstream[node] = NONE; ADD(wal[node], under);
        told[node] = false; part[node] = false; list[node] = (WITH(R13_LIST_FIRST) -> list[node] : 0)
    :: else fi
}

/* The leader does it; or has sent it when it is deposed; or grants it to a delegate, and may go on without that. */
#define SENDS (OPTION(late) || OPTION(delegate) && step != STEADY)
#define COMMAND(what, argument, when) \
    :: d_step { when -> claim(me); carry_out(what, me, argument, epoch, rule) } \
    :: d_step { SENDS && when -> send(what, me, argument, epoch, rule) }

proctype Node(byte me) {
    do
    /* PostgreSQL writes, streams, and acknowledges what it has flushed. */
    :: d_step { primary[me] && LENGTH(wal[me]) < OPTION(writes) -> ADD(wal[me], WRITER(wal[me])) }
    :: d_step { upstream[me] != NONE && primary[upstream[me]] && AHEAD(wal[upstream[me]], wal[me]) && !forgot[me] ->
        ADD(wal[me], WRITER(HEAD(wal[upstream[me]], LENGTH(wal[me]) + 1))); part[me] = false;
        behind[me] = OPTION(backlog) }
    :: d_step { behind[me] -> behind[me] = false; forgot[me] = false }
    :: d_step { behind[me] && !forgot[me] -> forgot[me] = true }
    :: d_step { upstream[me] != NONE && primary[upstream[me]] && name[me] == name[upstream[me]] &&
                (list[upstream[me]] & BIT(me)) -> acknowledge(upstream[me], me, LENGTH(wal[me]) + part[me]) }
    :: d_step { primary[me] && (list[me] == 0 || lax[me]) -> acknowledge(me, me, LENGTH(wal[me])) }
    /* It reads its settings when it likes. A marker counts from then on. */
    :: d_step { lax[me] -> lax[me] = false; marker = (me == leads && step != BEGUN -> LENGTH(wal[me]) : marker) }
    :: d_step { told[me] && upstream[me] != NONE -> upstream[me] = NONE; name[me] = 0 }
    :: d_step { OPTION(partial) && told[me] && upstream[me] != NONE -> upstream[me] = NONE; name[me] = 0; part[me] = 1 }
    /* R8: a restart ends sessions, and changes nothing on disk. */
    :: d_step { OPTION(late) || OPTION(delegate) -> claim(me); stamp[me] = (WITH(R8_STAMP_ON_DISK) -> stamp[me] : 0) }
    /* R8: a command of some leader is let in, and acts some time later. */
    :: d_step { command != NOTHING && to == me && !admitted && (stamp[me] <= of_rule || !WITH(R8_STAMP)) &&
                (command != FOLLOW || FITS(me, with)) -> admitted = true }
    :: d_step { admitted && to == me -> carry_out(command, me, with, of_epoch, of_rule); send(NOTHING, 0, 0, 0, 0) }

    /* A failover begins; or begins again, because the candidate is suspected as well (R7). */
    :: d_step { (step != BEGUN || frozen[me] == epoch) && number < OPTION(numbers) ->
        number++; epoch = number; step = BEGUN; leads = 0; wanted = 0; rule = 0; marker = 0; price = 0; known = 0 }
    /* R17: a node gets a promoted copy that lacks the last commit. Nothing is decided between that and the entry. */
    :: d_step { OPTION(restore) && number + 1 < OPTION(numbers) -> claim(me); stamp[me] = number; place[me] = number;
        number++; epoch = number; step = BEGUN; leads = 0; wanted = 0; rule = 0; marker = 0; price = 0; known = 0;
        wal[me] = HEAD(acked, LENGTH(acked) - (LENGTH(acked) > 1)); ADD(wal[me], epoch);
        primary[me] = true; upstream[me] = NONE; name[me] = 0; list[me] = NOBODY; told[me] = false; lax[me] = false;
        restored = me + 1; promoted[me] = false; owns[me] = 0;
        for (i : 0 .. N - 1) { quarantined[i] = quarantined[i] || WITH(R17_QUARANTINE) }
        needs_force = needs_force || WITH(R17_QUARANTINE); i = 0 }
    /* R3: freeze every standby; R9: and one that is to get a name. R4: its position is read afterwards, from
     * its WAL if it has a backlog. */
    :: d_step { TO_FREEZE -> claim(me); told[me] = true; stamp[me] = (step == BEGUN -> epoch : rule) }
    :: d_step { OPTION(delegate) && SENDS && TO_FREEZE -> send(FREEZE, me, 0, epoch, rule);
        of_rule = (step == BEGUN -> epoch : rule) }
    :: d_step { step == BEGUN && told[me] && stamp[me] == epoch && frozen[me] < epoch &&
                (upstream[me] == NONE || !WITH(R3_PROVE_FREEZE)) && (!forgot[me] || !WITH(R4_RESTARTED)) ->
        frozen[me] = epoch; owns[me] = 0;
        if :: RECORDED(TIMELINE(wal[me])) -> heard[me] = POSITION(wal[me]) + (part[me] && !WITH(R4_WHOLE_RECORDS)) -
                                                         (forgot[me] || behind[me] && !WITH(R4_BACKLOG))
        :: else -> heard[me] = 0; quarantined[me] = true fi }
    /* R5: choose a frozen standby; or R6: a primary that is there; or R14: whom an operator wants. */
    :: d_step { step == BEGUN && number < OPTION(numbers) && LENGTH(wal[me]) < 5 &&
                (primary[me] -> promoted[me] || !quarantined[me] || restored == me + 1 :
                                frozen[me] == epoch && !quarantined[me] && !behind[me]) ->
        whole = !primary[me] || owns[me] == TIMELINE(wal[me]);
        known = (primary[me] && whole -> TIMELINE(wal[me]) * 8 + 7 : (whole || promoted[me] -> heard[me] : 0));
        refused = !known || needs_force;
        for (i : 0 .. N * N - 1) {
            if :: MAY_ACK(i / N, i % N) && (!primary[me] || (!whole || i / N != me && i % N != me) && WITH(R6_OTHERS_BLOCKED)) ->
                free = free | BIT(i / N) :: else fi;
            refused = refused || LACKS(i / N, i % N)
        }
        if :: !refused && free == 0 || OPTION(forced) || restored == me + 1 ->
            number++; rule = number; leads = me; step = CHOSEN; price = free | refused * NOBODY;
            known = (price && !whole -> 0 : known); needs_force = needs_force || price && known / 8 < last;
            for (i : 0 .. N - 1) {
                unrevoked[i] = unrevoked[i] || (free & BIT(i)) && !WITH(R14_AT_PROMOTION);
                wanted = wanted | (i != me && frozen[i] == epoch && !quarantined[i] &&
                                   (COUNTS(me, i) || !WITH(R13_REMOTE_FIRST))) << i
            }
            wanted = (wanted -> wanted : NOBODY);
            if :: WITH(R10_TRUNCATE) -> truncate(known / 8) :: else fi;
            if :: !price || !WITH(R14_SEAL_LATE) -> seal_rules() :: else fi
        :: else fi;
        known = (price -> known : 0); i = 0; free = 0; refused = false; whole = false }
    /* R13: the list is in force before the promotion. R2: on a living primary it changes in the same way. */
    COMMAND(INSTALL, wanted,
        me == leads && step != BEGUN && stamp[me] < rule && (step != CHOSEN || WITH(R13_LIST_FIRST)))
    /* R10: who else was promoted does not come back without being cloned. */
    :: d_step { me == leads && step == CHOSEN && (stamp[me] == rule || !WITH(R13_LIST_FIRST)) ->
        do :: price && !HAS_ACKED(me) -> acked = HEAD(acked, LENGTH(acked) - 1) :: else -> break od; /* R14 */
        assert(HAS_ACKED(me)); /* I6 */
        assert(!restored || restored == me + 1); /* R17. From now on I6 also rules out the old data. */
        acked = (restored -> wal[me] : acked);
        if :: price -> seal_rules(); needs_force = false :: else fi;
        for (i : 0 .. N - 1) {
            unrevoked[i] = i != me && (unrevoked[i] || (price & BIT(i)) && WITH(R14_UNREVOKED));
            quarantined[i] = i != me && (quarantined[i] || promoted[i])
        }
        step = PROMOTING; promoted[me] = true; price = 0; known = 0; i = 0 }
    COMMAND(PROMOTE, 0, me == leads && step == PROMOTING && !primary[me]) /* R1: and not before it is recorded. */
    :: d_step { me == leads && step == PROMOTING && primary[me] -> step = PROMOTED; marker = LENGTH(wal[me]); enforce(); /* R9 */
        restored = 0;
        if :: owns[me] != TIMELINE(wal[me]) -> /* R10: its timeline is appended. */
            if :: TIMELINE(wal[me]) != last + 1 && WITH(R10_TRUNCATE) -> truncate(0) :: else fi;
            last = TIMELINE(wal[me]); first = (first -> first : last); owns[me] = last; i = 0;
            began[last] = (WITH(R10_TRUNCATE) || !began[last] -> rule : began[last])
        :: else fi;
        if :: WITH(R7_SETTLE) -> skip :: else -> settle() fi }
    /* R9: a standby that was verified gets its name. */
    COMMAND(FOLLOW, leads, (SERVING || !WITH(R9_NAMES_LATE) && step != BEGUN) && me != leads && !primary[me] &&
        !FOLLOWS(me) && IS_OURS(me) && FITS(me, leads))
    /* R11: others are rewound, which changes nothing where the timeline has the same number; or cloned (R10). */
    :: d_step { SERVING && me != leads && (primary[me] || !IS_OURS(me) || !HOLDS(wal[leads], wal[me])) -> claim(me);
        wal[me] = (IS_OURS(me) && TIMELINE(wal[me]) == TIMELINE(wal[leads]) -> wal[me] : wal[leads]);
        primary[me] = false; upstream[me] = NONE; name[me] = 0; list[me] = NOBODY; stamp[me] = rule; told[me] = true;
        place[me] = rule; lax[me] = false; behind[me] = false; forgot[me] = false; promoted[me] = false;
        quarantined[me] = false }
    /* R2, R7: the marker counts, and settles rule and primary. */
    :: d_step { SERVING && stamp[leads] == rule && (!lax[leads] || !WITH(R2_CHECKPOINT)) &&
                (me == leads && wanted == 0 || !WITH(R2_PROVE) ||
                 me != leads && (wanted & BIT(me)) && FOLLOWS(me) && LENGTH(wal[me]) >= marker) ->
        step = STEADY; promoted[leads] = false; settle() }
    /* R2: a standby enters or leaves the list. R13: when none is left, commits wait for nobody. */
    :: d_step { OPTION(changes) && SERVING && me != leads && number < OPTION(numbers) &&
                ((wanted & BIT(me)) || FOLLOWS(me) && (COUNTS(leads, me) || !WITH(R13_NO_FALLBACK))) ->
        number++; rule = number; wanted = wanted & ~NOBODY ^ BIT(me);
        wanted = (wanted || !OPTION(sites) -> wanted : NOBODY);
        if :: WITH(R1_RECORD_FIRST) -> enforce() :: else fi }
    /* R14: what a forced failover left behind is followed up until nobody obeys it. */
    :: d_step { step == STEADY && unrevoked[me] ->
        for (i : 0 .. N - 1) { refused = refused || primary[me] && RULE(me, i) && i != leads && !FOLLOWS(i) }
        for (i : 0 .. N - 1) { RULE(me, i) = (refused -> RULE(me, i) : 0) }
        unrevoked[me] = refused; i = 0; refused = false }
    od
}

init {
    d_step {
        c_code { without = option("without"); numbers = option("numbers"); writes = option("writes");
            late = option("late"); changes = option("changes"); partial = option("partial"); forced = option("forced");
            sites = option("sites"); delegate = option("delegate"); restore = option("restore"); backlog = option("backlog"); };
        wanted = (OPTION(sites) -> BIT(2) : wanted);
        /* R15: what the first primary waits for is not known until our first rule is proven. */
        primary[0] = true; upstream[0] = NONE; list[0] = 0; began[1] = 1; owns[0] = 1; enforce(); in_force[0] = WITH(R15_ADOPT)
    }
    atomic { run Node(0); run Node(1); run Node(2) }
}
