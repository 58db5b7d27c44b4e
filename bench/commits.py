"""What synchronous commits cost: ./dev bench commits [--clients N,…] [--seconds N] [--runs N]

pgbench runs its TPC-B-like transaction, with prepared statements, directly on the primary of three managed servers. The
cluster alternates between `durability.acks: 1` and `acks: 0`, which is asynchronous replication to the same two
standbys. The scale is the largest number of clients, as pgbench's manual asks, and no client has a network delay.
"""
import argparse
import collections
import dataclasses
import itertools
import os
import pathlib
import re
import statistics
import sys

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT / "tests"))
os.environ.setdefault("PGREGENT_BUILD", str(ROOT / "build"))

from contenders.datasets import make_dataset  # noqa: E402
from contenders.figures import count_of, describe_machine, format_ratio, format_spread, print_table  # noqa: E402
from contenders.regent import Regent  # noqa: E402
from contenders.site import PROFILES, Site  # noqa: E402
from lab import postgres  # noqa: E402
from lab.hosts import wait_for  # noqa: E402

MODES = {0: "asynchronous", 1: "`acks: 1`"}
# No run meets a checkpoint, and a standby that falls behind keeps its WAL.
SETTINGS = {"shared_buffers": "1GB", "max_wal_size": "8GB", "checkpoint_timeout": "1h", "max_slot_wal_keep_size": "8GB"}
WARM_UP_S = 2
HISTORY_ROWS = "SELECT count(*) FROM pgbench_history"


@dataclasses.dataclass
class Run:
    tps: float
    mean_ms: float
    p99_ms: float


class Bench:
    def __init__(self, site: Site) -> None:
        self.site, self.primary = site, site.servers[0]
        self.acknowledged = 0
        for server in site.servers:
            server.configure(**SETTINGS)
            server.stop()
            server.start()
        self.regent = Regent(site)

    def set_acks(self, acks: int) -> None:
        self.regent.group.apply(*self.site.servers, durability={"acks": acks})
        wait_for(lambda: bool(self.primary.value("SHOW synchronous_standby_names")) == bool(acks),
                 f"commits wait for {acks} standbys", every=0.2)
        self.regent.wait_healthy()

    def run_pgbench(self, clients: int, seconds: int) -> Run:
        logs = self.site.client.directory
        done = self.site.client.run([postgres.program("pgbench"), f"--client={clients}", f"--time={seconds}",
                                     "--protocol=prepared", "--no-vacuum", "--log", f"--log-prefix={logs}/latencies",
                                     self.primary.dsn()], timeout=seconds + 120)
        assert done.returncode == 0, done.stderr
        log, = logs.glob("latencies.*")
        latencies_ms = [int(line.split()[2]) / 1000 for line in log.read_text().splitlines()]
        log.unlink()
        self.acknowledged += len(latencies_ms)
        return Run(tps=float(re.findall(r"^tps = ([\d.]+)", done.stdout, re.MULTILINE)[-1]),
                   mean_ms=statistics.fmean(latencies_ms), p99_ms=statistics.quantiles(latencies_ms, n=100)[-1])

    def measure(self, clients: int, seconds: int) -> Run:
        self.site.level(self.primary)
        self.run_pgbench(clients, WARM_UP_S)
        return self.run_pgbench(clients, seconds)

    def count_lost(self) -> int:
        """The acknowledged transactions that one of the servers lacks."""
        self.site.level(self.primary)
        rows = min(server.value(HISTORY_ROWS, dbname="app") for server in self.site.servers)
        return max(0, self.acknowledged - int(rows))


def measure_profile(profile: str, options: argparse.Namespace) -> int:
    """Prints its table, and returns the number of lost commits."""
    site = Site(profile, make_dataset(max(options.clients)))
    results: dict[tuple[int, int], list[Run]] = collections.defaultdict(list)
    with site.lab:
        bench = Bench(site)
        for number in range(options.runs):
            for acks in sorted(MODES, reverse=number % 2 == 0):  # Neither always meets the newer tables.
                bench.set_acks(acks)
                for clients in options.clients:
                    results[clients, acks].append(bench.measure(clients, options.seconds))
                    print(profile, clients, MODES[acks], results[clients, acks][-1], file=sys.stderr, flush=True)
        lost = bench.count_lost()
    rows = []
    for clients, acks in itertools.product(options.clients, MODES):
        tps, mean_ms, p99_ms = zip(*map(dataclasses.astuple, results[clients, acks]))
        rows.append([clients, MODES[acks], format_spread(tps),
                     format_ratio(tps, [run.tps for run in results[clients, 0]]),
                     format_spread(mean_ms, digits=1), format_spread(p99_ms, digits=1)])
    print(f"\n{profile}: {PROFILES[profile]}. {lost} of {bench.acknowledged} commits lost.")
    print_table(["clients", "commits", "transactions a second", "against asynchronous", "mean latency, ms",
                 "99th percentile, ms"], rows)
    return lost


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev bench commits", description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("--clients", type=lambda text: sorted(set(map(count_of, text.split(",")))), default=[4, 64],
                        metavar="N,…", help="default: 4,64")
    parser.add_argument("--seconds", type=count_of, default=8, help="of each run")
    parser.add_argument("--runs", type=count_of, default=10)
    parser.add_argument("--profile", choices=("local", "distant"), help="default: both")
    options = parser.parse_args()
    print(__doc__.split("\n\n", maxsplit=1)[1])
    print(f"{describe_machine()} Median (min–max) of {options.runs} runs of {options.seconds} s.", flush=True)
    profiles = [options.profile] if options.profile else ["local", "distant"]
    return int(sum(measure_profile(profile, options) for profile in profiles) > 0)


if __name__ == "__main__":
    sys.exit(main())
