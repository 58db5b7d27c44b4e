"""The pooled route against the direct one, on hosts from `init`: ./dev bench pools

Both use the connection strings of docs/quick-start.md, and default settings.
"""
import argparse
import concurrent.futures
import contextlib
import os
import pathlib
import statistics
import sys
import time

import psycopg2
from psycopg2.extensions import connection as Connection

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "tests"))

from lab.hosts import Lab  # noqa: E402
from lab.installation import DSN, POOLED_DSN, Installation  # noqa: E402

CLIENTS, SECONDS, REST_S, RESTS = 60, 10, 4, 5


def connect(site: Installation, dsn: str) -> Connection:
    with site.application.network():
        connection = psycopg2.connect(dsn)
    connection.autocommit = True
    return connection


def measure_rate(site: Installation, dsn: str) -> float:
    """Transactions a second, including the time in which the pool fills."""
    connections = [connect(site, dsn) for _ in range(CLIENTS)]
    began = time.monotonic()

    def work(connection: Connection) -> int:
        count = 0
        with contextlib.closing(connection):
            while time.monotonic() < began + SECONDS:
                connection.cursor().execute("SELECT pg_sleep(0.1)")
                count += 1
        return count

    with concurrent.futures.ThreadPoolExecutor(CLIENTS) as threads:
        return sum(threads.map(work, connections)) / (time.monotonic() - began)


def time_query(connection: Connection, rest_s: float) -> float:
    time.sleep(rest_s)
    began = time.monotonic()
    connection.cursor().execute("SELECT 1")
    return 1000 * (time.monotonic() - began)


def measure_rest(site: Installation, dsn: str) -> list[float]:
    """The median milliseconds of a query after a rest, and of the one right after that."""
    with contextlib.closing(connect(site, dsn)) as connection:
        pairs = [(time_query(connection, REST_S), time_query(connection, 0)) for _ in range(RESTS)]
    return [statistics.median(times) for times in zip(*pairs)]


def main() -> None:
    argparse.ArgumentParser(prog="./dev bench pools", description=__doc__.partition(":")[0]).parse_args()
    with Lab() as lab:
        site = Installation(lab)
        direct, pooled = ([*measure_rest(site, dsn), measure_rate(site, dsn)] for dsn in (DSN, POOLED_DSN))
    print(f"PostgreSQL {site.version}, {os.cpu_count()} cores.\n\n| | direct | pooled |\n|---|---|---|")
    titles = (f"A query after {REST_S} s of rest, ms", "The next query, ms",
              f"{CLIENTS} clients with transactions of 100 ms, per second")
    for title, digits, *values in zip(titles, (2, 2, 0), direct, pooled):
        print(f"| {title} | {' | '.join(f'{value:.{digits}f}' for value in values)} |")
    print(f"\nPooled against direct: {pooled[2] / direct[2]:.2f} (target: at least 0.8). A pooled query after a rest "
          f"against the next: {pooled[0] / pooled[1]:.1f} (target: at most 2).")


if __name__ == "__main__":
    main()
