#!/usr/bin/python3
"""Builds random histories on real hosts, restores them to random targets, and judges each result.

A history has 40 restores, and the next one takes the next seed. Ends with 1 after a failure, and with 3, unknown, if no
restore gave any data. The steps of each history are in build/restores/SEED.log.
"""
import argparse
import collections
import multiprocessing
import os
import pathlib
import random
import signal
import subprocess
import sys
import tempfile
import time

from testing.schedule import IN_MEMORY

ROOT = pathlib.Path(__file__).resolve().parent.parent
LOGS = ROOT / "build/restores"
sys.path.insert(0, str(ROOT / "tests"))
os.environ.setdefault("PGREGENT_BUILD", "build")

from lab import packages  # noqa: E402
from lab.hosts import Lab  # noqa: E402
from lab.restores.run import RESTORES, Report, Run, tabulate  # noqa: E402


def play(plan: tuple[int, int, bool]) -> Report:
    seed, restores, keeps_going = plan
    with Lab() as lab, open(LOGS / f"{seed}.log", "w", encoding="utf-8") as log:
        return Run(lab, seed, keeps_going, lambda line: print(line, file=log, flush=True)).play(restores)


def run_isolated() -> int:
    """Runs this command again with mounts of its own, its files in memory, and one installation for all to copy."""
    if "PGREGENT_PACKAGE" not in os.environ:
        subprocess.run(["tools/compile", "build", "installable"], cwd=ROOT, stdout=subprocess.DEVNULL, check=True)
    with tempfile.TemporaryDirectory() as stock, tempfile.TemporaryDirectory() as place:
        os.chmod(place, 0o755)
        environment = {**os.environ, "PGREGENT_PACKAGE": str(packages.built()), "PGREGENT_STOCK": stock}
        prefix = IN_MEMORY
        if os.environ.get("PGREGENT_KEEP"):
            prefix = ["unshare", "--mount", "--propagation", "private"]
        else:
            environment["TMPDIR"] = place
        signal.signal(signal.SIGINT, lambda *_: None)  # The child gets it too, and needs its files until it has ended.
        return subprocess.run([*prefix, sys.executable, *sys.argv], env=environment, check=False).returncode


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev verify restores", description=__doc__)
    parser.add_argument("--restores", type=int, default=200, metavar="N", help="in all histories; default: 200")
    parser.add_argument("--seed", type=int, default=random.randrange(10 ** 6), metavar="S",
                        help="of the first history; default: a new one")
    parser.add_argument("--jobs", type=int, default=min(os.cpu_count() or 1, 4), metavar="N",
                        help="histories at once; default: one for each core, up to 4")
    parser.add_argument("--keep-going", action="store_true", help="go on after a failure, and count them")
    arguments = parser.parse_args()
    if "PGREGENT_STOCK" not in os.environ:
        return run_isolated()

    LOGS.mkdir(exist_ok=True)
    began, reports = time.monotonic(), []
    sizes = [min(RESTORES, left) for left in range(arguments.restores, 0, -RESTORES)]
    print(f"# seeds {arguments.seed} to {arguments.seed + len(sizes) - 1}; their steps go to {LOGS}", flush=True)
    with multiprocessing.Pool(arguments.jobs) as pool:  # Its end stops the histories that still run, with their labs.
        plans = [(seed, size, arguments.keep_going) for seed, size in enumerate(sizes, arguments.seed)]
        for report in pool.imap_unordered(play, plans):
            reports.append(report)
            if report.failures:
                print(report.explain())
            print(f"{'not ok' if report.failures else 'ok'} - seed {report.seed}", flush=True)
            if report.failures and not arguments.keep_going:
                break

    outcomes: collections.Counter[str] = sum((report.outcomes for report in reports), collections.Counter())
    failures = [failure for report in reports for failure in report.failures]
    print(tabulate(outcomes), *(failure.splitlines()[0][:200] for failure in failures), sep="\n")
    print(f"{sum(report.tries for report in reports)} restores, {len(failures)} failures, "
          f"{(time.monotonic() - began) / 60:.1f} minutes; "
          f"a copy or a refusal took {sum(report.seconds for report in reports) / max(outcomes.total(), 1):.1f} s")
    return 1 if failures else 0 if any(outcome.startswith("exact") for outcome in outcomes) else 3


if __name__ == "__main__":
    sys.exit(main())
