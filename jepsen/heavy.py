"""As installed.py, on the heavy profile of lab/heavy.py, which also says what an event must not cost.

A client's gap is only reported, because it includes checkpoints and replay that the profile makes slow.
"""
import contextlib
import functools
from typing import Any

from jepsen import installed
from jepsen.run import Plan
from lab.heavy import HEAVY_EVENTS, HeavyInstallation
from lab.hosts import Lab
from lab.machines import Machine
from lab.outages import Event, Outcome


class HeavyNemesis(installed.Nemesis):
    events = HEAVY_EVENTS
    site: HeavyInstallation

    @staticmethod
    def install(lab: Lab, plan: Plan) -> contextlib.AbstractContextManager[Any]:
        return HeavyInstallation(lab, plan.cluster["has_backups"])

    def aim(self, event: Event, primary: Machine) -> Machine:
        """In the first round always the primary's host, since there is seldom time for a second."""
        is_repeated = any(outcome.event.name == event.name for _, outcome in self._past)
        return super().aim(event, primary) if is_repeated else primary

    def afflict(self, event: Event, machine: Machine, primary: Machine, lasts_s: float) -> tuple[Outcome, str]:
        toll = self.site.suffer(event, machine, lasts_s)
        print(f"{event.name} on {machine.name}: {toll}", flush=True)
        self.result["healings"].append((self.now() - toll.seconds, self.now()))
        self.result["reasons"]["invalid"] += [f"{fault}: {event.words}: {machine.name}" for fault in toll.faults]
        return toll.outcome, str(toll)

    def play(self, plan: Plan) -> None:
        try:
            super().play(plan)
        finally:
            self.result["clones"] = self.site.observer.count_clones(self.start).total()
            self.result["unprotected_s"] = round(self.site.observer.unprotected_s(self.start), 1)
            print(f"In all: {self.result['clones']} clones, {self.result['unprotected_s']:.0f} s without protection")


run = functools.partial(installed.run, kind=HeavyNemesis)
