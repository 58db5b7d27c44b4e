"""`./dev jepsen all` leaves out no fault, and takes only the due verdict for a pass."""
import types

import pytest

from jepsen import __main__ as commands, campaigns


@pytest.mark.parametrize("name", ["matrix", "failpoints"])
def test_parts_have_each_fault_once(name):
    plan = campaigns.CAMPAIGNS[name]
    parts = campaigns.list_parts(plan)
    assert sum(parts, []) == plan.kinds and max(map(len, parts)) <= plan.part
    assert campaigns.list_runs([name]) == [[name, "--part", str(number + 1)] for number in range(len(parts))]


@pytest.mark.parametrize("name, verdict, code", [
    ("kills", "valid", 0), ("kills", "invalid", 1), ("kills", "unknown", 3), ("kills", None, 3),
    ("positive", "invalid", 0), ("positive", "valid", 1), ("positive", None, 3),  # None: the run has crashed.
])
def test_exit_code(monkeypatch, name, verdict, code):
    ledger = [{"campaign": name, "verdict": "valid"}]
    entered = [{"campaign": name, "verdict": verdict}] if verdict else []
    monkeypatch.setattr(campaigns, "read_ledger", lambda: list(ledger))
    monkeypatch.setattr(commands.subprocess, "run", lambda *_, **__: ledger.extend(entered))
    assert commands.run_each(types.SimpleNamespace(campaigns=[name], production=False)) == code
