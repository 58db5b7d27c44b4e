/* The takeover (docs/internals/protocol.md, R16) for spin, which tries every order of events: `./dev verify model`.
 *
 * Nodes 1 and 2 are in our site, and nodes 0 and 3 in the other, where the old group has its majority. That group goes
 * on for ever, and reaches any node at any step. It may do all that failover.pml proves to be safe for the commits
 * that it knows of, and any standby that the policy permits may acknowledge, so no rule of it needs to be known. Our
 * record is a copy from any earlier moment. A node that is lost, or a command that is interrupted, takes no more steps.
 * Left to failover.pml: how a freeze is proven (R3), the new group's own candidates that fail (R7), and the timelines
 * before the settled one (R10).
 *
 * tools/model.py sets the bounds, and `without`: the line of this table that is left out. Then the model has to fail;
 * the first word says with which of the bounds. */
#define R16_IDENTITY     1 /* takeover: the new group has the id of the old one */
#define R16_END_SESSIONS 2 /* takeover-late: a session of the old leader stays open */
#define R16_AGENT        3 /* takeover-late: a clone that the old group ordered ends without a look at the stamp */
#define R16_EVERY_NAME   4 /* takeover-never: only the standbys of the record's rule have to be frozen */
#define R16_EVERY_NODE   5 /* takeover: only the record's primary has to be silenced */
#define R16_RULES_STAY   6 /* takeover-changed: the policy replaces a rule in force that is weaker */
#define R16_ANY_POLICY   7 /* takeover-degrade: a policy that degrades counts like one that blocks */
#define R16_KNOWN        8 /* takeover: a standby that has left the settled timeline vouches for the others */
#define R16_OWN_TIMELINE 9 /* takeover: the record's primary goes on although others are ahead */
#define R16_LEAP        10 /* takeover: the new group numbers its rules on from its record */
#define R16_ONE_HOST    11 /* takeover-rival: a takeover goes on without the stamps of all nodes in its site */
/* The assumptions. No rule can enforce them, so the command states them. */
#define R16_SAME_POLICY 12 /* takeover: the old group changes the policy after our copy was made */
#define R16_SAME_NODES  13 /* takeover: the old group has added a node in our site */
#define R16_NOT_FORCED  14 /* takeover: an operator forces a failover in the old group */

c_decl {
\#include <stdlib.h>
    static int option(const char *name) { return getenv(name) ? atoi(getenv(name)) : 0; }
    static int without, nodes, numbers, writes, late, degrade, changed, never, rival;
}
#define WITH(rule)   c_expr { without != rule }
#define OPTION(name) c_expr { name }
#define N            4
#define NONE         N
#define BIT(n)       (1 << (n))
#define OURS(n)      ((n) == 1 || (n) == 2)
#define LEAP         7 /* The new group's rule. The old group's numbers stay below it. */

/* A log is an octal number, as in failover.pml: each digit is a record, and says under which rule its writer was
 * promoted. Controllers see only the length and the timeline, which is the number of promotions. */
#define MARKS(x)     (((x) | (x) >> 1 | (x) >> 2) & 4681)
#define COUNT(x)     (MARKS(x) * 4681 >> 12 & 7)
#define LENGTH(x)    COUNT(x)
#define HEAD(x, n)   ((x) & (1 << 3 * (n)) - 1)
#define WRITER(x)    ((x) >> 3 * (LENGTH(x) - 1))
#define TIMELINE(x)  COUNT(HEAD((x) ^ (x) << 3, LENGTH(x)))
#define POSITION(x)  (TIMELINE(x) * 8 + LENGTH(x))
#define EXTENDS(x, y) (HEAD(x, LENGTH(y)) == (y))
#define HAS_DIGIT(x, d) (((x) & 7) == (d) || ((x) >> 3 & 7) == (d) || ((x) >> 6 & 7) == (d) || ((x) >> 9 & 7) == (d))
#define ADD(x, by)   x = x | (by) << 3 * LENGTH(x)

/* The nodes. */
mtype = { OLD, NEW, RIVAL };
short wal[N] = 1; bit primary[N];
byte upstream[N] = NONE, name[N]; /* A standby acknowledges only under the epoch that its primary has (R9). */
mtype group[N] = OLD;             /* The stamp, */
byte place[N] = 1;                /* and its rule (R10). */

/* The old group. */
byte number = 1, leads;
byte began[N] = 1;     /* The first rule of a primary's timeline (R10). */
byte settled;          /* The last primary whose own timeline was acknowledged (R7), */
byte settled_timeline = 1, settled_rule = 1; /* that timeline, and its first rule. */
short known_acked = 1; /* The commits of its own primaries. */
bit is_weak;        /* A rule from before the policy is still in force. */
mtype = { NOTHING, FOLLOW, CLONE };
mtype pending = NOTHING; /* It has passed the stamp, and acts later. */
byte to;

/* Our copy of the record. It holds the settled timeline and no later one. */
bit is_copied, copy_is_weak;
byte copy_primary, copy_timeline, copy_rule, copy_number;

/* The new group. */
byte frozen, chosen = NONE;

short acked = 1; /* What clients were told is durable. */
byte p, s; bit refused; /* Within one step. */

#define EXISTS(n)     ((n) < OPTION(nodes))
#define IN_COPY(n)    (EXISTS(n) && ((n) != 2 || WITH(R16_SAME_NODES)))
#define MAY_LEAD(n)   ((n) != 2 || !OPTION(never)) /* Not with `promote: never`. */
#define OBEYS_OLD(n)  (group[n] == OLD || !WITH(R16_IDENTITY))
#define ATTACHED(n)   (upstream[n] != NONE && primary[upstream[n]] && name[n] == name[upstream[n]])
#define IS_LAX        (OPTION(degrade) || is_weak || is_copied && !WITH(R16_SAME_POLICY))
#define IS_FROZEN(n)  (frozen & BIT(n))
#define IS_KNOWN(n)   (TIMELINE(wal[n]) < copy_timeline || TIMELINE(wal[n]) == copy_timeline && place[n] >= copy_rule)
#define VOUCHES(n)    ((n) == me || IS_FROZEN(n) && (IS_KNOWN(n) -> primary[me] || POSITION(wal[n]) <= POSITION(wal[me]) : \
                       !WITH(R16_KNOWN) || primary[me] && !WITH(R16_OWN_TIMELINE)))
#define FIRST_RULE    (WITH(R16_LEAP) -> LEAP : copy_number + 1)
#define HAS_SITE(g)   (WITH(R16_ONE_HOST) -> group[1] == g && (group[2] == g || !IN_COPY(2)) : group[1] == g || group[2] == g)

/* I1 – I3: who obtains an acknowledgement has all earlier ones. */
inline acknowledge(by, length) {
    assert(EXTENDS(wal[by], acked));
    if :: length > LENGTH(acked) -> acked = HEAD(wal[by], length) :: else fi;
    if :: by != chosen -> known_acked = acked :: else fi;
    if :: by != chosen && WRITER(acked) == WRITER(wal[by]) ->
        settled = by; settled_timeline = TIMELINE(wal[by]); settled_rule = began[by]
    :: else fi
}

/* R8, for another group: its session is ended, and the stamp is replaced. */
inline claim(node) {
    if :: pending == FOLLOW && to == node && WITH(R16_END_SESSIONS) -> pending = NOTHING; to = 0 :: else fi;
    group[node] = NEW
}

inline carry_out(what, node) {
    assert(!IS_FROZEN(node) && node != chosen); /* I7 */
    if :: what == CLONE -> wal[node] = wal[leads]; primary[node] = false; began[node] = 1 :: else fi;
    upstream[node] = leads; name[node] = number; place[node] = number; group[node] = OLD
}

#define MAY_FOLLOW (me != leads && OBEYS_OLD(me) && !primary[me] && !(upstream[me] == leads && name[me] == number) && \
                    EXTENDS(wal[leads], wal[me]))
#define MAY_CLONE  (me != leads && OBEYS_OLD(me) && (primary[me] || !EXTENDS(wal[leads], wal[me])))

proctype Node(byte me) {
    do
    /* PostgreSQL writes, streams, and acknowledges. The new primary has degraded. */
    :: d_step { primary[me] && LENGTH(wal[me]) < OPTION(writes) -> ADD(wal[me], WRITER(wal[me])) }
    :: d_step { upstream[me] != NONE && wal[upstream[me]] != wal[me] && EXTENDS(wal[upstream[me]], wal[me]) ->
        wal[me] = HEAD(wal[upstream[me]], LENGTH(wal[me]) + 1) }
    :: d_step { ATTACHED(me) && (OURS(me) != OURS(upstream[me]) || IS_LAX) -> acknowledge(upstream[me], LENGTH(wal[me])) }
    :: d_step { me == chosen || me == leads && OPTION(degrade) -> acknowledge(me, LENGTH(wal[me])) }

    /* The old group detaches, attaches and repairs. The agent looks at the stamp again when the server is down. */
    :: d_step { OBEYS_OLD(me) && upstream[me] != NONE -> upstream[me] = NONE; name[me] = 0 }
    :: d_step { MAY_FOLLOW -> carry_out(FOLLOW, me) }
    :: d_step { MAY_CLONE -> carry_out(CLONE, me) }
    :: d_step { OPTION(late) && pending == NOTHING && MAY_FOLLOW -> pending = FOLLOW; to = me }
    :: d_step { OPTION(late) && pending == NOTHING && me != leads && OBEYS_OLD(me) -> pending = CLONE; to = me }
    :: d_step { pending != NOTHING && to == me ->
        if :: me != leads && (pending == FOLLOW -> !primary[me] && EXTENDS(wal[leads], wal[me]) : OBEYS_OLD(me) || !WITH(R16_AGENT)) ->
            carry_out(pending, me) :: else fi;
        pending = NOTHING; to = 0 }
    /* It promotes a standby, or goes on with a primary, when it has silenced its others (R5, R6). */
    :: d_step { OBEYS_OLD(me) && MAY_LEAD(me) && upstream[me] == NONE && number < OPTION(numbers) && LENGTH(wal[me]) < 4 &&
                (EXTENDS(wal[me], known_acked) || is_copied && !WITH(R16_NOT_FORCED)) ->
        for (s : 0 .. N - 1) {
            refused = refused || ATTACHED(s) && upstream[s] != me && (OURS(s) != OURS(upstream[s]) || IS_LAX)
        }
        if :: !refused -> number++; name[me] = number; place[me] = number;
            /* A timeline that another choice has removed enters the history anew. */
            began[me] = (primary[me] && HAS_DIGIT(wal[leads], WRITER(wal[me])) -> began[me] : number); leads = me;
            if :: !primary[me] -> primary[me] = true; ADD(wal[me], number) :: else fi;
            if :: !EXTENDS(wal[me], known_acked) -> acked = 1; known_acked = 1 :: else fi /* R14: that loss is accepted. */
        :: else fi;
        s = 0; refused = false }
    /* R2: it proves a rule that follows the policy. */
    :: d_step { is_weak && ATTACHED(me) && upstream[me] == leads && OURS(me) != OURS(leads) && wal[me] == wal[leads] ->
        is_weak = false }

    /* Our controller hears of it for the last time. */
    :: d_step { !is_copied && me == settled -> is_copied = true; copy_is_weak = is_weak; copy_primary = me;
        copy_timeline = settled_timeline; copy_rule = settled_rule; copy_number = number }
    /* The command stamps the nodes. Another host may run it too, and then must not get as far as forcing a failover. */
    :: d_step { is_copied && IN_COPY(me) && OPTION(rival) && group[me] == OLD -> claim(me) }
    :: d_step { OPTION(rival) && OURS(me) && group[me] == OLD -> group[me] = RIVAL }
    :: d_step { OPTION(rival) && HAS_SITE(RIVAL) -> assert(!HAS_SITE(NEW)) }
    /* R3: the new group freezes every standby that it reaches. */
    :: d_step { is_copied && chosen == NONE && IN_COPY(me) && !primary[me] && !IS_FROZEN(me) && group[me] != RIVAL ->
        claim(me); upstream[me] = NONE; name[me] = 0; frozen = frozen | BIT(me) }
    /* R5, R6: it chooses as ever. But each node may be a primary by now, with the widest rule that the policy permits. */
    :: d_step { is_copied && chosen == NONE && group[me] != RIVAL && LENGTH(wal[me]) < 5 &&
                (primary[me] -> me == copy_primary && TIMELINE(wal[me]) == copy_timeline : IS_FROZEN(me) && IS_KNOWN(me)) ->
        for (p : 0 .. N - 1) {
            if :: IN_COPY(p) && MAY_LEAD(p) && !VOUCHES(p) && (p == copy_primary || WITH(R16_EVERY_NODE)) ->
                refused = refused || OPTION(degrade) && WITH(R16_ANY_POLICY) || copy_is_weak && WITH(R16_RULES_STAY);
                for (s : 0 .. N - 1) {
                    refused = refused || IN_COPY(s) && OURS(s) != OURS(p) && !VOUCHES(s) && (s != 2 || WITH(R16_EVERY_NAME))
                }
            :: else fi
        }
        if :: !refused -> assert(EXTENDS(wal[me], acked)); /* I6 */
            claim(me); chosen = me; name[me] = LEAP;
            if :: !primary[me] -> primary[me] = true; ADD(wal[me], LEAP) :: else fi
        :: else fi;
        p = 0; s = 0; refused = false }
    /* R9, R10: a standby of the other site returns. It needs no repair if its numbers fit, and its stamp is trusted. */
    :: d_step { chosen != NONE && WRITER(wal[chosen]) == LEAP && !primary[me] && place[me] >= FIRST_RULE &&
                TIMELINE(wal[me]) == TIMELINE(wal[chosen]) && LENGTH(wal[me]) <= LENGTH(wal[chosen]) ->
        assert(EXTENDS(wal[chosen], wal[me])) }
    od
}

init {
    d_step {
        c_code { without = option("without"); nodes = option("nodes"); numbers = option("numbers"); writes = option("writes");
            late = option("late"); degrade = option("degrade"); changed = option("changed"); never = option("never");
            rival = option("rival"); };
        is_weak = OPTION(changed)
    }
    atomic {
        if :: leads = 0 :: leads = 1 fi;
        settled = leads; primary[leads] = true; name[leads] = 1;
        run Node(0); run Node(1); run Node(2);
        if :: EXISTS(3) -> run Node(3) :: else fi
    }
}
