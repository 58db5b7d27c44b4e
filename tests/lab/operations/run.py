"""One seed: a cluster with random traits goes through random operations, and is judged after each.

    report = Run(lab, Plan(seed=1)).play()
    report = Run(lab, Plan(seed=1, releases=["16", "18"], steps=["subscription", "upgrade", "finish"])).play()
    assert not report.failures, report.explain()

A seed fixes the releases, the traits and the draws. What an operation finds also depends on timing.
"""
import collections
import dataclasses
import pathlib
import random
import time
import traceback
import unittest.mock
from collections.abc import Callable, Iterator
from typing import NamedTuple

from lab import packages, postgres
from lab.hosts import Lab
from lab.operations import repairing, restoring, upgrading
from lab.operations.oracle import Complaint, Oracle
from lab.operations.scene import Refused, Scene
from lab.operations.site import Site
from lab.operations.traits import TRAITS, Trait
from lab.operations.traits.trait import create_table
from lab.restores.oracle import Violation

LENGTH = 10  # Operations in a whole history.
# pg_upgrade needs a new release that is as recent as the old one, and Debian's 15 and 17 can be ahead of its 18.
RELEASES = ("13,17", "13,18", "14,18", "15,17", "15,17", "16,18", "16,18", "17.5,18", "17.5,18", "18", "18")
LATE_SHARE = 0.25  # Of the traits, which arrive after some operation.
BASE = f"CREATE SCHEMA growing; {create_table('stock_orders')} {create_table('settled_orders')}"


class Operation(NamedTuple):
    run: Callable[[Scene, Oracle], None]
    weight: float
    is_possible: Callable[[Scene], object]
    needs_backups: bool = False  # They are set up first.


def is_settled(scene: Scene) -> bool:
    return not scene.is_upgrading


def can_upgrade(scene: Scene) -> bool:
    return is_settled(scene) and scene.site.release != scene.site.new


def can_stage(scene: Scene) -> bool:
    return is_settled(scene) and (not scene.production or scene.production[2][0].release == scene.site.release)


OPERATIONS = {operation.run.__name__: operation for operation in (
    Operation(upgrading.upgrade, 5, can_upgrade),
    Operation(upgrading.upgrade_all, 2, can_upgrade),
    Operation(upgrading.revert, 3, lambda scene: scene.way_back),
    Operation(upgrading.finish, 4, lambda scene: scene.is_upgrading),
    Operation(restoring.set_up_backups, 3, lambda scene: is_settled(scene) and not scene.stanza),
    Operation(restoring.back_up, 0.5, is_settled, True),
    Operation(restoring.restore, 2, is_settled, True),
    Operation(restoring.restore_beside, 1, is_settled, True),
    Operation(restoring.restore_in_place, 1.5, is_settled, True),
    Operation(restoring.restore_staging, 1, can_stage, True),
    Operation(restoring.restore_on_new_hosts, 1, is_settled, True),
    Operation(restoring.restore_before_upgrade, 5, lambda scene: is_settled(scene) and scene.site.release
              != scene.site.old and restoring.list_targets(scene, is_present_release=False)),
    Operation(restoring.undo_restore, 2, lambda scene: is_settled(scene) and scene.undo),
    Operation(restoring.release_kept_data, 3, lambda scene: is_settled(scene) and scene.site.kept()),
    Operation(repairing.reclone, 1, lambda scene: True),
    Operation(repairing.reclone_from_backups, 1, lambda scene: scene.stanza or is_settled(scene), True),
    Operation(repairing.join, 1, is_settled),
    Operation(repairing.rewind, 1.2, lambda scene: True),
    Operation(repairing.force_failover, 1, lambda scene: True),
    Operation(repairing.release_node, 1, lambda scene: any(kept.is_only_copy for kept in scene.kept)),
)}


@dataclasses.dataclass
class Plan:
    """What is not given is drawn. @steps: names of traits and operations, in their order; nothing else happens then.
    @without: names that are not drawn."""

    seed: int
    length: int = LENGTH
    releases: list[str] = dataclasses.field(default_factory=list)
    steps: list[str] = dataclasses.field(default_factory=list)
    without: list[str] = dataclasses.field(default_factory=list)


class Result(NamedTuple):
    operation: str
    outcome: str  # "held", "held after a refusal" or "FAILED".
    remarks: list[str]
    traits: list[str]
    seconds: float


@dataclasses.dataclass
class Report:
    seed: int
    releases: list[str]
    steps: list[str] = dataclasses.field(default_factory=list)  # As a Plan takes them.
    lines: list[str] = dataclasses.field(default_factory=list)
    failures: list[str] = dataclasses.field(default_factory=list)
    results: list[Result] = dataclasses.field(default_factory=list)

    def explain(self) -> str:
        return "\n".join([*self.failures, f"To repeat it: ./dev verify operations --seed {self.seed} "
                          f"--releases {','.join(self.releases)} --steps {','.join(self.steps)}"])


def is_mostly_refused(results: list[Result]) -> bool:
    """Such a run shows nothing."""
    return 2 * sum(result.outcome != "held" for result in results) > len(results)


def has_library(release: str, library: str) -> bool:
    major = release.partition(".")[0]
    root = "/" if packages.is_installed(release) else postgres.CACHE / f"pg-{release}"
    return pathlib.Path(root, f"usr/lib/postgresql/{major}/lib/{library}.so").exists()


class Run:
    """With @keeps_going, only a failure that leaves the cluster damaged or in an unknown state ends it."""

    def __init__(self, lab: Lab, plan: Plan, keeps_going: bool = False,
                 echo: Callable[[str], None] = lambda line: None) -> None:
        self._lab, self._plan, self._keeps_going, self._echo = lab, plan, keeps_going, echo
        self._report = Report(plan.seed, plan.releases or self._random("releases").choice(RELEASES).split(","))
        self._began = time.monotonic()

    def _random(self, purpose: object) -> random.Random:
        """Each purpose has its own, so that timing, or a new trait, does not shift the other draws."""
        return random.Random(f"{self._plan.seed} {purpose}")

    def play(self) -> Report:
        releases = self._report.releases
        minors = {release.partition(".")[0]: release for release in releases}
        with unittest.mock.patch.dict(postgres.MINORS, minors):
            try:
                self._play(Site(self._lab, releases))
            except Exception:  # pylint: disable=broad-except
                self._fail(traceback.format_exc())
        return self._report

    def _play(self, site: Site) -> None:
        arrivals = self._list_arrivals() if self._plan.steps else self._draw_arrivals()
        traits = {name: TRAITS[name]() for name in arrivals}
        self._log(f"PostgreSQL {' and '.join(self._report.releases)}")
        scene = self._scene = Scene(site, list(traits.values()), self._log)
        self._oracle = Oracle(scene)
        for database in ("template1", "postgres", "app"):
            scene.sql("CREATE EXTENSION amcheck", database)
        scene.sql(BASE)
        scene.arrange_hosts()
        for number, name in enumerate(self._name_operations(traits)):
            arriving = [traits[each] for each, arrival in arrivals.items() if arrival == number]
            self._report.steps += [trait.name for trait in arriving] + [name]
            scene.traits += arriving
            if arriving:
                self._log(f"traits: {', '.join(trait.name for trait in arriving)}")
            for step in self._with_backups(name):
                scene.random = self._random(f"{number} {step}")
                if not self._perform(step) or len(self._report.results) == self._plan.length:
                    return

    # What happens

    def _list_arrivals(self) -> dict[str, int]:
        """By a trait's name, the number of operations before it."""
        steps = self._plan.steps
        return {name: 0 if TRAITS[name].is_early else sum(each in OPERATIONS for each in steps[:index])
                for index, name in enumerate(steps) if name not in OPERATIONS}

    def _draw_arrivals(self) -> dict[str, int]:
        arrivals, groups, releases = {}, set(), self._report.releases
        for name in sorted(TRAITS, key=lambda name: self._random(f"order of {name}").random()):
            trait, chance = TRAITS[name], self._random(name)
            fits = trait.since <= float(releases[0]) and name not in self._plan.without and trait.group not in groups
            if fits and trait.library:
                fits = all(has_library(release, trait.library) for release in releases)
            if fits and chance.random() < trait.share:
                is_late = not trait.is_early and chance.random() < LATE_SHARE
                arrivals[name] = chance.randrange(1, LENGTH // 2) if is_late else 0
                groups |= {trait.group} - {""}
        return dict(sorted(arrivals.items(), key=lambda item: not TRAITS[item[0]].is_early))

    def _name_operations(self, traits: dict[str, Trait]) -> Iterator[str]:
        if self._plan.steps:
            for name in (name for name in self._plan.steps if name in OPERATIONS):
                if OPERATIONS[name].is_possible(self._scene):
                    yield name
                else:
                    self._fail(f"{name} is not possible at this point")
            return
        if any(trait.stanza for trait in traits.values()):  # The operator's own archiving would need the operator.
            yield "set_up_backups"
        chance = self._random("operations")
        while True:
            done = collections.Counter(self._report.steps)
            names = [name for name, operation in OPERATIONS.items()
                     if name not in self._plan.without and operation.is_possible(self._scene)]
            yield chance.choices(names, [OPERATIONS[name].weight / (1 + done[name]) ** 2 for name in names])[0]

    def _with_backups(self, name: str) -> Iterator[str]:
        def is_ready() -> bool:
            is_refill = name == "restore_staging" and self._scene.production
            return bool(self._scene.stanza or is_refill or not OPERATIONS[name].needs_backups)

        if not is_ready():
            yield "set_up_backups"
        if is_ready():
            yield name

    # One operation

    def _perform(self, name: str) -> bool:
        """Returns whether the run goes on."""
        scene, oracle, began = self._scene, self._oracle, time.monotonic()
        self._log(f"operation {len(self._report.results) + 1}: {name}")
        scene.remarks, scene.was_refused, oracle.complaints = [], False, []
        traits = [trait.name for trait in scene.traits]
        try:
            while not self._attempt(OPERATIONS[name]) and not oracle.complaints:
                pass
        except Exception as error:  # pylint: disable=broad-except
            self._log(traceback.format_exc())
            oracle.complaints.append(Complaint(f"{type(error).__name__}: {error}", is_damage=True))
        for complaint in oracle.complaints:
            self._fail(f"{name}: {complaint.text}")
        outcome = "held after a refusal" if scene.was_refused else "held"
        self._report.results.append(Result(name, "FAILED" if oracle.complaints else outcome, scene.remarks, traits,
                                           time.monotonic() - began))
        return not any(complaint.is_damage or not self._keeps_going for complaint in oracle.complaints)

    def _attempt(self, operation: Operation) -> bool:
        """Returns False after a refusal whose cause the operator has removed."""
        scene, oracle = self._scene, self._oracle
        scene.prepare()
        oracle.begin()
        primary, refusal = scene.primary, ""
        scene.start_writing()
        try:
            operation.run(scene, oracle)
        except Refused as error:
            refusal, scene.told, scene.spared = str(error), "", set()
            scene.heal()
        except Violation as violation:
            oracle.complaints.append(Complaint(str(violation)))
        scene.stop_writing()
        self._log("  judging")
        oracle.judge()
        if not refusal:
            return True
        if scene.primary is not primary:
            oracle.complaints.append(Complaint(f"after the refusal, {scene.primary.name} is the primary"))
        if not scene.remove_obstacles(refusal):
            oracle.complaints.append(Complaint(f"refused for no obstacle: {' '.join(refusal.splitlines()[-4:])}"))
        elif scene.stanza:  # The earlier backups have the obstacle.
            scene.heal()
            scene.moments, scene.undo = [], None
            scene.site.cli("backup now --full")
        return False

    def _fail(self, text: str) -> None:
        self._report.failures.append(f"seed {self._report.seed}: {text}")
        self._log(f"FAILED: {text}")

    def _log(self, line: str) -> None:
        self._report.lines.append(f"{time.monotonic() - self._began:6.1f} {line}")
        self._echo(self._report.lines[-1])
