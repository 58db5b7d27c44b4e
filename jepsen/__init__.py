"""Fault tests of the whole product, in the manner of Jepsen: docs/internals/verification.md. The hosts are those of tests/lab."""
import os
import pathlib
import re
import shutil
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parent.parent
MEMORY = pathlib.Path("/dev/shm")
NEEDED = 6 << 30  # Bytes, of which a run of ten minutes takes most.

sys.path.append(str(ROOT / "tests"))
os.environ.setdefault("PGREGENT_BUILD", str(ROOT / "build"))  # The programs as they are shipped.


def has_room():
    """Whether the disks of all hosts fit into this machine's memory: no other work then makes them slow."""
    free = re.search(r"MemAvailable: +(\d+) kB", pathlib.Path("/proc/meminfo").read_text(encoding="utf-8"))
    return MEMORY.is_dir() and min(1024 * int(free[1]), shutil.disk_usage(MEMORY).free) > NEEDED


if "TMPDIR" not in os.environ and has_room():
    os.environ["TMPDIR"] = str(MEMORY)
    tempfile.tempdir = None  # Somebody may have asked for it before.
