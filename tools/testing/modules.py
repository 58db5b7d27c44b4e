"""Makes jobs of the tests that pytest runs: one for each module, build and version of PostgreSQL."""
import dataclasses
import functools
import json
import os
import re
import subprocess
import sys
import tempfile
from typing import Iterable, Optional

from testing import ROOT, results
from testing.jobs import Job, Kind

INTEGRATION, FAULTS = "tests/integration", "jepsen"
PYTEST = [sys.executable, "-m", "pytest", "-p", "pytest_timeout"]
NO_PLUGINS = {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
NONE_SELECTED = 5  # An exit code of pytest.
USES_PACKAGE = re.compile(r"^from (lab|machines)\b.*\b(installation|Machine|packages|containers|vip)\b", re.MULTILINE)


@dataclasses.dataclass
class Test:
    directory: str
    id: str
    marks: list[str]
    needs: list[str]
    shares_state: bool

    @property
    def module(self) -> str:
        return self.id.partition("::")[0]


@functools.cache
def collect(directory: str, *arguments: str) -> list[Test]:
    with tempfile.NamedTemporaryFile("r") as listing:
        environment = {**os.environ, **NO_PLUGINS, "PYTHONPATH": str(ROOT / "tools"), "PGREGENT_LISTING": listing.name}
        done = subprocess.run([*PYTEST, "-p", "testing.listing", "--collect-only", "-qq", *arguments], cwd=ROOT,
                              env=environment, capture_output=True, text=True, check=False)
        if done.returncode not in (0, NONE_SELECTED):
            sys.exit(done.stdout + done.stderr)
        return [Test(directory, **test) for test in json.load(listing)]


def containing(mark: str) -> list[str]:
    """The integration modules that use it. The others may import what is not installed."""
    return [str(path) for path in sorted((ROOT / INTEGRATION).rglob("test_*.py")) if f"mark.{mark}" in path.read_text()]


def pytest_job(name: str, kind: Kind, *arguments: str) -> Job:
    job = Job(name, [*PYTEST, "--durations=5", *arguments], kind, results.read_pytest, environment=dict(NO_PLUGINS))
    job.command.append(f"--junitxml={job.log.with_suffix('.xml')}")
    return job


def make_jobs(tests: Iterable[Test], label: str = "", version: Optional[int] = None) -> list[Job]:
    """@version: of PostgreSQL, instead of the run's own. @label tells them from other jobs of the same modules."""
    groups: dict[str, list[Test]] = {}
    for test in tests:
        words = [test.module.removesuffix(".py"), label, f"pg{version}" if version else "",
                 *(mark for mark in ("own_version", "sanitized", "alone", "on_request") if mark in test.marks)]
        groups.setdefault("+".join(filter(None, words)), []).append(test)
    return [make_job(name, group, version) for name, group in groups.items()]


def make_job(name: str, tests: list[Test], version: Optional[int]) -> Job:
    first = tests[0]
    job = pytest_job(name, Kind.ALONE if "alone" in first.marks else Kind.TIMED)
    needs = {"build", *(need for test in tests for need in test.needs)}
    if USES_PACKAGE.search((ROOT / first.directory / first.module).read_text()):
        needs.add("package")
    if "sanitized" in first.marks:
        job.environment["PGREGENT_BUILD"] = "build/asan"
        needs.add("build-sanitized")
    if version:
        job.environment["PGREGENT_PG"] = str(version)
        needs.add(f"postgres-{version}")
    elif "own_version" in first.marks:
        job.environment["PGREGENT_PG"] = ""
    together = [f"{test.directory}/{test.id}" for test in tests if test.shares_state]
    job.parts = [[f"{test.directory}/{test.id}"] for test in tests if not test.shares_state]
    job.parts += [together] if together else []  # Last, since their lab runs until the job ends.
    job.needs = tuple(sorted(needs))
    job.in_memory, job.needs_root = first.directory == INTEGRATION, first.directory == FAULTS
    return job
