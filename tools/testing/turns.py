"""Divides what runs on request into turns of similar cost. CI takes one of them, which the commit decides."""
import dataclasses
import subprocess
import sys

from testing import ROOT, costs
from testing.jobs import Job, Kind

TURNS = 48


def of_commit() -> int:
    """Commits in a row get the turns in a row."""
    shallow = subprocess.run(["git", "rev-parse", "--is-shallow-repository"], cwd=ROOT, capture_output=True,
                             check=False)
    if shallow.stdout != b"false\n":
        sys.exit("./dev test: turns need a Git clone with all history; in a shallow one, run git fetch --unshallow")
    return int(subprocess.check_output(["git", "rev-list", "--count", "HEAD"], cwd=ROOT)) % TURNS + 1


def weight(job: Job) -> float:
    """About the seconds that one of its parts adds to a run on two cores."""
    cost = costs.expected(job.name)
    seconds = cost.seconds if job.kind is Kind.ALONE else cost.processor_seconds / 2
    return seconds if cost is costs.UNKNOWN else seconds / max(len(job.parts), 1)


def select(jobs: list[Job], turn: int) -> list[Job]:
    """Each part of each job is in exactly one turn: the heaviest go first, each to the lightest turn so far."""
    pieces = [(weight(job), job, part) for job in jobs for part in job.parts or [[]]]
    totals = [0.0] * TURNS
    chosen: dict[str, Job] = {}
    for seconds, job, part in sorted(pieces, key=lambda piece: (-piece[0], piece[1].name)):
        lightest = totals.index(min(totals))
        totals[lightest] += seconds
        if lightest == turn - 1:
            chosen.setdefault(job.name, dataclasses.replace(job, parts=[])).parts.append(part)
    return list(chosen.values())
