"""An ordinary application: it passes one connection string to libpq, reconnects after an error, and knows nothing else.

    client = Client(host, dsn)
    began = time.monotonic()
    …an outage…
    client.wait_write()
    print(client.longest_gap(began), len(client.failures(began)))

It has no timeout and no list of hosts of its own, so it hangs wherever an application would. It keeps a writer's
ledger. Times are those of time.monotonic().
"""
import dataclasses
import itertools
import json
import math
import signal
import sys
import time

import psycopg2.extensions

from lab import pace
from lab.ledger import Operation
from lab.session import Session
from lab.waits import NotYet, wait_for
from lab.writer import Writer, insert


class Client(Writer):
    """Commits a row every @interval seconds. With @reads it runs a query instead, and its operations belong in no
    ledger."""

    module = "lab.client"
    statement = "insert"

    def __init__(self, host, dsn, interval=None, reads=False):
        interval = pace.CLIENT_S if interval is None else interval
        super().__init__(host, dsn, "select" if reads else self.statement, interval=interval, patience=math.inf)
        self._stopped = math.inf

    def wait_write(self, server=None, timeout=60, other_than=None):
        """The first acknowledged transaction that begins from now on: on @server, or on one @other_than that."""
        now = time.monotonic()

        def find():
            recent = list(itertools.takewhile(lambda each: each.begin >= now, reversed(self.operations())))
            for operation in reversed(recent):
                if operation.kind == "ok" and server in (None, operation.server) and operation.server != other_than:
                    return operation
            raise NotYet(recent[0] if recent else "the client hangs")

        return wait_for(find, f"an acknowledged transaction of client {self.number}", timeout, every=0.05)

    def longest_gap(self, since=None, until=None):
        """Seconds without an acknowledgement: see longest_gap(). By default, from the first one until now."""
        return longest_gap(self.operations(), since, until or min(time.monotonic(), self._stopped))

    def failures(self, since=0, until=math.inf):
        """The transactions that ended in that time without an acknowledgement, failed logins included."""
        return [each for each in self.operations() if each.kind != "ok" and since <= each.end <= until]

    def stop(self):
        """Returns the ledger, also when called again."""
        if self._stopped < math.inf:
            return self.operations()
        self._stopped = time.monotonic()
        return super().stop()


class Visitor(Client):
    """Logs in for each of its transactions, once a second."""

    statement = "visit"

    def __init__(self, host, dsn, reads=False):
        super().__init__(host, dsn, interval=1, reads=reads)


def longest_gap(operations, since, until):
    """The longest time without an acknowledgement within a window. A gap counts as far as it lies in the window, so one
    that has not ended counts until @until. @since None: from the first acknowledgement, or else the first attempt."""
    ends = [each.end for each in operations if each.kind == "ok"]
    if since is None:
        if not operations:
            raise NotYet("the client has not ended any transaction")
        since = ends[0] if ends else operations[0].begin
    moments = [since, *(end for end in ends if since < end < until), until]
    return max(later - earlier for earlier, later in itertools.pairwise(moments))


def select(session, number):
    def work(cursor):
        cursor.execute("SELECT host(inet_server_addr())")
        return cursor.fetchone()[0]

    begin = time.monotonic()
    answer = session.run(work)
    return Operation(number, answer.kind, begin, time.monotonic(), session.number, answer.value, error=answer.error)


def main():
    path, first, interval, _, dsn, statement = sys.argv[1:]
    transact = {"insert": insert, "visit": insert, "select": select}[statement]
    stopping = []
    signal.signal(signal.SIGTERM, lambda *_: stopping.append(True))
    psycopg2.extensions.set_wait_callback(None)  # libpq applies connect_timeout only when it does the waiting.
    session = Session(dsn)
    with open(path, "a", buffering=1, encoding="utf-8") as ledger:
        for number in itertools.takewhile(lambda _: not stopping, itertools.count(int(first))):
            operation = transact(session, number)
            ledger.write(json.dumps(dataclasses.asdict(operation)) + "\n")
            if operation.kind != "ok" or statement == "visit":
                session.close()
            time.sleep(max(0, operation.begin + float(interval) - time.monotonic()))


if __name__ == "__main__":
    main()
