"""The commands of the guides in docs/, for tests that run them as they are written.

In a guide, an indented block is typed, and a block fenced as `text` is what a command prints. test_documentation.py
requires a call of blocks() for each section that has commands.
"""
import os
import re
import shlex
import textwrap

from lab.controllers import ROOT

FENCED = re.compile(r"^```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
INDENTED = re.compile(r"(?<=\n\n)(?: {4}.*\n)+")
# What differs from run to run: "...", and a word with a digit in it, such as a time, an LSN or a size. Not a host.
VARYING = re.compile(r"\.\.\.|(?<![\w./:-])(?!db\d\b)[\w./:+-]*\d(?:[\w./:+-]*\w)?"
                     r"(?: ?(?:ms|s|min|[kMG]i?B|B|commits?)\b)?")


def sections(page):
    """The text under each heading, up to the next one of any level."""
    text = (ROOT / "docs" / page).read_text()
    masked = FENCED.sub(lambda fence: "`" * len(fence[0]), text)  # A comment in a file is no heading.
    headings = list(re.finditer(r"^#+ (.*)\n", masked, re.MULTILINE))
    ends = [heading.start() for heading in headings[1:]] + [len(text)]
    return {heading[1]: text[heading.end():end] for heading, end in zip(headings, ends)}


def section(page, heading):
    return sections(page)[heading]


def blocks(page, heading):
    """The indented blocks of a section."""
    return [textwrap.dedent(block) for block in INDENTED.findall("\n" + FENCED.sub("-", section(page, heading)))]


def fenced(page, heading, language):
    return [text for marked, text in FENCED.findall(section(page, heading)) if marked == language]


def outputs(page, heading):
    """What a section says that its commands print."""
    return fenced(page, heading, "text")


def check_output(shown, printed):
    """Each line of @shown is a line of @printed, or the beginning of one, apart from VARYING and blanks.
    With PGREGENT_SHOW_OUTPUT=1 this prints both instead of failing, for the author of a guide."""
    def pattern(line):
        return ".*".join(map(re.escape, VARYING.split(" ".join(line.split()))))

    lines = [" ".join(line.split()) for line in printed.splitlines()]
    missing = [line for line in shown.splitlines()
               if line.strip() and not any(map(re.compile(pattern(line)).match, lines))]
    if os.environ.get("PGREGENT_SHOW_OUTPUT"):
        print("--- printed:", printed, "--- shown by the guide, but not printed:", *missing, sep="\n", flush=True)
    else:
        assert not missing, f"the guide shows {missing}, but the output is:\n{printed}"


def on_terminal(script):
    """@script as an operator runs it. The input of the result is typed on that terminal."""
    return f"NO_COLOR=1 SHELL=/bin/bash script --quiet --return --command {shlex.quote(script)} /dev/null"


def adapt(script, changes):
    """With what the reader would fill in. Each key of @changes must occur, so that none outlives its guide."""
    for written, meant in changes.items():
        assert written in script, f"no {written!r} in:\n{script}"
        script = script.replace(written, meant)
    return script
