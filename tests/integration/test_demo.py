"""The first command of README.md."""
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
import urllib.request

import pytest

from lab import loopback
from lab.hosts import wait_for

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD = pathlib.Path(os.environ.get("PGREGENT_BUILD", ROOT / "build")).resolve()  # Named, it is not compiled again.
PROGRAMS = ("cli/pgregent", "controller/pgregentd", "agent/pgregent-agent")


def assert_nothing_lost(output):
    verdict = re.search(r"^Verdict: (\d+) writes acknowledged, (\d+) lost; .* (\d+) acknowledged by two servers", output, re.M)
    assert verdict, output
    acknowledged, lost, twice = map(int, verdict.groups())
    assert acknowledged > 100 and lost == twice == 0
    assert re.search(r"^  +\d+ ms  promoted  +\d+ writes ", output, re.M)  # Steps are told as they happen.


def commands_naming(directory):
    listing = subprocess.run(["ps", "-ww", "-eo", "args"], capture_output=True, text=True, check=True).stdout
    return [line for line in listing.splitlines() if str(directory) in line]


@pytest.mark.main
def test_demo_loses_nothing_and_says_so():
    done = subprocess.run([ROOT / "dev", "demo"], cwd=ROOT, env={**os.environ, "PGREGENT_BUILD": str(BUILD)},
                          capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert_nothing_lost(done.stdout)


@pytest.mark.on_request
def test_demo_needs_no_root_and_serves_its_page_until_it_is_interrupted():
    """In a copy with only the three programs: `nobody` may be unable to enter the checkout."""
    with tempfile.TemporaryDirectory() as name:
        copy = pathlib.Path(name)
        copy.chmod(0o1777)
        for folder in ("tests/lab", "hooks/scripts", "tools"):
            shutil.copytree(ROOT / folder, copy / folder)
        shutil.copy(ROOT / "dev", copy)
        for program in PROGRAMS:
            (copy / "build" / program).parent.mkdir(parents=True)
            shutil.copy(BUILD / program, copy / "build" / program)
        log = copy / "output"
        environment = {"HOME": name, "TMPDIR": name, "PGREGENT_BUILD": "build", "PGREGENT_PG": os.environ.get("PGREGENT_PG", "")}
        user = {"user": "nobody", "group": "nogroup", "extra_groups": []} if loopback.IS_ROOT else {}
        with log.open("w") as output, subprocess.Popen(["env", "--default-signal=INT", copy / "dev", "demo", "--keep"], cwd=copy,
                                                       env=environment, stdout=output, stderr=output, **user) as demo:
            try:
                wait_for(lambda: demo.poll() is not None or "logs:" in log.read_text(), "the demo's end", 240, every=0.2)
                assert_nothing_lost(log.read_text())
                address = re.search(r"web page: (http://127\.0\.0\.1:\d+/#token=\w+)", log.read_text())[1]
                with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(address, timeout=30) as page:
                    assert b"<title>" in page.read()
                assert sum("/pgregent-agent " in line for line in commands_naming(copy)) == 3
                demo.send_signal(signal.SIGINT)
                assert demo.wait(60) == 0, log.read_text()
            finally:
                demo.kill()
        wait_for(lambda: not commands_naming(copy) and not list(copy.glob("pgregent-*")), "nothing is left", every=0.1)
