"""The suites, and which of them run where. docs/internals/verification.md has the same in words."""
import dataclasses
import sys
from typing import Callable

from testing import modules, results
from testing.jobs import Job, Kind
from testing.modules import FAULTS, INTEGRATION, Test, make_jobs
from testing.preparations import VERSIONS

FAULT_TESTS = "jepsen/test_campaigns.py"
# Valgrind makes a program twenty times slower, so these are the unit tests that race no clock and are short.
MEMCHECK = """position address units schema config record record_timelines core core_choice core_followers core_force
    core_recovery core_request core_suspicion core_switchover core_synchronous core_way_back executor detector
    raftlog_logfile hooks_runner hooks_prepared pg_session log rule daemon documentation certificates raftlog_consensus
    raftlog_store fuzz_corpus schedules conditions""".split()
VALGRIND = "valgrind --quiet --leak-check=full --errors-for-leak-kinds=definite --error-exitcode=99"

Options = tuple[str, ...]  # Of pytest, which select tests.


@dataclasses.dataclass
class Suite:
    packages: str  # Groups of tools/setup.
    jobs: Callable[[Options], list[Job]]
    has_labs: bool = True


def whole(packages: str, *jobs: Job) -> tuple[str, Suite]:
    """A suite that -k cannot select from. It has the name of its first job."""
    return jobs[0].name, Suite(packages, lambda options: [] if options else list(jobs), has_labs=False)


def tool(name: str, packages: str, *command: str) -> tuple[str, Suite]:
    return whole(packages, Job(name, [sys.executable, *command], Kind.COMPUTE, results.read_tap))


def meson(name: str, kind: Kind, build: str, suite: str, *options: str) -> Job:
    command = ["meson", "test", "-C", build, "--no-rebuild", "--print-errorlogs", "--logbase", name, "--suite", suite]
    return Job(name, [*command, *options], kind, results.read_meson, (f"build-{name.partition('+')[0]}",),
               {"CMOCKA_MESSAGE_OUTPUT": "TAP"})


def integration(options: Options, on_request: bool = False) -> list[Test]:
    tests = modules.collect(INTEGRATION, INTEGRATION, *options)
    return [test for test in tests if ("on_request" in test.marks) == on_request]


def main_tests(options: Options) -> list[Job]:
    return make_jobs(modules.collect(INTEGRATION, *modules.containing("main"), "-m", "main and not on_request",
                                     *options))


def on_older_versions(mark: str, options: Options) -> list[Job]:
    tests = [test for test in integration(options) + integration(options, True) if mark in test.marks]
    return [job for version in VERSIONS[:-1] for job in make_jobs(tests, mark, version)]


def newest_frontends(options: Options) -> list[Job]:
    tests = [test for test in integration(options) if test.id.startswith("hooks/") and "test_node" not in test.module]
    return [dataclasses.replace(job, environment={**job.environment, "PGREGENT_FRONTENDS": "sid"},
                                needs=(*job.needs, "newest-frontends"), parts=[sum(job.parts, [])])
            for job in make_jobs(tests, "frontends")]


def fault_tests(marks: str) -> Suite:
    return Suite("lab pytest", lambda options: make_jobs(modules.collect(FAULTS, FAULT_TESTS, "-m", marks, *options)))


SUITES = dict([
    whole("lint", Job("lint", [sys.executable, "tools/lint.py"], Kind.COMPUTE, lambda _log: results.Count(1))),
    whole("unit", meson("unit", Kind.TIMED, "build/asan", "unit", "--no-suite", "pure"),
          meson("unit+pure", Kind.COMPUTE, "build/asan", "pure", "-t", "20")),
    whole("valgrind", meson("valgrind", Kind.TIMED, "build", "unit", "-t", "10", "--wrap", VALGRIND, *MEMCHECK)),
    whole("unit", meson("sim", Kind.COMPUTE, "build", "sim", "-t", "10")),
    tool("sim-fresh", "unit", "tools/sim.py", "--fresh", "60"),
    tool("mutants", "unit", "tools/mutants.py", "--check"),
    tool("conditions", "unit", "tools/conditions.py", "--check"),
    tool("model", "model", "tools/model.py"),
    tool("fuzz", "fuzz", "tools/fuzz.py", "--same", "--seconds", "3"),
    tool("fuzz-fresh", "fuzz", "tools/fuzz.py", "--seconds", "30"),
    whole("disk", Job("disk", ["build/tests/disk/crash_points", "6"], Kind.TIMED, results.read_tap, ("build-disk",))),
    whole("checker", modules.pytest_job("jepsen-checker", Kind.TIMED, FAULTS, "--ignore", FAULT_TESTS)),
    ("main", Suite("machines pytest", main_tests)),
    ("integration", Suite("integration", lambda options: make_jobs(integration(options)))),
    ("integration-request", Suite("integration", lambda options: make_jobs(integration(options, True)))),
    ("every-version", Suite("integration", lambda options: on_older_versions("every_version", options))),
    ("versions", Suite("integration", lambda options: on_older_versions("versions", options))),
    ("frontends", Suite("integration", newest_frontends)),
    ("jepsen", fault_tests("not on_request")),
    ("jepsen-request", fault_tests("on_request")),
])

ALWAYS = ("lint", "unit", "sim", "disk", "jepsen-checker", "integration", "every-version", "jepsen")
ON_REQUEST = ("integration-request", "versions", "frontends", "jepsen-request", "valgrind", "model", "conditions",
              "mutants", "fuzz")
SEARCHES = ("sim-fresh", "fuzz-fresh")  # They draw new seeds, so a second run would not repeat a failure.
CHANGED = "changed"
PLANS = {
    "quick": ("unit", "main"),
    "ci": (*ALWAYS, CHANGED),
    "request": (*ON_REQUEST, *SEARCHES),
    "all": (*ALWAYS, *ON_REQUEST, *SEARCHES),
}
