"""What tests/unit/reference_facts.c prints: the tables of the source that need a compiler to be read."""
import pathlib
import subprocess
from typing import Optional

from . import ROOT, Mistake

PROGRAM = "tests/unit/reference_facts"
Facts = dict[str, list[list[str]]]  # The rows of each kind.


def read(build: Optional[pathlib.Path]) -> Facts:
    """Without @build, it first brings the program up to date in build/."""
    if build is None:
        build = ROOT / "build"
        subprocess.run([ROOT / "tools/compile", "build", PROGRAM], check=True)
    if not (build / PROGRAM).exists():
        raise Mistake(f"{build / PROGRAM} is missing. Run: tools/compile {build} {PROGRAM}")
    facts: Facts = {}
    for line in subprocess.run([build / PROGRAM], text=True, stdout=subprocess.PIPE, check=True).stdout.splitlines():
        kind, *cells = line.split("\t")
        facts.setdefault(kind, []).append(cells)
    return facts
