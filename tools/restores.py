#!/usr/bin/python3
"""Builds random histories on real hosts, restores them to random targets, and judges each result.

A history has 40 restores, and the next one takes the next seed. Ends with 1 after a failure, and with 3, unknown, if no
restore gave any data. The steps of each history are in build/restores/SEED.log.
"""
import argparse
import collections
import functools
import sys
import time

from testing import campaign

from lab.hosts import Lab
from lab.restores.run import RESTORES, Report, Run, tabulate

LOGS = campaign.ROOT / "build/restores"


def play(keeps_going: bool, plan: tuple[int, int]) -> Report:
    seed, restores = plan
    with Lab() as lab, open(LOGS / f"{seed}.log", "w", encoding="utf-8") as log:
        return Run(lab, seed, keeps_going, lambda line: print(line, file=log, flush=True)).play(restores)


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev verify restores", description=__doc__)
    parser.add_argument("--restores", type=int, default=200, metavar="N", help="in all histories; default: 200")
    campaign.add_options(parser)
    arguments = parser.parse_args()
    campaign.isolate()

    began = time.monotonic()
    plans = campaign.divide(arguments.restores, RESTORES, arguments.seed, LOGS)
    reports = campaign.play_all(functools.partial(play, arguments.keep_going), plans, arguments)
    outcomes: collections.Counter[str] = sum((report.outcomes for report in reports), collections.Counter())
    failures = [failure for report in reports for failure in report.failures]
    print(tabulate(outcomes), *(failure.splitlines()[0][:200] for failure in failures), sep="\n")
    print(f"{sum(report.tries for report in reports)} restores, {len(failures)} failures, "
          f"{(time.monotonic() - began) / 60:.1f} minutes; "
          f"a copy or a refusal took {sum(report.seconds for report in reports) / max(outcomes.total(), 1):.1f} s")
    return 1 if failures else 0 if any(outcome.startswith("exact") for outcome in outcomes) else 3


if __name__ == "__main__":
    sys.exit(main())
