"""One seed: rounds of random steps, each followed by random restores.

    report = Run(lab, seed=1).play(restores=40)
    assert not report.failures, report.explain()

A seed fixes the steps and the draws. The files of the repository, and so the victim of a fault, also depend on timing.
"""
import collections
import dataclasses
import itertools
import random
import time
import traceback
from collections.abc import Callable, Iterator

from lab.backups import BackedUp
from lab.hosts import Lab
from lab.restores import targets
from lab.restores.faults import Fault, choose_fault
from lab.restores.history import History
from lab.restores.oracle import Oracle, Violation

RESTORES = 40  # In a whole history.
STEPS_PER_ROUND, RESTORES_PER_ROUND = 6, 8
# Drawn without putting back, so that each history has most of them.
STEPS = ("write_and_switch", "write_and_switch", "write_across_segments", "idle", "idle", "prepare", "prepare",
         "back_up", "back_up", "back_up", "create_database", "drop_database", "create_tablespace", "drop_tablespace",
         "switch_over", "fail_over", "lose_commits", "suffer_outage", "meet_stranger", "copy_repository",
         "restore_cluster", "restore_and_undo", "restore_in_outage")


@dataclasses.dataclass
class Report:
    seed: int
    restores: int  # As many as were asked for.
    tries: int = 0
    steps: list[str] = dataclasses.field(default_factory=list)
    failures: list[str] = dataclasses.field(default_factory=list)
    outcomes: collections.Counter[str] = dataclasses.field(default_factory=collections.Counter)
    seconds: float = 0  # In which restores made their copies.

    def explain(self) -> str:
        return "\n".join([*self.steps, *self.failures,
                          f"To repeat it: ./dev verify restores --seed {self.seed} --restores {self.restores}"])


def tabulate(outcomes: collections.Counter[str]) -> str:
    return "\n".join(f"{count:5} {outcome}" for outcome, count in sorted(outcomes.items()))


class Run:
    """With @keeps_going, only a failure that leaves the cluster in an unknown state ends it. @echo gets each step."""

    def __init__(self, lab: Lab, seed: int, keeps_going: bool = False,
                 echo: Callable[[str], None] = lambda line: None) -> None:
        self._lab, self._keeps_going, self._echo = lab, keeps_going, echo
        self._report, self._began = Report(seed, 0), time.monotonic()
        self._plan = random.Random(seed)

    def play(self, restores: int = RESTORES) -> Report:
        """A shorter run is the beginning of a longer one. Only a whole history may end on new hosts."""
        report = self._report
        report.restores = restores
        self._history = History(BackedUp(self._lab), self._log)
        self._oracle = Oracle(self._history)
        try:
            for action in self._draw_actions(restores):
                self._history.random.seed(self._plan.random())  # So that timing in one action does not shift the next.
                self._attempt(action)
                if report.tries >= restores or (report.failures and not self._keeps_going):
                    break
        except Exception:  # pylint: disable=broad-except
            self._fail(traceback.format_exc())
        report.outcomes, report.seconds = self._oracle.outcomes, self._oracle.seconds
        return report

    def _draw_actions(self, restores: int) -> Iterator[Callable[[], object]]:
        history, moves = self._history, self._plan.random() < 0.4 and restores >= RESTORES
        steps = itertools.chain.from_iterable(self._plan.sample(STEPS, len(STEPS)) for _ in itertools.count())
        for action in self._draw_rounds(steps):
            if moves and self._report.tries >= restores - 5 and not history.is_contested:
                break
            yield action
        yield from self._announce(history.lose_hosts)
        yield self._oracle.begin
        while self._report.tries < restores - 1:
            yield self.restore_beside
        yield from self._announce(self.restore_cluster)

    def _draw_rounds(self, steps: Iterator[str]) -> Iterator[Callable[[], object]]:
        history = self._history
        while True:
            for name in itertools.islice(steps, STEPS_PER_ROUND):
                yield from self._announce(getattr(history, name, None) or getattr(self, name))
                if history.is_contested:  # Archiving stalls, so no other step would end.
                    yield from (self._oracle.begin, self.restore_beside, self.restore_beside)
                    yield from self._announce(history.evict_stranger)
                yield history.write
            yield from (history.notice_backup, self._oracle.begin)
            yield from [self.restore_beside] * RESTORES_PER_ROUND

    def _announce(self, step: Callable[[], object]) -> Iterator[Callable[[], object]]:
        self._log(step.__name__.replace("_", " "))
        yield step

    def _attempt(self, action: Callable[[], object]) -> None:
        try:
            action()
        except Violation as violation:
            self._fail(str(violation))

    def _fail(self, text: str) -> None:
        self._report.failures.append(f"seed {self._report.seed}, restore {self._report.tries}: {text}")
        self._log(f"FAILED: {text}")

    def _log(self, line: str) -> None:
        self._report.steps.append(f"{time.monotonic() - self._began:6.1f} {line}")
        self._echo(self._report.steps[-1])

    def _count(self, target: targets.Target) -> targets.Target:
        self._report.tries += 1
        self._log(f"restore {self._report.tries}: {target.form}, to {target.moment.name}")
        return target

    def _draw_fault(self, target: targets.Target, share: float) -> Fault | None:
        chance, repository = self._history.random, self._history.site.repository
        if chance.random() >= share or self._history.is_contested:
            return None
        self._history.wait_idle()
        return choose_fault(repository.files(), target, chance)

    def restore_beside(self) -> None:
        history, chance = self._history, self._history.random
        draw, target = chance.random(), targets.choose_target(history, chance)
        if draw < 0.1 and not (history.is_contested or history.is_on_new_hosts):
            self._oracle.try_offer(chance, self._count(targets.latest(history)))
            return
        self._count(target)
        if 0.1 <= draw < 0.11:
            self._oracle.try_without_store(target)
        else:
            self._oracle.try_beside(target, self._draw_fault(target, 0.7 if target.form in ("latest", "undo") else 0.3))

    def restore_cluster(self, is_store_down: bool = False) -> bool:
        history, chance = self._history, self._history.random
        target = targets.choose_target(history, chance)
        if target.moment.survivor:  # Either of two pasts would be right.
            target = targets.latest(history)
        writes = not history.is_on_new_hosts and (is_store_down or chance.random() < 0.7)
        return self._oracle.replace(self._count(target), self._draw_fault(target, 0.1), writes, is_store_down)

    def restore_and_undo(self) -> None:
        if self.restore_cluster():
            self._history.write_and_switch()
            self._oracle.replace(self._count(targets.undo(self._history.branches[-1])), None, writes=True)

    def restore_in_outage(self) -> None:
        if self.restore_cluster(is_store_down=True):
            self._oracle.begin()
            self._oracle.try_beside(self._count(targets.undo(self._history.branches[-1])), None)
