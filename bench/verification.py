"""How long the check of new files takes: ./dev bench verification [--tables N…] [--databases N…]

A standby of a cluster with agents is re-cloned, and its agent reports the time of the check. Each table has a primary
key and a row, so it makes two relations.
"""
import argparse
import pathlib
import re
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "tests"))

from contenders.figures import print_table  # noqa: E402
from lab import postgres  # noqa: E402
from lab.controllers import CLUSTER, Controllers  # noqa: E402
from lab.hosts import Lab, wait_for  # noqa: E402

BATCH = 500  # Tables in one transaction, which has to lock them all.
RUNS = 3


def measure(tables: int, databases: int) -> list[int]:
    with Lab() as lab:
        primary, standby = postgres.cluster(lab, count=2)
        for first in range(0, tables, BATCH):
            primary.sql("".join(f"CREATE TABLE t{n} (id int PRIMARY KEY); INSERT INTO t{n} VALUES (1);"
                                for n in range(first, min(first + BATCH, tables))), dbname="app")
        for n in range(databases):
            primary.sql(f"CREATE DATABASE d{n}")
        group = Controllers(lab, agents=True)
        group.start()
        group.apply(primary, standby)
        agent = group.agents[standby.name]

        def read_times() -> list[int]:
            return [int(ms) for ms in re.findall(r"verified its files against the primary in (\d+) ms", agent.log)]

        for run in range(1, RUNS + 1):
            wait_for(group.is_whole, "the standby streams", 600, every=0.5)
            group.cli("node", "reclone", CLUSTER, standby.name, "--yes")
            wait_for(lambda run=run: len(read_times()) >= run, "the clone is verified", 1200, every=0.5)
        return sorted(read_times())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--tables", type=int, nargs="*", default=[0, 25000])
    parser.add_argument("--databases", type=int, nargs="*", default=[100])
    arguments = parser.parse_args()
    rows = []
    for tables, databases in [*((n, 0) for n in arguments.tables), *((0, n) for n in arguments.databases)]:
        times = measure(tables, databases)
        rows.append([str(tables), str(databases), str(times[len(times) // 2]), f"{times[0]} to {times[-1]}"])
    print_table(["more tables", "more databases", "median ms", "range"], rows)


if __name__ == "__main__":
    main()
