"""`./dev test` itself: it must run every test in some turn, and report every way in which a job can fail."""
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
from testing import costs, turns  # noqa: E402
from testing.jobs import Cost, Job, Kind  # noqa: E402
from testing.schedule import has_room  # noqa: E402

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


@pytest.mark.parametrize("seed", range(3))
def test_each_part_is_in_exactly_one_turn(monkeypatch, seed):
    draw = random.Random(seed)
    jobs = [Job(f"job{number}", [], draw.choice(list(Kind)), parts=[[str(part)] for part in range(draw.randrange(5))])
            for number in range(80)]
    recorded = {job.name: Cost(draw.randrange(300), draw.randrange(300)) for job in jobs[:60]}
    monkeypatch.setattr(costs, "recorded", lambda: recorded)
    chosen = [(job.name, part) for turn in range(1, turns.TURNS + 1)
              for job in turns.select(draw.sample(jobs, len(jobs)), turn) for part in job.parts]
    assert sorted(chosen) == sorted((job.name, part) for job in jobs for part in job.parts or [[]])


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
    assert has_room(other, []) and not has_room(alone, [other]) and not has_room(other, [alone])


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
    assert failed and runner["select_jobs"](runner["parse_arguments"]()) == failed
