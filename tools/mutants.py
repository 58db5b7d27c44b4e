#!/usr/bin/python3
"""Leaves out one rule of the real code at a time (base/mutant.h) and shows who notices: the model of the protocol, the
simulator, a run of real programs. What was found is written into the table in tests/mutants.md.
"""
import argparse
import concurrent.futures
import dataclasses
import os
import pathlib
import re
import resource
import shlex
import subprocess
import sys
import tempfile
import time

import model

ROOT = pathlib.Path(__file__).resolve().parent.parent
BUILD = ROOT / "build/mutants"
TABLE = ROOT / "tests/mutants.md"
BEGIN, END = "<!-- ./dev verify mutants writes from here -->\n", "<!-- to here -->\n"
FINDERS = ("model", "simulator", "run")
SCHEDULES = 5000  # A limit in seconds would make the result depend on the machine.
RUNS_AT_ONCE = 3  # They wait more than they work.


@dataclasses.dataclass
class Mutant:
    name: str  # Begins with the rule, as in docs/internals/protocol.md.
    what: str  # What the code does then.
    model: str = ""  # The same change in tests/model/failover.pml.
    simulator: bool = False  # It is in the core, where the simulator has to find it.
    kept: bool = False  # Random schedules take too long for that: one in tests/sim/schedules has to.
    # A command, given at the root of the tree, that fails with the mutant and passes without. Programs are those of
    # build/mutants: "build/mutants/tests/sim/raft_group 1 50", "python3 -m pytest tests/integration -k r11".
    run: str = ""


MUTANTS = [
    Mutant("r1-list-first", "a list is changed before the record says so", model="R1_RECORD_FIRST", simulator=True),
    Mutant("r1-decided-on-the-past", "what was decided on a state that has changed since takes effect", simulator=True,
           run="build/mutants/tests/unit/test_core_recovery"),
    Mutant("r1-batch-after-a-stranger", "the rest of a batch takes effect although its first entry was passed over",
           run="build/mutants/tests/unit/test_core_batch"),
    Mutant("r1-schedule-outlives-its-run", "a scheduled switchover stays on record when it begins",
           run="build/mutants/tests/unit/test_core_maintenance"),
    Mutant("r2-old-rule-forgotten", "the record forgets the old rule as soon as there is a new one", simulator=True),
    Mutant("r2-not-installed", "a list counts as changed before the primary has read it", simulator=True),
    Mutant("r3-asked-is-frozen", "who was asked to detach counts as detached", model="R3_PROVE_FREEZE", simulator=True),
    Mutant("r3-one-less-frozen", "one standby less has to be frozen", simulator=True),
    Mutant("r4-seen-position", "the position that a probe saw counts, not that of the frozen standby", simulator=True),
    Mutant("r4-restored-unnoticed", "a standby that holds less than it has acknowledged counts like any other",
           simulator=True, run="build/mutants/tests/unit/test_core_recovery"),
    Mutant("r4-backlog-ignored", "what a standby with a backlog has replayed counts as its position", model="R4_BACKLOG",
           run="python3 -m pytest tests/integration/executor -k r4_backlog_is_read"),
    Mutant("r5-slowest-awaited", "every freeze waits for the end of replay", simulator=True),
    Mutant("r5-replay-ignored", "a standby is chosen before it has replayed its WAL",
           run="build/mutants/tests/unit/test_core_backlog"),
    Mutant("r12-backlog-detached", "a failover begins although no candidate is near the end of its replay", simulator=True),
    Mutant("r5-best-alive", "the best standby that answers will do, whatever those hold that do not",
           model="R5_BEST_HEARD", simulator=True),
    Mutant("r5-greatest-number", "the standby with the greatest position is the best, whatever its timeline",
           simulator=True, run="build/mutants/tests/unit/test_core_recovery"),
    Mutant("r5-no-seal", "a choice seals no rule",
           simulator=True, kept=True, run="build/mutants/tests/unit/test_record_timelines"),
    Mutant("r5-seal-survives", "a rule keeps its seal when it is widened",
           run="build/mutants/tests/unit/test_record_timelines"),
    Mutant("r5-unknown-vouches", "a standby with an unknown position vouches for anybody",
           simulator=True, kept=True, run="build/mutants/tests/unit/test_core_choice"),
    Mutant("r5-slots-first", "failover slots make a standby the candidate although it lacks acknowledged WAL",
           run="build/mutants/tests/unit/test_core_slots"),
    Mutant("r6-slow-restart-fails-over", "a primary that is restarted has no longer to start than in any rollback",
           run="build/mutants/tests/unit/test_core_maintenance"),
    Mutant("r6-whoever-is-back", "a primary that is back goes on, whatever the others hold",
           model="R6_HOLDS_ALL_HEARD", simulator=True),
    Mutant("r7-no-marker", "a rule replaces the others before its standbys hold what is written",
           model="R2_PROVE", simulator=True),
    Mutant("r7-old-freeze-counts", "a freeze counts against later rules as well", model="R7_FREEZE_AGAIN", simulator=True),
    Mutant("r9-released-counts-once", "a standby that a release has taken off its slot is taken to count once", simulator=True),
    Mutant("r9-cascade-keeps-name", "a standby that streams from another keeps the name that rules list",
           run="build/mutants/tests/unit/test_core_cascade"),
    Mutant("r9-cascade-while-listed", "a standby is moved to another while a rule in force names it",
           run="build/mutants/tests/unit/test_core_cascade"),
    Mutant("r10-candidate-forgiven", "who was promoted and never settled may just follow",
           model="R10_QUARANTINE", simulator=True),
    Mutant("r10-candidate-unchecked", "who was promoted is the candidate, whatever became of it since its freeze",
           simulator=True, run="build/mutants/tests/unit/test_core_recovery"),
    Mutant("r10-not-truncated", "a choice removes no timeline",
           model="R10_TRUNCATE", simulator=True, run="build/mutants/tests/unit/test_record_timelines"),
    Mutant("r10-freezes-kept", "a freeze on a removed timeline stays known",
           simulator=True, run="build/mutants/tests/unit/test_record_timelines"),
    Mutant("r10-floors-kept", "a standby must still hold what it had of a removed timeline",
           run="build/mutants/tests/unit/test_record_timelines"),
    Mutant("r10-any-number", "a freeze outside the history is known",
           simulator=True, kept=True, run="build/mutants/tests/unit/test_core_choice"),
    Mutant("r10-quarantined-known", "the position of a quarantined standby is known",
           simulator=True, run="build/mutants/tests/unit/test_core_choice"),
    Mutant("r10-any-stamp", "any stamp counts on any timeline",
           simulator=True, run="build/mutants/tests/unit/test_record_timelines"),
    Mutant("r10-any-stamp-beyond", "any stamp counts beyond the history",
           simulator=True, kept=True, run="build/mutants/tests/unit/test_record_timelines"),
    Mutant("r10-any-server", "any primary that shows a recorded timeline is known",
           simulator=True, run="build/mutants/tests/unit/test_record_timelines"),
    Mutant("r10-own-after-freeze", "a primary keeps its timeline although it was a standby since",
           run="build/mutants/tests/unit/test_record_timelines"),
    Mutant("r10-any-parent", "a promotion that began elsewhere is appended to the history",
           simulator=True, kept=True, run="build/mutants/tests/unit/test_record_timelines"),
    Mutant("r10-refused-stamp-rewound", "a node with a refused stamp is left to the `rejoin` hook",
           run="build/mutants/tests/unit/test_core_followers"),
    Mutant("r10-conversion-keeps-freezes", "a conversion keeps freezes on unsettled timelines",
           simulator=True, kept=True, run="build/mutants/tests/unit/test_record_convert"),
    Mutant("r10-conversion-keeps-settled", "a conversion always keeps the settled timeline",
           run="build/mutants/tests/unit/test_record_convert"),
    Mutant("r11-mended-while-listed", "a standby is cloned while commits may wait for it", simulator=True,
           run="build/mutants/tests/unit/test_core_followers"),
    Mutant("r12-one-says-so", "the primary is down when one controller says so", simulator=True),
    Mutant("r12-standbys-unheard", "nobody asks whether standbys hear from the primary", simulator=True),
    Mutant("r12-stall-unnoticed", "a controller that stood still believes what it sees first", simulator=True,
           run="build/mutants/tests/unit/test_core_recovery"),
    Mutant("r13-degraded-fails-over", "a primary that waited for nobody is replaced as if it had", simulator=True),
    Mutant("r13-list-cleared", "the list is emptied as soon as the last standby has gone", simulator=True),
    Mutant("r13-list-comes-later", "a candidate is promoted before it has its list", model="R13_LIST_FIRST", simulator=True,
           run="build/mutants/tests/unit/test_core_recovery"),
    Mutant("r13-candidate-lists-local", "a candidate's list names standbys in its own site", model="R13_REMOTE_FIRST",
           simulator=True),
    Mutant("r13-block-falls-back", "local standbys stand in under `on_shortage: block`", model="R13_NO_FALLBACK",
           simulator=True),
    Mutant("r13-restore-lists-local", "a list that was changed by hand is restored with local standbys",
           run="build/mutants/tests/unit/test_core_sites"),
    Mutant("r13-release-lists-local", "a released cluster waits for local standbys",
           run="build/mutants/tests/unit/test_core_sites"),
    Mutant("r13-local-list-kept", "a list with local standbys outlasts a change to `on_shortage: block`",
           run="build/mutants/tests/unit/test_core_sites"),
    Mutant("r13-fallback-untold", "a fallback to local standbys does not count as degraded", simulator=True),
    Mutant("r14-unrevoked-forgotten", "the rules that could not be blocked are forgotten",
           model="R14_UNREVOKED", simulator=True, kept=True),
    Mutant("r14-price-exceeded", "a forced failover takes whom it can get, whatever loss was stated", simulator=True,
           run="build/mutants/tests/unit/test_core_recovery"),
    Mutant("r14-sealed-at-choice", "a forced choice seals before its promotion",
           model="R14_SEAL_LATE", simulator=True, kept=True, run="build/mutants/tests/unit/test_core_choice"),
    Mutant("r14-truncation-forgotten", "an automatic choice may follow a forced one that removed a timeline",
           run="build/mutants/tests/unit/test_core_choice"),
    Mutant("r15-list-trusted", "an adopted primary is taken to wait for standbys already", model="R15_ADOPT", simulator=True),
    Mutant("r15-old-stamps-count", "stamps from before an adoption count on the adopted timeline",
           simulator=True, kept=True, run="build/mutants/tests/unit/test_core_adoption"),
    Mutant("r15-release-hides-backup", "a release removes the stamp of a restored backup",
           run="build/mutants/tests/unit/test_core_adoption"),
    # Outside the core, where the simulator does not look.
    Mutant("r1-acknowledged-unsynced", "an entry counts before it is on disk",
           run="build/mutants/tests/disk/crash_points 6"),
    Mutant("r1-vote-forgotten", "a controller does not write down whom it voted for",
           run="build/mutants/tests/sim/raft_group 1 50"),
    Mutant("r1-higher-term-unsaid", "who refuses a vote in advance keeps its higher term to itself",
           run="build/mutants/tests/unit/test_raftlog_consensus"),
    Mutant("r1-promoted-unheard", "a member votes only once it has heard that it may",
           run="build/mutants/tests/sim/raft_group 1 100"),
    Mutant("r1-alone-in-an-old-term", "a group of one leads on in the term it had before a restart",
           run="build/mutants/tests/disk/crash_points 6"),
    Mutant("r1-hooks-believed", "a hook that ended well has moved its front door",
           run="python3 -m pytest tests/integration/executor -k hooks_run_once"),
    Mutant("r1-older-hooks-go-on", "hooks of an earlier epoch go on, and those of the last one wait for them",
           run="build/mutants/tests/unit/test_executor"),
    Mutant("r2-show-believed", "a list counts when `SHOW` prints it",
           run="python3 -m pytest tests/integration/executor -k r2_a_list"),
    Mutant("r2-walsenders-kept", "walsenders go on counting as the list before demanded",
           run="python3 -m pytest tests/integration/executor -k r2_install"),
    Mutant("r3-told-is-frozen", "a standby that was told to detach counts as frozen",
           run="python3 -m pytest tests/integration/executor -k RecoveryPause"),
    Mutant("r3-waiting-is-detached", "a standby whose WAL receiver waits for another timeline counts as detached",
           run="python3 -m pytest tests/integration/executor -k r3_who_waits"),
    Mutant("r4-received-counts", "what was received counts as the position, also half a record",
           run="python3 -m pytest tests/integration/executor -k r4"),
    Mutant("r7-marker-unheld", "a rule is proven when the marker is written, whoever holds it",
           run="python3 -m pytest tests/integration/executor -k r13"),
    Mutant("r8-stamp-ignored", "a command of a lower epoch is carried out",
           run="python3 -m pytest tests/integration/executor -k r8_stamp"),
    Mutant("r8-others-go-on", "a new leader leaves the sessions of its predecessor alone",
           run="python3 -m pytest tests/integration/executor -k r8_newer"),
    Mutant("r8-delegate-logs-in", "a delegate whose session was ended logs in again for the same grant", model="R8_GRANT",
           run="build/mutants/tests/unit/test_delegation"),
    Mutant("r8-delegate-goes-on", "the leader takes a command back without ending its delegate's session",
           run="build/mutants/tests/unit/test_delegation"),
    Mutant("r9-history-unread", "a standby gets its name without a look at its history",
           run="python3 -m pytest tests/integration/executor -k r9_failover"),
    Mutant("r9-more-than-written", "who reports more than was ever written may prove a rule",
           run="python3 -m pytest tests/integration/executor -k r9_failover"),
    Mutant("r9-early-walsenders", "standbys stay attached while their upstream is promoted",
           run="python3 -m pytest tests/integration/executor -k r9_promotion"),
    Mutant("r9-no-slots", "where two have to acknowledge, standbys get no slots",
           run="python3 -m pytest tests/integration/executor -k r9_one"),
    Mutant("r10-same-number-same-timeline", "a timeline is known by its number",
           run="python3 -m pytest tests/integration/executor -k r10"),
    Mutant("r11-no-checkpoint", "a server is rewound before its new primary has written a checkpoint",
           run="python3 -m pytest tests/integration/executor -k r11_rejoin"),
    Mutant("r11-any-standby-copied", "a clone copies a standby whatever its stamp",
           run="python3 -m pytest tests/integration/hooks/test_node_standby_copy.py -k r11"),
    Mutant("r11-standby-copy-may-lag", "a standby's copy may lack WAL that the primary had before",
           run="python3 -m pytest tests/integration/hooks/test_node_standby_copy.py -k r11"),
    Mutant("r11-fence-without-list", "a fenced primary waits for nobody",
           run="python3 -m pytest tests/integration/executor -k r11_fence"),
    Mutant("r11-fence-until-restart", "a primary that was fenced forgets it when it is restarted",
           run="python3 -m pytest tests/integration/executor -k r11_fence"),
    Mutant("r12-reads-suffice", "a server that answers reads is up, whether it can write or not",
           run="build/mutants/tests/unit/test_detector"),
    Mutant("r12-old-session-suffices", "a server that answers an old session is up, whether anybody can log in or not",
           run="build/mutants/tests/unit/test_detector"),
    Mutant("r15-any-group", "the nodes of another group of controllers are taken over",
           run="python3 -m pytest tests/integration/executor -k r8_another"),
    Mutant("r16-rules-dropped", "in a takeover, the policy replaces a rule in force that is weaker",
           run="build/mutants/tests/unit/test_core_takeover"),
    Mutant("r16-one-primary", "a takeover silences only the recorded primary",
           run="build/mutants/tests/unit/test_core_takeover"),
    Mutant("r16-no-leap", "the new group numbers its rules on from its record",
           run="build/mutants/tests/unit/test_core_takeover"),
    Mutant("r16-timeline-kept", "a takeover keeps the timeline of an unfinished failover",
           run="build/mutants/tests/unit/test_core_takeover"),
    Mutant("r17-repeated", "a restore is recorded although the cluster is not paused",
           simulator=True, kept=True, run="build/mutants/tests/unit/test_core_restore"),
    Mutant("r17-restore-forgotten", "a new epoch gives the restore up",
           run="build/mutants/tests/unit/test_core_restore"),
    Mutant("r17-old-candidate-returns", "a candidate from before a restore can be chosen without force",
           run="build/mutants/tests/unit/test_core_restore"),
    Mutant("r17-same-timeline", "the restored copy passes for a timeline that its node began before",
           run="build/mutants/tests/unit/test_core_restore"),
    Mutant("r17-old-data-passes", "a forced return to the old data counts as a finished restore",
           simulator=True, kept=True, run="build/mutants/tests/unit/test_core_restore"),
    Mutant("r17-no-quarantine", "a restore quarantines no node", model="R17_QUARANTINE",
           simulator=True, kept=True, run="build/mutants/tests/unit/test_core_restore"),
    Mutant("r18-not-held", "the slots stay open when a primary starts", simulator=True),
    Mutant("r18-late-forgotten", "another start forgets that the primary has admitted a standby",
           run="build/mutants/tests/unit/agent/test_agent_held_slots"),
    Mutant("r18-served-primary-replaced", "a primary that has admitted a standby is replaced", simulator=True),
    Mutant("r18-ahead-admits-others", "other standbys are admitted although one is ahead", simulator=True),
    Mutant("r18-positions-decide", "the leader replaces a primary for a late standby's position", simulator=True),
    Mutant("r18-held-is-lonely", "standbys whose slots are held count as cut off from the primary", simulator=True,
           kept=True),
    Mutant("a1-successor-ignored", "a primary that knows of its successor keeps its clients", simulator=True),
    Mutant("a1-candidate-stays-open", "a candidate that is cut off counts as promoted by an operator", simulator=True),
    Mutant("a1-majority-suffices", "an old primary stays open while it hears most agents", simulator=True,
           kept=True),
    Mutant("a1-no-lease", "a host on which no program runs keeps its clients", simulator=True),
    Mutant("a2-minority-always-closes", "a primary that hears too few others closes although it commits", simulator=True),
    Mutant("a2-orders-never-lapse", "the order of a stalled agent holds for ever", simulator=True),
    Mutant("a3-full-standby-open", "a standby without free connections answers with an error", simulator=True),
    Mutant("a3-failed-logins-ignored", "a standby stays open although the controllers' logins fail", simulator=True),
    Mutant("a3-open-session-suffices", "without a leader, nobody tests the logins of a standby", simulator=True),
    Mutant("a3-minority-stays-open", "the PgBouncer of a host that is cut off stays open", simulator=True),
    Mutant("a3-any-route", "a PgBouncer that leads to the wrong server stays open", simulator=True),
    Mutant("a3-old-primary-may-succeed", "a PgBouncer that leads to the old primary of a switchover opens when that starts",
           simulator=True, kept=True),
    Mutant("a3-unreachable-ignored", "a PgBouncer that cannot reach a working primary stays open", simulator=True),
    Mutant("a4-any-writable-server", "/primary passes on any server that is not in recovery", simulator=True),
    Mutant("a5-nobody-claims", "the primary leaves the virtual address to a stand-in", simulator=True),
]


def build(*targets):
    if not (BUILD / "build.ninja").exists():
        subprocess.run(["meson", "setup", BUILD, "-Dmutants=true", "-Dfailpoints=true"], cwd=ROOT, check=True,
                       stdout=subprocess.DEVNULL)
    subprocess.run(["ninja", "-C", BUILD, *targets], check=True, stdout=subprocess.DEVNULL)


def find_by_model(mutant, checker):
    number, bound = next((number, bound) for rule, number, bound, _ in model.MUTANT.findall(model.SOURCE.read_text())
                         if rule == mutant.model)
    errors, cost, _ = model.search(checker, model.BOUNDS[bound], number)
    return cost if errors else None


def find_by_schedule(mutant):
    with tempfile.TemporaryDirectory() as directory:
        said = subprocess.run([BUILD / "tests/sim/sim", "--replay", ROOT / "tests/sim/schedules"], cwd=directory, text=True,
                              env={**os.environ, "PGREGENT_MUTANT": mutant.name}, stdout=subprocess.PIPE, check=False).stdout
    found = re.search(r"([\w-]+)\.schedule: (?!ok$)(\w+)", said, re.MULTILINE)
    return f"{found[2]} in `{found[1]}`" if found else None


def find_by_simulator(mutant):
    """Schedule after schedule, from seed 1 on. A schedule's number is its seed."""
    begin = resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime
    with tempfile.TemporaryDirectory() as directory, subprocess.Popen(
            [BUILD / "tests/sim/sim", "--list", "--seeds", f"1-{SCHEDULES}"], cwd=directory, text=True,
            env={**os.environ, "PGREGENT_MUTANT": mutant.name}, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT) as simulator:
        found = re.search(r"seed (\d+): (\w+)", simulator.stdout.readline())
        simulator.kill()
    seconds = resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime - begin
    return f"{found[2]} in schedule {int(found[1]):,}, {seconds:.1f} s" if found else None


def run(command, name=""):
    """The seconds it takes, and whether it ends well."""
    begin = time.monotonic()
    done = subprocess.run(shlex.split(command), cwd=ROOT, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                          env={**os.environ, "PGREGENT_BUILD": str(BUILD), "PGREGENT_MUTANT": name}, check=False)
    return time.monotonic() - begin, done.returncode == 0


def find_by_run(command, mutants):
    """What it says of each. Whatever fails without a mutant as well has not found any."""
    _, passes = run(command)
    found = []
    for mutant in mutants:
        seconds, survives = run(command, mutant.name) if passes else (0, True)
        found.append((mutant, None if survives else f"`{command}`, {seconds:.0f} s"))
    return found


def read_table():
    rows = TABLE.read_text().partition(BEGIN)[2].partition(END)[0].splitlines()[2:]
    cells = [[cell.strip() for cell in row.strip("|").split("|")] for row in rows]
    return {name.strip("`"): dict(zip(FINDERS, found)) for name, _, *found in cells}


def write_table(results):
    rows = [["mutant", "what it does", "found by the model", "by the simulator", "by a run"], ["---"] * 5]
    rows += [[f"`{mutant.name}`", mutant.what, *(results.get(mutant.name, {}).get(finder, "") for finder in FINDERS)]
             for mutant in MUTANTS]
    before, _, rest = TABLE.read_text().partition(BEGIN)
    table = "".join("| " + " | ".join(row) + " |\n" for row in rows)
    TABLE.write_text(before + BEGIN + table + END + rest.partition(END)[2])


def check_sources():
    """The table and the code have the same mutants, and each has somebody to find it."""
    sources = [path for room in ("agent", "base", "cluster", "controller", "raftlog", "health", "hooks", "cli", "yaml")
               for path in (ROOT / room).rglob("*.[ch]") if path.name != "mutant.h"]
    in_code = {name for path in sources for name in re.findall(r'MUTANT\("([^"]+)"\)', path.read_text())}
    differ = in_code ^ {mutant.name for mutant in MUTANTS}
    if differ:
        sys.exit(f"in the code or in tools/mutants.py, but not in both: {', '.join(sorted(differ))}")
    assert all(mutant.model or mutant.simulator or mutant.run for mutant in MUTANTS)


def main():
    parser = argparse.ArgumentParser(prog="./dev verify mutants", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help="only these")
    parser.add_argument("--finder", choices=FINDERS, action="append",
                        help="ask only this one, and keep what the table says of the others; the runs take longest")
    parser.add_argument("--check", action="store_true",
                        help="only the simulator, or else a unit test of the core, and the table stays as it is")
    arguments = parser.parse_args()
    check_sources()
    results, failed = read_table(), []
    chosen = [mutant for mutant in MUTANTS if not arguments.names or mutant.name in arguments.names]
    finders, targets = arguments.finder or FINDERS, []
    if arguments.check:
        chosen = [dataclasses.replace(mutant, run="") if mutant.simulator else mutant for mutant in chosen
                  if mutant.simulator or re.search("/test_(core|record)", mutant.run)]
        finders = ["simulator", "run"]
        targets = ["tests/sim/sim", *{mutant.run.removeprefix("build/mutants/") for mutant in chosen if mutant.run}]
    build(*targets)

    def tell(mutant, finder, found):
        print(f"{'ok' if found else 'not ok'} - {mutant.name}, {finder}: {found or 'not found'}", flush=True)
        results.setdefault(mutant.name, {})[finder] = found or ""
        if not found:
            failed.append(mutant)
        if not arguments.check:
            write_table(results)

    if "model" in finders:
        with tempfile.TemporaryDirectory() as checker:
            model.build(checker, large=False)
            for mutant in filter(lambda mutant: mutant.model, chosen):
                tell(mutant, "model", find_by_model(mutant, checker))
    if "simulator" in finders:
        for mutant in filter(lambda mutant: mutant.simulator, chosen):
            tell(mutant, "simulator", find_by_schedule(mutant) if mutant.kept else find_by_simulator(mutant))
    if "run" in finders:
        commands = {mutant.run: [] for mutant in chosen if mutant.run}
        for mutant in filter(lambda mutant: mutant.run, chosen):
            commands[mutant.run].append(mutant)
        with concurrent.futures.ThreadPoolExecutor(RUNS_AT_ONCE) as pool:
            for found in pool.map(find_by_run, commands, commands.values()):
                for mutant, what in found:
                    tell(mutant, "run", what)
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
