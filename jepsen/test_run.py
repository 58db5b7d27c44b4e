"""A run that breaks off in any way is a run all the same, and no fault without effect goes unnoticed."""
import json
import time
import types

import psycopg2
import pytest

from jepsen import campaigns, capabilities, run
from jepsen.faults import FAULTS
from jepsen.faults.registry import deny, fault, give_up, put_off


@pytest.fixture(name="ledger")
def fixture_ledger(tmp_path, monkeypatch):
    monkeypatch.setattr(campaigns, "LEDGER", tmp_path / "ledger.jsonl")
    monkeypatch.setattr(capabilities, "missing", dict)
    return campaigns.LEDGER


def test_run_that_breaks_off_is_in_the_ledger_with_its_reason(ledger, tmp_path, monkeypatch):
    def fail(*_, **__):
        raise RuntimeError("mkfs: no space left")

    monkeypatch.setattr(run, "Lab", fail)
    campaigns.perform("mixed", seed=1, directory=tmp_path / "run", counts=True)
    line, = map(json.loads, ledger.read_text().splitlines())
    assert line["verdict"] == "unknown" and "RuntimeError: mkfs: no space left" in line["reasons"]


def fail(error):
    raise error


@pytest.mark.parametrize("tries, ends", [
    ([lambda: "it bit"], ["proof"]),
    ([lambda: deny("it is as fast as before")], ["unproven"]),
    ([lambda: fail(TimeoutError("nothing happens"))], ["unproven"]),
    ([lambda: give_up("nobody is the primary")], ["skipped"]),
    ([lambda: put_off("pgregent refuses it now"), lambda: "it bit"], ["skipped", "proof"]),
    ([lambda: fail(psycopg2.OperationalError("connection refused"))] * 2, ["skipped", "unproven"]),
    ([lambda: fail(FileNotFoundError("nft"))] * 2, ["skipped", "unproven"]),
])
def test_fault_that_was_hindered_has_to_take_effect_by_itself(tries, ends, monkeypatch):
    world = types.SimpleNamespace(start=time.monotonic(), heal=lambda *_: None, history=list)
    nemesis = run.Nemesis(world, 1, ["test"], run.Plan(each_s=0))
    rest = iter(tries)

    def strike(_):
        yield next(rest)()

    monkeypatch.setitem(FAULTS, "test", None)
    fault("test", "it bites")(strike)
    nemesis.period(["test"], 0)
    nemesis.make_up()
    assert [next(end for end in ("proof", "skipped", "unproven") if end in note) for note in nemesis.done] == ends


@pytest.mark.parametrize("due, kills", [(0, 0), (2, 0), (5, 3)])
def test_run_with_too_few_failovers_gets_more_kills(due, kills, monkeypatch):
    history = [{"id": number, "kind": kind} for number, kind in enumerate(["failover", "switchover", "failover"])]
    world = types.SimpleNamespace(start=time.monotonic(), heal=lambda *_: None, history=lambda: history,
                                  begins=types.SimpleNamespace(second=float))
    nemesis = run.Nemesis(world, 1, [], run.Plan(each_s=0, failovers=due))
    monkeypatch.setitem(FAULTS, "P4", None)
    fault("P4", "a kill")(lambda _: (yield "it is gone"))
    nemesis.top_up()
    assert [note["proof"] for note in nemesis.done] == ["it is gone"] * kills


def test_missing_program_is_told_before_the_run(monkeypatch):
    assert {fault.needs for fault in FAULTS.values()} <= set(capabilities.PROBES)
    monkeypatch.setenv("PATH", "")
    assert all(capabilities.PROBES[name]() for name in ("nft", "tc", "arping"))
