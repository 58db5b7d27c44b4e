"""What `./dev verify restores` and `./dev verify operations` share: a lab for each seed, and several at once.

Import it before the lab, which it makes importable.
"""
import argparse
import multiprocessing
import os
import pathlib
import random
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable
from typing import Any

from testing import ROOT
from testing.schedule import IN_MEMORY

sys.path.insert(0, str(ROOT / "tests"))
os.environ.setdefault("PGREGENT_BUILD", "build")

from lab import packages  # noqa: E402
from lab.waits import wait_for  # noqa: E402

Plan = tuple[int, int]  # A seed, and the length of its history.


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--seed", type=int, default=random.randrange(10 ** 6), metavar="S",
                        help="of the first history; default: a new one")
    parser.add_argument("--jobs", type=int, default=min(os.cpu_count() or 1, 4), metavar="N",
                        help="histories at once; default: one for each core, up to 4")
    parser.add_argument("--keep-going", action="store_true", help="go on after a failure, and count them")


def isolate() -> None:
    """Runs this command again with mounts of its own, its files in memory, and one installation for all to copy.
    Returns only in that process."""
    if "PGREGENT_STOCK" in os.environ:
        return
    if "PGREGENT_PACKAGE" not in os.environ:
        subprocess.run(["tools/compile", "build", "installable"], cwd=ROOT, stdout=subprocess.DEVNULL, check=True)
    with tempfile.TemporaryDirectory() as stock, tempfile.TemporaryDirectory() as place:
        os.chmod(place, 0o755)
        environment = {**os.environ, "PGREGENT_PACKAGE": str(packages.built()), "PGREGENT_STOCK": stock}
        prefix = IN_MEMORY
        if os.environ.get("PGREGENT_KEEP"):
            prefix = ["unshare", "--mount", "--propagation", "private"]
        else:
            environment["TMPDIR"] = place
        signal.signal(signal.SIGINT, lambda *_: None)  # The child gets it too, and needs its files until it has ended.
        sys.exit(subprocess.run([*prefix, sys.executable, *sys.argv], env=environment, check=False).returncode)


def divide(total: int, length: int, first_seed: int, logs: pathlib.Path) -> list[Plan]:
    """Histories of up to this @length."""
    logs.mkdir(parents=True, exist_ok=True)
    plans = list(enumerate((min(length, left) for left in range(total, 0, -length)), first_seed))
    print(f"# seeds {first_seed} to {first_seed + len(plans) - 1}; their steps go to {logs}", flush=True)
    return plans


def play_all(play: Callable[[Plan], Any], plans: list[Plan], arguments: argparse.Namespace) -> list[Any]:
    """The reports of @play, which have `seed`, `failures` and explain()."""
    reports = []
    with multiprocessing.Pool(arguments.jobs) as pool:  # Its end stops the histories that still run, with their labs.
        for report in pool.imap_unordered(play, plans):
            reports.append(report)
            if report.failures:
                print(report.explain())
            print(f"{'not ok' if report.failures else 'ok'} - seed {report.seed}", flush=True)
            if report.failures and not arguments.keep_going:
                break
    if not os.environ.get("PGREGENT_KEEP"):  # A lab's files go after it has closed, and their place goes with us.
        wait_for(lambda: not any(pathlib.Path(tempfile.gettempdir()).glob("pgregent-*")), "the labs' files are gone")
    return reports
