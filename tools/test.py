#!/usr/bin/python3
"""Runs tests side by side. Prints a line for each job, the output of those that fail, and the counts."""
import argparse
import itertools
import os
import shlex
import signal
import subprocess
import sys
import tempfile

from testing import LOGS, ROOT, costs, preparations, turns
from testing.jobs import Job
from testing.results import Count
from testing.schedule import Schedule
from testing.suites import IN_TURNS, PLANS, SUITES, TURN

SUITES_HELP = """\
quick, the default       unit and main
ci                       what CI always runs, and turn
turn                     this commit's part of what CI runs in turns
request                  all turns, sim-fresh and fuzz-fresh
all                      everything

CI always runs:
  lint, unit, sim        linters; unit tests; the simulator with fixed seeds
  integration            a scenario for every feature; main has the main ones
  every-version          one failover on each older PostgreSQL
  disk                   power cuts of the Raft log
  jepsen, jepsen-checker mixed faults; the checkers of fault tests

CI runs in turns:
  integration-request    the variations of those scenarios
  versions               more scenarios on each older PostgreSQL
  frontends              hooks with the newest PgBouncer and HAProxy
  jepsen-request         more fault tests
  valgrind, model, conditions, mutants, fuzz: see docs/internals/verification.md

sim-fresh and fuzz-fresh draw new seeds, so CI does not run them."""


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="./dev test", description=__doc__, epilog=SUITES_HELP,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("suites", nargs="*", metavar="SUITE", help="any of those below")
    parser.add_argument("-k", metavar="EXPRESSION",
                        help="only the tests that pytest selects by this; without a suite, of all integration tests")
    parser.add_argument("--job", action="append", metavar="NAME",
                        help="only this job, as --list names it; it can be given more than once")
    parser.add_argument("--turn", type=int, metavar="N", help=f"from 1 to {turns.TURNS}, instead of the commit's turn")
    parser.add_argument("--list", action="store_true", help="print the jobs and their tests, and run none")
    parser.add_argument("--record", action="store_true", help="write the seconds of these jobs to tests/seconds.tsv")
    arguments = parser.parse_args()
    default = ([TURN] if arguments.turn else ["integration", "integration-request"] if arguments.k else
               ["all"] if arguments.job else ["quick"])
    arguments.selection = arguments.suites or default
    names = arguments.suites = [name for word in arguments.selection for name in PLANS.get(word, [word])]
    for name in set(names) - {*SUITES, TURN}:
        parser.error(f"no suite is called '{name}'; there are: {' '.join([*PLANS, TURN, *SUITES])}")
    if arguments.turn is not None and not (1 <= arguments.turn <= turns.TURNS and TURN in names):
        parser.error(f"--turn takes a number from 1 to {turns.TURNS}, and goes with 'ci' or 'turn'")
    if arguments.k and TURN in names:
        parser.error("-k cannot select from a turn; leave out the suite to select from all integration tests")
    if arguments.record and (arguments.k or {"main", TURN} & set(names)):
        parser.error("--record needs whole modules, so it does not go with -k, 'quick', 'main', 'ci' or 'turn'")
    return arguments


def prepare(schedule: Schedule, names: list[str], builds: bool) -> None:
    """Installs the packages while the programs compile. No lab may boot a machine during an installation."""
    suites = [SUITES[name] for word in names for name in (IN_TURNS if word == TURN else [word])]
    packages = Job("debian-packages", ["tools/setup", *sorted({name for it in suites for name in it.packages.split()})])
    version = os.environ.get("PGREGENT_PG") or str(preparations.VERSIONS[-1])
    server, needs = f"postgres-{version}", set()
    if builds and any(suite.has_labs for suite in suites):
        if " " in str(ROOT):  # Hooks split HOOK_SSH, which names a file of the lab, into words.
            sys.exit(f"./dev test: move the clone to a path without spaces; it is in {ROOT}")
        if not preparations.providing({server}):
            sys.exit(f"./dev test: PGREGENT_PG must be one of {', '.join(map(str, preparations.VERSIONS))}")
        if subprocess.run(["tools/setup", "unit", "unpack"], cwd=ROOT, check=False).returncode:
            sys.exit("./dev test: packages are missing")
        needs = {"build", server}
    schedule.run([packages, *preparations.providing(needs)])
    if any(count.failed for count in schedule.counts.values()):
        sys.exit("./dev test: the preparations failed")
    if needs and not schedule.counts[server].skipped:
        os.environ["PGREGENT_PG"] = version
    elif needs and (os.environ.get("PGREGENT_PG") or os.environ.get("CI")):
        sys.exit(f"./dev test: PostgreSQL {version} is not available; see {LOGS / server}.log")
    elif needs:
        print(f"PostgreSQL {version} is not available, so the tests use the installed release.")


def select_jobs(arguments: argparse.Namespace) -> list[Job]:
    jobs = []
    if TURN in arguments.suites:
        turn = arguments.turn = arguments.turn or turns.of_commit()
        print(f"Turn {turn} of {turns.TURNS}. To repeat it: ./dev test --turn {turn}", flush=True)
        jobs = turns.select([job for name in IN_TURNS for job in SUITES[name].jobs(())], turn)
    for name, suite in SUITES.items():
        if name in arguments.suites:
            jobs += suite.jobs(("-k", arguments.k) if arguments.k else ())
    by_name = {job.name: job for job in jobs}  # A whole module replaces a selection from it.
    for name in set(arguments.job or ()) - by_name.keys():
        sys.exit(f"./dev test: no job is called '{name}'; --list prints the names")
    return [job for name, job in by_name.items() if name in (arguments.job or by_name)]


def command_to_repeat(arguments: argparse.Namespace, jobs: list[Job]) -> str:
    options = [("-k", arguments.k), ("--turn", arguments.turn), *(("--job", job.name) for job in jobs)]
    return shlex.join(["./dev", "test", *arguments.selection,
                       *(str(word) for option in options if option[1] for word in option)])


def summarize(counts: dict[str, Count], repeat: str) -> Count:
    total = sum(counts.values(), Count())
    for reason, skipped in itertools.groupby(sorted(total.skipped), key=lambda skip: skip[0]):
        print(f"\nSkipped ({reason}):", *(name for _, name in skipped), sep="\n  ")
    if total.failed:
        print("\nFailed:", *(f"{job}: {test}" for job, count in counts.items() for test in count.failed), sep="\n  ")
        print(f"\nThe logs are in {LOGS.relative_to(ROOT)}. To repeat these jobs:\n  {repeat}")
    print(f"\n{total}")
    return total


def main() -> int:
    arguments = parse_arguments()
    # A shell's background job ignores SIGINT, and the programs under test would inherit that.
    for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, signal.default_int_handler)
    LOGS.mkdir(parents=True, exist_ok=True)
    print(f"Each job prints a line when it ends. Its output is in {LOGS.relative_to(ROOT)} meanwhile.", flush=True)
    schedule = Schedule()
    prepare(schedule, arguments.suites, builds=not arguments.list)
    jobs = select_jobs(arguments)
    if not jobs:
        sys.exit("./dev test: no integration test matches; for a unit test, run meson test -C build/asan NAME")
    if arguments.list:
        for job in jobs:
            print(job.name, *(test for part in job.parts for test in part), sep="\n  ")
        return 0
    with tempfile.TemporaryDirectory(prefix="pgregent-stock-") as stock:
        schedule.exported["PGREGENT_STOCK"] = stock
        schedule.run(preparations.providing({need for job in jobs for need in job.needs}) + jobs)
    (LOGS / "seconds.tsv").write_text(costs.tabulate(schedule.costs))
    if arguments.record:
        passed = [job.name for job in jobs if job.name in schedule.costs and not schedule.counts[job.name].failed]
        costs.TABLE.write_text(costs.tabulate(costs.recorded() | {name: schedule.costs[name] for name in passed}))
    repeat = command_to_repeat(arguments, [job for job in jobs if schedule.counts[job.name].failed])
    return int(bool(summarize(schedule.counts, repeat).failed))


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("./dev test: interrupted")
