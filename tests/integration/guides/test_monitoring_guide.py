"""Follows docs/monitoring.md on a real installation, with Debian's Prometheus on db3, through a failover."""
import os
import re
import signal

import pytest
import yaml

from lab.controllers import ROOT
from lab.guides import blocks, check_output, fenced, outputs, section
from lab.installation import Installation
from lab.waits import wait_for

pytestmark = pytest.mark.on_request

PAGE, CONFIG = "monitoring.md", "/etc/prometheus/prometheus.yml"
QUERY = "promtool query instant http://localhost:9090"


def read_until(process, text):
    printed = ""
    for line in process.stdout:
        printed += line
        if text in line:
            return printed
    raise AssertionError(f"it ended without {text!r}:\n{printed}")


def interrupt(process):
    os.killpg(process.pid, signal.SIGINT)
    process.communicate(timeout=60)


def connect_prometheus(source, machine):
    machine.path(CONFIG).write_text("global: {scrape_interval: 1s, evaluation_interval: 1s}\n")
    machine.run("systemctl start prometheus")
    wait_for(lambda: machine.run(f"{QUERY} 1"), "Prometheus is ready", every=0.3)

    for original, copy in re.findall(r"^\| `(/.+)` \| `(/.+)` \|$", section(PAGE, "Connect Prometheus"), re.MULTILINE):
        machine.path(copy).write_text(source.path(original).read_text())
    [entries] = fenced(PAGE, "Connect Prometheus", "yaml")
    machine.path(CONFIG).write_text(machine.path(CONFIG).read_text() + entries)
    [load] = blocks("monitoring.md", "Connect Prometheus")
    check_output(*outputs(PAGE, "Connect Prometheus"), machine.run(load))

    [query] = blocks("monitoring.md", "See that it works")
    answer = wait_for(lambda: machine.run(query).strip(), "the leader is scraped", every=0.5)
    check_output(*outputs(PAGE, "See that it works"), answer)
    assert re.findall(r"=> (\d+)", answer) == ["1"]


def open_page(machine):
    [command] = blocks("monitoring.md", "Open the web page")
    ui = machine.start(command)
    printed = read_until(ui, "#token=")
    check_output(*outputs(PAGE, "Open the web page"), printed)
    origin, token = re.search(r"(http://\S+)/#token=(\w+)", printed).groups()
    fetch = f"curl --silent --fail --noproxy '*' {origin}"
    assert "<html" in machine.run(f"{fetch}/")
    assert '"db1"' in machine.run(f"{fetch}/v1/clusters/main --header 'Authorization: Bearer {token}'")
    interrupt(ui)


def test_the_guide_lists_the_critical_alerts():
    groups = yaml.safe_load((ROOT / "monitoring/alerts.yaml").read_text())["groups"]
    assert set(re.findall(r"^\| `(\w+)` \|", section(PAGE, "Route the alerts"), re.MULTILINE)) == {
        rule["alert"] for group in groups for rule in group["rules"] if rule["labels"]["severity"] == "critical"}


def test_prometheus_the_page_and_the_events_show_a_failover(lab):
    site = Installation(lab)
    db1, db2, db3 = site.machines
    client = site.client()
    connect_prometheus(db1, db3)
    open_page(db1)
    assert not client.failures()

    recent, follow = blocks("monitoring.md", "Follow the events")
    shown_recent, shown_live = outputs(PAGE, "Follow the events")
    follower = db2.start(follow)
    heard = follower.stdout.readline()
    with site.without_power(db1):
        client.wait_write(other_than=db1.address)
        wait_for(lambda: "PgregentFailedOver" in db3.run(f"""{QUERY} 'ALERTS{{alertstate="firing"}}'"""),
                 "the alert fires", every=0.5)
        assert not db3.run(f"""{QUERY} 'ALERTS{{alertstate="firing", severity="critical"}}'""").strip()
        check_output(shown_recent, db2.run(recent))
        check_output(shown_live, heard + read_until(follower, f"{db2.status()['primary']} is the primary"))
    interrupt(follower)
    site.wait_healthy()
    assert site.verdict().sound
