"""tests/all.tsv: the result of `./dev test all`. A job's row is written when it ends, so the run can be continued."""
import pathlib
import subprocess
import time
from typing import NamedTuple

from testing import ROOT
from testing.results import Count

PATH = ROOT / "tests/all.tsv"


class Row(NamedTuple):
    job: str
    commit: str  # With "+" if the files differed from it.
    day: str
    passed: int
    failed: int
    skipped: int
    failed_runs: int  # Of this job, since the whole run began.


def describe_commit() -> str:
    def git(*arguments: str) -> str:
        return subprocess.check_output(["git", *arguments], cwd=ROOT, text=True).strip()

    changed = git("status", "--porcelain", "--", ":!tests/*.tsv", ":!jepsen/ledger.jsonl")
    return git("rev-parse", "--short=8", "HEAD") + "+" * bool(changed)


class Record:
    def __init__(self, continues: bool, jobs: set[str], path: pathlib.Path = PATH) -> None:
        self.path, self.jobs, self.commit = path, jobs, describe_commit()
        lines = path.read_text().splitlines()[1:] if continues and path.exists() else []
        self.rows = {job: Row(job, commit, day, *map(int, counts))
                     for job, commit, day, *counts in (line.split("\t") for line in lines) if job in jobs}

    def has_passed(self, job: str) -> bool:
        return job in self.rows and self.rows[job].passed > 0 and not self.rows[job].failed

    def enter(self, job: str, count: Count) -> None:
        failed_runs = (self.rows[job].failed_runs if job in self.rows else 0) + bool(count.failed)
        self.rows[job] = Row(job, self.commit, time.strftime("%F", time.gmtime()), count.passed, len(count.failed),
                             len(count.skipped), failed_runs)
        lines = ["\t".join(map(str, row)) + "\n" for row in [Row._fields, *sorted(self.rows.values())]]
        self.path.with_suffix(".new").write_text("".join(lines))
        self.path.with_suffix(".new").replace(self.path)

    def __str__(self) -> str:
        passed, failed, skipped = (sum(getattr(row, name) for row in self.rows.values())
                                   for name in ("passed", "failed", "skipped"))
        return (f"{self.path.name} has {len(self.rows)} of {len(self.jobs)} jobs: {passed} passed, "
                f"{failed} failed, {skipped} skipped")
