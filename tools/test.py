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
from typing import Optional

from testing import LOGS, ROOT, changes, costs, preparations
from testing.jobs import Job
from testing.record import Record
from testing.results import Count
from testing.schedule import Schedule
from testing.suites import CHANGED, ON_REQUEST, PLANS, SUITES

SUITES_HELP = """\
quick, the default       unit and main
ci                       what CI always runs, and changed
changed                  some minutes of the tests on request, first those of what has changed
request                  all tests on request, sim-fresh and fuzz-fresh
all                      everything; tests/all.tsv records the result

CI always runs:
  lint, unit, sim        linters; unit tests; the simulator with fixed seeds
  integration            a scenario for every feature; main has the main ones
  every-version          one failover on each older PostgreSQL
  disk                   power cuts of the Raft log
  jepsen, jepsen-checker mixed faults; the checkers of fault tests

On request:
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
    parser.add_argument("--since", metavar="COMMIT",
                        help="for changed; default: the upstream branch, or else a day before the last commit")
    parser.add_argument("--minutes", type=float, metavar="N", help=f"for changed; default: {changes.MINUTES}")
    parser.add_argument("--continue", action="store_true", dest="continues",
                        help="for all: only the jobs that have not passed yet, or those of --job")
    parser.add_argument("--list", action="store_true", help="print the jobs and their tests, and run none")
    parser.add_argument("--record", action="store_true", help="write the seconds of these jobs to tests/seconds.tsv")
    arguments = parser.parse_args()
    default = ["integration", "integration-request"] if arguments.k else ["all"] if arguments.job else ["quick"]
    arguments.selection = arguments.suites or default
    names = arguments.suites = [name for word in arguments.selection for name in PLANS.get(word, [word])]
    for name in set(names) - {*SUITES, CHANGED}:
        parser.error(f"no suite is called '{name}'; there are: {' '.join([*PLANS, CHANGED, *SUITES])}")
    if (arguments.since or arguments.minutes is not None) and CHANGED not in names:
        parser.error("--since and --minutes go with 'ci' or 'changed'")
    if arguments.k and CHANGED in names:
        parser.error("-k cannot select from 'changed'; leave out the suite to select from all integration tests")
    if arguments.continues and (arguments.suites != list(PLANS["all"]) or arguments.k):
        parser.error("--continue goes with 'all', and not with -k")
    if arguments.record and (arguments.k or {"main", CHANGED} & set(names)):
        parser.error("--record needs whole modules, so it does not go with -k, 'quick', 'main', 'ci' or 'changed'")
    return arguments


def prepare(schedule: Schedule, names: list[str], builds: bool) -> None:
    """Installs the packages while the programs compile. No lab may boot a machine during an installation."""
    suites = [SUITES[name] for word in names for name in (ON_REQUEST if word == CHANGED else [word])]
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
    if CHANGED in arguments.suites:
        base = arguments.since = changes.find_base(arguments.since)[:12]
        print(f"To repeat the tests on request: ./dev test changed --since {base}", flush=True)
        jobs = changes.select([job for name in ON_REQUEST for job in SUITES[name].jobs(())], changes.read_change(base),
                              changes.git("rev-parse", "HEAD^{tree}"),
                              changes.MINUTES if arguments.minutes is None else arguments.minutes)
    for name, suite in SUITES.items():
        if name in arguments.suites:
            jobs += suite.jobs(("-k", arguments.k) if arguments.k else ())
    by_name = {job.name: job for job in jobs}  # A whole module replaces a selection from it.
    for name in set(arguments.job or ()) - by_name.keys():
        sys.exit(f"./dev test: no job is called '{name}'; --list prints the names")
    return list(by_name.values())


def keeps_record(arguments: argparse.Namespace) -> bool:
    return bool(arguments.continues or (arguments.selection == ["all"] and not (arguments.job or arguments.k)))


def narrow(jobs: list[Job], arguments: argparse.Namespace, record: Optional[Record]) -> list[Job]:
    if arguments.job:
        return [job for job in jobs if job.name in arguments.job]
    return [job for job in jobs if not (record and record.has_passed(job.name))]


def command_to_repeat(arguments: argparse.Namespace, jobs: list[Job]) -> str:
    if keeps_record(arguments):
        return "./dev test all --continue"
    options = [("-k", arguments.k), ("--since", arguments.since), ("--minutes", arguments.minutes),
               *(("--job", job.name) for job in jobs)]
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
    selected = select_jobs(arguments)
    record = Record(arguments.continues, {job.name for job in selected}) if keeps_record(arguments) else None
    jobs = narrow(selected, arguments, record)
    if not selected:
        sys.exit("./dev test: no integration test matches; for a unit test, run meson test -C build/asan NAME")
    if arguments.list:
        for job in jobs:
            print(job.name, *(test for part in job.parts for test in part), sep="\n  ")
        return 0

    def note(job: Job) -> None:
        """At once, because a long run may be interrupted."""
        if record and job.read:
            record.enter(job.name, schedule.counts[job.name])
        if arguments.record and job.read and job.name in schedule.costs and not schedule.counts[job.name].failed:
            costs.update(job.name, schedule.costs[job.name])

    with tempfile.TemporaryDirectory(prefix="pgregent-stock-") as stock:
        schedule.exported["PGREGENT_STOCK"] = stock
        schedule.run(preparations.providing({need for job in jobs for need in job.needs}) + jobs, note)
    (LOGS / "seconds.tsv").write_text(costs.tabulate(schedule.costs))
    repeat = command_to_repeat(arguments, [job for job in jobs if schedule.counts[job.name].failed])
    total = summarize(schedule.counts, repeat)
    if record:
        print(record)
    return int(bool(total.failed))


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("./dev test: interrupted")
