#!/usr/bin/python3
"""Runs the test suites, lets their output through, and ends with their times, what was skipped, and the counts.

A suite that ran no test, or that ended badly without naming a failed one, counts as a failure of its own.
"""
import argparse
import collections
import contextlib
import dataclasses
import functools
import json
import os
import pathlib
import platform
import re
import signal
import subprocess
import sys
import tempfile
import time
import xml.etree.ElementTree

ROOT = pathlib.Path(__file__).resolve().parent.parent
IS_ROOT = os.geteuid() == 0
SUITES = {}
SKIPPED = collections.defaultdict(list)  # Names of tests and suites, by reason.
SECONDS = {}  # By suite.
FAILED = []  # Suites.
# A plan is a list of stages. The first suites of a stage run in turn; the second ones get the processor time that those
# spend waiting, and so must go by processor time and not by the clock. Nothing runs beside a fault test, whose verdict
# depends on the machine's load. `all` and `request` together run every test but those of `versions` and `frontends`.
BESIDE_SLOW = ("sim-kept", "conditions", "model")
ON_OTHER_VERSIONS = ("every-version", "newest", "production")
AFTER_SLOW = ("disk", "jepsen-rest")
PLANS = {
    "quick": [(("unit",), ()), (("integration-main",), ("jepsen-checker",)), (("jepsen-short",), ())],
    "slow": [(("integration-rest", *ON_OTHER_VERSIONS), BESIDE_SLOW), (AFTER_SLOW, ())],
    "all": [(("unit", "integration-together", "integration-alone", *ON_OTHER_VERSIONS),
             ("lint", "jepsen-checker", *BESIDE_SLOW)), (("jepsen-short", *AFTER_SLOW), ())],
    "request": [(("integration-request", "production-ssh"), ("valgrind-programs", "mutants", "fuzz-long")),
                (("valgrind", "sim-fresh", "jepsen-request"), ())],
}
# Integration tests run one at a time, unless they are named here. Executor and hooks by themselves race no clock, so
# any three of their tests run at a time.
TESTS_TOGETHER = ("executor", "hooks")
# Three of these modules run at a time. They mostly wait, and allow for a busy machine. The longest come first.
MODULES_TOGETHER = (
    "test_recovery.py", "test_leave.py", "test_setup.py", "test_failover.py", "test_rolling_upgrade.py", "test_cdc.py",
    "monitoring", "test_replication.py", "test_operations.py", "test_restart.py", "test_readiness.py", "test_slots.py",
    "systems", "test_impaired.py", "test_demo.py", "test_reads.py", "test_manual.py", "test_debian_package.py",
    "test_portable_packages.py",
    "test_agent.py", "test_restore.py", "test_discarded.py", "test_dry_run.py", "test_settings.py",
    "test_adoption.py", "test_controllers.py", "test_failover_limits.py", "test_lab.py", "test_watching.py",
    "test_failover_by_hand.py", "test_check_config.py", "test_packaging.py", "test_documentation.py")
NOT_IN_CI = "not on_request"
EVERYDAY = f"{NOT_IN_CI} and not production and not newest"  # What runs on this machine's own PostgreSQL.
FIRST_RELEASE, FIRST_PACKAGED_RELEASE = "48df57e", "6412ec5"  # The upgrade tests run them.
NEWEST_VERSION = 18
NONE_SELECTED = 5  # An exit code of pytest.
NO_SOURCE = 3  # An exit code of tools/postgres.
UNAVAILABLE = "not installed, and neither Debian nor conda-forge supplied it"
FAULT_TESTS = "jepsen/test_campaigns.py"
SHORT_FAULT_TEST = "test_mixed_faults_break_no_promise"
SSH_NODE_VERSION = 15  # On which the production profile has no agents.
OLDER_VERSIONS = (13, 14, 16, 17)  # Than the newest, except Debian 12's own.
# Under valgrind everything is twenty times slower: who races a clock loses, and some take too long. Failpoints are in no build
# without sanitizers.
MEMCHECK = ("position", "address", "units", "schema", "config", "record", "record_timelines", "core", "core_choice", "core_followers",
            "core_force", "core_recovery", "core_request", "core_suspicion", "core_switchover", "core_synchronous", "core_way_back",
            "executor", "detector", "raftlog_logfile", "hooks_runner", "hooks_prepared", "pg_session", "log", "rule", "daemon", "documentation",
            "certificates", "raftlog_consensus", "raftlog_store", "fuzz_corpus", "schedules", "conditions")


# What a suite needs compiled: the directory and its targets. None stands for all.
LAB_TARGETS = ("programs", "jepsen/switch", "tests/sim/replay")
SANITIZED, SHIPPED = ("build/asan", None), ("build", LAB_TARGETS)


@dataclasses.dataclass
class Suite:
    run: object
    packages: str  # Groups of tools/setup.
    builds: tuple = ()
    installs: bool = False  # Whether its tests install the Debian package.
    root_for: str = ""  # Why it is skipped without root.
    fetches: tuple = ()  # Commands that fill the cache. They are started early, in the background.
    is_step: bool = False  # It only prepares for another suite, and has no tests.


def suite(packages, *builds, **options):
    def enter(function):
        SUITES[function.__name__.replace("_", "-")] = Suite(function, packages, builds, **options)
        return function
    return enter


def integration_suite(packages="integration", **options):
    return suite(packages, SANITIZED, SHIPPED, **{"installs": True, **options})


RELEASE, NEWEST = ("tools/release", FIRST_RELEASE), ("tools/postgres", NEWEST_VERSION)
RELEASED_PACKAGE = ("tools/release", FIRST_PACKAGED_RELEASE, "package")
UNPACKING = {"packages": "integration unpack", "root_for": "network namespaces"}
fault_suite = functools.partial(suite, "lab pytest", SHIPPED, root_for="network namespaces")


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
    for line in lines:
        if line.startswith("ok ") and "# SKIP" in line:
            name = re.sub(r"^ok \d* *(- )?|# SKIP ?", "", line).strip()
            SKIPPED["cannot run on this machine" if IS_ROOT else "cannot run on this machine, or needs root"].append(
                f"{test.get('name', '').rpartition('/ ')[2]} {name}".strip())
    good = test["result"] in ("OK", "SKIP")
    if not count.total():
        count["skipped" if test["result"] == "SKIP" else "passed"] += good
    if not good and not count["failed"]:  # A crash, a leak, a time-out.
        count["failed"] = 1
    return count


def meson(build, kind, *options):
    """Run the tests that Meson knows as suite @kind. It compiles what they need, and appends the name of a wrapper to
    that of its log."""
    if code := run(["tools/compile", build.relative_to(ROOT), "build.ninja"]):
        return code, collections.Counter()
    logs = build / "meson-logs"
    for old in logs.glob(f"{kind}*.json"):
        old.unlink()
    code = run(["meson", "test", "-C", build, "--suite", kind, "--print-errorlogs", "--logbase", kind,
                *options], CMOCKA_MESSAGE_OUTPUT="TAP")
    tests = [json.loads(line) for log in logs.glob(f"{kind}*.json") for line in log.open()]
    return code, sum(map(count_program, tests), collections.Counter())


@suite("unit", SANITIZED)
def unit(_options):
    return meson(ROOT / "build/asan", "unit")


@suite("valgrind", is_step=True)
def valgrind_programs(_options):
    """Compiles them. `true` stands in for valgrind, so that none runs."""
    return meson(ROOT / "build", "unit", "--quiet", "--wrap", "true", *MEMCHECK)[0], collections.Counter()


@suite("valgrind")
def valgrind(_options):
    return meson(ROOT / "build", "unit", "--timeout-multiplier", "10", "--wrap",
                 "valgrind --quiet --leak-check=full --errors-for-leak-kinds=definite --error-exitcode=99", *MEMCHECK)


def program(*command):
    """One that prints TAP, which is worth reading."""
    result = subprocess.run(command, cwd=ROOT, text=True, stdout=subprocess.PIPE)
    print(result.stdout, end="")
    return result.returncode, count_program({"stdout": result.stdout, "result": "OK"})


@suite("unit")
def sim_kept(_options):
    return meson(ROOT / "build", "sim", "--timeout-multiplier", "10")


@suite("unit")
def sim_fresh(_options):
    return program(sys.executable, "tools/sim.py", "--fresh", "60")


@suite("unit")
def mutants(_options):
    return program(sys.executable, "tools/mutants.py", "--check")


@suite("unit")
def sim(options):
    """The simulator finds nothing in the core, and each rule that is left out."""
    codes, counts = zip(*(part(options) for part in (sim_kept, sim_fresh, mutants)))
    return int(any(codes)), sum(counts, collections.Counter())


@suite("lint")
def lint(_options):
    code = run([sys.executable, "tools/lint.py"])
    return code, collections.Counter(passed=int(code == 0))


@suite("unit")
def conditions(_options):
    return program(sys.executable, "tools/conditions.py", "--check")


@suite("model")
def model(_options):
    return program(sys.executable, "tools/model.py")


@suite("fuzz")
def fuzz(_options):
    return program(sys.executable, "tools/fuzz.py", "--same", "--seconds", "3")


@suite("fuzz")
def fuzz_long(_options):
    return program(sys.executable, "tools/fuzz.py", "--seconds", "30")


@suite("disk", ("build", ("tests/disk/crash_points",)))
def disk(_options):
    return program("build/tests/disk/crash_points", "6")


def run_in_memory(command):
    """With its temporary files in a file system that nobody else sees, and that ends with it. A lab writes thousands of files to
    the disk before its test begins. The fault tests keep theirs, and who tests a disk brings one."""
    with tempfile.TemporaryDirectory(prefix="m") as directory:
        return run(["unshare", "--mount", "--propagation", "private", "sh", "-c", 'mount -t tmpfs tmpfs "$TMPDIR" && exec "$@"', "sh",
                    *command], TMPDIR=directory)


def pytest(paths, *options):
    in_memory = paths[0].startswith("tests/integration") and IS_ROOT and not os.environ.get("PGREGENT_KEEP")
    count = collections.Counter()
    with tempfile.TemporaryDirectory() as place:
        report = pathlib.Path(place, "pytest.xml")
        command = [sys.executable, "-m", "pytest", *paths, "--junitxml", report, "--durations=10", *options]
        code = run_in_memory(command) if in_memory else run(command)
        for case in xml.etree.ElementTree.parse(report).iter("testcase") if report.exists() else ():
            skip = case.find("skipped")
            if case.find("failure") is not None or case.find("error") is not None:
                count["failed"] += 1
            elif skip is not None:
                count["skipped"] += 1
                SKIPPED[skip.get("message", "")].append(case.get("name"))
            else:
                count["passed"] += 1
    return code, count


def add_up(results):
    """Of several runs of pytest, some of which may have selected no test."""
    codes, counts = zip(*results)
    return int(not set(codes) <= {0, NONE_SELECTED}), sum(counts, collections.Counter())


def integration_paths(names):
    return [f"tests/integration/{name}" for name in names]


def run_together(marks, *options):
    return add_up(pytest(integration_paths(names), "-m", marks, "--numprocesses=3", f"--dist={unit}", *options)
                  for names, unit in ((TESTS_TOGETHER, "load"), (MODULES_TOGETHER, "loadfile")))


def run_alone(marks, *options):
    others = integration_paths(TESTS_TOGETHER + MODULES_TOGETHER)
    return run_in_order(marks, *(f"--ignore={path}" for path in others), *options)


def integration_marked(marks, *options):
    return add_up([run_together(marks, *options), run_alone(marks, *options)])


@integration_suite()
def integration(_options):
    return integration_marked(EVERYDAY)


@integration_suite(fetches=(RELEASE,))
def integration_together(_options):
    return run_together(EVERYDAY)


@integration_suite(**UNPACKING, fetches=(RELEASED_PACKAGE, NEWEST))
def integration_alone(_options):
    return run_alone(EVERYDAY)


@integration_suite(installs=False)
def integration_picked(options):
    return run_in_order(NOT_IN_CI, *options)


@integration_suite()
def integration_main(_options):
    return integration_marked(f"main and {EVERYDAY}")


@integration_suite(fetches=(RELEASE, RELEASED_PACKAGE))
def integration_rest(_options):
    return integration_marked(f"not main and {EVERYDAY}")


@integration_suite(**UNPACKING, fetches=(NEWEST,))
def newest(options):
    """Features that older versions of PostgreSQL lack."""
    return on_versions((NEWEST_VERSION,), f"newest and {NOT_IN_CI}", options, integration_marked)


@integration_suite(**UNPACKING, installs=False, fetches=tuple(("tools/postgres", each) for each in OLDER_VERSIONS))
def every_version(options):
    """One failover on each supported release that the other suites leave out."""
    return on_versions(OLDER_VERSIONS, "every_version", options)


@integration_suite("request", root_for="network namespaces")
def integration_request(options):
    """Tests that need programs or time that CI lacks."""
    return add_up([integration_marked("on_request and not newest", *options),
                   on_versions((NEWEST_VERSION,), "on_request and newest", options)])


@integration_suite(**UNPACKING, installs=False, fetches=(NEWEST,))
def production(options):
    """The production profile with agents."""
    return on_versions((NEWEST_VERSION,), f"production and {NOT_IN_CI}", options)


@integration_suite(**UNPACKING, installs=False)
def production_ssh(options):
    return on_versions((SSH_NODE_VERSION,), f"production and {NOT_IN_CI}", options)


@suite("checker")
def jepsen_checker(_options):
    return pytest(["jepsen"], "--ignore", FAULT_TESTS)


@fault_suite(SANITIZED)
def jepsen(_options):
    return pytest([FAULT_TESTS])


@fault_suite()
def jepsen_short(_options):
    return pytest([FAULT_TESTS], "-k", SHORT_FAULT_TEST)


@fault_suite()
def jepsen_rest(_options):
    return pytest([FAULT_TESTS], "-k", f"not {SHORT_FAULT_TEST}", "-m", NOT_IN_CI)


@fault_suite(SANITIZED)
def jepsen_request(_options):
    return pytest([FAULT_TESTS], "-m", "on_request")


@integration_suite(**UNPACKING)
def versions(options):
    """What depends on PostgreSQL most, on the versions that this machine does not have installed, or on PGREGENT_PG."""
    return on_versions((*OLDER_VERSIONS, NEWEST_VERSION), f"versions and {NOT_IN_CI}", options)


@integration_suite(**UNPACKING, installs=False)
def frontends(options):
    """The hooks against the newest PgBouncer and HAProxy, which have to be fetched."""
    if code := run(["tools/frontends", "sid"]):
        return code, collections.Counter()
    os.environ["PGREGENT_FRONTENDS"] = "sid"
    try:
        return pytest(["tests/integration/hooks"], "--ignore-glob=*/test_node*", "-m", EVERYDAY, "--numprocesses", "3",
                      *options)
    finally:
        del os.environ["PGREGENT_FRONTENDS"]


def run_in_order(marks, *options):
    return pytest(["tests/integration"], "-m", marks, *options)


def on_versions(releases, marks, options, run_marked=run_in_order):
    code, total = 0, collections.Counter()
    wanted = os.environ.get("PGREGENT_PG")
    for version in [wanted] if wanted else releases:
        print(f"\n== PostgreSQL {version}", flush=True)
        fetched = run(["tools/postgres", version])
        if fetched == NO_SOURCE:
            SKIPPED[UNAVAILABLE].append(f"{marks}, on PostgreSQL {version}")
            total["unavailable"] += 1
        if fetched:
            total["skipped" if fetched == NO_SOURCE else "failed"] += 1
            continue
        os.environ["PGREGENT_PG"] = str(version)
        result, count = run_marked(marks, *options)
        code, total = code or result, total + count
    os.environ["PGREGENT_PG"] = wanted or ""
    return code, total


def can_run(name):
    return IS_ROOT or not SUITES[name].root_for


def make_packages(variables, *kinds):
    """Now, since a test would have to wait for build/ while a suite beside it compiles there."""
    # Lintian takes longer than the rest; test_packaging.py runs it.
    made = subprocess.run(["tools/package", *kinds], cwd=ROOT, text=True, stdout=subprocess.PIPE, check=False,
                          env={**os.environ, "PGREGENT_SKIP_LINTIAN": "1"})
    if made.returncode == 0:  # Otherwise the tests that need them will say why not.
        os.environ.update(zip(variables, made.stdout.splitlines()))


def prepare(names):
    """Installs and compiles what the suites need, each thing once. Returns the processes that fill the cache."""
    suites = [SUITES[name] for name in names if can_run(name)]
    if suites and run(["tools/setup", *sorted({group for each in suites for group in each.packages.split()})]):
        sys.exit("./dev test: packages are missing")
    builds = collections.defaultdict(set)
    for directory, targets in (build for each in suites for build in each.builds):
        builds[directory].update(targets or ["all"])
    for directory, targets in builds.items():
        if run(["tools/compile", directory, *sorted(targets)]):
            sys.exit(f"./dev test: {directory} does not compile")
    if any(each.installs for each in suites) and "PGREGENT_PACKAGE" not in os.environ:
        make_packages(["PGREGENT_PACKAGE"])
        if platform.freedesktop_os_release().get("VERSION_CODENAME") == "bookworm":
            make_packages(["PGREGENT_RPM", "PGREGENT_TARBALL"], "rpm", "tarball")
    return {command: subprocess.Popen(list(map(str, command)), cwd=ROOT, stdin=subprocess.DEVNULL,
                                      stdout=subprocess.DEVNULL, preexec_fn=give_way)
            for command in {command for each in suites for command in each.fetches}}


def run_suite(name, options, fetching):
    wanted = SUITES[name]
    if not can_run(name):
        SKIPPED[f"needs root, for {wanted.root_for}"].append(f"the suite {name}")
        return collections.Counter(skipped=1)
    print(f"\n== {name}", flush=True)
    began = time.monotonic()
    for command in wanted.fetches:  # If it has failed, the suite tries again and reports it.
        fetching[command].wait()
    code, count = wanted.run(options)
    SECONDS[name] = round(time.monotonic() - began)
    print(f"== {name}: {SECONDS[name]} s", flush=True)
    ran = wanted.is_step or count["passed"] or count["unavailable"] or (count["skipped"] and not IS_ROOT)
    if not count["failed"] and (code or not ran):
        print(f"== {name}: ended with {code} after {count['passed']} tests")
        count["failed"] += 1
    if count["failed"]:
        FAILED.append(name)
    return count


def give_way():
    """To every other process. Linux may share processors among sessions first, and each server of the lab has its own: sched(7)."""
    os.setsid()
    os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
    with contextlib.suppress(OSError):
        pathlib.Path("/proc/self/autogroup").write_text("19")


def run_in_turn(names, options, fetching):
    return sum((run_suite(name, options, fetching) for name in names), collections.Counter())


def run_stage(names, others, options, fetching):
    """The suites @names, and @others whenever those leave a processor idle. What the others say comes afterwards."""
    if not others:
        return run_in_turn(names, options, fetching)
    with tempfile.TemporaryFile("w+", errors="replace") as output, tempfile.NamedTemporaryFile("r") as results:
        with subprocess.Popen([sys.executable, __file__, "--results", results.name, *others], stdout=output,
                              stderr=subprocess.STDOUT, preexec_fn=give_way) as beside:
            try:
                count = run_in_turn(names, options, fetching)
                began = time.monotonic()
                beside.wait()
                SECONDS["waiting for " + others[-1]] = round(time.monotonic() - began)
            finally:
                if beside.poll() is None:
                    os.killpg(beside.pid, signal.SIGKILL)
        output.seek(0)
        print(output.read(), end="", flush=True)
        theirs = json.loads(results.read() or "{}")
    SECONDS.update({f"{name} (beside)": seconds for name, seconds in theirs.get("seconds", {}).items()})
    FAILED.extend(theirs.get("failed", others))
    for reason, skipped in theirs.get("skipped", {}).items():
        SKIPPED[reason] += skipped
    return count + collections.Counter(theirs.get("count", {"failed": 1}))


def summarize(total):
    print("\nSeconds: " + ", ".join(f"{name} {seconds}" for name, seconds in SECONDS.items()))
    for reason, names in SKIPPED.items():
        print(f"\nSkipped ({reason}):", *names, sep="\n  ")
    if FAILED:
        print(f"\nFailed: {', '.join(FAILED)}")
    print(f"\n{total['passed']} passed, {total['failed']} failed, {total['skipped']} skipped")


def main():
    parser = argparse.ArgumentParser(prog="./dev test", description=__doc__.split("\n")[0])
    parser.add_argument("suites", nargs="*", metavar="SUITE",
                        help=f"quick (the default), slow, all, request, or some of: {' '.join(SUITES)}")
    parser.add_argument("-k", metavar="EXPRESSION", help="only the integration tests that pytest selects by this")
    parser.add_argument("--results", type=pathlib.Path, help=argparse.SUPPRESS)  # For run_stage(), which has prepared.
    arguments = parser.parse_args()
    for name in arguments.suites:
        if name not in (*SUITES, *PLANS):
            parser.error(f"no suite is called '{name}'")
    options = ["-k", arguments.k] if arguments.k else []
    names = arguments.suites or ["integration" if options else "quick"]
    if options:
        names = [{"integration": "integration-picked", "request": "integration-request"}.get(name, name) for name in names]
    if arguments.results:
        total = run_in_turn(names, [], {})
        arguments.results.write_text(json.dumps({"count": total, "seconds": SECONDS, "skipped": SKIPPED, "failed": FAILED}))
        return
    stages = [(*stage, [] if name in PLANS else options) for name in names for stage in PLANS.get(name, [((name,), ())])]
    began = time.monotonic()
    fetching = prepare([name for first, others, _ in stages for name in (*first, *others)])
    SECONDS["packages and builds"] = round(time.monotonic() - began)
    try:
        total = sum((run_stage(*stage, fetching) for stage in stages), collections.Counter())
    finally:
        for process in fetching.values():
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGTERM)
    summarize(total)
    sys.exit(1 if total["failed"] else 0)


if __name__ == "__main__":
    main()
