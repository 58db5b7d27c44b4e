"""Runs jobs side by side, each as soon as its preparations are done and the machine has room for it."""
import contextlib
import os
import re
import signal
import subprocess
import tempfile
import time
from typing import Callable

from testing import IS_ROOT, ROOT, costs
from testing.jobs import Cost, Job, Kind
from testing.results import Count
from testing.shares import Share

CORES = len(os.sched_getaffinity(0))
# Timed jobs leave room for their peaks, and a few that mostly wait could still all start their servers at once.
TIMED_LOAD, TIMED_JOBS = 0.85 * CORES, min(2 * CORES, 8)
# A lab writes thousands of files before its test begins. The file system ends with the job.
IN_MEMORY = ["unshare", "--mount", "--propagation", "private", "sh", "-c",
             'mount -t tmpfs tmpfs "$TMPDIR" && exec "$@"', "sh"]


class Running:
    def __init__(self, job: Job, exported: dict[str, str]) -> None:
        self.job, self.began = job, time.monotonic()
        self.share = Share(is_idle=job.kind is Kind.COMPUTE)
        self.temporary = tempfile.TemporaryDirectory(prefix="m")
        command = job.command + [word for part in job.parts for word in part]
        environment = {**os.environ, **exported, **job.environment, **self.share.environment}
        if job.in_memory and IS_ROOT and not os.environ.get("PGREGENT_KEEP"):
            command, environment["TMPDIR"] = IN_MEMORY + command, self.temporary.name
        job.log.with_suffix(".xml").unlink(missing_ok=True)
        with job.log.open("w") as log:
            self.process = subprocess.Popen(command, cwd=ROOT, env=environment, stdin=subprocess.DEVNULL, stdout=log,
                                            stderr=log, preexec_fn=self.share.enter)

    def clean_up(self) -> bool:
        with self.temporary:
            return self.share.remove()


def find_slowness(measured: dict[str, Cost]) -> float:
    """How much more processor time the jobs need here than where their costs were recorded."""
    known = measured.keys() & costs.recorded().keys()
    recorded = sum(costs.expected(name).processor_seconds for name in known)
    return max(1, sum(measured[name].processor_seconds for name in known) / max(recorded, 1))


def has_room(job: Job, running: list[Job], slowness: float) -> bool:
    if job.kind is Kind.ALONE or any(other.kind is Kind.ALONE for other in running):
        return not running
    alike = [other for other in running if (other.kind is Kind.COMPUTE) == (job.kind is Kind.COMPUTE)]
    if job.kind is Kind.COMPUTE:
        return len(alike) < CORES
    load = sum(1 if each.kind is Kind.PREPARE else costs.expected(each.name).load for each in (job, *alike))
    return len(alike) < CORES or (len(alike) < TIMED_JOBS and load * slowness <= TIMED_LOAD)


def urgency(job: Job) -> tuple[bool, bool, float]:
    """Preparations keep their order. Of the others the longest come first, so that short ones fill the end."""
    return job.kind is Kind.ALONE, job.read is not None, -costs.expected(job.name).seconds if job.read else 0


class Schedule:
    def __init__(self) -> None:
        self.began = time.monotonic()
        self.counts: dict[str, Count] = {}  # Of the jobs that have ended.
        self.costs: dict[str, Cost] = {}
        self.exported: dict[str, str] = {}
        self._running: dict[int, Running] = {}
        self._whole_labs: dict[str, Cost] = {}
        self._on_end: Callable[[Job], None]

    def run(self, jobs: list[Job], on_end: Callable[[Job], None] = lambda _job: None) -> None:
        self._on_end = on_end
        waiting = sorted((job for job in jobs if job.name not in self.counts), key=urgency)
        try:
            while waiting or self._running:
                before = len(waiting)
                waiting = [job for job in waiting if not self._begin(job)]
                if self._running:
                    self._reap()
                elif len(waiting) == before:
                    raise ValueError(f"{waiting[0].name} needs {waiting[0].needs}, which are not all scheduled")
        finally:
            self._interrupt()

    def _begin(self, job: Job) -> bool:
        """False if it has to wait."""
        if not self.counts.keys() >= set(job.needs):
            return False
        prepared = sum((self.counts[name] for name in job.needs), Count())
        if job.needs_root and not IS_ROOT:
            self.counts[job.name] = Count(skipped=[("needs root", job.name)])
        elif prepared.failed:
            self.counts[job.name] = Count(failed=["not run, because a preparation failed"])
        elif prepared.skipped:
            self.counts[job.name] = Count(skipped=[(prepared.skipped[0][0], job.name)])
        elif has_room(job, [each.job for each in self._running.values()], find_slowness(self._whole_labs)):
            running = Running(job, self.exported)
            self._running[running.process.pid] = running
        else:
            return False
        if job.name in self.counts:
            self._on_end(job)
        return True

    def _reap(self) -> None:
        pid, status, usage = os.wait3(0)
        running = self._running.pop(pid)
        job = running.job
        code = running.process.returncode = os.waitstatus_to_exitcode(status)
        cost = self.costs[job.name] = Cost(time.monotonic() - running.began,
                                           running.share.processor_seconds() or usage.ru_utime + usage.ru_stime)
        if job.kind is Kind.TIMED and "on_request" not in job.name:  # Of the others, CI runs only parts.
            self._whole_labs[job.name] = cost
        count = self.counts[job.name] = judge(job, code)
        if not running.clean_up():
            count.failed.append("it left processes behind")
        output = job.log.read_text(errors="replace")
        self.exported.update(zip(job.exports, re.findall(r"^/.*/build/package/.*$", output, re.MULTILINE)))
        minutes, seconds = divmod(round(time.monotonic() - self.began), 60)
        tests = f"{count.passed:4} passed" if job.read else ""
        print(f"{minutes:3}:{seconds:02} {'FAILED' if count.failed else 'ok':6} {job.name:50} {tests:11} "
              f"{cost.seconds:4.0f} s, processor {cost.processor_seconds:3.0f} s", flush=True)
        if count.failed:
            print(output, flush=True)
        self._on_end(job)

    def _interrupt(self) -> None:
        for pid in self._running:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(pid, signal.SIGTERM)
        while self._running:
            self._running.popitem()[1].clean_up()


def judge(job: Job, code: int) -> Count:
    """A job that ends badly without naming a test, or that has no test, counts as a failure of its own."""
    if code == job.unavailable:
        return Count(skipped=[(f"{job.name} could not be fetched", job.name)])
    count = job.read(job.log) if job.read else Count()
    if not count.failed and (code or (job.read and count == Count())):
        count.failed.append(f"exit code {code} after {count.passed} tests")
    return count
