"""A run on several sites is valid only if everything happened to each site, with the outcome that it should have."""
import dataclasses

import pytest

from jepsen.checker.sites import CRASH, CUT_OFF, LOST, PARTED, Outage, check

SITES = ["east", "west", "north"]
SITE_OF = {"pg1": "east", "pg2": "east", "pg3": "west", "pg4": "west"}
COMPLETE = [Outage(site, event, primary, writer, has_ended=True) for event in (LOST, CUT_OFF)
            for site, primary, writer in (("east", "pg1", "pg3"), ("west", "pg3", "pg1"), ("north", "pg1", "pg1"))]


def test_complete_run_is_valid():
    assert check(COMPLETE, SITES, SITE_OF).word == "valid"


@pytest.mark.parametrize("outage", COMPLETE, ids=str)
def test_each_outage_must_happen_and_end(outage):
    others = [other for other in COMPLETE if other is not outage]
    assert check(others, SITES, SITE_OF).word == "unknown"
    assert check([*others, dataclasses.replace(outage, has_ended=False)], SITES, SITE_OF).word == "unknown"


def test_site_must_have_had_the_primary():
    of_standbys = Outage("east", LOST, "pg3", "pg3", has_ended=True)
    verdict = check([of_standbys, *COMPLETE[1:]], SITES, SITE_OF)
    assert verdict.doubts == ["east did not return from being lost with the primary"]


@pytest.mark.parametrize("outage, anomalies", [
    (Outage("east", LOST, "pg1"), ["no-failover"]),
    (Outage("east", CRASH, "pg1"), ["no-failover"]),
    (Outage("west", LOST, "pg1"), ["no-writes"]),
    (Outage("east", PARTED, "pg1"), ["no-writes"]),
    (Outage("north", CUT_OFF, "pg1", "pg2"), ["needless-failover"]),
    (Outage("east", CRASH, "pg1", "pg3"), ["left-its-site"]),
    (Outage("east", LOST, "pg1", "pg3", astray=["pooler"]), ["frontend-astray"]),
    (Outage("east", CRASH, "pg1", "pg2"), []),
    (Outage("east", PARTED, "pg1", "pg1"), []),
    (Outage("east", PARTED, "pg1", "pg4"), []),
], ids=str)
def test_outcome_is_judged(outage, anomalies):
    assert list(check([*COMPLETE, outage], SITES, SITE_OF).anomalies) == anomalies
