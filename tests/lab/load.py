"""An application that writes at a steady rate, through every failover, and keeps no ledger.

    with Load(host, dsn, "UPDATE t SET n = n + 1 WHERE id = %(key)s", per_second=50, keys=1000):
        …

It does not make up for the time in which it could not write.
"""
import pathlib
import random
import sys
import threading
import time

import psycopg2.extensions

from lab.session import Session

RETRY_S = 0.5
CATCH_UP_S = 1  # A session makes up for a shorter delay.


class Load:
    """Its @sessions together run @statement @per_second times. %(key)s in it is a random number from 1 to @keys."""

    def __init__(self, host, dsn, statement, per_second, keys=1, sessions=1):
        tests = pathlib.Path(__file__).resolve().parent.parent
        self._process = host.start([sys.executable, "-m", "lab.load", dsn, statement, per_second, keys, sessions],
                                   log="load", env={"PYTHONPATH": tests})

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._process.kill()
        self._process.wait()


def write(dsn, statement, interval_s, keys):
    session, error = Session(dsn), None
    due = time.monotonic() + random.uniform(0, interval_s)
    while True:
        time.sleep(max(0, due - time.monotonic()))
        answer = session.run(lambda cursor: cursor.execute(statement, {"key": random.randint(1, keys)}))
        due = max(due + interval_s, time.monotonic() - CATCH_UP_S)
        if answer.kind != "ok":
            session.close()
            due = time.monotonic() + RETRY_S
            if answer.error != error:
                print(time.strftime("%T"), answer.error, flush=True)
        error = answer.error


def main():
    dsn, statement, per_second, keys, sessions = sys.argv[1:]
    psycopg2.extensions.set_wait_callback(None)  # libpq applies connect_timeout only when it does the waiting.
    for _ in range(int(sessions)):
        threading.Thread(target=write, args=(dsn, statement, int(sessions) / float(per_second), int(keys))).start()


if __name__ == "__main__":
    main()
