"""`./dev test` itself: it must run the tests of what has changed, and report every way in which a job can fail."""
import json
import os
import pathlib
import random
import runpy
import shlex
import subprocess
import sys

import pytest

TOOLS = pathlib.Path(__file__).resolve().parents[2] / "tools"
sys.path.insert(0, str(TOOLS))

import tidy_cache  # noqa: E402
from testing import ROOT, areas, changes, costs, suites  # noqa: E402
from testing.jobs import Cost, Job, Kind  # noqa: E402
from testing.record import Record  # noqa: E402
from testing.results import Count, read_pytest  # noqa: E402
from testing.schedule import CORES, find_slowness, has_room  # noqa: E402

# In a process of its own, because a schedule reaps all children.
RUN = """
import pathlib, sys
from testing import jobs, results, schedule
jobs.LOGS = pathlib.Path(sys.argv[1])
plan = schedule.Schedule()
plan.run([jobs.Job("build", ["sh", "-c", sys.argv[2]], unavailable=3),
          jobs.Job("tests", ["sh", "-c", sys.argv[3]], jobs.Kind.TIMED, results.read_tap, ("build",))])
print(plan.counts["tests"])
"""


@pytest.fixture(name="on_request", scope="module")
def fixture_on_request():
    return [job for name in suites.ON_REQUEST for job in suites.SUITES[name].jobs(())]


def choose(jobs, *paths, tests=(), seed="1", minutes=changes.MINUTES):
    return changes.select(jobs, changes.Change(list(paths), set(tests)), seed, minutes)


@pytest.mark.parametrize("seed", range(3))
def test_the_choice_fits_its_time_and_has_each_part_once(monkeypatch, seed):
    draw = random.Random(seed)
    jobs = [Job(f"job{number}", [], draw.choice(list(Kind)), parts=[[str(part)] for part in range(draw.randrange(5))])
            for number in range(80)]
    recorded = {job.name: Cost(draw.randrange(300), draw.randrange(300)) for job in jobs[:60]}
    monkeypatch.setattr(costs, "recorded", lambda: recorded)
    assert {job.name: job.parts for job in choose(jobs, minutes=1e6)} == {job.name: job.parts or [[]] for job in jobs}
    chosen, whole = choose(jobs, minutes=10), {job.name: job for job in jobs}
    assert 570 < sum(changes.Piece(whole[job.name], part).seconds for job in chosen for part in job.parts) <= 600
    assert choose(draw.sample(jobs, len(jobs)), minutes=10) == chosen != choose(jobs, seed="2", minutes=10)


def test_every_source_and_every_test_on_request_has_an_area(on_request):
    sources = changes.git("ls-files", "*.[ch]", ":!tests", ":!bench").split()
    known = [areas.PROOFS, *areas.AREAS.values()]
    assert [path for path in sources if not any(area.has_source(path) for area in known)] == []
    assert [job.name for job in on_request if not any(area.has_job(job) for area in known)] == []


def test_a_change_meets_its_own_tests(on_request):
    def modules(jobs):
        return {job.name.partition("+")[0] for job in jobs}

    everything = [str(path.relative_to(ROOT)) for path in (ROOT / "agent").rglob("*.c")]
    assert {"model", "mutants"} <= modules(choose(on_request, *everything, "controller/core/choice.c"))
    chosen = modules(choose(on_request, "agent/upgrade/convert.c", "setup/patroni/keys.c", minutes=3))
    assert {"test_major_upgrade", "test_major_upgrade_faults"} & chosen
    function = "test_host_of_the_primary_is_lost"
    chosen = choose(on_request, "tests/integration/test_major_upgrade_faults.py", tests=[function], minutes=2)
    assert sum(function in test for job in chosen for part in job.parts for test in part) == 2


def test_a_continued_run_repeats_what_has_not_passed(tmp_path):
    path, jobs = tmp_path / "all.tsv", {"passes", "fails", "skipped", "interrupted"}
    record = Record(False, jobs | {"removed"}, path)
    for job, count in {"passes": Count(2), "fails": Count(1, ["a"]), "skipped": Count(skipped=[("needs root", "b")]),
                       "removed": Count(5)}.items():
        record.enter(job, count)
    record = Record(True, jobs, path)
    assert [job for job in jobs if record.has_passed(job)] == ["passes"]
    record.enter("fails", Count(2))
    assert str(Record(True, jobs, path)) == "all.tsv has 3 of 4 jobs: 4 passed, 0 failed, 1 skipped"
    assert Record(True, jobs, path).rows["fails"].failed_runs == 1
    assert not Record(False, jobs, path).has_passed("passes")


@pytest.mark.parametrize("preparation, tests, summary", [
    ("true", "echo ok 1", "1 passed, 0 failed, 0 skipped"),
    ("true", "echo ok 1; echo not ok 2", "1 passed, 1 failed, 0 skipped"),
    ("true", "echo ok 1; kill -KILL $$", "1 passed, 1 failed, 0 skipped"),
    ("true", "true", "0 passed, 1 failed, 0 skipped"),
    ("false", "echo ok 1", "0 passed, 1 failed, 0 skipped"),
    ("exit 3", "echo ok 1", "0 passed, 0 failed, 1 skipped"),
], ids=["passes", "fails", "crashes", "empty", "unprepared", "unavailable"])
def test_a_job_passes_only_if_its_tests_ran(tmp_path, preparation, tests, summary):
    output = subprocess.check_output([sys.executable, "-c", RUN, tmp_path, preparation, tests], text=True,
                                     env={**os.environ, "PYTHONPATH": str(TOOLS)})
    assert output.splitlines()[-1] == summary


@pytest.mark.parametrize("kind", Kind)
def test_nothing_runs_beside_a_job_that_must_be_alone(kind):
    alone, other = Job("alone", [], Kind.ALONE), Job("other", [], kind)
    assert has_room(other, [], 1) and not has_room(alone, [other], 1) and not has_room(other, [alone], 1)


def test_a_slow_machine_runs_fewer_labs(monkeypatch):
    monkeypatch.setattr(costs, "recorded", lambda: {"lab": Cost(100, 40)})
    monkeypatch.setattr("testing.schedule.TIMED_JOBS", CORES + 1)
    lab = Job("lab", [], Kind.TIMED)
    for processor_seconds, fits in (20, True), (40, True), (100, False):
        slowness = find_slowness({"lab": Cost(100, processor_seconds), "new": Cost(500, 500)})
        assert has_room(lab, [lab] * CORES, slowness) == fits
        assert has_room(lab, [lab] * (CORES - 1), slowness)


def test_the_summary_says_why_a_test_failed(tmp_path):
    (tmp_path / "job.xml").write_text('<testcase name="test_a"><failure message="assert 1&#10;== 2"/></testcase>')
    assert read_pytest(tmp_path / "job.log").failed == ["test_a\n    assert 1 == 2"]


def test_a_verdict_of_clang_tidy_depends_on_all_its_inputs(monkeypatch, tmp_path):
    def verdict(source="int a;", header="int b;", option="-O0", linter=b"14"):
        (tmp_path / "a.c").write_text(f'#include "a.h"\n{source}\n')
        (tmp_path / "a.h").write_text(header)
        (tmp_path / "compile_commands.json").write_text(
            json.dumps([{"file": "a.c", "command": f"ccache cc {option} -MD -o a.o -c a.c"}]))
        monkeypatch.setattr(tidy_cache, "describe_linter", lambda: linter)
        tidy_cache.read_commands.cache_clear()
        return tidy_cache.verdict_file(".", "a.c")

    monkeypatch.setattr(tidy_cache, "ROOT", tmp_path)
    assert verdict() == verdict() is not None
    assert len({verdict(), verdict(source=""), verdict(header=""), verdict(option="-O2"), verdict(linter=b"15")}) == 5
    assert verdict(header='#include "missing.h"') is None


def test_the_command_after_a_failure_selects_the_same_jobs(monkeypatch):
    runner = runpy.run_path(str(TOOLS / "test.py"))
    monkeypatch.setattr(sys, "argv", ["test.py", "unit", "sim"])
    arguments = runner["parse_arguments"]()
    failed = runner["select_jobs"](arguments)[1:]
    monkeypatch.setattr(sys, "argv", shlex.split(runner["command_to_repeat"](arguments, failed))[1:])
    arguments = runner["parse_arguments"]()
    assert failed and runner["narrow"](runner["select_jobs"](arguments), arguments, None) == failed
