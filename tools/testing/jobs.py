"""A job is one command: a preparation, a suite, or the tests of one module."""
import dataclasses
import enum
import pathlib
import re
from typing import Callable, Optional

from testing import LOGS
from testing.results import Count


class Kind(enum.Enum):
    PREPARE = enum.auto()  # Other jobs wait for it, so it takes the place of a timed job that keeps a core busy.
    COMPUTE = enum.auto()  # It races no clock, so it gets only the processor time that the others leave.
    TIMED = enum.auto()  # It runs programs with timeouts. Each such job gets an equal share of the processors.
    ALONE = enum.auto()  # Its verdict depends on the load of the whole machine.


@dataclasses.dataclass
class Job:
    name: str
    command: list[str]
    kind: Kind = Kind.PREPARE
    read: Optional[Callable[[pathlib.Path], Count]] = None  # From its log. A preparation has no tests.
    needs: tuple[str, ...] = ()  # Names of preparations.
    environment: dict[str, str] = dataclasses.field(default_factory=dict)
    parts: list[list[str]] = dataclasses.field(default_factory=list)  # More arguments. Each list also works alone.
    exports: tuple[str, ...] = ()  # Variables in which later jobs get the packages that it has made.
    unavailable: Optional[int] = None  # With this exit code, the jobs that need it are skipped and do not fail.
    needs_root: bool = False
    in_memory: bool = False  # Where its temporary files are.

    @property
    def log(self) -> pathlib.Path:
        return LOGS / (re.sub(r"[^\w+-]+", "-", self.name) + ".log")


@dataclasses.dataclass(frozen=True)
class Cost:
    seconds: float
    processor_seconds: float

    @property
    def load(self) -> float:
        return self.processor_seconds / max(self.seconds, 1)
