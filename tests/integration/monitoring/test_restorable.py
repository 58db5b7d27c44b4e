"""What the page, the metrics and the dashboard say about the backups of a real installation. With
PGREGENT_SCREENSHOTS=DIRECTORY, the page is saved there."""
import datetime
import json
import os
import re
import types

import pytest

from browser import Browser
from lab.controllers import ROOT
from lab.installation import Installation
from lab.repositories import SharedPath
from lab.waits import wait_for
from scraper import Prometheus

pytestmark = pytest.mark.on_request


class Group(list):
    """What Prometheus needs to know of the controllers."""

    def __init__(self, site):
        super().__init__(types.SimpleNamespace(config={"api": {"listen": f"{machine.address}:7432"}})
                         for machine in site.machines)
        self.operator, self.tls = site.application, site.machines[0].path("/etc/pgregent/tls")


def shown(time):
    return f"{time[:10]} {time[11:19]} UTC"


def check_metrics(prometheus, backups):
    for name, time in (("restorable_from", backups["restorable_from"]), ("backup", backups["newest_backup"]),
                       ("backup_proven", backups["proven"]["time"])):
        seconds = datetime.datetime.fromisoformat(time).timestamp()
        prometheus.wait_result(f"abs(pgregent_{name}_timestamp_seconds - {seconds}) < 1")
    page = (ROOT / "docs/reference/metrics.md").read_text()
    names = prometheus.ask("label/__name__/values", **{"match[]": '{__name__=~"pgregent_(backup|restorable).*"}'})
    assert len(names) == 7 and all(f"`{name}`" in page for name in names)
    panels = json.loads((ROOT / "monitoring/dashboard.json").read_text())["panels"]
    queries = [target["expr"] for panel in panels if "backups" in panel["title"].lower() for target in panel["targets"]]
    assert len(queries) == len(names)
    for query in queries:
        prometheus.wait_result(query.replace("$job", "pgregent").replace("$cluster", "main"))


@pytest.mark.timeout(600)
def test_page_and_metrics_follow_the_backups(lab):
    site, repository = Installation(lab), SharedPath(lab)
    db1, prometheus = site.machines[0], Prometheus(Group(site))
    for machine in site.machines:
        repository.attach(machine)
    ui = db1.start("pgregent ui --no-browser")
    browser = Browser(db1.host)
    browser.open(next(match[0] for line in ui.stdout if (match := re.search(r"http://\S+", line))))
    browser.wait_text("#backups", "pgregent takes none")

    db1.run(f"pgregent backup setup --repo {repository.url} --every 0 --prove-every 0")
    assert shown(db1.status()["backups"]["restorable_from"]) in browser.wait_text("#backups", "not proven yet")
    db1.run("pgregent backup prove")
    backups = db1.status()["backups"]
    assert shown(backups["proven"]["time"]) in browser.wait_text("#backups", "restorable, proven")
    check_metrics(prometheus, backups)

    db1.run("pgregent restore --to latest")
    assert db1.status()["restore"]["socket_dir"] in browser.wait_text("#restore", "psql -h")
    browser.wait_text("#restore", "waits for confirmation")
    if directory := os.environ.get("PGREGENT_SCREENSHOTS"):
        browser.set_window_size(1280, 1300)
        browser.save_screenshot(f"{directory}/restore.png")
    db1.run("pgregent restore --cancel")
    wait_for(lambda: browser.count("#restore") == 0, "the restore has left the page", every=0.2)

    repository.damage(next(name for name in repository.files("backup/") if "/bundle/" in name))
    db1.run("pgregent backup prove", expect=1)
    assert "no, there is no usable backup" in db1.run("pgregent status")
    browser.wait_text("#backups", "there is no usable backup")
    db1.run("pgregent backup now")
    assert "but the last test restore failed" in db1.run("pgregent status")
    assert "Proven at" not in browser.wait_text("#backups", "the last test restore failed")
    prometheus.wait_result('ALERTS{alertname="PgregentBackupUnproven", cluster="main"}')

    for name in repository.files():
        if ".info" in name:
            repository.damage(name)
    assert "not now, the repository cannot be read" in db1.run("pgregent backup list")
    browser.wait_text("#backups", "the repository cannot be read")
    prometheus.wait_result('ALERTS{alertname="PgregentBackupFailing", cluster="main"}')
    assert browser.script_errors() == []
    browser.quit()
