"""The commands of the guides in docs/, for tests that run them as they are written."""
import re
import textwrap

from lab.controllers import ROOT


def blocks(page, heading):
    """The indented blocks of a section, up to the next heading of any level."""
    text = (ROOT / "docs" / page).read_text()
    section = re.search(rf"^#+ {re.escape(heading)}\n(.*?)(?:^#|\Z)", text, re.MULTILINE | re.DOTALL)[1]
    return [textwrap.dedent(block) for block in re.findall(r"(?<=\n\n)(?: {4}.*\n)+", section)]


def adapt(script, changes):
    """With what the reader would fill in. Each key of @changes must occur, so that none outlives its guide."""
    for written, meant in changes.items():
        assert written in script, f"no {written!r} in:\n{script}"
        script = script.replace(written, meant)
    return script
