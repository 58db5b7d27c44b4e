"""An application with a query timeout in its driver: it cancels each statement that takes too long, and believes a
success whatever warning comes with it.

    client = ImpatientClient(host, dsn)
"""
import contextlib
import dataclasses
import itertools
import json
import random
import signal
import sys
import threading
import time

import psycopg2

from lab.client import Client
from lab.ledger import Operation
from lab.session import LONGEST_S, Session
from lab.writer import INSERT

TIMEOUTS_S = (0.1, 1.0)


class ImpatientClient(Client):
    module = "lab.impatient"


def cancel(connection):
    with contextlib.suppress(psycopg2.Error):
        connection.cancel()


def insert(session, number):
    """A statement that commits by itself."""
    def work(cursor):
        timer = threading.Timer(random.uniform(*TIMEOUTS_S), cancel, [cursor.connection])
        timer.daemon = True
        timer.start()
        try:
            cursor.execute(INSERT, [number])
            return cursor.fetchone()
        finally:
            timer.cancel()

    begin = time.monotonic()
    answer = session.run(work)
    server, timeline, started, xid = answer.value or 4 * [None]
    return Operation(number, "ok" if answer.warning else answer.kind, begin, time.monotonic(), session.number, server,
                     timeline, answer.error, answer.warning, started, xid)


def main():
    path, first, interval, _, dsn, _ = sys.argv[1:]
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    session = Session(dsn, patience=LONGEST_S)
    with open(path, "a", buffering=1, encoding="utf-8") as ledger:
        for number in itertools.count(int(first)):
            ledger.write(json.dumps(dataclasses.asdict(insert(session, number))) + "\n")
            if stopping.wait(float(interval)):
                break


if __name__ == "__main__":
    main()
