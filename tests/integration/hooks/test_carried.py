"""Hooks send their functions to another host as `declare -f` prints them, which does not keep every construct."""
import subprocess

import pytest

from lab.frontends import SCRIPTS


def print_functions(script):
    return subprocess.run(["bash", "-s"], input=f"{script}\ndeclare -f", capture_output=True, text=True,
                          check=True).stdout


@pytest.mark.parametrize("path", sorted(path for path in SCRIPTS.iterdir() if path.suffix != ".lua"),
                         ids=lambda path: path.name)
def test_printed_script_keeps_its_meaning(path):
    """Bash prints `1<>` as `<>`, and prints that as `0<>`."""
    printed = print_functions(f"whole() {{\n{path.read_text()}\n}}")
    assert print_functions(printed) == printed
