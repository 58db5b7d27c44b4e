"""The guides, which are the pages directly in docs/, stay short, and a test runs each of their commands."""
import ast
import functools

import pytest

from lab import guides
from lab.controllers import ROOT

GUIDES = sorted(page.name for page in (ROOT / "docs").glob("*.md"))
TYPED_WHOLE = {"quick-start.md"}  # By lab/installation.py, for every installation.


@functools.cache
def typed_sections():
    """(page, heading) of each call of blocks() with literal arguments that leaves no block out."""
    found = set()
    for path in (ROOT / "tests").rglob("*.py"):
        for parent in ast.walk(ast.parse(path.read_text())):
            skips = isinstance(parent, ast.Subscript) or isinstance(parent, ast.Assign) and any(
                isinstance(name, ast.Name) and name.id == "_" for name in ast.walk(parent.targets[0]))
            found |= {tuple(argument.value for argument in call.args) for call in ast.iter_child_nodes(parent)
                      if isinstance(call, ast.Call) and ast.unparse(call.func) in ("blocks", "guides.blocks")
                      and [type(argument) for argument in call.args] == [ast.Constant] * 2 and not skips}
    return found


@pytest.mark.parametrize("page", sorted(set(GUIDES) - TYPED_WHOLE))
def test_each_command_is_typed_by_a_test(page):
    with_commands = [heading for heading in guides.sections(page) if guides.blocks(page, heading)]
    assert [heading for heading in with_commands if (page, heading) not in typed_sections()] == []
    assert not [heading for heading in guides.sections(page) if guides.fenced(page, heading, "sh")]


def test_each_section_that_a_test_types_exists():
    assert [each for each in sorted(typed_sections()) if not guides.blocks(*each)] == []


def test_output_is_compared_without_what_varies():
    shown = "db1  primary  0/3000060\n...\nwrites stopped for 1.2 s ... lost\n"
    guides.check_output(shown, "db1 primary 1/A0\nother\nwrites stopped for 900 ms and nothing was lost\n")
    for printed in ("db2 primary 1/A0\nwrites stopped for 2 s; lost\n",
                    "db1 standby 1/A0\nwrites stopped for 2 s; lost\n"):
        with pytest.raises(AssertionError, match="primary"):
            guides.check_output(shown, printed)
