#!/usr/bin/python3
"""Runs the test suites, lets their output through, and ends with one line of counts.

A suite that ran no test, or that ended badly without naming a failed one, counts as a failure of its own.
"""
import argparse
import collections
import contextlib
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import time
import xml.etree.ElementTree

ROOT = pathlib.Path(__file__).resolve().parent.parent
SUITES = {}
# `./dev test` and `./dev test slow`. Together they run every test but `versions` and `frontends`, which fetch other releases.
QUICK = ("unit", "integration-main", "jepsen-checker", "jepsen-short")
SLOW = ("valgrind", "sim", "disk", "integration-rest", "production", "jepsen-rest")
SHORT_FAULT_TEST = "test_mixed_faults_break_no_promise"
PRODUCTION_VERSIONS = (15, 18)
# They go by a processor's seconds and by no clock. In a whole run they get those that the tests of integration spend waiting.
BESIDE_INTEGRATION = ("conditions", "model", "fuzz")
OTHER_VERSIONS = (13, 14, 16, 17, 18)
# Under valgrind everything is twenty times slower: who races a clock loses, and some take too long. Failpoints are in no build
# without sanitizers.
MEMCHECK = ("position", "address", "units", "schema", "config", "record", "record_timelines", "core", "core_choice", "core_followers",
            "core_force", "core_recovery", "core_request", "core_suspicion", "core_switchover", "core_synchronous", "core_way_back",
            "executor", "detector", "raftlog_logfile", "hooks_runner", "pg_session", "log", "rule", "daemon", "documentation",
            "certificates", "raftlog_consensus", "raftlog_store", "fuzz_corpus", "schedules", "conditions")


def suite(function):
    SUITES[function.__name__.replace("_", "-")] = function
    return function


def run(command, **environment):
    return subprocess.run([str(word) for word in command], cwd=ROOT, stdin=subprocess.DEVNULL,
                          env={**os.environ, **environment}).returncode


def count_program(test):
    """A cmocka program prints a TAP line for each of its tests; any other program is one test."""
    lines = test.get("stdout", "").splitlines()
    count = collections.Counter(
        skipped=sum(line.startswith("ok ") and "# SKIP" in line for line in lines),
        failed=sum(line.startswith("not ok ") for line in lines))
    count["passed"] = sum(line.startswith("ok ") for line in lines) - count["skipped"]
    good = test["result"] in ("OK", "SKIP")
    if not count.total():
        count["skipped" if test["result"] == "SKIP" else "passed"] += good
    if not good and not count["failed"]:  # A crash, a leak, a time-out.
        count["failed"] = 1
    return count


def meson(build, kind, *options):
    """Run the tests that Meson knows as suite @kind. It appends the name of a wrapper to that of its log."""
    logs = build / "meson-logs"
    for old in logs.glob(f"{kind}*.json"):
        old.unlink()
    code = run(["meson", "test", "-C", build, "--no-rebuild", "--suite", kind, "--print-errorlogs", "--logbase", kind,
                *options], CMOCKA_MESSAGE_OUTPUT="TAP")
    tests = [json.loads(line) for log in logs.glob(f"{kind}*.json") for line in log.open()]
    return code, sum(map(count_program, tests), collections.Counter())


@suite
def unit(_options):
    return meson(ROOT / "build/asan", "unit")


@suite
def valgrind(_options):
    return meson(ROOT / "build", "unit", "--timeout-multiplier", "10", "--wrap",
                 "valgrind --quiet --leak-check=full --errors-for-leak-kinds=definite --error-exitcode=99", *MEMCHECK)


def program(*command):
    """One that prints TAP, which is worth reading."""
    result = subprocess.run(command, cwd=ROOT, text=True, stdout=subprocess.PIPE)
    print(result.stdout, end="")
    return result.returncode, count_program({"stdout": result.stdout, "result": "OK"})


@suite
def sim(_options):
    """The simulator finds nothing in the core, and each rule that is left out."""
    code, count = meson(ROOT / "build", "sim")
    for script in (("tools/sim.py", "--fresh", "60"), ("tools/mutants.py", "--check")):
        script_code, script_count = program(sys.executable, *script)
        code, count = code or script_code, count + script_count
    return code, count


@suite
def conditions(_options):
    return program(sys.executable, "tools/conditions.py", "--check")


@suite
def model(_options):
    return program(sys.executable, "tools/model.py")


@suite
def fuzz(_options):
    return program(sys.executable, "tools/fuzz.py", "--same", "--seconds", "30")


@suite
def disk(_options):
    return program("build/tests/disk/crash_points", "6")


def run_in_memory(command):
    """With its temporary files in a file system that nobody else sees, and that ends with it. A lab writes thousands of files to
    the disk before its test begins. The fault tests keep theirs, and who tests a disk brings one."""
    with tempfile.TemporaryDirectory(prefix="m") as directory:
        return run(["unshare", "--mount", "--propagation", "private", "sh", "-c", 'mount -t tmpfs tmpfs "$TMPDIR" && exec "$@"', "sh",
                    *command], TMPDIR=directory)


def pytest(directory, *options):
    report = ROOT / "build/pytest.xml"
    report.unlink(missing_ok=True)
    runner = run_in_memory if directory.startswith("tests/integration") and not os.environ.get("PGREGENT_KEEP") else run
    code = runner([sys.executable, "-m", "pytest", directory, "--junitxml", report, *options])
    count = collections.Counter()
    for group in xml.etree.ElementTree.parse(report).getroot().iter("testsuite") if report.exists() else ():
        failed = int(group.get("failures")) + int(group.get("errors"))
        skipped = int(group.get("skipped"))
        count += collections.Counter(failed=failed, skipped=skipped,
                                     passed=max(0, int(group.get("tests")) - failed - skipped))
    return code, count


def integration_marked(marks):
    """Executor and hooks by themselves race no clock, so that three of their tests run at a time. Whole clusters get the
    machine to themselves."""
    parts = ["tests/integration/executor", "tests/integration/hooks"]
    code, count = pytest(*parts, "-m", marks, "--numprocesses", "3")
    rest_code, rest_count = pytest("tests/integration", "-m", marks, *(f"--ignore={part}" for part in parts))
    return code or rest_code, count + rest_count


@suite
def integration(options):
    return pytest("tests/integration", *options) if options else integration_marked("not production")


@suite
def integration_main(_options):
    return integration_marked("main")


@suite
def integration_rest(_options):
    return integration_marked("not main and not production")


@suite
def production(options):
    """The production profile on the oldest and the newest release that most users run."""
    return on_versions(PRODUCTION_VERSIONS, "production", options)


@suite
def jepsen_checker(_options):
    return pytest("jepsen", "--ignore", "jepsen/test_campaigns.py")


@suite
def jepsen(_options):
    return pytest("jepsen/test_campaigns.py")


@suite
def jepsen_short(_options):
    return pytest("jepsen/test_campaigns.py", "-k", SHORT_FAULT_TEST)


@suite
def jepsen_rest(_options):
    return pytest("jepsen/test_campaigns.py", "-k", f"not {SHORT_FAULT_TEST}")


@suite
def versions(options):
    """What depends on PostgreSQL most, on the versions that this machine does not have installed, or on PGREGENT_PG."""
    return on_versions(OTHER_VERSIONS, "versions", options)


@suite
def frontends(options):
    """The hooks against the newest PgBouncer and HAProxy, which have to be fetched."""
    if code := run(["tools/frontends", "sid"]):
        return code, collections.Counter()
    os.environ["PGREGENT_FRONTENDS"] = "sid"
    try:
        return pytest("tests/integration/hooks", "--ignore-glob=*/test_node*", "--numprocesses", "3", *options)
    finally:
        del os.environ["PGREGENT_FRONTENDS"]


def on_versions(releases, marks, options):
    code, total = 0, collections.Counter()
    wanted = os.environ.get("PGREGENT_PG")
    for version in [wanted] if wanted else releases:
        print(f"\n== PostgreSQL {version}", flush=True)
        if not pathlib.Path(f"/usr/lib/postgresql/{version}/bin/postgres").exists() and run(["tools/postgres", version]):
            total["failed"] += 1
            continue
        os.environ["PGREGENT_PG"] = str(version)
        result, count = pytest("tests/integration", "-m", marks, *options)
        code, total = code or result, total + count
    os.environ["PGREGENT_PG"] = wanted or ""
    return code, total


def run_suite(name, options):
    print(f"\n== {name}", flush=True)
    began = time.monotonic()
    code, count = SUITES[name](options)
    print(f"== {name}: {time.monotonic() - began:.0f} s", flush=True)
    # On a machine that is too busy, the one short fault test ends without a verdict and is skipped.
    ran = count["passed"] + (count["skipped"] if name == "jepsen-short" else 0)
    if not count["failed"] and (code or not ran):
        print(f"== {name}: ended with {code} after {count['passed']} tests")
        count["failed"] += 1
    return count


def give_way():
    """To every other process. Linux may share processors among sessions first, and each server of the lab has its own: sched(7)."""
    os.setsid()
    os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
    with contextlib.suppress(OSError):
        pathlib.Path("/proc/self/autogroup").write_text("19")


def run_beside(name, others):
    """The suite @name, and @others whenever it leaves a processor idle. What those say comes afterwards."""
    with tempfile.TemporaryFile("w+") as output, subprocess.Popen(
            [sys.executable, __file__, *others], stdout=output, stderr=subprocess.STDOUT, preexec_fn=give_way) as beside:
        try:
            count = run_suite(name, [])
            beside.wait()
        finally:
            if beside.poll() is None:
                os.killpg(beside.pid, signal.SIGKILL)
        output.seek(0)
        text = output.read()
    last = re.search(r"\n(?P<passed>\d+) passed, (?P<failed>\d+) failed, (?P<skipped>\d+) skipped\n\Z", text)
    print(text[:last.start()] if last else text, end="", flush=True)
    return count + collections.Counter({word: int(n) for word, n in last.groupdict().items()} if last else {"failed": 1})


def run_slow():
    total = collections.Counter()
    for name in SLOW:
        total += run_beside(name, BESIDE_INTEGRATION) if name == "integration-rest" else run_suite(name, [])
    return total


def main():
    parser = argparse.ArgumentParser(prog="./dev test", description=__doc__.split("\n")[0])
    parser.add_argument("suites", nargs="*", metavar="SUITE",
                        help=f"slow, or some of: {' '.join(SUITES)}; default: {' '.join(QUICK)}")
    parser.add_argument("-k", metavar="EXPRESSION", help="only the integration tests that pytest selects by this")
    arguments = parser.parse_args()
    for name in arguments.suites:
        if name not in (*SUITES, "slow"):
            parser.error(f"no suite is called '{name}'")
    options = ["-k", arguments.k] if arguments.k else []
    names = arguments.suites or (["integration"] if options else QUICK)
    total = sum((run_slow() if name == "slow" else run_suite(name, options) for name in names), collections.Counter())
    print(f"\n{total['passed']} passed, {total['failed']} failed, {total['skipped']} skipped")
    sys.exit(1 if total["failed"] else 0)


if __name__ == "__main__":
    main()
