"""The published results count every run, and attribute none to code that it did not test."""
import subprocess

import pytest

from jepsen import totals


@pytest.fixture(name="commit")
def fixture_commit(tmp_path, monkeypatch):
    """Commits a file to a scratch repository, and returns the commit."""
    def git(*words):
        return subprocess.run(["git", "-C", tmp_path, "-c", "user.name=test", "-c", "user.email=test@localhost",
                               *words], capture_output=True, text=True, check=True).stdout.strip()

    def commit(name, text):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
        git("add", name)
        git("commit", "-m", name)
        return git("rev-parse", "--short", "HEAD")

    git("init")
    monkeypatch.setattr(totals, "ROOT", tmp_path)
    totals.is_current.cache_clear()
    return commit


def run(commit, verdict, campaign="mixed"):
    return {"campaign": campaign, "verdict": verdict, "seed": 7, "seconds": 60, "commit": commit, "postgres": "15",
            "operations": {"ok": 1000}, "recoveries": {"failover": 1}, "faults": {"P1": 2},
            "reasons": [] if verdict == "valid" else [f"why it is {verdict}"]}


def test_all_runs_are_detailed_and_those_of_the_current_code_counted(commit):
    old, new, documented = commit("base/a.c", "1"), commit("base/a.c", "2"), commit("hooks/README.md", "text")
    current = [run(new, "valid"), run(new, "invalid", "positive"), run(documented, "unknown")]
    text = totals.describe([run("unknown", "valid"), run(old, "invalid"), *current])
    assert "2 of these 4 runs tested the current code." in text
    assert "| **total** | 4 | 2 | 1 | 1 | 4 | 4,000 | 4 | 0 | 8 |" in text
    assert "is invalid: why it is invalid" in text and "is unknown: why it is unknown" in text
    assert "must be invalid: 0 valid, 1 invalid, 0 unknown" in text
    assert "These runs tested the current code." in totals.describe(current)


def test_a_change_after_the_last_run_is_stated(commit):
    tested = commit("base/a.c", "1")
    commit("base/a.c", "2")
    assert "The current code has no run in the ledger" in totals.describe([run(tested, "valid")])


def test_every_event_of_an_installation_has_its_family():
    assert {totals.family(name) for name in totals.CAMPAIGNS["installed"].kinds} == {"real installations"}
