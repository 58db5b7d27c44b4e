#!/usr/bin/python3
"""Writes docs/reference/commands.md from what the programs print for --help.

    tools/command_reference.py [--check] BUILD

BUILD is a build directory. --check writes nothing, and fails if the page is out of date.
"""
import argparse
import collections
import difflib
import itertools
import pathlib
import re
import sys
import textwrap
from typing import Collection

ROOT = pathlib.Path(__file__).resolve().parent.parent
sys.dont_write_bytecode = True
sys.path.insert(0, str(ROOT / "packaging"))
import helptext  # noqa: E402

PAGE = ROOT / "docs/reference/commands.md"
WIDTH = 110
INTRODUCTION = """# Commands

<!-- Generated from --help by tools/command_reference.py. -->

This page is made of `--help`, like the man pages. With `--output json`, a command that fails prints its error
as JSON, with a [reason code](problems.md), unless the command line itself is wrong."""
SHARED_BY = 4  # An option that so many commands have with the same text is explained only once.
ITEM = re.compile(r" *(\S+) {2,}(\S.*)")  # "rejoin   make it follow the primary"
Item = tuple[str, str]  # A term and its meaning.
# What Markdown shows as code: a quoted command, an option, a path, or a name with an underscore.
CODE = re.compile(r'"(pgregent[^"]*)"|(?<![\w-])(--output json|--?[a-z][a-z-]*|(?:\w+:|~)?/[\w.:/-]*\w|\w+_[\w.]*\w)')


def mark_code(text: str) -> str:
    return CODE.sub(lambda match: f"`{match[1] or match[2]}`", text)


def wrap(text: str, indent: str = "") -> str:
    # A line break inside a command would hide it from the tests of the documentation.
    unbreakable = re.sub("`[^`]*`", lambda match: match[0].replace(" ", "\0"), text)
    return textwrap.fill(unbreakable, WIDTH, subsequent_indent=indent, break_on_hyphens=False).replace("\0", " ")


def items(rows: Collection[Item]) -> list[str]:
    return ["\n".join(wrap(f"- `{term}`: {mark_code(text)}", "  ") for term, text in rows)] if rows else []


def paragraph(text: str) -> str:
    """Lines like "verb  meaning" become a list, under the heading that they may have."""
    lines = text.splitlines()
    heading = f"### {lines.pop(0)[:-1]}\n\n" if lines[0].endswith(":") else ""
    rows = [(item[1], item[2]) for item in map(ITEM.fullmatch, lines) if item]
    return heading + (items(rows)[0] if len(rows) == len(lines) else wrap(mark_code(" ".join(lines))))


def options(program: helptext.Help) -> list[Item]:
    return [(f"{option.name} {option.value}".strip(), option.text) for option in program.options]


def shared_options(commands: list[helptext.Help]) -> list[Item]:
    """Of the texts that one option has, only the most frequent is shared."""
    shared: dict[str, Item] = {}
    for option, count in collections.Counter(each for command in commands for each in options(command)).most_common():
        if count >= SHARED_BY:
            shared.setdefault(option[0].split()[0], option)
    return list(shared.values())


def section(heading: str, program: helptext.Help, shared: Collection[Item] = ()) -> list[str]:
    usage = "\n".join(f"    {line}" for line in program.usage)
    texts = [text for text in program.paragraphs if not text.startswith("See also")]
    names = ", ".join(f"`{option[0].split()[0]}`" for option in options(program) if option in shared)
    return [heading, usage, *map(paragraph, texts), *items([each for each in options(program) if each not in shared]),
            *([wrap(f"[Shared options](#shared-options): {names}")] if names else [])]


def page(build: pathlib.Path) -> str:
    cli = helptext.read(str(build / "cli/pgregent"))
    shared = shared_options(cli.commands)
    blocks = [INTRODUCTION, "## Options of all commands", *items(options(cli)), *map(paragraph, cli.paragraphs),
              "## Shared options", "Each command below names those that it takes.", *items(shared)]
    for group, commands in itertools.groupby(cli.commands, lambda command: command.group):
        blocks.append(f"## {group}")
        for command in commands:
            blocks += section(f"### {command.name}", command, shared)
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
