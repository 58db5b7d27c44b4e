"""Many clusters lose their primaries with one host: ./dev bench clusters [--clusters N] [--runs N] [--repair]

Three hosts each run one small server of every cluster, with its agent. One group of controllers with default settings
manages them all, and a client of each cluster writes a row every 250 ms through one PgBouncer. The host with all the
primaries falls silent. The result is the time from then until the last cluster has acknowledged a write, and is
compared with that of one cluster alone. Each run has new servers and controllers, whose files are in memory.
"""
import argparse
import dataclasses
import functools
import os
import pathlib
import statistics
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT / "tests"))
os.environ.setdefault("PGREGENT_BUILD", str(ROOT / "build"))
os.environ.setdefault("TMPDIR", "/dev/shm")  # Otherwise the servers of all hosts would wait for one disk.

from contenders.figures import count_of, describe_machine, format_ratio, format_spread, print_table  # noqa: E402
from contenders.fleet import Fleet  # noqa: E402
from idle import busy_seconds  # noqa: E402
from lab.hosts import Lab, wait_for  # noqa: E402
from lab.writer import Writer, check  # noqa: E402
from soak import memory_mb  # noqa: E402

WRITE_EVERY_S = 0.25
ALERT_S = 5  # The controllers watch a new cluster more closely.


@dataclasses.dataclass
class Run:
    outages_ms: list[int]  # Of each cluster, the shortest first.
    extra_epochs: int  # Beyond one for each cluster: a failover that began again, or a false one.
    acknowledged: int
    lost: int
    is_sound: bool
    memory_mb: int  # Of the largest controller, before the loss.
    repair_s: int | None
    idle_cores: float  # How busy this machine was before the loss,
    failover_cores: float  # and from then until the last cluster was writable.


def find_resumption(writer: Writer, lost_address: str) -> float | None:
    """When another server acknowledged its first write."""
    return next((each.end for each in writer.operations() if each.kind == "ok" and each.server != lost_address), None)


def measure(count: int, repairs: bool) -> Run:
    with Lab() as lab:
        fleet, client = Fleet(lab, count), lab.host("client", "10.0.3.1")
        host = fleet.hosts[0]
        epochs = {name: fleet.status(name)["epoch"] for name in fleet.clusters}
        writers = {name: Writer(client, fleet.pooler.dsn(dbname=name), interval=WRITE_EVERY_S)
                   for name in fleet.clusters}
        for writer in writers.values():
            writer.wait_write(host.address)
        busy = busy_seconds()
        time.sleep(ALERT_S)
        idle_cores = (busy_seconds() - busy) / ALERT_S
        idle_mb = round(max(memory_mb(member.process) for member in fleet.group))

        began, busy = time.monotonic(), busy_seconds()
        lab.isolate(host)
        host.pause()  # A lost host takes no processor time from the others.
        ends = [wait_for(functools.partial(find_resumption, writer, host.address), f"{name} acknowledges a write",
                         timeout=120, every=0.5) for name, writer in writers.items()]
        failover_cores = (busy_seconds() - busy) / (time.monotonic() - began)
        time.sleep(ALERT_S)  # A false suspicion of a new primary would show by now.

        repair_s = None
        if repairs:
            returned = time.monotonic()
            host.resume()
            lab.heal()
            fleet.wait_healthy()
            repair_s = round(time.monotonic() - returned)
        verdicts = [check(writer.stop(), fleet.find_primary(name)) for name, writer in writers.items()]
        return Run(outages_ms=sorted(round(1000 * (end - began)) for end in ends),
                   extra_epochs=sum(fleet.status(name)["epoch"] - epoch - 1 for name, epoch in epochs.items()),
                   acknowledged=sum(verdict.acknowledged for verdict in verdicts),
                   lost=sum(len(verdict.lost) for verdict in verdicts),
                   is_sound=all(verdict.sound for verdict in verdicts),
                   memory_mb=idle_mb, repair_s=repair_s,
                   idle_cores=round(idle_cores, 2), failover_cores=round(failover_cores, 2))


def print_results(results: dict[int, list[Run]]) -> None:
    last = {count: [run.outages_ms[-1] for run in runs] for count, runs in results.items()}
    print_table(["clusters", "the first", "the median", "the last", "against one", "extra epochs", "writes lost"],
                [[count, format_spread([run.outages_ms[0] for run in runs]),
                  format_spread([statistics.median(run.outages_ms) for run in runs]), format_spread(last[count]),
                  format_ratio(last[count], last[1]), sum(run.extra_epochs for run in runs),
                  f"{sum(run.lost for run in runs)} of {sum(run.acknowledged for run in runs)}"]
                 for count, runs in results.items()])
    print_table(["clusters", "busy cores before", "busy cores during the failover", "largest idle controller, MB"],
                [[count, format_spread([run.idle_cores for run in runs], digits=2),
                  format_spread([run.failover_cores for run in runs], digits=2),
                  format_spread([run.memory_mb for run in runs])] for count, runs in results.items()])
    for count, runs in results.items():
        if repairs := [run.repair_s for run in runs if run.repair_s is not None]:
            print(f"\nSeconds from the host's return until {count} of {count} are healthy: {format_spread(repairs)}")


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev bench clusters", description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("--clusters", type=int, default=16, choices=range(1, 33), metavar="1…32")
    parser.add_argument("--runs", type=count_of, default=10)
    parser.add_argument("--repair", action="store_true", help="then the host returns, and all its servers are rewound")
    options = parser.parse_args()
    print(__doc__.split("\n\n", maxsplit=1)[1])
    print(f"{describe_machine()} Milliseconds until a cluster is writable: median (min–max) of {options.runs} runs.")
    results: dict[int, list[Run]] = {1: [], options.clusters: []}
    for _ in range(options.runs):
        for count, runs in results.items():
            runs.append(measure(count, options.repair))
            print(runs[-1], file=sys.stderr, flush=True)
    print_results(results)
    return int(not all(run.is_sound for runs in results.values() for run in runs))


if __name__ == "__main__":
    sys.exit(main())
