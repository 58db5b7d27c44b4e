"""Gives a job control groups of its own, which share the processors among jobs and count its processor time.

Without them Linux shares by process or session, so that a lab which starts a hundred processes starves the others
until their default timeouts expire.
"""
import atexit
import contextlib
import functools
import itertools
import os
import pathlib
import re
import time
from typing import Optional

NUMBERS = itertools.count(1)
CLEAN_UP_S = 40  # A lab's guard may take so long after its test was interrupted.


@functools.cache
def group_of_run(kind: str, option: str) -> Optional[pathlib.Path]:
    """In the hierarchy that is mounted as @kind with @option; None if there is none that we may write to. Within it, an
    idle job gives way only to other jobs, and not to everything on the machine."""
    for line in pathlib.Path("/proc/self/mounts").read_text().splitlines():
        _, path, its_kind, options, *_ = line.split()
        if its_kind == kind and option in options.split(",") and os.access(path, os.W_OK):
            group = pathlib.Path(path, f"pgregent-test-{os.getpid()}")
            group.mkdir(exist_ok=True)
            atexit.register(remove_group, group)
            configure(group, {"cgroup.subtree_control": "+cpu", "cpu.weight": "1000", "cpu.shares": "10240"})
            return group
    return None


def configure(group: pathlib.Path, settings: dict[str, str]) -> None:
    """Those that this kernel and this version of control groups have."""
    for name, value in settings.items():
        with contextlib.suppress(OSError):
            (group / name).write_text(value)


def make_group(name: str, kind: str, option: str) -> Optional[pathlib.Path]:
    parent = group_of_run(kind, option)
    if parent is None:
        return None
    (parent / name).mkdir(exist_ok=True)
    return parent / name


def remove_group(group: pathlib.Path) -> None:
    for place, _, _ in os.walk(group, topdown=False):
        with contextlib.suppress(OSError):
            os.rmdir(place)


class Share:
    def __init__(self, is_idle: bool) -> None:
        name = f"job-{next(NUMBERS)}"
        self.is_idle = is_idle
        self.unified = make_group(name, "cgroup2", "rw")
        self.groups = [group for group in (self.unified, make_group(name, "cgroup", "cpu")) if group]
        self.environment = {"PGREGENT_CGROUP": str(self.unified)} if self.unified else {}
        for group in self.groups if is_idle else ():
            configure(group, {"cpu.weight": "1", "cpu.shares": "2", "cpu.idle": "1"})

    def enter(self) -> None:
        """In the job's first process."""
        os.setsid()
        for group in self.groups:
            (group / "cgroup.procs").write_text("0")
        if self.is_idle:
            os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
            with contextlib.suppress(OSError):
                pathlib.Path("/proc/self/autogroup").write_text("19")

    def processor_seconds(self) -> Optional[float]:
        used = self.unified and re.search(r"usage_usec (\d+)", (self.unified / "cpu.stat").read_text())
        return int(used[1]) / 1e6 if used else None

    def is_empty(self) -> bool:
        return not self.unified or "populated 0" in (self.unified / "cgroup.events").read_text()

    def remove(self) -> bool:
        """False if the job has left processes behind. They are killed."""
        was_empty = self._wait_empty()
        if self.unified and not was_empty:
            configure(self.unified, {"cgroup.kill": "1"})
            self._wait_empty()
        for group in self.groups:
            remove_group(group)
        return was_empty

    def _wait_empty(self) -> bool:
        deadline = time.monotonic() + CLEAN_UP_S
        while not self.is_empty() and time.monotonic() < deadline:
            time.sleep(0.02)
        return self.is_empty()
