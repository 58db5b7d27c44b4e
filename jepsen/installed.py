"""A run on a real installation: the events of lab/outages.py, in random order, on any host, one at a time.

It is judged by the ledger, by the histories of applications.py, and by the longest gap of an ordinary client on
each route, which runs from the first event to the last.
"""
import contextlib
import dataclasses
import json
import pathlib
import random
import shutil
import time
import types
from typing import Any

from jepsen import judge, rules
from jepsen.applications import Applications
from jepsen.run import SILENCE_S, Plan, begin_result, count, end_result, noting
from jepsen.watches import Pressure
from lab.client import Client
from lab.hosts import Lab
from lab.installation import Installation, choose_version
from lab.machines import Machine
from lab.outages import EVENTS, ROUTES, Event, Outcome, endure

LONGEST_CAUSE_S = 8  # A cause outlasts the outage by up to this time.
COOLDOWN_S, PATIENCE_S = 300, 30  # failover.cooldown, and what it adds to a failover.
CRASHES, CRASHES_S = 2, 600  # More crashes of one program within that time may use up the attempts to start it.


class Nemesis:
    """Strikes, and notes in @result what came of it."""

    events: dict[str, Event] = EVENTS

    def __init__(self, site: Installation, clients: dict[str, Client], result: dict[str, Any]) -> None:
        self.site, self.clients, self.result = site, clients, result
        self.start = time.monotonic()
        self._random = random.Random(result["seed"])
        self._past: list[tuple[Machine, Outcome]] = []
        self.late: list[tuple[str, float, float]] = []  # Words, begin and end.

    @staticmethod
    def install(lab: Lab, _plan: Plan) -> contextlib.AbstractContextManager[Installation]:
        return contextlib.nullcontext(Installation(lab))

    def now(self) -> float:
        return round(time.monotonic() - self.start, 3)

    def _recent(self, seconds: float) -> list[tuple[Machine, Outcome]]:
        return [(machine, outcome) for machine, outcome in self._past if outcome.ended > time.monotonic() - seconds]

    def _is_in_cooldown(self, primary: Machine) -> bool:
        failed = [recovery["old_primary"] for _, outcome in self._recent(COOLDOWN_S) for recovery in outcome.recoveries
                  if recovery["kind"] == "failover"]
        return primary.name in failed or len(failed) >= 2

    def _is_spared(self, event: Event, machine: Machine) -> bool:
        """A program that keeps crashing is left to an operator, by design."""
        same = next((names for names in (("pooler",), ("postmaster", "both", "disk")) if event.name in names), ())
        return sum(hit is machine and outcome.event.name in same for hit, outcome in self._recent(CRASHES_S)) >= CRASHES

    def aim(self, _event: Event, primary: Machine) -> Machine:
        """The primary's host in two of three cases."""
        return self._random.choice([primary] * 4 + self.site.others(primary))

    def strike(self, event: Event) -> None:
        primary = self.site.wait_healthy(can_fail_over=True)
        machine = self.aim(event, primary)
        fault = {"fault": event.name, "words": f"{event.words}: {machine.name}", "begin": self.now()}
        self.result["faults"].append(fault)
        if self._is_spared(event, machine):
            fault["skipped"] = "it has crashed too often"
            return
        outcome, findings = self.afflict(event, machine, primary, self._random.uniform(0, LONGEST_CAUSE_S))
        self._past.append((machine, outcome))
        self.result["recoveries"] += outcome.recoveries
        fault.update(end=self.now(), proof=f"on {'the primary' if machine is primary else 'a standby'}; {findings}")

    def afflict(self, event: Event, machine: Machine, primary: Machine, lasts_s: float) -> tuple[Outcome, str]:
        """Lets it happen, and judges it. Also returns what was measured, in words."""
        is_patient = event.is_failure and machine is primary and self._is_in_cooldown(primary)
        has_moved = any(outcome.recoveries for _, outcome in self._recent(COOLDOWN_S))
        is_doubted = event.is_doubted and machine is primary and has_moved
        since = self._past[-1][1].ended if self._past else self.start  # The time between events counts too.
        outcome, findings = endure(self.site, event, machine, lasts_s), []
        for route, client in self.clients.items():
            limit_s = event.target_on(route) + PATIENCE_S * (is_patient or is_doubted)
            gap_s = max(outcome.gaps_s[route], client.longest_gap(since, outcome.ended))
            findings.append(f"longest {route} gap {gap_s:.1f} s of {limit_s:g}")
            if gap_s > limit_s:
                self.late.append((f"no {route} write for {gap_s:.1f} s, not {limit_s:g}: {event.words}: {machine.name}",
                                  since - self.start, self.now()))
        return outcome, "; ".join(findings)

    def play(self, plan: Plan) -> None:
        """Each event once, or in rounds until the plan's time is over."""
        while True:
            for name in self._random.sample(plan.kinds, len(plan.kinds)):
                self.strike(self.events[name])
                if plan.seconds and self.now() >= plan.seconds:
                    return
            if not plan.seconds:
                return


def note_client(client: Client, start: float, directory: pathlib.Path, result: dict[str, Any]) -> None:
    """For the report and the totals."""
    operations = client.stop()
    judge.write_ledger(types.SimpleNamespace(writers=[client], start=start, directory=directory), operations)
    ends = [0, *(each.end - start for each in operations if each.kind == "ok" and each.end > start), result["seconds"]]
    result["silences"] = [(round(begin, 3), round(end, 3)) for begin, end in zip(ends, ends[1:])
                          if end - begin > SILENCE_S]
    result["operations"] = count(directory)


def check_ledger(site: Installation, result: dict[str, Any]) -> None:
    verdict = site.verdict()
    found = {"lost": verdict.lost, "refused-but-there": verdict.ghosts, "two-primaries": verdict.overlaps,
             "not-replicated": ["a wait for a standby was cancelled"] * verdict.warnings}
    anomalies = {name: list(map(str, cases)) for name, cases in found.items() if cases}
    result["verdicts"]["ledger"] = {"word": "invalid" if anomalies else "valid", "anomalies": anomalies, "doubts": [],
                                    "facts": {"acknowledged": verdict.acknowledged}}
    result["reasons"]["invalid"] += [f"ledger: {name}, {len(cases)} times" for name, cases in anomalies.items()]


def check_applications(applications: Applications, result: dict[str, Any]) -> None:
    for name, verdict in applications.judge().items():
        result["verdicts"][name] = {"word": verdict.word, **dataclasses.asdict(verdict)}
        result["reasons"]["invalid"] += [f"{name}: {anomaly}, {len(cases)} times"
                                         for anomaly, cases in verdict.anomalies.items()]
        result["reasons"]["unknown"] += [f"{name}: {doubt}" for doubt in verdict.doubts]


def run(directory: pathlib.Path, seed: int, plan: Plan, kind: type[Nemesis] = Nemesis) -> dict[str, Any]:
    """As jepsen.run.run(), with that @kind of nemesis."""
    if unknown := set(plan.kinds) - set(kind.events):
        raise SystemExit(f"no event is called {', '.join(sorted(unknown))}; there are: {', '.join(kind.events)}")
    result = {**begin_result(directory, seed, plan), "postgres": choose_version()}
    with noting(result, "unknown"), Lab() as lab, kind.install(lab, plan) as site:
        clients = {route: site.client(direct=route == "direct") for route in ROUTES}
        nemesis = kind(site, clients, result)
        applications = Applications(site, directory, seed, nemesis.start)
        pressure, result["began_s"] = Pressure(nemesis.start), time.time()
        with noting(result, "invalid"):
            nemesis.play(plan)
        result.update(seconds=nemesis.now(), pressure=pressure.samples)
        pressure.close()
        with noting(result, "unknown"):
            applications.stop()
        note_client(clients["pooled"], nemesis.start, directory, result)
        for late in nemesis.late:
            words, is_busy = rules.judge_time(result, *late)
            result["reasons"]["unknown" if is_busy else "invalid"].append(words)
        with noting(result, "invalid"):
            check_ledger(site, result)
            check_applications(applications, result)
        (directory / "status.json").write_text(json.dumps(
            {machine.name: machine.run("pgregent status", expect=None).splitlines()
             for machine in site.machines if machine.is_on}, indent=1))
        for log in lab.directory.glob("*/*.log"):
            shutil.copy(log, directory / f"{log.parent.name}-{log.name}")
    return end_result(directory, result)
