"""One run: clients, faults, healing, judgement. Its directory keeps histories, logs, and result.json for report.py."""
import collections
import contextlib
import dataclasses
import functools
import itertools
import json
import random
import shutil
import subprocess
import time
import traceback

import psycopg2

from jepsen import ROOT, capabilities, judge, measures, rules
from jepsen.checker import history
from jepsen.faults import FAULTS, Impossible, failpoints
from jepsen.faults.registry import Hindered, NoEffect
from jepsen.world import World
from lab import postgres
from lab.controllers import CLUSTER
from lab.hosts import Lab
from lab.wires import Switch

AFTERWARDS_S = 3  # A cluster that seems whole may not have noticed yet what the last fault did to it.
SILENCE_S = 0.5  # Shorter times without an acknowledged write are nothing to speak of.


@dataclasses.dataclass
class Plan:
    """What happens in a run."""

    seconds: float = 0  # So long faults come at random. 0: each in turn.
    kinds: list = dataclasses.field(default_factory=lambda: [kind for kind, fault in FAULTS.items() if fault.mixes])
    rhythm_s: float = None  # Two of them for so long, then none for as long; not in periods of different length.
    part: int = None  # So many of them in one run: those that the ledger has least of.
    is_chained: bool = False  # As many in a row as come by themselves, and only the others in turn.
    each_s: float = 3  # How long one lasts that comes in turn.
    whole_every: int = 1  # After so many of them everything has to get well, after the others just the next failover possible.
    patience_s: float = 60  # So long nothing may change before the cluster is whole again.
    failovers: int = 0  # With fewer of them a run proves too little.
    cluster: dict = dataclasses.field(default_factory=dict)  # Options of World.
    world: type = World
    runner: object = None  # In place of run(), for a campaign that needs no World.
    since: int = 13  # The first PostgreSQL that it can run on.
    is_control: bool = False  # It has to be invalid, and proves nothing else.


def was_hindered(failure):
    """Whoever was to be hit may have been hit by another fault already."""
    return isinstance(failure, (Hindered, OSError, psycopg2.Error)) and not isinstance(failure, TimeoutError)


def in_words(failure):
    """Those that are thought of speak for themselves."""
    return str(failure) if isinstance(failure, (NoEffect, TimeoutError)) else f"{type(failure).__name__}: {failure}"


class Nemesis:
    """Brings faults over the world, and lets it get well again."""

    def __init__(self, world, seed, kinds, plan):
        self.world, self.kinds, self.plan = world, kinds, plan
        self.chance = world.chance = random.Random(seed)
        self.done = []
        self.healings = []  # (seconds, seconds)
        self._recoveries = {}

    def now(self):
        return round(time.monotonic() - self.world.start, 3)

    @contextlib.contextmanager
    def fault(self, kind):
        """As jepsen/faults has it, with a note in `done`. One that cannot be undone does not end the run."""
        note = {"fault": kind, "words": FAULTS[kind].words, "begin": self.now()}
        self.done.append(note)
        try:
            with contextlib.ExitStack() as stack:
                try:
                    note["proof"] = stack.enter_context(FAULTS[kind].run(self.world))
                except Exception as failure:  # pylint: disable=broad-except
                    note["skipped" if was_hindered(failure) or isinstance(failure, Impossible) else "unproven"] = in_words(failure)
                    note["hindered"] = was_hindered(failure)
                note["took"] = self.now()
                yield
        except Exception as failure:  # pylint: disable=broad-except
            note["unproven"] = f"and then: {in_words(failure)}"
        note["end"] = self.now()

    def strike(self):
        if self.plan.rhythm_s:
            self.on_and_off()
            self.make_up()
            self.top_up()
        elif self.plan.seconds:
            self.at_random()
            self.make_up()
            self.top_up()
        elif self.plan.is_chained:
            self.in_turn(self.in_chains())
        else:
            self.in_turn(self.kinds)

    def heal(self):
        begin = self.now()
        try:
            self.world.heal(self.plan.patience_s)
        finally:
            self.healings.append((begin, self.now()))
        self.recoveries()

    def recoveries(self):
        """All so far. pgregent itself remembers only the last ones, and nobody tells where no leader comes up again."""
        with contextlib.suppress(TimeoutError):
            self._recoveries |= {recovery["id"]: recovery for recovery in self.world.history()}
        for number, recovery in self._recoveries.items():
            recovery["begun_s"] = self.world.begins.second(number)
        return list(self._recoveries.values())

    def in_chains(self):
        """Failpoints. Returns those that nobody came to."""
        rest = []
        for _, kinds in itertools.groupby(self.kinds, failpoints.family):
            chain = failpoints.Chain(self.world, list(kinds))
            try:
                chain.pursue()
            finally:
                chain.close()
                self.done += chain.notes
            rest += chain.missed
            self.heal()
        return rest

    def in_turn(self, kinds):
        """Each by itself, and whoever is to be hit is there."""
        for number, kind in enumerate(kinds, 1):
            with self.fault(kind):
                time.sleep(self.plan.each_s)
            if "skipped" in self.done[-1]:  # By whom? It is the only one.
                self.done[-1]["unproven"] = self.done[-1].pop("skipped")
            if number % self.plan.whole_every:
                self.world.heal(self.plan.patience_s, wholly=False)
            else:
                self.heal()

    def make_up(self):
        """For what never took effect because others may have been in the way: by itself it has to."""
        missed = {note["fault"] for note in self.done if note.get("hindered")} - {note["fault"] for note in self.done if "proof" in note}
        if missed:
            self.heal()
            self.in_turn(sorted(missed))

    def top_up(self):
        """Kills the primary once for each failover that the random faults left the run short of."""
        missing = self.plan.failovers - sum(recovery["kind"] == "failover" for recovery in self.recoveries())
        if missing > 0:
            self.heal()
            self.in_turn(["P4"] * missing)

    def period(self, kinds, seconds):
        """They begin one after the other, and overlap until all end."""
        end = time.monotonic() + seconds
        with contextlib.ExitStack() as faults:
            for kind in kinds:
                faults.enter_context(self.fault(kind))
                time.sleep(min(self.chance.expovariate(1), max(0, end - time.monotonic())))
            time.sleep(max(0, end - time.monotonic()))

    def at_random(self):
        """In periods of some seconds, with up to three faults each, half of which may move the primary. A quarter of the time is
        quiet. Which kinds there are besides, and how often, is drawn anew for each run."""
        pools = [[kind for kind in self.kinds if FAULTS[kind].moves == moves] for moves in (True, False)]
        pools = [[kind for kind in pool for _ in range(self.chance.choice([0, 1, 1, 3]))] or pool for pool in pools if pool]
        troubled_s = 0
        while self.now() < self.plan.seconds:
            begin, length = self.now(), self.chance.uniform(5, 12)
            if troubled_s > 0.75 * begin:
                time.sleep(length)
                continue
            self.period([self.chance.choice(self.chance.choice(pools)) for _ in range(self.chance.randint(1, 3))], length)
            troubled_s += self.now() - begin
            if self.chance.random() < 0.5 or self.world.find("primary") is None:  # Without one most faults have nobody to hit.
                self.heal()

    def on_and_off(self):
        while self.now() < self.plan.seconds:
            self.period(self.chance.sample(self.kinds, 2), self.plan.rhythm_s)
            time.sleep(self.plan.rhythm_s)


@contextlib.contextmanager
def noting(result, word):
    """What goes wrong in here makes the run @word, and keeps nobody from looking at the rest."""
    try:
        yield
    except Exception as failure:  # pylint: disable=broad-except
        traceback.print_exc()
        result["reasons"][word].append(in_words(failure))


def begin_result(directory, seed, plan):
    directory.mkdir(parents=True)
    return {"seed": seed, "began": time.strftime("%FT%TZ", time.gmtime()), "began_s": time.time(), "commit": commit(),
            "postgres": postgres.version(), "left_out": {}, "faults": [], "healings": [], "seconds": 0, "silences": [],
            "recoveries": [], "roles": {}, "verdicts": {}, "operations": {}, "pressure": [], "failovers_due": plan.failovers,
            "first_writes": {}, "staleness": {}, "reasons": {"invalid": [], "unknown": []}}


def end_result(directory, result):
    result["verdict"] = next((word for word, reasons in result["reasons"].items() if reasons), "valid")
    (directory / "result.json").write_text(json.dumps(result, indent=1, default=list))
    return result


def run(directory, seed, plan):
    """Returns what stands in result.json. There is one of every run, whatever became of it."""
    result = begin_result(directory, seed, plan)
    with noting(result, "unknown"):
        lacking = capabilities.missing()
        result["left_out"] = {kind: lacking[FAULTS[kind].needs] for kind in plan.kinds if FAULTS[kind].needs in lacking}
        has = {means: means not in lacking for means in ("disks", "clocks", "names")}
        with Lab(wires=functools.partial(Switch, seed=seed), **has) as lab:
            world = plan.world(lab, directory, seed, **plan.cluster)
            result["began_s"] = time.time() - (time.monotonic() - world.start)
            nemesis = Nemesis(world, seed, [kind for kind in plan.kinds if kind not in result["left_out"]], plan)
            play(nemesis, result)
            contents = stop(nemesis, result)
            judge_all(world, contents, result)
            if not plan.is_control and (result["reasons"]["invalid"] or any(rules.find_wrong(result))):
                keep_files(world)
    result["reasons"]["invalid"] += rules.find_wrong(result)
    result["reasons"]["unknown"] += rules.find_doubts(result)
    return end_result(directory, result)


def play(nemesis, result):
    """Faults and healing. Where the cluster does not get well, result["state"] says what it looks like."""
    world = nemesis.world
    with noting(result, "invalid"):
        nemesis.strike()
        nemesis.heal()
        time.sleep(AFTERWARDS_S)
        nemesis.heal()
    result.update(faults=nemesis.done, healings=nemesis.healings, seconds=nemesis.now())
    if result["reasons"]["invalid"]:
        with noting(result, "unknown"):
            result["state"] = {"status": world.group.run("status", CLUSTER).stdout.splitlines(),
                               **{server.name: judge.look(server) for server in world.servers}}


def stop(nemesis, result):
    """Clients first, controllers last. Returns what the servers hold."""
    world, contents = nemesis.world, {}
    is_whole = "state" not in result
    with noting(result, "unknown"):
        world.stop_clients()
    with noting(result, "unknown"):
        operations = [operation for writer in world.writers for operation in writer.stop()]
        judge.write_ledger(world, operations)
        acknowledged = [operation.end - world.start for operation in world.writers[-1].operations() if operation.kind == "ok"]
        result["silences"] = [(round(begin, 3), round(end, 3)) for begin, end in itertools.pairwise(acknowledged)
                              if end - begin > SILENCE_S]
        result["first_writes"] = measures.first_writes(acknowledged, nemesis.done, result["seconds"])
    with noting(result, "invalid"):
        contents = judge.read_all(world, is_whole)
    result["recoveries"] = nemesis.recoveries()
    with noting(result, "invalid"):
        world.group.stop()  # Also what a sanitizer has to say.
    result["pressure"] = world.pressure.samples
    result["roles"] = {name: watch.changes for name, watch in world.watches.items()}
    for log in world.lab.directory.rglob("*.log"):
        shutil.copy(log, world.directory / f"{log.relative_to(world.lab.directory).parts[0]}-{log.name}")
    return contents


def judge_all(world, contents, result):
    verdicts = judge.judge(world.directory, contents, {server.address: result["roles"][server.name] for server in world.servers})
    verdicts |= world.own_verdicts()
    result["verdicts"] = {name: {"word": verdict.word, **dataclasses.asdict(verdict)} for name, verdict in verdicts.items()}
    result["operations"] = count(world.directory)
    result["staleness"] = measures.staleness(judge.load_lists(world.directory).operations)


def keep_files(world):
    """What tells why a run went wrong: what the servers wrote and the controllers decided."""
    for member in (*world.servers, *world.group):
        patterns = ("data/pg_wal", "data/global/pg_control", "data/*.conf", "data/backup_label*", "data/*.signal", "record", "journal")
        found = [path.relative_to(member.host.directory) for place in {member.host.storage, member.host.directory}
                 for pattern in patterns for path in place.glob(pattern)]
        subprocess.run(["tar", "--create", "--use-compress-program=gzip -1", "--file", world.directory / f"{member.name}.tar.gz",
                        "--directory", member.host.directory, *found], check=False)


def commit():
    done = subprocess.run(["git", "-C", ROOT, "rev-parse", "--short", "HEAD"], capture_output=True, text=True, check=False)
    return done.stdout.strip() or "unknown"


def count(directory):
    return collections.Counter(operation.type for path in directory.glob("*.edn")
                               for operation in history.load(path).operations)
