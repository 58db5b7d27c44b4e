"""A switchover with many databases: ./dev bench databases [--databases N] [--runs N]

Three PgBouncers have a write pool and a read pool for each database, and a client writes through the first. The runs
with one database and with N take turns. All entries lead to one real database, because the hook connects to none. The
exit code is 1 if a transaction fails, or if N databases take more than twice as long.
"""
import argparse
import os
import pathlib
import platform
import statistics
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT / "tests"))
os.environ.setdefault("PGREGENT_BUILD", str(ROOT / "build"))

from lab import postgres  # noqa: E402
from lab.client import Client  # noqa: E402
from lab.controllers import CLUSTER, Controllers  # noqa: E402
from lab.frontends import PgBouncer  # noqa: E402
from lab.hosts import Lab, wait_for  # noqa: E402

TARGET = 2
SETTLE_S = 2  # For the hooks that follow a switchover.


def set_databases(pooler: PgBouncer, count: int) -> None:
    """The first two lines are `app` and `app_ro`, with their current routes."""
    lines = pooler.databases.read_text().splitlines(keepends=True)[:2]
    tenants = [line.replace("app", f"tenant{number}", 1) for number in range(count - 1) for line in lines]
    pooler.databases.write_text("".join(lines + tenants))
    pooler.console("RELOAD")


def switch_over(group: Controllers, client: Client) -> tuple[float, float]:
    """The milliseconds that the command took, and the client's longest wait."""
    client.wait_write()
    began = time.monotonic()
    group.cli("switchover", CLUSTER)
    ended = time.monotonic()
    client.wait_write()
    return 1000 * (ended - began), 1000 * client.longest_gap(began)


def measure(counts: tuple[int, int], runs: int) -> tuple[dict[int, list[tuple[float, float]]], int]:
    """The results by the number of databases, and how many transactions failed."""
    results: dict[int, list[tuple[float, float]]] = {count: [] for count in counts}
    with Lab() as lab:
        servers = postgres.cluster(lab)
        poolers = [PgBouncer(lab.host(f"pooler{number}", f"10.0.2.{number}"), *servers) for number in (1, 2, 3)]
        hooks = [{**pooler.hook(), "name": pooler.host.name} for pooler in poolers]
        for hook in hooks:
            hook["env"]["PGBOUNCER_READONLY_SUFFIX"] = "_ro"
        group = Controllers(lab, hooks=hooks, agents=True, keeps_journal=False)
        group.start()
        group.apply(*servers, failover={"cooldown": "0s"})
        client = Client(lab.host("client", "10.0.3.1"), poolers[0].dsn("writer"))
        for count in counts * runs:
            wait_for(group.is_whole, "a whole cluster", timeout=180, every=0.2)
            time.sleep(SETTLE_S)
            for pooler in poolers:
                set_databases(pooler, count)
            results[count].append(switch_over(group, client))
        return results, len(client.failures())


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev bench databases", description=__doc__.partition(":")[0])
    parser.add_argument("--databases", type=int, default=1000)
    parser.add_argument("--runs", type=int, default=5)
    options = parser.parse_args()
    if options.databases < 2 or options.runs < 1:
        parser.error("it takes at least 2 databases and 1 run")
    results, failures = measure((1, options.databases), options.runs)
    print(f"PostgreSQL {postgres.version()}, {os.cpu_count()} cores, {platform.machine()}, load average "
          f"{os.getloadavg()[0]:.1f}; milliseconds, the median and range of {options.runs} runs\n")
    print("| databases | the command | the client's longest wait |\n|---|---|---|")
    medians = []
    for count, runs in results.items():
        columns = list(zip(*runs))
        medians.append([statistics.median(column) for column in columns])
        cells = (f"{statistics.median(column):.0f} ({min(column):.0f}–{max(column):.0f})" for column in columns)
        print(f"| {count:,} | {' | '.join(cells)} |")
    ratios = [many / one for one, many in zip(*medians)]
    print(f"| ratio | {ratios[0]:.2f} | {ratios[1]:.2f} |\n\n{failures} transactions failed.")
    return int(failures > 0 or max(ratios) > TARGET)


if __name__ == "__main__":
    sys.exit(main())
