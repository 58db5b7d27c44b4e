"""What the clients of the fault tests do, each kind in a history of its own, for the checker of the same name.

    append      W1  transactions that append to lists and read them; some of them through the pooler (W9)
    reads           transactions that only read these lists, on one server, whatever it is
    register    W4  single values, read by writing: only what is replicated has been read
    bank        W3  money moves, its sum stays
    order       W5  a second counter follows the first; W6 within a session none goes back
    snapshots   W7  one long transaction after another on each server
    batches     W10 large transactions, in one phase and in two

Rows of the ledger (W2), and who acknowledges them (W12), are written by the writers of the lab.
"""
import itertools
import random
import time

from jepsen.checker.edn import Keyword

# Long readers on standbys hold up nothing: no table that they look at is cut short under them.
TABLES = """
CREATE TABLE lists (key int PRIMARY KEY, elements int[] NOT NULL);
CREATE TABLE registers (key int PRIMARY KEY, value int NOT NULL, reads int NOT NULL DEFAULT 0);
CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL) WITH (vacuum_truncate = off);
CREATE TABLE counters (id int PRIMARY KEY, value int NOT NULL) WITH (vacuum_truncate = off);
CREATE TABLE batches (id int, row int, filler text);
INSERT INTO accounts SELECT id, 10 FROM generate_series(0, 7) id;
INSERT INTO counters VALUES (0, 0), (1, 0);
"""
NOTHING = object()  # What work() returns when there was nothing to do: the operation did not take place.
READ_ONLY = "repeatable read read only"


class Client:
    """One after the other, each asked for by ask() and done by work(). `facts` go into the history with the answer."""

    history = None
    isolation = None  # Each statement by itself.
    interval = 0.5  # Seconds from one to the next. What finds faults is how many there are, not how many transactions.
    patience = 1.0
    numbers = None  # Shared by the clients of a kind.

    def __init__(self, session, seed):
        self.session = session
        self.chance = random.Random(seed)
        self.facts = {}

    def __init_subclass__(cls):
        cls.numbers = itertools.count(1)

    def ask(self):
        """What to do next: f and value, as the history has it."""
        raise NotImplementedError

    def work(self, cursor, f, value):
        """Do it, and return the value with what was found out."""
        raise NotImplementedError

    def turn(self, recorder, process):
        """One operation with its events. Returns how it ended."""
        f, value = self.ask()
        self.facts = {}
        recorder.write("invoke", process, f, value)
        answer = self.session.run(lambda cursor: self.work(cursor, f, value), self.isolation)
        if answer.kind == "ok" and answer.value is NOTHING:
            answer.kind, answer.value = "fail", None
        if answer.error:
            self.facts["error"] = answer.error.splitlines()[0]
        recorder.write(answer.kind, process, f, answer.value if answer.kind == "ok" else value, **self.facts)
        return answer.kind


class Append(Client):
    """Always writes too: an answer then proves that a standby heard of it, and so that what was read was current."""

    history = "append"
    isolation = "repeatable read"
    keys, elements = 8, 32  # So many lists at a time, and operations for each until new ones take their place.

    def ask(self):
        work = [self._operation(Keyword("append"))]
        work += [self._operation(Keyword(self.chance.choice(["append", "r"]))) for _ in range(self.chance.randrange(4))]
        self.chance.shuffle(work)
        return "txn", work

    def _operation(self, kind):
        number = next(Append.numbers)
        key = number // (self.keys * self.elements) * self.keys + self.chance.randrange(self.keys)
        return [kind, key, number if kind == "append" else None]

    def work(self, cursor, f, value):
        done = []
        for kind, key, element in value:
            if kind == "append":
                cursor.execute("INSERT INTO lists VALUES (%s, ARRAY[%s]) "
                               "ON CONFLICT (key) DO UPDATE SET elements = lists.elements || EXCLUDED.elements",
                               [key, element])
            else:
                cursor.execute("SELECT elements FROM lists WHERE key = %s", [key])
                element = (cursor.fetchone() or [[]])[0]
            done.append([kind, key, element])
        return done


class PooledAppend(Append):
    """Leaves traces in its session, which the pooler lends to others, and looks for theirs."""

    def work(self, cursor, f, value):
        cursor.execute("SELECT host(inet_server_addr()), current_setting('app.owner', true), "
                       "to_regclass('pg_temp.mine')::text, (SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid())")
        self.facts["node"], *found = cursor.fetchone()
        if any(found):
            self.facts["foreign"] = str(found)
        cursor.execute("SET LOCAL app.owner = 'me'; CREATE TEMP TABLE mine (id int) ON COMMIT DROP")
        cursor.execute("SELECT pg_advisory_xact_lock(%s)", [next(PooledAppend.numbers)])
        return super().work(cursor, f, value)


class ServerRead(Append):
    """Reads the lists on one server, which may be a standby. What it saw may be old, so it has a history of its own: the other
    one has to be valid for every checker of the same kind."""

    history = "reads"
    isolation = READ_ONLY

    def ask(self):
        return "txn", [self._operation(Keyword("r")) for _ in range(3)]

    def work(self, cursor, f, value):
        cursor.execute("SELECT host(inet_server_addr()), pg_is_in_recovery()")
        self.facts["node"], self.facts["standby"] = cursor.fetchone()
        return super().work(cursor, f, value)


class Register(Client):
    history = "register"
    keys, uses = 3, 60

    def ask(self):
        number = next(self.numbers)
        key = number // (self.keys * self.uses) * self.keys + self.chance.randrange(self.keys)
        f = self.chance.choice(["read", "read", "write", "cas"])
        # What it expects is often right: the numbers of a key are close to each other.
        what = {"read": None, "write": number, "cas": [number - self.chance.randint(1, 4), number]}[f]
        return f, [key, what]

    def work(self, cursor, f, value):
        key, what = value
        if f == "read":
            cursor.execute("UPDATE registers SET reads = reads + 1 WHERE key = %s RETURNING value", [key])
            row = cursor.fetchone()
            return [key, row[0]] if row else NOTHING
        if f == "write":
            cursor.execute("INSERT INTO registers VALUES (%s, %s) ON CONFLICT (key) DO UPDATE SET value = EXCLUDED.value",
                           [key, what])
            return value
        cursor.execute("UPDATE registers SET value = %s WHERE key = %s AND value = %s", [what[1], key, what[0]])
        return value if cursor.rowcount else NOTHING


class Transfer(Client):
    history = "bank"
    isolation = "repeatable read"

    def ask(self):
        giver, taker = self.chance.sample(range(8), 2)
        return "transfer", {"from": giver, "to": taker, "amount": self.chance.randint(1, 5)}

    def work(self, cursor, f, value):
        cursor.execute("SELECT balance FROM accounts WHERE id IN (%(from)s, %(to)s) ORDER BY id FOR UPDATE", value)
        cursor.execute("UPDATE accounts SET balance = balance - %(amount)s WHERE id = %(from)s AND balance >= %(amount)s",
                       value)
        if not cursor.rowcount:
            return NOTHING
        cursor.execute("UPDATE accounts SET balance = balance + %(amount)s WHERE id = %(to)s", value)
        return value


class Balance(Client):
    history = "bank"
    isolation = READ_ONLY

    def ask(self):
        return "read", None

    def work(self, cursor, f, value):
        cursor.execute("SELECT id, balance FROM accounts ORDER BY id")
        return dict(cursor.fetchall())


class Advance(Client):
    """The only one of its kind. Who got no answer asks again: the second counter may move only after the first."""

    history = "order"

    def __init__(self, session, seed):
        super().__init__(session, seed)
        self.counter, self.value = 0, 1

    def ask(self):
        return "advance", [self.counter, self.value]

    def work(self, cursor, f, value):
        counter, number = value
        cursor.execute("UPDATE counters SET value = greatest(value, %s) WHERE id = %s", [number, counter])
        return value

    def turn(self, recorder, process):
        kind = super().turn(recorder, process)
        if kind == "ok":
            self.value += self.counter
            self.counter = 1 - self.counter
        return kind


class Follow(Client):
    """Looks at the second counter first."""

    history = "order"

    def ask(self):
        return "read", None

    def work(self, cursor, f, value):
        found = []
        for counter in (1, 0):
            cursor.execute("SELECT value FROM counters WHERE id = %s", [counter])
            found.insert(0, cursor.fetchone()[0])
        self.facts["session"] = self.session.number
        return found


class Snapshot(Client):
    """Stays in one transaction for up to 40 seconds, and every fourth time for minutes. What ends it early is in the history."""

    history = "snapshots"
    patience = 20.0  # For each look.

    def turn(self, recorder, process):
        number = next(self.numbers)
        end = time.monotonic() + self.chance.uniform(*self.chance.choice([(2, 40), (2, 40), (2, 40), (60, 300)]))
        self.facts = {"snapshot": number}

        def work(cursor):
            while time.monotonic() < end and not recorder.stopping.is_set():
                recorder.write("invoke", process, "look", None)
                self.facts["open"] = True
                self.session.go_on()
                cursor.execute("SELECT host(inet_server_addr()), md5(string_agg(t::text, ' ')) FROM ("
                               "TABLE accounts UNION ALL TABLE counters ORDER BY 1, 2) t")
                self.facts["node"], found = cursor.fetchone()
                del self.facts["open"]
                recorder.write("ok", process, "look", found, **self.facts)
                recorder.stopping.wait(0.5)

        answer = self.session.run(work, READ_ONLY)
        if self.facts.pop("open", False):
            recorder.write("fail", process, "look", None, error=answer.error.splitlines()[0], **self.facts)
        return "ok"


class Batch(Client):
    history = "batches"
    interval = 2.0
    patience = 10.0
    kinds = ["load", "prepare"]  # A fault can leave a prepared transaction behind until the end of the run.
    rows = 2000  # Of 200 bytes each.
    many_rows, rarity = 15000, 30  # Of 2 kB: that is 30 MB, at most once a minute.

    def __init__(self, session, seed):
        super().__init__(session, seed)
        self.prepared = None
        self.since_large = self.chance.randrange(self.rarity)

    def ask(self):
        if self.prepared is not None:
            batch, self.prepared = self.prepared, None
            return "commit", batch
        self.since_large += 1
        rows = self.many_rows if self.since_large > self.rarity else self.rows
        return self.chance.choice(self.kinds), [next(self.numbers), rows]

    def work(self, cursor, f, value):
        number, rows = value
        if f == "commit":
            cursor.execute(f"COMMIT PREPARED '{number}'")
            return value
        cursor.execute("BEGIN")
        cursor.execute("INSERT INTO batches SELECT %s, row, repeat(md5(row::text), %s) FROM generate_series(1, %s) row",
                       [number, 5 if rows == self.rows else 60, rows])
        if rows == self.many_rows:
            self.since_large = 0
        if f == "load":
            cursor.execute("COMMIT")
        else:
            cursor.execute(f"PREPARE TRANSACTION '{number}'")
            self.prepared = value
        return value


class PlainBatch(Batch):
    kinds = ["load"]


# How many of each go wherever writes are taken, through PgBouncer, through HAProxy to the primary and to the standbys, and to
# each server for itself.
ANYWHERE = [Append, Append, Register, Register, Register, Transfer, Transfer, Advance]
POOLED = [PooledAppend, PooledAppend]
BALANCED = [Append, Transfer]
READERS = [ServerRead, Balance]
EACH_SERVER = [ServerRead, Balance, Follow, Snapshot]
# On an installation, where all go through the PgBouncers.
WRITE_POOLS = [Append, Append, PooledAppend, Register, Register, Register, Transfer, Transfer]
DIRECT = [Append, Register, Transfer]
READ_POOLS = [Balance]
