"""A client that writes one row per transaction and keeps a ledger of what it was told.

    writer = Writer(client, pg1.dsn(), pg2.dsn(), pg3.dsn())     # or the one of a pooler or balancer
    …a failover…
    writer.wait_write()
    verdict = check(writer.stop(), pg2)
    assert verdict.sound, verdict

It runs in a process of its own, so that nothing the test does delays it. Its clock is the machine's monotonic one, which
makes the ledgers of several writers comparable.
"""
import contextlib
import dataclasses
import itertools
import json
import pathlib
import signal
import subprocess
import sys
import time

from lab import pace
from lab.hosts import wait_for
from lab.ledger import Operation, judge
from lab.session import Session
from lab.waits import CommandFailed

INSERT = """INSERT INTO ledger (id) VALUES (%s)
    RETURNING host(inet_server_addr()), ('x' || left(pg_walfile_name(pg_current_wal_insert_lsn()), 8))::bit(32)::int,
              pg_postmaster_start_time()::text, pg_current_xact_id()::text::bigint"""
PARTING_S = 5  # How long a writer may take to end what it is at.
_writers = itertools.count()


class Writer:
    """Tries its DSNs in turn and stays with one that takes writes.

    @interval is the pace in seconds; @patience as in session.py.
    """

    module = "lab.writer"  # What its process runs.

    def __init__(self, host, *dsns, interval=None, patience=1.0):
        interval = pace.WRITER_S if interval is None else interval
        self.number = next(_writers)
        self._first = self.number << 32
        self.path = host.directory / f"ledger{self.number}.jsonl"
        self.path.touch()
        self._ledger = open(self.path, encoding="utf-8")  # pylint: disable=consider-using-with
        self._operations = []
        self._line = ""  # The writer may be in the middle of one.
        tests = pathlib.Path(__file__).resolve().parent.parent
        self._process = host.start([sys.executable, "-m", self.module, self.path, self._first, interval, patience, *dsns],
                                   log=f"writer{self.number}", env={"PYTHONPATH": tests})

    def operations(self):
        """All that have ended so far."""
        while text := self._ledger.readline():
            self._line += text
            if self._line.endswith("\n"):
                self._operations.append(Operation(**json.loads(self._line)))
                self._line = ""
        return self._operations

    def wait_write(self, server=None, timeout=60):
        """The first acknowledged write among those that begin from now on, by @server where given."""
        now = time.monotonic()
        return wait_for(lambda: next((operation for operation in self.operations() if operation.kind == "ok"
                                      and operation.begin >= now and server in (None, operation.server)), None),
                        f"an acknowledged write{f' by {server}' if server else ''}", timeout)

    def stop(self):
        """Let the operation in flight end, if it does, and return the whole ledger. What a writer was at when it was killed may
        have happened."""
        self._process.send_signal(signal.SIGTERM)
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._process.wait(PARTING_S)
        self._process.kill()
        was_killed = self._process.wait() == -signal.SIGKILL
        ledger = self.operations()
        if was_killed:
            now = time.monotonic()
            ledger.append(Operation(self._first + len(ledger), "info", ledger[-1].end if ledger else now, now))
        return ledger


def read_ledger(server):
    """A standby that has been behind for max_standby_streaming_delay cancels at once a query that is in its way."""
    while True:
        try:
            return {row[0] for row in server.sql("SELECT id FROM ledger", dbname="app")}
        except CommandFailed as failure:
            if "canceling statement due to conflict with recovery" not in str(failure):
                raise


def check(operations, *servers):
    """Compare ledgers with what the final primary (and its standbys, once they caught up) hold."""
    return judge(operations, {server.name: read_ledger(server) for server in servers})


def insert(session, number):
    """One row, and who took it: in a transaction, so that this is known where the answer to its commit is not."""
    def work(cursor):
        cursor.execute(INSERT, [number])
        return cursor.fetchone()

    begin = time.monotonic()
    answer = session.run(work, isolation="read committed")
    server, timeline, started, xid = answer.value or 4 * [None]
    return Operation(number, answer.kind, begin, time.monotonic(), session.number, server, timeline, answer.error,
                     answer.warning, started, xid)


def main():
    path, first, interval, patience, *dsns = sys.argv[1:]
    stopping = []
    signal.signal(signal.SIGTERM, lambda *_: stopping.append(True))
    session = Session(*dsns, patience=float(patience))
    due = time.monotonic()
    with open(path, "a", buffering=1, encoding="utf-8") as ledger:
        for number in itertools.count(int(first)):
            if stopping:
                break
            ledger.write(json.dumps(dataclasses.asdict(insert(session, number))) + "\n")
            now = time.monotonic()
            due = max(due + float(interval), now)
            time.sleep(due - now)


if __name__ == "__main__":
    main()
