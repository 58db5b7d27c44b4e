"""A short run under faults keeps every promise; and the same harness finds the loss where nothing was promised."""
import json
import os
import pathlib
import re
import subprocess
import sys
import warnings

import pytest

from jepsen import ROOT, campaigns, capabilities
from jepsen.faults import FAULTS


def expect_valid(perform):
    """Returns the result of @perform(attempt). A run that proves nothing, as on a busy machine, is repeated once."""
    result = perform(1)
    if result["verdict"] == "unknown":
        warnings.warn(f"repeated, because the verdict was unknown: {result['reasons']['unknown']}")
        result = perform(2)
    assert result["verdict"] == "valid", result["reasons"]
    return result


def run_campaign(name, directory, kinds=None):
    return expect_valid(lambda attempt: campaigns.perform(name, seed=1, kinds=kinds,
                                                          directory=directory / f"run{attempt}")[1])


def proven(result):
    return [fault["fault"] for fault in result["faults"] if "proof" in fault]


@pytest.mark.alone
def test_mixed_faults_break_no_promise(tmp_path):
    """Those that this machine can inject: the header of the report names what it lacks."""
    possible = [kind for kind in campaigns.CAMPAIGNS["mixed"].kinds if FAULTS[kind].needs not in capabilities.missing()]
    run_campaign("mixed", tmp_path, possible)


@pytest.mark.on_request
@pytest.mark.alone
def test_whole_campaign_on_agents(tmp_path):
    assert proven(run_campaign("agents", tmp_path)) == campaigns.CAMPAIGNS["agents"].kinds


@pytest.mark.on_request
@pytest.mark.parametrize("campaign", ["positive", "unsynced"])
def test_positive_control_reports_loss(tmp_path, campaign):
    if campaign == "unsynced" and "disks" in capabilities.missing():
        pytest.skip(capabilities.describe())
    _, result = campaigns.perform(campaign, seed=1, directory=tmp_path / "run")
    assert "lost" in result["verdicts"]["ledger"]["anomalies"], result["reasons"]


@pytest.mark.on_request
@pytest.mark.alone
def test_each_site_is_lost_cut_off_and_returns(tmp_path):
    if "disks" in capabilities.missing():
        pytest.skip(capabilities.describe())
    assert proven(run_campaign("sites", tmp_path)) == campaigns.CAMPAIGNS["sites"].kinds


@pytest.mark.on_request
def test_commits_in_one_site_are_reported(tmp_path):
    if "disks" in capabilities.missing():
        pytest.skip(capabilities.describe())
    _, result = campaigns.perform("one-site", seed=1, directory=tmp_path / "run")
    assert "no-failover" in result["verdicts"]["sites"]["anomalies"], result["reasons"]
    assert "lost" in result["verdicts"]["ledger"]["anomalies"], result["reasons"]


@pytest.mark.on_request
@pytest.mark.alone
@pytest.mark.needs("build-sanitized")
def test_leaders_meet_failpoints_one_after_the_other():
    """In a process of its own, for it needs another build."""
    points = {f"failover/{point}" for point in ("promote:crash", "promote.done:crash", "follow:stop", "prove:stop")}
    faults = ",".join(2 * sorted(points))  # Long enough for rules.LEAST.

    def perform(_attempt):
        done = subprocess.run([sys.executable, "-m", "jepsen", "failpoints", "--faults", faults], cwd=ROOT,
                              env={**os.environ, "PGREGENT_BUILD": "build/asan"}, capture_output=True, text=True, check=False)
        return json.loads(pathlib.Path(re.search(r"(\S+)/report\.html", done.stdout)[1], "result.json").read_text())

    assert points <= set(proven(expect_valid(perform)))
