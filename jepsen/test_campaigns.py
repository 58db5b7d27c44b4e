"""A short run under faults keeps every promise; and the same harness finds the loss where nothing was promised."""
import json
import os
import pathlib
import re
import subprocess
import sys

import pytest

from jepsen import ROOT, campaigns, capabilities


def test_mixed_faults_break_no_promise(tmp_path):
    _, result = campaigns.perform("mixed", seed=1, directory=tmp_path / "run")
    assert not result["reasons"]["invalid"]
    if result["verdict"] == "unknown":  # Not passed: this machine is too busy, or cannot do all of it.
        pytest.skip(f"unknown: {result['reasons']['unknown']}")


@pytest.mark.on_request
def test_agents_are_killed_and_stopped_and_the_cluster_recovers(tmp_path):
    kinds = ["A2", "A3", "A4", "A6"]
    _, result = campaigns.perform("agents", seed=1, kinds=kinds, directory=tmp_path / "run")
    assert not result["reasons"]["invalid"]
    assert [fault["fault"] for fault in result["faults"] if "proof" in fault] == kinds, result["faults"]


@pytest.mark.parametrize("campaign", ["positive", "unsynced"])
def test_positive_control_reports_loss(tmp_path, campaign):
    if campaign == "unsynced" and "disks" in capabilities.missing():
        pytest.skip(capabilities.describe())
    _, result = campaigns.perform(campaign, seed=1, directory=tmp_path / "run")
    assert "lost" in result["verdicts"]["ledger"]["anomalies"], result["reasons"]


def test_leaders_meet_failpoints_one_after_the_other():
    """In a process of its own, for it needs another build."""
    points = {f"failover/{point}" for point in ("promote:crash", "promote.done:crash", "follow:stop", "prove:stop")}
    done = subprocess.run([sys.executable, "-m", "jepsen", "failpoints", "--faults", ",".join(sorted(points))], cwd=ROOT,
                          env={**os.environ, "PGREGENT_BUILD": "build/asan"}, capture_output=True, text=True, check=False)
    result = json.loads(pathlib.Path(re.search(r"(\S+)/report\.html", done.stdout)[1], "result.json").read_text())
    assert not result["reasons"]["invalid"]
    assert points <= {fault["fault"] for fault in result["faults"] if "proof" in fault}
