"""`status` and the page of a real installation in states of tests/unit/test_cli_golden.c, whose observations are
made up. With PGREGENT_SCREENSHOTS=DIRECTORY, the page and the status of each state are saved there."""
import json
import os
import pathlib
import re
import time

import pytest

from browser import Browser
from lab.hosts import Lab
from lab.installation import Installation
from lab.waits import NotYet, wait_for

pytestmark = pytest.mark.on_request


@pytest.fixture(name="site", scope="module")
def fixture_site():
    with Lab() as lab:
        yield Installation(lab)


@pytest.fixture(name="browser", scope="module")
def fixture_browser(site):
    """On db2, which no test harms."""
    machine = site.machines[1]
    ui = machine.start("pgregent ui --no-browser")
    url = next(match[0] for line in ui.stdout if (match := re.search(r"http://\S+", line)))
    browser = Browser(machine.host)
    browser.open(url)
    yield browser
    assert browser.script_errors() == []
    browser.quit()


def save(site, browser, name):
    if directory := os.environ.get("PGREGENT_SCREENSHOTS"):
        os.makedirs(directory, exist_ok=True)
        browser.set_window_size(1280, 1300)
        browser.save_screenshot(f"{directory}/{name}.png")
        pathlib.Path(directory, f"{name}.txt").write_text(site.machines[1].run("pgregent explain main", expect=None))


def expect_same_verdicts(site, browser):
    words = {"accepting writes": "Accepted", "NOT accepting writes": "Blocked",
             "may not be accepting writes": "Unknown",
             "NOT accepting writes from some clients": "Blocked for some clients"}

    def compare():
        writes, protected, ready = site.machines[1].run("pgregent status main", expect=None).splitlines()[:3]
        printed = [words[re.match(r"main: (.*?)(?::| on primary)", writes)[1]],
                   *(re.match(r".*?: ([a-z ]+)", line)[1].capitalize() for line in (protected, ready))]
        shown = browser.execute_script("return [...document.querySelectorAll('.facts strong')].map(it => it.innerText)")
        if printed != shown:
            raise NotYet(f"status has {printed}, the page {shown}")
        return True

    wait_for(compare, "the page agrees with status", every=0.5)


def expect_causes(site, browser, name, *expected, consequences=()):
    """@expected: (code, subject) of each problem that has no cause. @consequences: codes among the others."""
    def find():
        # Without a leader, the exit code is not 0.
        problems = json.loads(site.machines[1].run("pgregent status main --output json", expect=None))["problems"]
        causes = tuple((it["reason_code"], it["subject"]) for it in problems if it["cause"] is None)
        if causes != expected or not {it["reason_code"] for it in problems}.issuperset(consequences):
            raise NotYet(f"other problems: {problems}")
        return problems

    try:
        problems = wait_for(find, f"the causes are {expected}", timeout=60, every=0.5)
        browser.wait_text("#problems > li", problems[0]["message"])
        for problem in problems:
            if problem["reason_code"] in consequences:
                browser.wait_text("#problems", problem["message"])
        wait_for(lambda: browser.count("#problems > li") == len(expected), "one banner for each cause", every=0.2)
        expect_same_verdicts(site, browser)
    finally:
        save(site, browser, name)


def test_healthy(site, browser):
    browser.wait_text("#readiness.good", "Yes")
    expect_same_verdicts(site, browser)
    save(site, browser, "healthy")


def test_lost_pooler(site, browser):
    db3 = site.machines[2]
    db3.run("systemctl mask --runtime pgbouncer; systemctl stop pgbouncer")
    try:
        expect_causes(site, browser, "pooler", ("pooler_down", "db3"))
        assert "would not be replaced" not in db3.run("pgregent status")
    finally:
        db3.run("systemctl unmask --runtime pgbouncer; systemctl start pgbouncer")
    site.wait_healthy(can_fail_over=True)


def test_impaired_standby(site, browser):
    db1, _, db3 = site.machines
    db3.sql("SELECT pg_wal_replay_pause()")
    try:
        db1.sql("CREATE TABLE backlog AS SELECT repeat('x', 1000) FROM generate_series(1, 40000)")
        expect_causes(site, browser, "impaired", ("replay_paused", "db3"),
                      consequences=["replay_lags", "standby_impaired"])
    finally:
        db3.sql("SELECT pg_wal_replay_resume()")


def test_blocked_failover(site, browser):
    db1, db2, db3 = site.machines
    wait_for(lambda: db2.status()["rule"]["names"] == ["db2", "db3"] and not db2.status()["problems"],
             "both standbys are synchronous", timeout=120, every=0.5)
    db2.run("pgregent pause main --reason 'so that db3 stays in the synchronous set'")
    db3.run(f"systemctl kill --signal=STOP {db3.unit}")
    db1.power_off()
    wait_for(lambda: "resumed" in db2.run("pgregent resume main", expect=None), "a leader ends the pause", every=0.5)
    try:
        expect_causes(site, browser, "blocked", ("failover_blocked", "db1"), ("host_down", "db1"),
                      ("standby_down", "db3"), consequences=["primary_down"])
        browser.wait_text("[data-node=db1].error", "primary, down")
        browser.wait_text("#problems > li", "A forced failover may lose")
    finally:
        db3.run(f"systemctl kill --signal=CONT {db3.unit}")


def test_lost_host(site, browser):
    db1 = site.machines[0]
    if db1.is_on:  # Unless the last test has left it off.
        db1.power_off()
    expect_causes(site, browser, "host", ("host_down", "db1"),
                  consequences=["quorum_beside_primary", "frontend_unreachable"])
    assert "running" not in browser.wait_text("[data-node=db1]", "rejoin waiting")
    browser.wait_text("#readiness.warning", "Partly")
    assert "3 of 3" not in browser.wait_text("#controllers", "no report")
    assert browser.count("#poolers tbody tr") == 3
    browser.wait_text("#history", "frontend:db1: unconfirmed")

    db2 = site.machines[1]
    checked = db2.run("pgregent check", expect=3)
    reported = re.findall(r"^(?:error|warning): (.*)", checked, re.MULTILINE)
    assert reported == ["the host of db1 is down or cut off"], checked
    assert "listen_addresses" not in checked
    explained = db2.run("pgregent explain")
    assert "db1 can be repaired only when its host answers again" in explained
    assert not re.search(r"^db1 +db\d +up", explained, re.MULTILINE)
    assert re.search(r"writes stopped: at most [\d.]+ s\n  acknowledged commits lost: none",
                     db2.run("pgregent history"))
    for command in "history 1", "hooks", "events":
        assert re.search(r"frontend:db1 +switch .*unconfirmed", db2.run(f"pgregent {command}")), command


def test_two_lost_hosts(site, browser):
    """The page stays live, and names the hosts."""
    db1, _, db3 = site.machines
    for machine in db1, db3:
        if machine.is_on:
            machine.power_off()
    try:
        browser.wait_text("#problems", "no quorum without db1, db3")
        browser.wait_text("#stale", "The controllers have no leader")
        expect_same_verdicts(site, browser)
        for _ in range(20):
            assert "slow" not in browser.wait_text("#stale", "out of date")
            assert "keeps running" not in browser.wait_text("#problems", "no quorum")
            time.sleep(0.4)
    finally:
        save(site, browser, "two-hosts")
