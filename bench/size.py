"""Whether a failover takes longer on a large database: ./dev bench size [--profile NAME] [--runs N]

Two clusters take turns at having their primary's postmaster killed, while a client writes a row every 5 ms through
PgBouncer. One has the database of `./dev bench failover`, and the other a larger one with many relations. The client
goes on until the old primary has been repaired, so a stall from that repair shows too.
"""
import argparse
import contextlib
import itertools
import os
import pathlib
import statistics
import sys
import time
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT / "tests"))
os.environ.setdefault("PGREGENT_BUILD", str(ROOT / "build"))

from contenders.datasets import make_dataset  # noqa: E402
from contenders.figures import count_of, describe_machine, format_ratio, format_spread, print_table  # noqa: E402
from contenders.regent import PHASES, Regent  # noqa: E402
from contenders.site import PROFILES, Site  # noqa: E402
from lab.hosts import wait_for  # noqa: E402

USUAL_SCALE = 10
Runs = list[dict[str, int]]


class RepairedRegent(Regent):
    """Its runs also have the longest "stall" after the new primary's first commit, and when it was "healthy"."""

    def kill(self, old: Any) -> None:
        self.killed = time.monotonic()
        old.kill()
        time.sleep(2)  # Polling would slow down the failover.
        wait_for(lambda: self.group.status()["primary"] != old.name, "a new primary", every=0.5)
        self.wait_healthy()
        self.healthy = time.monotonic()

    def finish(self, old: Any, began: float, resumed: float) -> dict[str, float]:
        ends = sorted(each.end for each in self.operations
                      if each.kind == "ok" and each.end > self.killed and each.server != old.address)
        stall = max((later - earlier for earlier, later in itertools.pairwise(ends)), default=0)
        return {**super().finish(old, began, resumed), "stall": stall, "healthy": self.healthy - self.killed}


def print_results(results: dict[str, Runs], losses: dict[str, tuple[int, int]]) -> None:
    def values(name: str, key: str) -> list[int]:
        return [run[key] for run in results[name]]

    print_table(["database", "longest gap", "against the usual", "longest later gap", "healthy again", "writes lost"],
                [[name, format_spread(values(name, "gap")), format_ratio(values(name, "gap"), values("usual", "gap")),
                  format_spread(values(name, "stall")), format_spread(values(name, "healthy")),
                  "{} of {}".format(*losses[name])] for name in results])
    phases = [*PHASES, "route"]
    print_table(["database", *phases],
                [[name, *(round(statistics.median(values(name, phase))) for phase in phases)] for name in results])


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev bench size", description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("--profile", choices=("local", "production"), default="production")
    parser.add_argument("--runs", type=count_of, default=10)
    parser.add_argument("--scale", type=count_of, default=10 * USUAL_SCALE, help="pgbench's, of the large database")
    parser.add_argument("--relations", type=count_of, default=10_000, help="its further tables and indexes")
    options = parser.parse_args()
    print(__doc__.split("\n\n", maxsplit=1)[1])
    print(f"{options.profile}: {PROFILES[options.profile]}. Usual: pgbench's scale {USUAL_SCALE}. "
          f"Large: scale {options.scale}, and {options.relations:,} more relations.\n"
          f"{describe_machine()} Milliseconds: median (min–max) of {options.runs} runs.", flush=True)
    datasets = {"usual": make_dataset(USUAL_SCALE), "large": make_dataset(options.scale, options.relations)}
    with contextlib.ExitStack() as labs:
        contenders = {}
        for name, dataset in datasets.items():
            site = Site(options.profile, dataset)
            labs.enter_context(site.lab)
            contenders[name] = RepairedRegent(site)
        results: dict[str, Runs] = {name: [] for name in contenders}
        for _, name in itertools.product(range(options.runs), contenders):
            results[name].append(contenders[name].run("kill"))
            print(name, results[name][-1], file=sys.stderr, flush=True)
        losses = {name: contender.count_lost() for name, contender in contenders.items()}
    print_results(results, losses)
    return int(any(lost for lost, _ in losses.values()))


if __name__ == "__main__":
    sys.exit(main())
