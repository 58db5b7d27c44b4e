"""The first command of README.md."""
import pathlib
import re
import subprocess

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[2]


@pytest.mark.main
def test_demo_loses_nothing_and_says_so():
    done = subprocess.run([ROOT / "dev", "demo"], cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    verdict = re.search(r"^Verdict: (\d+) writes acknowledged, (\d+) lost; .* (\d+) acknowledged by two servers", done.stdout, re.M)
    acknowledged, lost, twice = map(int, verdict.groups())
    assert acknowledged > 100 and lost == twice == 0
    assert re.search(r"^  +\d+ ms  promoted  +\d+ writes ", done.stdout, re.M)  # Steps are told as they happen.
