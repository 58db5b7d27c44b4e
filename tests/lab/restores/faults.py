"""One file of the repository is missing or damaged for a while. The kinds of files are read off their names."""
import collections
import contextlib
import dataclasses
import os
import random
import re
import subprocess
from collections.abc import Iterator

from lab.repositories import SharedPath
from lab.restores.targets import Target

HARMS = ("missing", "missing", "damaged", "altered", "altered", "cut short")
SEGMENT = re.compile(r"/([0-9A-F]{24})-[0-9a-f]{40}")
LABEL = re.compile(r"\d{8}-\d{6}F(_\d{8}-\d{6}[DI])?")


@dataclasses.dataclass
class Fault:
    name: str
    harm: str
    seed: float

    def __str__(self) -> str:
        return f"{self.name} is {self.harm}"

    @property
    def segment(self) -> str:
        found = SEGMENT.search(self.name)
        return found[1] if found else ""

    def discredits(self, target: Target) -> bool:
        """Whether pgregent may since avoid the backup of @target."""
        return bool(self.segment or LABEL.search(self.name)) and is_needed(self.name, target)


def is_backup_data(name: str) -> bool:
    return name.startswith("backup/") and name.count("/") > 3


def find_kind(name: str) -> str:
    """The name without its numbers. All data files of a backup are of one kind."""
    name = "/".join(name.split("/")[:4]) if is_backup_data(name) else name
    return re.sub(r"[0-9A-Fa-f]*\d[0-9A-Fa-f]*", "#", LABEL.sub("#", name))


def is_needed(name: str, target: Target) -> bool:
    """Whether a restore from the target's own backup may read it."""
    backup = target.moment.backup
    if segment := SEGMENT.search(name):
        timelines = {moment.timeline for moment in target.line} | {target.timeline}
        timeline, number = int(segment[1][:8], 16), segment[1][8:]
        return timeline in timelines and backup.segment[8:] <= number <= target.moment.segment[8:]
    if history := re.search(r"/([0-9A-F]{8})\.history", name):
        return int(history[1], 16) <= target.timeline
    label = LABEL.search(name)
    return not label or backup.label.startswith(label[0])


def choose_fault(names: list[str], target: Target, chance: random.Random, harms: tuple[str, ...] = HARMS) -> Fault:
    kinds = collections.defaultdict(list)
    for name in names:
        if not name.endswith(".tmp"):
            kinds[find_kind(name)].append(name)
    # Most kinds are pgBackRest's own lists, but segments and the files beside their directories steer recovery.
    weights = [12 if SEGMENT.search(files[0]) else 6 if kind.startswith("archive/") and kind.count("/") == 3 else 1
               for kind, files in kinds.items()]
    harm, seed, draw = chance.choice(harms), chance.random(), chance.random()
    files, = chance.choices(list(kinds.values()), weights)
    needed = [name for name in files if is_needed(name, target)] or files
    # The loss of the last one looks like the end of the archive.
    return Fault(needed[-1] if draw < 0.5 else chance.choice(needed if draw < 0.85 else files), harm, seed)


def zstd(content: bytes, *options: str) -> bytes:
    return subprocess.run(["zstd", "-cq", *options], input=content, stdout=subprocess.PIPE, check=True).stdout


def spoil(fault: Fault, content: bytes) -> bytes:
    """An "altered" file has one other bit in its content, and still decompresses."""
    is_packed = fault.harm == "altered" and fault.name.endswith(".zst")
    content = zstd(content, "-d") if is_packed else content
    at = int(fault.seed * len(content.rstrip(b"\0")))
    if fault.harm == "cut short":
        return content[:at]
    length, mask = (1, 0x01) if fault.harm == "altered" else (16, 0xff)
    content = content[:at] + bytes(byte ^ mask for byte in content[at:at + length]) + content[at + length:]
    return zstd(content, "--no-check") if is_packed else content


@contextlib.contextmanager
def suffering(repository: SharedPath, fault: Fault) -> Iterator[None]:
    """The file keeps its time. It is put back at the end, unless pgregent has written it anew."""
    path, good = repository.directory / fault.name, repository.read(fault.name)
    times = path.stat().st_atime_ns, path.stat().st_mtime_ns
    bad = None if fault.harm == "missing" else spoil(fault, good)

    def put(content: bytes) -> None:
        repository.write(fault.name, content)
        os.utime(path, ns=times)

    if bad is None:
        repository.remove(fault.name)
    else:
        put(bad)
    try:
        yield
    finally:
        if path.parent.exists() and (not path.exists() or path.read_bytes() == bad):
            put(good)
