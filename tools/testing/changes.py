"""Chooses the tests on request for which CI has time. Those of what has changed come first.

The choice depends only on the commits and tests/seconds.tsv, so the same commit gets the same tests everywhere.
"""
import dataclasses
import itertools
import random
import re
import subprocess
import sys
from typing import NamedTuple, Optional

from testing import ROOT, costs
from testing.areas import AREAS, PROOFS, Area
from testing.jobs import Job, Kind

MINUTES = 3
DAY_S = 86400


class Change(NamedTuple):
    paths: list[str]  # The most recently changed first.
    tests: set[str]  # The names of test functions.


class Piece(NamedTuple):
    job: Job
    part: list[str]

    @property
    def seconds(self) -> float:
        """About what it adds to a run on two cores."""
        cost = costs.expected(self.job.name)
        seconds = cost.seconds if self.job.kind is Kind.ALONE else cost.processor_seconds / 2
        return seconds if cost is costs.UNKNOWN else seconds / max(len(self.job.parts), 1)

    def is_in(self, path: str) -> bool:
        return any(test.partition("::")[0] == path for test in self.part)

    def has_any(self, functions: set[str]) -> bool:
        return any(re.sub(r".*?::|\[.*", "", test) in functions for test in self.part)


def git(*arguments: str) -> str:
    """Empty after an error."""
    return subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, text=True, errors="replace",
                          check=False).stdout.strip()


def find_base(since: Optional[str]) -> str:
    """By default the commit that the upstream branch has too. If that is this one, the last of the day before it."""
    head, upstream = git("rev-parse", "HEAD"), git("merge-base", "HEAD", "@{upstream}")
    if git("rev-parse", "--is-shallow-repository") != "false":
        sys.exit("./dev test: this needs a Git clone with all history; in a shallow one, run git fetch --unshallow")
    if since:
        return git("rev-parse", "--verify", "--quiet", f"{since}^{{commit}}") or sys.exit(
            f"./dev test: there is no commit '{since}'")
    if upstream and upstream != head:
        return upstream
    return git("rev-list", "-1", f"--before={int(git('log', '-1', '--format=%ct')) - DAY_S}", "HEAD") or head


def read_change(base: str) -> Change:
    """With what is not committed yet."""
    paths = git("diff", "--name-only", "HEAD") + "\n" + git("log", "--format=", "--name-only", f"{base}..HEAD")
    tests = re.findall(r"^(?:@@.* |\+)def (test_\w+)", git("diff", "-U0", base, "--", "*.py"), re.MULTILINE)
    return Change(list(dict.fromkeys(paths.split())), set(tests))


def rank(pieces: list[Piece], change: Change) -> list[Piece]:
    """The proofs; then each changed module and area by turns, so that all get a share; then the rest."""
    def of(area: Area) -> list[Piece]:
        return [piece for piece in pieces if area.has_job(piece.job)]

    queues: dict[str, list[Piece]] = {}
    for path in change.paths:
        queues[path] = sorted((piece for piece in pieces if piece.is_in(path)),
                              key=lambda piece: not piece.has_any(change.tests))
        queues.update({name: of(area) for name, area in AREAS.items() if area.has_source(path)})
    proofs = of(PROOFS) if any(map(PROOFS.has_source, change.paths)) else []
    return [*proofs, *filter(None, itertools.chain(*itertools.zip_longest(*queues.values()))), *pieces]


def select(jobs: list[Job], change: Change, seed: str, minutes: float) -> list[Job]:
    """@seed orders pieces of the same rank, so that each commit tries other ones."""
    pieces = [Piece(job, part) for job in sorted(jobs, key=lambda job: job.name) for part in job.parts or [[]]]
    random.Random(seed).shuffle(pieces)
    chosen: dict[str, Job] = {}
    left = 60 * minutes
    for piece in rank(pieces, change):
        job = chosen.get(piece.job.name) or dataclasses.replace(piece.job, parts=[])
        if piece.part not in job.parts and piece.seconds <= left:
            left -= piece.seconds
            job.parts.append(piece.part)
            job.parts.sort(key=(piece.job.parts or [[]]).index)
            chosen[job.name] = job
    return list(chosen.values())
