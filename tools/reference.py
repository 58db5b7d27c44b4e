#!/usr/bin/python3
"""Brings the generated parts of docs/reference/ up to date.

    tools/reference.py [--check]

In metrics.md it writes the marked tables, from the C source and the alert rules. In problems.md it links each reason
code to the section that begins with "Reason codes:" and names it. --check writes nothing, and fails if a page is out
of date.
"""
import argparse
import difflib
import pathlib
import sys

sys.dont_write_bytecode = True
from reference_pages import ROOT, Mistake, codes, metrics  # noqa: E402

FOLDER = ROOT / "docs/reference"


def wanted_pages() -> dict[pathlib.Path, str]:
    pages = {path.name: path.read_text() for path in sorted(FOLDER.glob("*.md"))}
    return {FOLDER / "metrics.md": metrics.update(pages["metrics.md"]),
            FOLDER / "problems.md": codes.link_codes(pages["problems.md"], pages)}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--check", action="store_true")
    is_check, status = parser.parse_args().check, 0
    for path, wanted in wanted_pages().items():
        changes = list(difflib.unified_diff(path.read_text().splitlines(), wanted.splitlines(), n=0, lineterm=""))
        if not is_check:
            path.write_text(wanted)
        elif changes:
            print(*changes, f"{path} is out of date. Run: tools/reference.py", sep="\n")
            status = 1
    return status


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Mistake as mistake:
        sys.exit(str(mistake))
