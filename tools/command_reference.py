#!/usr/bin/python3
"""Writes docs/reference/commands.md from what the programs print for --help.

    tools/command_reference.py [--check] BUILD

BUILD is a build directory. --check writes nothing, and fails if the page is out of date.
"""
import argparse
import difflib
import itertools
import pathlib
import re
import sys
import textwrap

ROOT = pathlib.Path(__file__).resolve().parent.parent
sys.dont_write_bytecode = True
sys.path.insert(0, str(ROOT / "packaging"))
import helptext  # noqa: E402

PAGE = ROOT / "docs/reference/commands.md"
WIDTH = 110
INTRODUCTION = """# Commands

<!-- Generated from --help by tools/command_reference.py. -->

This page has the same text as `--help` and the man pages. With `--output json`, a command that fails before
it has an answer prints the error as JSON, with its [reason code](problems.md). A mistake in the command line
is reported only on standard error."""
ITEM = re.compile(r" *(\S+) {2,}(\S.*)")  # "rejoin   make it follow the primary"
# What Markdown shows as code: a quoted command, an option, a path, or a name with an underscore.
CODE = re.compile(r'"(pgregent[^"]*)"|(?<![\w-])(--output json|--?[a-z][a-z-]*|(?:s3:|~)?/[\w./-]*\w|\w+_[\w.]*\w)')


def mark_code(text: str) -> str:
    return CODE.sub(lambda match: f"`{match[1] or match[2]}`", text)


def table(headings: tuple[str, str], rows: list[tuple[str, str]]) -> str:
    lines = [" | ".join(cell.replace("|", r"\|") for cell in row) for row in [headings, *rows]]
    return "\n".join([f"| {lines[0]} |", "|---|---|", *(f"| {line} |" for line in lines[1:])])


def paragraph(text: str) -> str:
    """Lines like "verb  meaning" become a table, under the heading that they may have."""
    lines = text.splitlines()
    heading = f"### {lines.pop(0)[:-1]}\n\n" if lines[0].endswith(":") else ""
    rows = [(f"`{item[1]}`", mark_code(item[2])) for item in map(ITEM.fullmatch, lines) if item]
    if len(rows) == len(lines):
        return heading + table(("value" if heading else "verb", "meaning"), rows)
    # A line break inside a command would hide it from the tests of the documentation.
    unbreakable = re.sub("`[^`]*`", lambda match: match[0].replace(" ", "\0"), mark_code(" ".join(lines)))
    return heading + textwrap.fill(unbreakable, WIDTH, break_on_hyphens=False).replace("\0", " ")


def options(program: helptext.Help) -> list[str]:
    rows = [(f"`{option.name} {option.value}".strip() + "`", mark_code(option.text)) for option in program.options]
    return [table(("option", "meaning"), rows)] if rows else []


def section(heading: str, program: helptext.Help) -> list[str]:
    usage = "\n".join(f"    {line}" for line in program.usage)
    texts = [text for text in program.paragraphs if not text.startswith("See also")]
    return [heading, usage, *map(paragraph, texts), *options(program)]


def page(build: pathlib.Path) -> str:
    cli = helptext.read(str(build / "cli/pgregent"))
    blocks = [INTRODUCTION]
    for group, commands in itertools.groupby(cli.commands, lambda command: command.group):
        blocks.append(table((group.lower(), "purpose"), [
            (f"[{command.name}](#{command.name.replace(' ', '-')})", mark_code(command.summary))
            for command in commands]))
    blocks += ["## Options of all commands", *options(cli), *map(paragraph, cli.paragraphs), "## pgregent"]
    for command in cli.commands:
        blocks += section(f"### {command.name}", command)
    for path in ("controller/pgregentd", "agent/pgregent-agent", "vip/pgregent-vip"):
        daemon = helptext.read(str(build / path))
        blocks += section(f"## {daemon.name}", daemon)
    return "\n\n".join(blocks) + "\n"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--check", action="store_true")
    parser.add_argument("build", type=pathlib.Path)
    arguments = parser.parse_args()
    wanted = page(arguments.build)
    if not arguments.check:
        PAGE.write_text(wanted)
    elif differences := list(difflib.unified_diff(PAGE.read_text().splitlines(), wanted.splitlines(), lineterm="")):
        print(*differences, f"{PAGE} is out of date. Run: tools/command_reference.py {arguments.build}", sep="\n")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
