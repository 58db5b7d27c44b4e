"""What an idle installation costs, against Patroni with etcd: ./dev bench rest [--seconds N] [--runs N]

Each contender has three hosts with systemd, and both are watched at the same time. The result is the processor time
that the kernel charges to their units, PostgreSQL's and PgBouncer's included, as a share of one core.
"""
import argparse
import contextlib
import os
import pathlib
import re
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT / "tests"))
os.environ.setdefault("PGREGENT_BUILD", str(ROOT / "build"))

from contenders.figures import count_of, describe_machine, format_ratio, format_spread, print_table  # noqa: E402
from contenders.machines import Managed, UnderPatroni, UnderPgregent  # noqa: E402
from lab import postgres  # noqa: E402
from lab.hosts import Lab  # noqa: E402
from lab.installation import choose_version  # noqa: E402

CONTENDERS = {"pgregent": UnderPgregent, "Patroni": UnderPatroni}
UNITS = {"pgregent": {"controllers": "pgregentd.service", "agents": "pgregent-agent.service",
                      "barriers": "pgregent-barrier.service", "PgBouncer": "pgbouncer.service",
                      "PostgreSQL": "system-postgresql.slice"},
         "Patroni": {"Patroni and PostgreSQL": "lab-patroni.service", "etcd": "lab-etcd.service"}}
DISK_SIZE = 2 << 30
SETTLE_S = 60  # A new cluster is watched more closely, and autovacuum visits each database once.

Shares = dict[str, float]  # Percent of a core, by the part of a contender.


def processor_seconds(cluster: Managed, unit: str) -> float:
    counts = (machine.path(f"/sys/fs/cgroup/system.slice/{unit}/cpu.stat").read_text() for machine in cluster.machines)
    return sum(int(re.findall(r"usage_usec (\d+)", text)[0]) for text in counts) / 1e6


def watch(clusters: dict[str, Managed], seconds: float) -> dict[str, Shares]:
    def read() -> dict[str, dict[str, float]]:
        return {name: {part: processor_seconds(cluster, unit) for part, unit in UNITS[name].items()}
                for name, cluster in clusters.items()}

    before, began = read(), time.monotonic()
    time.sleep(seconds)
    after, took = read(), time.monotonic() - began
    return {name: {part: 100 * (used - before[name][part]) / took for part, used in parts.items()}
            for name, parts in after.items()}


def print_results(runs: list[dict[str, Shares]]) -> None:
    totals = {name: [sum(run[name].values()) for run in runs] for name in CONTENDERS}
    rows = [[name, part, format_spread([run[name][part] for run in runs], digits=2)]
            for name in CONTENDERS for part in UNITS[name]]
    rows += [[name, "in all", format_spread(totals[name], digits=2)] for name in CONTENDERS]
    print_table(["", "", "% of a core"], rows)
    print(f"\npgregent against Patroni: {format_ratio(totals['pgregent'], totals['Patroni'])}")


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev bench rest", description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("--seconds", type=count_of, default=60, help="of each run")
    parser.add_argument("--runs", type=count_of, default=5)
    options = parser.parse_args()
    os.environ["PGREGENT_PG"] = choose_version()
    postgres.version.cache_clear()
    print(__doc__.split("\n\n", maxsplit=1)[1])
    print(f"{describe_machine()} Median (min–max) of {options.runs} runs.")
    with contextlib.ExitStack() as labs:
        clusters: dict[str, Managed] = {name: kind(labs.enter_context(Lab()), DISK_SIZE, {})
                                        for name, kind in CONTENDERS.items()}
        for cluster in clusters.values():
            cluster.wait_ready()
            print(cluster.describe(), flush=True)
        time.sleep(SETTLE_S)
        print_results([watch(clusters, options.seconds) for _ in range(options.runs)])
    return 0


if __name__ == "__main__":
    sys.exit(main())
