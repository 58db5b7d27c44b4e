#!/usr/bin/python3
"""Brings the generated parts of the documentation up to date.

    tools/reference.py [--check] [BUILD]

It writes the marked tables from the source. Where the source has no sentence that explains a row, the last cell of the
row is kept: edit that in the page. It also rewrites the figures that a page binds to the source, as
reference_pages/figures.py explains. --check writes nothing, and fails if a page is out of date.

BUILD is a build directory with an up-to-date tests/unit/reference_facts. Without it, that is compiled in build/.
"""
import argparse
import difflib
import pathlib
import sys
from typing import Callable

sys.dont_write_bytecode = True
from reference_pages import ROOT, Mistake, read_code  # noqa: E402
from reference_pages import codes, events, facts, figures, keys, metrics, routes  # noqa: E402

FOLDER = ROOT / "docs/reference"
OPENAPI = ROOT / "controller/service/api/openapi.yaml"


def wanted_pages(compiled: facts.Facts) -> dict[pathlib.Path, str]:
    sources = read_code()
    pages = {path.name: path.read_text() for path in sorted(FOLDER.glob("*.md"))}
    updates: dict[str, Callable[[str], str]] = {
        "api.md": lambda page: routes.update(page, compiled, OPENAPI.read_text()),
        "configuration.md": lambda page: keys.update(page, compiled),
        "logs.md": lambda page: events.update(page, sources),
        "metrics.md": lambda page: metrics.update(page, sources),
        "problems.md": lambda page: codes.update(page, sources, pages),
        "timeouts.md": figures.require_bound_tables,
    }
    bound, wanted = figures.Figures(sources, compiled), {}
    for path in [ROOT / "README.md", *sorted((ROOT / "docs").rglob("*.md"))]:
        try:
            page = bound.update(path.read_text())
            wanted[path] = updates[path.name](page) if path.parent == FOLDER and path.name in updates else page
        except Mistake as mistake:
            raise Mistake(f"{path}: {mistake}") from None
    return wanted


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--check", action="store_true")
    parser.add_argument("build", type=pathlib.Path, nargs="?")
    arguments, status = parser.parse_args(), 0
    for path, wanted in wanted_pages(facts.read(arguments.build)).items():
        changes = list(difflib.unified_diff(path.read_text().splitlines(), wanted.splitlines(), n=0, lineterm=""))
        if changes and not arguments.check:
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
