#!/usr/bin/python3
"""Takes clusters with random traits through random upgrades, restores and repairs under writes, and judges each.

A history has 10 operations, and the next one takes the next seed. Ends with 1 after a failure, and with 3, unknown, if
most operations were refused at first. The steps of each history are in build/operations/SEED.log, and after a
failure the logs of its hosts are beside it.
"""
import argparse
import dataclasses
import functools
import shutil
import sys
import textwrap
import time

from testing import campaign

from lab import pace
from lab.hosts import Lab
from lab.operations.run import LENGTH, OPERATIONS, Plan, Report, Run, is_mostly_refused
from lab.operations.table import tabulate
from lab.operations.traits import TRAITS

LOGS = campaign.ROOT / "build/operations"


def play(template: Plan, keeps_going: bool, history: campaign.Plan) -> Report:
    plan = dataclasses.replace(template, seed=history[0], length=history[1])
    pace.relax()
    with Lab() as lab, open(LOGS / f"{plan.seed}.log", "w", encoding="utf-8") as log:
        report = Run(lab, plan, keeps_going, lambda line: print(line, file=log, flush=True)).play()
        for path in lab.directory.glob("db*/*.log") if report.failures else ():
            shutil.copy(path, LOGS / f"{plan.seed}-{path.parent.name}-{path.name}")
        return report


def split_names(text: str) -> list[str]:
    names = text.split(",")
    if unknown := [name for name in names if name not in OPERATIONS and name not in TRAITS]:
        raise argparse.ArgumentTypeError(f"no operation or trait is called {', '.join(unknown)}; --help lists them")
    return names


def parse_arguments() -> argparse.Namespace:
    names = [textwrap.fill(f"{title}: {', '.join(each)}", 100) for title, each in
             (("operations", OPERATIONS), ("traits", TRAITS))]
    parser = argparse.ArgumentParser(prog="./dev verify operations", description=__doc__, epilog="\n\n".join(names),
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--operations", type=int, default=100, metavar="N", help="in all histories; default: 100")
    parser.add_argument("--releases", type=lambda text: text.split(","), default=[], metavar="OLD[,NEW]",
                        help="of PostgreSQL, such as 16,18; default: drawn")
    parser.add_argument("--steps", type=split_names, default=[], metavar="NAME,…",
                        help="play one history with only these traits and operations, in this order")
    parser.add_argument("--without", type=split_names, default=[], metavar="NAME,…",
                        help="never draw these traits and operations")
    campaign.add_options(parser)
    return parser.parse_args()


def main() -> int:
    arguments = parse_arguments()
    campaign.isolate()

    began = time.monotonic()
    total = 2 * len(arguments.steps) or arguments.operations  # A step may have to set up the backups first.
    histories = campaign.divide(total, total if arguments.steps else LENGTH, arguments.seed, LOGS)
    template = Plan(0, releases=arguments.releases, steps=arguments.steps, without=arguments.without)
    reports = campaign.play_all(functools.partial(play, template, arguments.keep_going), histories, arguments)

    results = [result for report in reports for result in report.results]
    failures = [failure for report in reports for failure in report.failures]
    print(tabulate(results), "", *(failure.splitlines()[0][:200] for failure in failures), sep="\n")
    print(f"{len(results)} operations, {len(failures)} failures, {(time.monotonic() - began) / 60:.1f} minutes")
    if failures:
        return 1
    return 3 if is_mostly_refused(results) else 0


if __name__ == "__main__":
    sys.exit(main())
